#include "membership/addons/failover/store/s3_client.hpp"

#include <algorithm>
#include <array>
#include <cctype>
#include <ctime>
#include <memory>
#include <openssl/sha.h>
#include <string_view>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "membership/addons/failover/store/store_file.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::failover {
namespace {

using Meaning = S3Meaning;

constexpr std::array kAnswers{
    S3Answer{200, "", Meaning::Done, ""},
    S3Answer{204, "", Meaning::Done, ""},  // removed
    S3Answer{404, "NoSuchKey", Meaning::Missing, ""},
    S3Answer{404, "PreconditionFailed", Meaning::Outdated, ""},
    S3Answer{404, "NoSuchBucket", Meaning::Refused, "there is no such bucket"},
    // A bare 404 doesn't prove the object missing: a proxy may send it while the storage restarts.
    S3Answer{404, "", Meaning::Failed, "no storage answers there, only a web server or a proxy"},
    S3Answer{412, "", Meaning::Outdated, ""},
    S3Answer{409, "", Meaning::Outdated, ""},
    S3Answer{429, "", Meaning::Busy, "the storage is busy"},
    S3Answer{503, "SlowDown", Meaning::Busy, "the storage is busy (SlowDown)"},
    S3Answer{503, "ServiceUnavailable", Meaning::Busy, "the storage is busy"},
    S3Answer{503, "", Meaning::Failed, ""},
    S3Answer{500, "", Meaning::Failed, ""},
    S3Answer{502, "", Meaning::Failed, "a proxy doesn't reach the storage"},
    S3Answer{504, "", Meaning::Failed, "a proxy waits in vain for the storage"},
    S3Answer{400, "RequestTimeout", Meaning::Failed, "it doesn't answer"},
    S3Answer{403, "RequestTimeTooSkewed", Meaning::Refused, "this machine's clock is wrong"},
    S3Answer{403, "InvalidAccessKeyId", Meaning::Refused, "the storage refuses the keys"},
    S3Answer{403, "SignatureDoesNotMatch", Meaning::Refused, "the storage refuses the keys"},
    S3Answer{400, "ExpiredToken", Meaning::Refused, "the storage refuses the keys"},
    S3Answer{400, "InvalidToken", Meaning::Refused, "the storage refuses the keys"},
    S3Answer{403, "AccessDenied", Meaning::Refused, "the keys may not read and write this bucket"},
    S3Answer{301, "PermanentRedirect", Meaning::Refused, "the bucket is in another region", true},
    S3Answer{307, "TemporaryRedirect", Meaning::Refused, "the bucket is in another region", true},
    S3Answer{400, "AuthorizationHeaderMalformed", Meaning::Refused,
             "the bucket is in another region", true},
    S3Answer{407, "", Meaning::Refused, "the proxy wants a name and a password"},
};

constexpr S3Answer kUnknown{0, "", Meaning::Refused, ""};

constexpr std::chrono::milliseconds kFirstPause{50};
constexpr std::chrono::milliseconds kLongestPause{2000};

// In lower case, as signatures need it.
std::string sha256(const std::string& text) {
    std::array<unsigned char, SHA256_DIGEST_LENGTH> sum{};
    SHA256(reinterpret_cast<const unsigned char*>(text.data()), text.size(), sum.data());
    return fmt::format("{:02x}", fmt::join(sum, ""));
}

// The signature is about the path in exactly this form.
std::string encoded(const std::string& path) {
    std::string result;
    for (const char c : path) {
        const auto byte = static_cast<unsigned char>(c);
        const bool is_plain = std::isalnum(byte) != 0 || std::string_view("-_.~/").contains(c);
        result += is_plain ? std::string(1, c) : fmt::format("%{:02X}", byte);
    }
    return result;
}

std::string clock_text(std::chrono::seconds error) {
    const auto minutes = std::chrono::abs(error).count() / 60;
    return "this machine's clock is " + std::to_string(minutes) + " minutes " +
           (error.count() > 0 ? "fast" : "slow") + ", so the storage refuses its keys";
}

// Where the bucket is, if a refusal names that.
std::string region_in(const ObjectReply& reply) {
    std::string region = reply.region.empty() ? xml_element(reply.text, "Region") : reply.region;
    if (region.empty()) {
        // Such as s3.eu-central-1.amazonaws.com, s3-eu-west-1.amazonaws.com, or with the bucket
        // before it.
        const std::string endpoint = xml_element(reply.text, "Endpoint");
        const std::size_t end = endpoint.find(".amazonaws.");
        const std::size_t service = endpoint.rfind("s3", end);
        if (end != std::string::npos && service != std::string::npos && service + 3 < end) {
            region = endpoint.substr(service + 3, end - service - 3);
        }
    }
    // Users copy the region into a command.
    const bool is_name = std::ranges::all_of(
        region, [](unsigned char c) { return std::isalnum(c) != 0 || c == '-'; });
    return is_name ? region.substr(0, 50) : "";
}

// The message for a refusal. Empty if the object is missing, or a condition doesn't hold.
std::string words_of_refusal(const ObjectReply& reply) {
    const S3Answer& answer = answer_of(reply.status, reply.text);
    if (answer.meaning == S3Meaning::Missing || answer.meaning == S3Meaning::Outdated) {
        return "";
    }
    const std::string code = xml_element(reply.text, "Code");
    if (code == "RequestTimeTooSkewed") {
        return clock_text(reply.clock_error);
    }
    if (*answer.words != '\0') {
        // MinIO names its region in each refusal.
        const std::string region = answer.is_other_region ? region_in(reply) : "";
        return answer.words + (region.empty() ? "" : ", " + region + ": set AWS_REGION=" + region) +
               (code.empty() ? "" : " (" + code + ")");
    }
    const std::string message = xml_element(reply.text, "Message");
    return "HTTP status " + std::to_string(reply.status) + (code.empty() ? "" : ", " + code) +
           (message.empty() ? "" : ": " + message.substr(0, 200));
}

std::string words_of_certificate_error(CURLcode code, const char* /*details*/) {
    return code == CURLE_PEER_FAILED_VERIFICATION
               ? "its certificate is for another name, or not from an authority that is trusted "
                 "here. If it has an authority of its own, set AWS_CA_BUNDLE=FILE"
               : "";
}

// If the connection breaks, libcurl may repeat the request. That is harmless, because each write
// has a condition.
void prepare_for_s3(HttpExchange& exchange, const ObjectRequest& request, const S3Access& access) {
    exchange.set(CURLOPT_USERNAME, access.key_id);
    exchange.set(CURLOPT_PASSWORD, access.secret);
    exchange.set(CURLOPT_AWS_SIGV4, "aws:amz:" + access.region + ":s3");
    exchange.set(CURLOPT_CUSTOMREQUEST, request.method);
    exchange.set(CURLOPT_PROXY, access.proxy);
    if (request.method == "PUT") {
        exchange.set_json_body(request.text);
    }
    // libcurl signs this sum, but doesn't make it.
    exchange.add_header("x-amz-content-sha256: " + sha256(request.text));
    if (!access.session_token.empty()) {
        exchange.add_header("x-amz-security-token: " + access.session_token);
    }
    if (!request.condition.empty()) {
        exchange.add_header(request.condition);
    }
    exchange.words_of_error = words_of_certificate_error;
}

}  // namespace

