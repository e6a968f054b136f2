#include "membership/addons/failover/store/store_address.hpp"

#include <algorithm>
#include <map>
#include <sstream>
#include <utility>

#include "membership/addons/leases/rules/store_claims.hpp"

namespace memberd::failover {
namespace {

// Removes ?NAME=VALUE&NAME=VALUE... from `rest`, and the slashes before it. False if a name is
// unknown, or a value empty.
bool take_values(std::string& rest, const std::map<std::string, std::string*>& values) {
    const std::size_t mark = rest.find('?');
    std::istringstream parts(mark == std::string::npos ? "" : rest.substr(mark + 1));
    rest = rest.substr(0, mark);
    rest.erase(rest.find_last_not_of('/') + 1);
    for (std::string part; std::getline(parts, part, '&');) {
        const std::string name = part.substr(0, part.find('='));
        const auto value = values.find(name);
        if (value == values.end() || name.size() + 1 >= part.size()) {
            return false;
        }
        *value->second = part.substr(name.size() + 1);
    }
    return true;
}

// The opposite. Leaves out empty values.
std::string values_text(const std::vector<std::pair<std::string, std::string>>& values) {
    std::string result;
    for (const auto& [name, value] : values) {
        if (!value.empty()) {
            result += result.empty() ? '?' : '&';
            result += name;
            result += value;
        }
    }
    return result;
}

// A name whose keys begin with another prefix would overlap all names under that prefix.
Status set_etcd_prefix(std::string prefix, StoreAddress& address) {
    if (prefix.empty()) {
        return {};
    }
    prefix += prefix.ends_with('/') ? "" : "/";
    if (prefix != address.prefix &&
        (prefix.starts_with(address.prefix) || address.prefix.starts_with(prefix))) {
        return Error{ErrorCode::BadInput, "the store's prefix overlaps the default one, " +
                                              address.prefix +
                                              ": choose one beside it, such as memberd/staging/"};
    }
    address.prefix = std::move(prefix);
    address.names_prefix = true;
    return {};
}

Result<StoreAddress> parse_s3_address(std::string rest) {
    S3Address bucket;
    std::string prefix;
    const Error wrong{ErrorCode::BadInput,
                      "the store must be s3://BUCKET/FOLDER, then perhaps '?' and "
                      "endpoint=URL&region=NAME&keys=FILE&ca=FILE&prefix=PREFIX"};
    if (!take_values(rest, {{"endpoint", &bucket.endpoint},
                            {"region", &bucket.region},
                            {"keys", &bucket.keys_file},
                            {"ca", &bucket.authority},
                            {"prefix", &prefix}})) {
        return wrong;
    }
    const std::size_t slash = std::min(rest.find('/'), rest.size());
    bucket.name = rest.substr(0, slash);
    bucket.folder = rest.substr(std::min(slash + 1, rest.size()));
    if (bucket.name.empty() || bucket.name.find_first_of("@:, ") != std::string::npos) {
        return wrong;
    }
    StoreAddress result;
    result.names_prefix = !prefix.empty();
    prefix.erase(prefix.find_last_not_of('/') + 1);
    if (!prefix.empty()) {
        bucket.folder = bucket.prefix() + prefix;
    }
    result.bucket = std::move(bucket);
    return result;
}

}  // namespace

Result<StoreAddress> parse_store_address(const std::string& text) {
    // The text may contain a password, so no message repeats it.
    const auto wrong = [](const std::string& what) {
        return Error{ErrorCode::BadInput, "the store must be etcd://HOST:PORT[,HOST:PORT]..." +
                                              (what.empty() ? " or s3://BUCKET/FOLDER" : what)};
    };
    StoreAddress result;
    const std::size_t scheme = text.find("://");
    const std::string name = text.substr(0, scheme);
    if (scheme != std::string::npos && name == "s3") {
        return parse_s3_address(text.substr(scheme + 3));
    }
    if (scheme == std::string::npos || (name != "etcd" && name != "etcds")) {
        return wrong("");
    }
    std::string rest = text.substr(scheme + 3);
    if (const std::size_t at = rest.rfind('@', rest.find('?')); at != std::string::npos) {
        result.user = rest.substr(0, at);
        rest.erase(0, at + 1);
        if (result.user.contains(':')) {
            return wrong(
                ", without a password, because other users can see it: put it in a file, and use "
                "etcd://USER@HOST:PORT?password=FILE");
        }
    }
    std::string prefix;
    if (!take_values(rest, {{"ca", &result.authority},
                            {"cert", &result.certificate},
                            {"key", &result.key},
                            {"password", &result.password_file},
                            {"prefix", &prefix}})) {
        return wrong(
            ", then perhaps '?' and files, such as ca=FILE&cert=FILE&key=FILE, or prefix=PREFIX");
    }
    if (const Status set = set_etcd_prefix(prefix, result); !set) {
        return set.error();
    }
    result.has_tls = name == "etcds" || !result.authority.empty() || !result.certificate.empty();
    for (std::size_t begin = 0; begin <= rest.size();) {
        const std::size_t end = std::min(rest.find(',', begin), rest.size());
        std::string endpoint = rest.substr(begin, end - begin);
        if (endpoint.empty()) {
            return wrong("");
        }
        const bool has_port = endpoint.rfind(':') != std::string::npos && endpoint.back() != ']';
        result.endpoints.push_back(has_port ? endpoint : endpoint + ":2379");
        begin = end + 1;
    }
    return result;
}

std::string identity_in(const StoreAddress& address) {
    return address.bucket ? identity_in(*address.bucket) : short_digest(address.prefix);
}

std::string identity_in(const S3Address& bucket) {
    return short_digest("s3://" + bucket.name) + short_digest(bucket.prefix());
}

std::string to_text(const StoreAddress& address) {
    if (address.bucket) {
        const S3Address& bucket = *address.bucket;
        return "s3://" + bucket.name + (bucket.folder.empty() ? "" : "/" + bucket.folder) +
               values_text({{"endpoint=", bucket.endpoint},
                            {"region=", bucket.region},
                            {"keys=", bucket.keys_file},
                            {"ca=", bucket.authority},
                            {"prefix=", address.names_prefix ? "/" : ""}});
    }
    std::string result = address.has_tls ? "etcds://" : "etcd://";
    if (!address.user.empty()) {
        result += address.user + '@';
    }
    for (const std::string& endpoint : address.endpoints) {
        result += endpoint + (&endpoint == &address.endpoints.back() ? "" : ",");
    }
    return result + values_text({{"password=", address.password_file},
                                 {"ca=", address.authority},
                                 {"cert=", address.certificate},
                                 {"key=", address.key},
                                 {"prefix=", address.names_prefix ? address.prefix : ""}});
}

}  // namespace memberd::failover
