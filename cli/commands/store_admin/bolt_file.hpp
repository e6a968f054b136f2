// Reads and extends a file of bbolt (format 2), the key-value store in which etcd keeps its data.
//
// The file is a B+tree of named buckets, and each bucket is a B+tree of keys. Like bbolt itself, a
// change overwrites no node: it appends the changed nodes, and then points the meta pages to the
// new root. See internal/common/{meta,page,bucket}.go of go.etcd.io/bbolt.
//
// Any content is safe to read, since the file may belong to the user `memberd`. No etcd may have
// the file open, and it must be a draft: a power cut during a change can damage it.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>

#include "detector/base/owned_fd.hpp"
#include "detector/base/result.hpp"

namespace memberd::store {

class BoltFile {
  public:
    using Visit = std::function<void(const std::string& key, const std::string& value)>;

    // An empty file has no buckets.
    static Result<BoltFile> open(OwnedFd file);

    // In the order of the keys. A missing bucket is empty.
    [[nodiscard]] Status for_each(const std::string& bucket, const Visit& visit) const;

    // Adds or replaces these keys, and creates the bucket if it is missing.
    Status put(const std::string& bucket, const std::map<std::string, std::string>& values);

  private:
    struct Element {
        std::string value;        // in a leaf
        std::uint32_t flags = 0;  // in a leaf
        std::uint64_t child = 0;  // in a branch: the page with the keys from this one on
    };

    using Elements = std::map<std::string, Element>;

    struct Node {
        bool is_leaf = true;
        Elements elements;
    };

    // The pages that one operation has read. A damaged file may have a cycle.
    using Seen = std::set<std::uint64_t>;

    explicit BoltFile(OwnedFd file);

    static Result<Node> parse_node(std::string_view page);
    Result<Node> read_node(std::uint64_t page, Seen& seen) const;
    Result<Node> read_root(Seen& seen) const;
    Result<Node> read_bucket(const std::string& name, Seen& seen) const;
    Status walk(const Node& node, const Visit& visit, Seen& seen, int depth) const;
    Result<std::uint64_t> write_node(const Node& node);
    Result<std::uint64_t> write_merged(Node node, const Elements& added, Seen& seen, int depth);
    Status write_page(std::uint64_t page, std::string bytes);
    Status commit(std::uint64_t root);

    OwnedFd file_;
    std::uint64_t page_bytes_ = 4096;
    std::uint64_t page_count_ = 2;  // The first two are the meta pages.
    std::uint64_t root_ = 0;        // the page of the tree of buckets; 0: none
    std::uint64_t transaction_ = 0;
};

}  // namespace memberd::store