std::span<const S3Answer> storage_answers() {
    return kAnswers;
}

const S3Answer& answer_of(int status, const std::string& text) {
    const std::string code = xml_element(text, "Code");
    const auto* const row = std::ranges::find_if(kAnswers, [&](const S3Answer& each) {
        return each.status == status && (*each.code == '\0' || code == each.code);
    });
    return row == kAnswers.end() ? kUnknown : *row;
}

// S3's errors are flat, so they need no library for XML.
std::string xml_element(const std::string& text, const std::string& name) {
    const std::string begin = '<' + name + '>';
    const std::size_t from = text.find(begin);
    const std::size_t to = text.find("</" + name + '>');
    return from == std::string::npos || to == std::string::npos || to < from
               ? ""
               : text.substr(from + begin.size(), to - from - begin.size());
}

S3Client::S3Client(S3Address address, std::size_t server)
    : address_(std::move(address)),
      server_(server) {}

// Retries with exponential backoff while the storage is busy.
ObjectReply S3Client::ask(const ObjectRequest& request, std::chrono::milliseconds limit) {
    const Instant end = os_now() + limit;
    std::chrono::milliseconds pause = kFirstPause;
    ObjectReply reply = ask_once(request, limit);
    while (reply.may_ask_again && !http_.is_stopped() && os_now() + 2 * pause < end) {
        // With jitter, so that the machines don't retry together.
        http_.pause(pause +
                    std::chrono::milliseconds(os_now().time_since_epoch().count() / 1000 % 100));
        pause = std::min(pause * 2, kLongestPause);
        const auto left = std::chrono::duration_cast<std::chrono::milliseconds>(end - os_now());
        reply = ask_once(request, std::max(left, kFirstPause));
    }
    return reply;
}

