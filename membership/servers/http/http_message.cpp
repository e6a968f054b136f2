#include "membership/servers/http/http_message.hpp"

#include <optional>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "detector/base/number.hpp"
#include "gossip/wire/endpoint.hpp"

namespace memberd {
namespace {

std::string_view take_until(std::string_view& text, std::string_view end) {
    const std::size_t at = text.find(end);
    const std::string_view piece = text.substr(0, at);
    text.remove_prefix(at == std::string_view::npos ? text.size() : at + end.size());
    return piece;
}

// Replaces each %XX by its byte. Returns nothing if one is incomplete.
std::optional<std::string> percent_decoded(std::string_view text, bool plus_is_space) {
    std::string decoded;
    for (std::size_t i = 0; i < text.size(); ++i) {
        if (text[i] != '%') {
            decoded += plus_is_space && text[i] == '+' ? ' ' : text[i];
            continue;
        }
        const auto byte = parse_number<std::uint8_t>(text.substr(i + 1, 2), 16);
        if (!byte || i + 2 >= text.size()) {
            return std::nullopt;
        }
        decoded += static_cast<char>(*byte);
        i += 2;
    }
    return decoded;
}

}  // namespace

std::string host_name(std::string_view value) {
    while (!value.empty() && (value.front() == ' ' || value.front() == '\t')) {
        value.remove_prefix(1);
    }
    while (!value.empty() && (value.back() == ' ' || value.back() == '\t')) {
        value.remove_suffix(1);
    }
    if (!value.empty() && value.front() == '[') {
        value.remove_prefix(1);
        return lower_case(take_until(value, "]"));
    }
    return lower_case(take_until(value, ":"));
}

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
    const auto path = percent_decoded(take_until(target, "?"), false);
    if (!path || path->empty() || path->front() != '/') {
        return false;
    }
    request.path = *path;
    if (request.path == "/") {  // The web page reads its own query, and accepts "?key=100%".
        return true;
    }
    while (!target.empty()) {
        std::string_view value = take_until(target, "&");
        const auto key = percent_decoded(take_until(value, "="), true);
        const auto decoded = percent_decoded(value, true);
        if (!key || !decoded) {
            return false;
        }
        request.query.emplace(*key, *decoded);
    }
    return true;
}

std::optional<std::uint64_t> number_in(const HttpRequest& request, const char* key) {
    const auto found = request.query.find(key);
    return found == request.query.end() ? std::nullopt : parse_number<std::uint64_t>(found->second);
}

const char* reason_of(int status) {
    switch (status) {
        case 200:
            return "OK";
        case 400:
            return "Bad Request";
        case 403:
            return "Forbidden";
        case 404:
            return "Not Found";
        case 405:
            return "Method Not Allowed";
        case 429:
            return "Too Many Requests";
        case 500:
            return "Internal Server Error";
        case 501:
            return "Not Implemented";
        default:
            return "Service Unavailable";
    }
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

bool is_local_host_name(std::string_view host) {
    return host.empty() || host == "localhost" || host.ends_with(".localhost") ||
           parse_endpoint(fmt::format("{}:1", host)) || parse_endpoint(fmt::format("[{}]:1", host));
}

}  // namespace memberd
