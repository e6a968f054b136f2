// Creates libcurl's multi handles, from any thread.
#pragma once

#include <curl/curl.h>

namespace memberd {

// curl_global_init() must run once, and isn't thread-safe before libcurl 7.84.
inline CURLM* new_transfers() {
    static const CURLcode ready = curl_global_init(CURL_GLOBAL_DEFAULT);
    return ready == CURLE_OK ? curl_multi_init() : nullptr;
}

}  // namespace memberd