ObjectReply S3Client::ask_once(const ObjectRequest& request, std::chrono::milliseconds limit) {
    if (address_.ask) {
        return address_.ask(request);
    }
    // Each time, so that keys can be changed.
    const Result<S3Access> access = find_access(address_);
    if (!access) {
        return {0, "", "", access.error().text};
    }
    const Result<std::string> authorities =
        access->authority.empty() || access->endpoint.starts_with("http://")
            ? std::string()
            : read_store_file(access->authority, "the authorities");
    if (!authorities) {
        return {0, "", "", authorities.error().text};
    }
    HttpExchange exchange(access->endpoint + '/' + encoded(address_.name + '/' + request.name),
                          *authorities);
    prepare_for_s3(exchange, request, *access);
    exchange.set(CURLOPT_TIMEOUT_MS, static_cast<long>(limit.count()));
    // A proxy finds the addresses itself.
    Status done = access->proxy.empty() ? find_addresses(exchange, access->endpoint) : Status();
    if (done) {
        done = http_.carry_out(exchange);
    }
    ObjectReply reply{done ? exchange.status() : 0, exchange.header("ETag"),
                      std::move(exchange.text), ""};
    reply.region = exchange.header("x-amz-bucket-region");
    if (const std::time_t date = curl_getdate(exchange.header("Date").c_str(), nullptr); date > 0) {
        reply.clock_error = std::chrono::seconds(unix_seconds(os_wall_time()) - date);
    }
    const bool is_refused = done && !reply.is_done();
    reply.may_ask_again =
        is_refused && answer_of(reply.status, reply.text).meaning == S3Meaning::Busy;
    const std::string problem = is_refused ? words_of_refusal(reply)
                                : done     ? ""
                                           : done.error().text;
    reply.problem = problem.empty() ? "" : access->endpoint + ": " + problem;
    return reply;
}

Status S3Client::find_addresses(HttpExchange& exchange, const std::string& endpoint) {
    const std::unique_ptr<CURLU, decltype(&curl_url_cleanup)> url(curl_url(), curl_url_cleanup);
    char* host = nullptr;
    char* port = nullptr;
    if (curl_url_set(url.get(), CURLUPART_URL, endpoint.c_str(), 0) != CURLUE_OK ||
        curl_url_get(url.get(), CURLUPART_HOST, &host, 0) != CURLUE_OK ||
        curl_url_get(url.get(), CURLUPART_PORT, &port, CURLU_DEFAULT_PORT) != CURLUE_OK) {
        curl_free(host);
        return Error{ErrorCode::BadInput, "this is no address of a storage"};
    }
    const std::string name = host;
    const std::string number = port;
    curl_free(host);
    curl_free(port);
    HostAddresses addresses = names_.find(name);
    if (!addresses) {
        return addresses.error();
    }
    const auto first = static_cast<std::ptrdiff_t>(server_ % addresses->size());
    std::rotate(addresses->begin(), addresses->begin() + first, addresses->end());
    exchange.set_addresses(name, number, *addresses);
    return {};
}

}  // namespace memberd::failover
