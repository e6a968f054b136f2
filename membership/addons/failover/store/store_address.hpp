// Where the lease store is, and how to log in.
//
// libcurl's parser of URLs refuses a list of endpoints, such as a:2379,b:2379.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "detector/base/result.hpp"

namespace memberd::failover {

// By default, the keys of a service or lock in etcd begin with this, its name, and a slash.
inline constexpr const char* kEtcdPrefix = "memberd/failover/";

struct ObjectReply;

struct ObjectRequest {
    std::string method;  // GET, PUT, DELETE
    std::string name;
    std::string text = {};
    std::string condition = {};  // a header, or empty
};

// What s3://BUCKET/FOLDER?... says. Nothing here is secret.
struct S3Address {
    std::string name;
    std::string folder;     // of the objects; may be empty
    std::string endpoint;   // https://HOST:PORT; empty: from the environment, else Amazon's
    std::string region;     // empty: from the environment
    std::string keys_file;  // empty: credentials come from the environment
    std::string authority;  // file with the certificates to trust; empty: the system's
    // Answers instead of the network, for tests.
    std::function<ObjectReply(const ObjectRequest& request)> ask;

    // What the names of all objects begin with.
    [[nodiscard]] std::string prefix() const { return folder.empty() ? "" : folder + '/'; }
};

// What one machine of the store says to a request.
struct Reply {
    int status = 0;  // of HTTP; 0: no answer
    std::string text;
    std::string problem;  // why there is no answer, or only a part of it
};

struct StoreAddress {
    std::optional<S3Address> bucket;     // If set, the fields for etcd are ignored.
    std::vector<std::string> endpoints;  // HOST:PORT; any of them will do
    bool has_tls = false;
    bool has_no_users = false;  // The cluster's own store has none.
    std::string user;           // empty: no login
    std::string password_file;
    std::string authority;    // TLS: file with the certificates to trust; empty: the system's
    std::string certificate;  // TLS: files of the client, if the store wants to see them
    std::string key;
    // Returns etcd's current endpoints, since its members may be replaced; none if they are
    // unknown. Never blocks, and is thread-safe. Unset: the endpoints never change.
    std::function<std::vector<std::string>()> find_endpoints;
    // Returns each warning of find_endpoints once, without a full stop. Never blocks; thread-safe.
    std::function<std::string()> take_message;
    // Answers instead of the network, for tests.
    std::function<Reply(
        const std::string& endpoint, const std::string& path, const std::string& body)>
        ask;
    std::string prefix = kEtcdPrefix;  // of all keys in etcd; ends with a slash
    // The address has prefix=, so clusters may share its names. For a bucket, it is in the folder.
    bool names_prefix = false;
};

// Reads etcd://[USER@]HOST:PORT[,HOST:PORT]...[?password=FILE&ca=FILE&cert=FILE&key=FILE]. With
// etcds://, ca or cert, it uses TLS. Or reads
// s3://BUCKET[/FOLDER][?endpoint=URL&region=NAME&keys=FILE&ca=FILE]. Both take prefix=PREFIX.
Result<StoreAddress> parse_store_address(const std::string& text);

std::string to_text(const StoreAddress& address);

// As much of the store's identity as its address tells; see leases/rules/store_claims.hpp. A bucket
// is known by its name and folder, since one storage may have many endpoints.
std::string identity_in(const StoreAddress& address);
std::string identity_in(const S3Address& bucket);

}  // namespace memberd::failover
