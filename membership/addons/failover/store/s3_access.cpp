// find_access() of s3_client.hpp
#include <algorithm>
#include <initializer_list>
#include <map>
#include <optional>
#include <sstream>
#include <string_view>
#include <system_error>
#include <utility>

#include "detector/base/number.hpp"
#include "gossip/wire/endpoint.hpp"
#include "membership/addons/failover/store/s3_client.hpp"
#include "membership/addons/failover/store/store_file.hpp"
#include "membership/config/words.hpp"
#include "membership/os/own_addresses.hpp"
#include "membership/os/spawn.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd::failover {
namespace {

using Settings = std::map<std::string, std::string>;  // by name, in lower case

std::string unquoted(const std::string& text) {
    const bool is_quoted = text.size() >= 2 && text.front() == text.back() &&
                           (text.front() == '"' || text.front() == '\'');
    return is_quoted ? text.substr(1, text.size() - 2) : text;
}

// Reads lines such as `aws_access_key_id = X`, also those of a shell script. In a file with
// sections, it reads the lines before the first, and the section [default].
Settings read_settings(const std::string& content) {
    Settings result;
    bool is_wanted = true;
    for (const TextLine& each : text_lines(content)) {
        const std::string& line = each.text;
        if (line.starts_with('[')) {
            const std::string name(trimmed(std::string_view(line).substr(1, line.find(']') - 1)));
            is_wanted = name == "default" || name == "profile default";
            continue;
        }
        const std::size_t equals = line.find('=');
        if (!is_wanted || equals == std::string::npos || line.front() == '#') {
            continue;
        }
        const std::string_view text = line;
        std::string_view key = trimmed(text.substr(0, equals));
        key = key.starts_with("export ") ? trimmed(key.substr(7)) : key;
        result[lower_case(key)] = unquoted(std::string(trimmed(text.substr(equals + 1))));
    }
    return result;
}

Settings read_environment() {
    Settings result;
    for (const char* const name :
         {"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_REGION",
          "AWS_DEFAULT_REGION", "AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3", "AWS_CA_BUNDLE"}) {
        result[lower_case(name)] = environment_variable(name);
    }
    return result;
}

std::string first_of(const std::string& given,
                     const Settings& settings,
                     std::initializer_list<const char*> names) {
    std::string result = given;
    for (const char* const name : names) {
        const auto found = settings.find(name);
        result = result.empty() && found != settings.end() ? found->second : result;
    }
    return result;
}

// The store's address overrides the settings.
void complete(S3Access& access, const Settings& settings) {
    access.endpoint = first_of(access.endpoint, settings,
                               {"aws_endpoint_url_s3", "aws_endpoint_url", "endpoint_url"});
    access.region =
        first_of(access.region, settings, {"aws_region", "aws_default_region", "region"});
    access.authority = first_of(access.authority, settings, {"aws_ca_bundle", "ca_bundle"});
    access.key_id = first_of("", settings, {"aws_access_key_id"});
    access.secret = first_of("", settings, {"aws_secret_access_key"});
    access.session_token = first_of("", settings, {"aws_session_token"});
}

// Amazon has clouds with names of their own.
std::string endpoint_of(const std::string& region) {
    const char* const domain = region.starts_with("cn-")     ? "amazonaws.com.cn"
                               : region.starts_with("eusc-") ? "amazonaws.eu"
                                                             : "amazonaws.com";
    return "https://s3." + region + "." + domain;
}

// An IPv6 address may have brackets. Returns nothing for a name.
std::optional<Endpoint> ip_address(const std::string& text) {
    const bool has_brackets = text.starts_with('[') && text.ends_with(']');
    return parse_ip(has_brackets ? text.substr(1, text.size() - 2) : text);
}

// True if `entry` is this address, or a network that it belongs to, such as "10.0.0.0/8".
bool covers(const std::string& entry, const Endpoint& address) {
    const std::size_t slash = std::min(entry.find('/'), entry.size());
    const auto network = ip_address(entry.substr(0, slash));
    const int all_bits = address.is_ipv4() ? 32 : 128;
    const int bits =
        slash < entry.size() ? parse_number<int>(entry.substr(slash + 1)).value_or(-1) : all_bits;
    if (bits < 0 || bits > all_bits) {
        return false;
    }
    return network && OwnAddress{*network, 0, bits}.shares_network({address, 0, all_bits});
}

// True if `names`, such as "localhost,.example.org,10.0.0.0/8", says that this host needs no proxy.
// CURLOPT_NOPROXY wouldn't tell the caller, and in Debian 12 it ignores IPv6 networks.
bool is_excepted(const std::string& host, std::string names) {
    const auto address = ip_address(host);
    std::ranges::replace(names, ',', ' ');
    std::istringstream parts(names);
    for (std::string part; parts >> part;) {
        const std::string name = lower_case(part.substr(part.starts_with('.') ? 1 : 0));
        const bool is_end =
            !name.empty() && host.ends_with(name) &&
            (host.size() == name.size() || host[host.size() - name.size() - 1] == '.');
        if (name == "*" || (address ? covers(name, *address) : is_end)) {
            return true;
        }
    }
    return false;
}

// As libcurl and most other programs find it.
std::string find_proxy(const std::string& endpoint, Settings settings) {
    const bool is_encrypted = endpoint.starts_with("https://");
    // Ignore upper-case HTTP_PROXY: under a web server, a visitor's Proxy header sets it.
    for (const char* const name : {"http_proxy", "https_proxy", "HTTPS_PROXY", "all_proxy",
                                   "ALL_PROXY", "no_proxy", "NO_PROXY"}) {
        std::string& value = settings[lower_case(name)];
        value = value.empty() ? environment_variable(name) : value;
    }
    const std::size_t begin = endpoint.find("://") + 3;
    const std::size_t bracket = endpoint.find(']', begin);  // of an IPv6 address
    const std::size_t end =
        endpoint.find_first_of(":/", bracket == std::string::npos ? begin : bracket);
    return is_excepted(lower_case(endpoint.substr(begin, end - begin)), settings["no_proxy"])
               ? ""
               : first_of("", settings, {is_encrypted ? "https_proxy" : "http_proxy", "all_proxy"});
}

}  // namespace

Result<S3Access> find_access(const S3Address& address) {
    S3Access result{address.endpoint, address.region, "", "", "", address.authority, ""};
    Settings in_file;
    if (!address.keys_file.empty()) {
        const auto keys = read_store_file(address.keys_file, "the keys of the bucket");
        if (!keys) {
            return keys.error();
        }
        in_file = read_settings(*keys);
        complete(result, in_file);
    } else {
        complete(result, read_environment());
    }
    if (result.key_id.empty() || result.secret.empty()) {
        return Error{
            ErrorCode::BadInput,
            address.keys_file.empty()
                ? "there are no keys for the bucket: set AWS_ACCESS_KEY_ID and "
                  "AWS_SECRET_ACCESS_KEY, or add keys=FILE to the store's address"
                : "'" + address.keys_file + "' lacks aws_access_key_id or aws_secret_access_key"};
    }
    result.region = result.region.empty() ? "us-east-1" : result.region;
    if (result.endpoint.empty()) {
        result.endpoint = endpoint_of(result.region);
    }
    while (result.endpoint.ends_with('/')) {
        result.endpoint.pop_back();
    }
    if (!result.endpoint.contains("://")) {
        result.endpoint = "https://" + result.endpoint;
    }
    result.proxy = find_proxy(result.endpoint, std::move(in_file));
    return result;
}

}  // namespace memberd::failover
