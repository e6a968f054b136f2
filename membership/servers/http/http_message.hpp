// HTTP requests and responses, as the agent sees them.
//
// Pure functions, safe on any input.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "membership/config/words.hpp"
#include "membership/document.hpp"
#include "membership/local_api/print_json.hpp"

namespace memberd {

// A request whose headers or whose body are longer is refused.
inline constexpr std::size_t kHttpRequestBytesMax = 16384;

struct HttpRequest {
    std::string method;
    std::string path;                               // decoded, without the query
    std::multimap<std::string, std::string> query;  // decoded
    std::string host;                               // the header Host
    std::string target_host;  // of a target such as "http://localhost/v1/info"; usually empty
    std::string body;
    bool is_from_here = false;  // the client has a loopback address
};

// Sets path, query and target_host from a target such as "/v1/events?last=5". Returns false if it
// isn't one.
bool read_target(std::string_view target, HttpRequest& request);

// The number that the query has with this key. Nothing if it is missing, or no number.
std::optional<std::uint64_t> number_in(const HttpRequest& request, const char* key);

// Everything but letters, digits, - and _ becomes %XX. So the result fits into a path, a query and
// the name of a file.
std::string percent_encoded(std::string_view text);

// Shared by all responses that have the same body.
using SharedText = std::shared_ptr<const std::string>;

SharedText shared_text(std::string text);

struct HttpResponse {
    int status = 200;
    std::string type = "text/plain; charset=utf-8";
    SharedText body;
    std::vector<std::pair<std::string, std::string>> headers = {};  // besides the usual ones
};

HttpResponse http_json(const Document& document, int status = 200);
// A response whose body is the sentence as a line of plain text.
HttpResponse http_text(int status, std::string sentence);
HttpResponse http_error(int status, std::string_view sentence);

// Protects against DNS rebinding, by which a web site makes a visitor's browser read this machine's
// private pages. Such a request has the site's Host, so only addresses, `localhost` with its
// subdomains, and a missing Host pass. The same holds for the host of the target.
bool names_local_host(const HttpRequest& request);

}  // namespace memberd
