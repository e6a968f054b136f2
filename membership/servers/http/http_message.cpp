#include "membership/servers/http/http_message.hpp"

#include <cstdlib>
#include <event2/http.h>
#include <optional>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "detector/base/number.hpp"
#include "gossip/wire/endpoint.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd {
namespace {

std::string_view take_until(std::string_view& text, std::string_view end) {
    const std::size_t at = text.find(end);
    const std::string_view piece = text.substr(0, at);
    text.remove_prefix(at == std::string_view::npos ? text.size() : at + end.size());
    return piece;
}

enum class Plus {
    Stays,
    IsSpace
};

// A % without two hexadecimal digits stands for itself, as in a browser.
std::string percent_decoded(std::string_view text, Plus plus) {
    std::size_t size = 0;
    const std::unique_ptr<char, decltype(&std::free)> decoded(
        evhttp_uridecode(std::string(text).c_str(), plus == Plus::IsSpace ? 1 : 0, &size),
        &std::free);
    return decoded ? std::string(decoded.get(), size) : std::string();
}

std::string_view text_or_empty(const char* text) {
    return text == nullptr ? "" : text;
}

// `authority` is a host, with or without a port.
bool is_local_host(std::string_view authority) {
    authority = trimmed(authority);
    const std::string_view end = authority.starts_with('[') ? "]" : ":";
    authority.remove_prefix(authority.starts_with('[') ? 1 : 0);
    const std::string host = lower_case(take_until(authority, end));
    return host.empty() || host == "localhost" || host.ends_with(".localhost") || parse_ip(host);
}

}  // namespace

std::string percent_encoded(std::string_view text) {
    std::string encoded;
    for (const char c : text) {
        const char lower = static_cast<char>(c | 0x20);
        const bool is_plain =
            (c >= '0' && c <= '9') || (lower >= 'a' && lower <= 'z') || c == '-' || c == '_';
        encoded +=
            is_plain ? std::string(1, c) : fmt::format("%{:02x}", static_cast<unsigned char>(c));
    }
    return encoded;
}

bool read_target(std::string_view target, HttpRequest& request) {
    const std::unique_ptr<evhttp_uri, decltype(&evhttp_uri_free)> uri(
        evhttp_uri_parse_with_flags(std::string(target).c_str(), EVHTTP_URI_NONCONFORMANT),
        &evhttp_uri_free);
    // No target has a fragment, and none has only one of a scheme and a host (RFC 9112, 3.2).
    if (!uri || evhttp_uri_get_fragment(uri.get()) != nullptr ||
        (evhttp_uri_get_scheme(uri.get()) == nullptr) !=
            (evhttp_uri_get_host(uri.get()) == nullptr)) {
        return false;
    }
    request.target_host = text_or_empty(evhttp_uri_get_host(uri.get()));
    request.path = percent_decoded(evhttp_uri_get_path(uri.get()), Plus::Stays);
    // The web page reads its own query. libevent's parser of queries would refuse "?passing".
    std::string_view query =
        request.path == "/" ? "" : text_or_empty(evhttp_uri_get_query(uri.get()));
    while (!query.empty()) {
        std::string_view value = take_until(query, "&");
        std::string key = percent_decoded(take_until(value, "="), Plus::IsSpace);
        request.query.emplace(std::move(key), percent_decoded(value, Plus::IsSpace));
    }
    return request.path.starts_with('/');
}

std::optional<std::uint64_t> number_in(const HttpRequest& request, const char* key) {
    const auto found = request.query.find(key);
    return found == request.query.end() ? std::nullopt : parse_number<std::uint64_t>(found->second);
}

SharedText shared_text(std::string text) {
    return std::make_shared<const std::string>(std::move(text));
}

HttpResponse http_json(const Document& document, int status) {
    return {status, "application/json", shared_text(json_line(document))};
}

HttpResponse http_text(int status, std::string sentence) {
    return {status, "text/plain; charset=utf-8", shared_text(std::move(sentence) + "\n")};
}

HttpResponse http_error(int status, std::string_view sentence) {
    return http_json(Document{{"error", sentence}}, status);
}

// evhttp_request_get_host() would hide the header behind the host of the target.
bool names_local_host(const HttpRequest& request) {
    return is_local_host(request.host) && is_local_host(request.target_host);
}

}  // namespace memberd
