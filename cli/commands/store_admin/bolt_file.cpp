#include "cli/commands/store_admin/bolt_file.hpp"

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <cstring>
#include <iterator>
#include <limits>
#include <optional>
#include <sys/stat.h>
#include <system_error>
#include <unistd.h>
#include <utility>

namespace memberd::store {
namespace {

// The file has these structs as the machine lays them out.
struct PageHeader {
    std::uint64_t page = 0;
    std::uint16_t kind = 0;
    std::uint16_t element_count = 0;
    std::uint32_t overflow = 0;  // how many more pages the node has
};

struct LeafHeader {
    std::uint32_t flags = 0;
    std::uint32_t offset = 0;  // of the key, from this header. The value follows the key.
    std::uint32_t key_bytes = 0;
    std::uint32_t value_bytes = 0;
};

struct BranchHeader {
    std::uint32_t offset = 0;
    std::uint32_t key_bytes = 0;
    std::uint64_t child = 0;
};

// Begins the value of a bucket's name. If `root` is 0, the bucket's only leaf follows.
struct BucketHeader {
    std::uint64_t root = 0;
    std::uint64_t sequence = 0;  // a counter that etcd doesn't use
};

struct BoltMeta {
    std::uint32_t magic = 0xED0CDAED;
    std::uint32_t version = 2;
    std::uint32_t page_bytes = 0;
    std::uint32_t flags = 0;
    BucketHeader buckets;
    std::uint64_t freelist = ~std::uint64_t{0};  // None: bbolt looks for the unreachable pages.
    std::uint64_t page_count = 0;
    std::uint64_t transaction = 0;
    std::uint64_t checksum = 0;
};

constexpr std::size_t kHeaderBytes = 16;  // of each kind
static_assert(sizeof(PageHeader) == kHeaderBytes && sizeof(LeafHeader) == kHeaderBytes &&
              sizeof(BranchHeader) == kHeaderBytes && sizeof(BucketHeader) == kHeaderBytes);

constexpr std::uint16_t kBranchPage = 1;
constexpr std::uint16_t kLeafPage = 2;
constexpr std::uint16_t kMetaPage = 4;
constexpr std::uint32_t kBucketFlag = 1;
constexpr std::uint32_t kPageBytesMin = 512;
constexpr int kTreeDepthMax = 64;

// Zeros if `bytes` are too short.
template <typename Struct>
Struct struct_at(std::string_view bytes, std::size_t offset) {
    std::string exact(bytes.substr(std::min(offset, bytes.size()), sizeof(Struct)));
    exact.resize(sizeof(Struct));
    Struct result;
    std::memcpy(&result, exact.data(), sizeof result);
    return result;
}

template <typename Struct>
std::string bytes_of_struct(const Struct& value) {
    return {reinterpret_cast<const char*>(&value), sizeof value};
}

// FNV-1a of the fields before the checksum.
std::uint64_t checksum_of(const BoltMeta& meta) {
    std::uint64_t result = 0xcbf29ce484222325;
    for (const char byte : bytes_of_struct(meta).substr(0, offsetof(BoltMeta, checksum))) {
        result = (result ^ static_cast<unsigned char>(byte)) * 0x100000001b3;
    }
    return result;
}

// Shorter at the end of the file, or after an error.
std::string read_at(const OwnedFd& file, std::uint64_t offset, std::size_t size) {
    std::string result(size, '\0');
    const ssize_t count = ::pread(file.get(), result.data(), size, static_cast<off_t>(offset));
    result.resize(count < 0 ? 0 : static_cast<std::size_t>(count));
    return result;
}

std::optional<BoltMeta> read_meta(const OwnedFd& file, std::uint64_t offset) {
    const auto meta =
        struct_at<BoltMeta>(read_at(file, offset + kHeaderBytes, sizeof(BoltMeta)), 0);
    const bool is_valid = meta.magic == BoltMeta().magic && meta.version == BoltMeta().version &&
                          meta.checksum == checksum_of(meta) && meta.page_bytes >= kPageBytesMin;
    return is_valid ? std::optional(meta) : std::nullopt;
}

Error unknown_format() {
    return {ErrorCode::BadInput, "etcd's data file is damaged, or has an unknown format"};
}

Error not_written() {
    return {ErrorCode::System,
            "etcd's data file can't be written: " + std::generic_category().message(errno)};
}

}  // namespace

BoltFile::BoltFile(OwnedFd file) : file_(std::move(file)) {}

Result<BoltFile> BoltFile::open(OwnedFd file) {
    struct stat status = {};
    if (::fstat(file.get(), &status) != 0 || !S_ISREG(status.st_mode)) {
        return Error{ErrorCode::System, "etcd's data file can't be opened"};
    }
    if (status.st_size == 0) {
        return BoltFile(std::move(file));
    }
    const std::optional<BoltMeta> first = read_meta(file, 0);
    const std::optional<BoltMeta> second = first ? read_meta(file, first->page_bytes) : first;
    const auto meta = second && second->transaction > first->transaction ? second : first;
    if (!meta || meta->page_count > static_cast<std::uint64_t>(status.st_size) / meta->page_bytes) {
        return unknown_format();
    }
    BoltFile result(std::move(file));
    result.page_bytes_ = meta->page_bytes;
    result.page_count_ = meta->page_count;
    result.root_ = meta->buckets.root;
    result.transaction_ = meta->transaction;
    return result;
}

Result<BoltFile::Node> BoltFile::parse_node(std::string_view page) {
    const auto header = struct_at<PageHeader>(page, 0);
    Node result{header.kind == kLeafPage, {}};
    if (!result.is_leaf && (header.kind != kBranchPage || header.element_count == 0)) {
        return unknown_format();
    }
    std::uint64_t end = 0;  // of the previous element's bytes
    for (std::size_t i = 1; i <= header.element_count; ++i) {
        const auto branch = struct_at<BranchHeader>(page, i * kHeaderBytes);
        const LeafHeader leaf = result.is_leaf ? struct_at<LeafHeader>(page, i * kHeaderBytes)
                                               : LeafHeader{0, branch.offset, branch.key_bytes, 0};
        const std::uint64_t key = i * kHeaderBytes + leaf.offset;
        const std::uint64_t value = key + leaf.key_bytes;
        if (key < std::exchange(end, value + leaf.value_bytes) || end > page.size()) {
            return unknown_format();
        }
        result.elements[std::string(page.substr(key, leaf.key_bytes))] = {
            std::string(page.substr(value, leaf.value_bytes)), leaf.flags,
            result.is_leaf ? 0 : branch.child};
    }
    return result;
}

Result<BoltFile::Node> BoltFile::read_node(std::uint64_t page, Seen& seen) const {
    if (page >= page_count_ || !seen.insert(page).second) {
        return unknown_format();
    }
    const auto header = struct_at<PageHeader>(read_at(file_, page * page_bytes_, kHeaderBytes), 0);
    constexpr std::uint64_t kNodeBytesMax = 1 << 28;  // etcd accepts values of 1.5 MB.
    const std::uint64_t size = (std::uint64_t{header.overflow} + 1) * page_bytes_;
    if (header.page != page || size > kNodeBytesMax) {
        return unknown_format();
    }
    return parse_node(read_at(file_, page * page_bytes_, size));
}

Result<BoltFile::Node> BoltFile::read_root(Seen& seen) const {
    return root_ == 0 ? Node() : read_node(root_, seen);
}

Result<BoltFile::Node> BoltFile::read_bucket(const std::string& name, Seen& seen) const {
    std::optional<std::string> found;
    const Visit find = [&](const std::string& key, const std::string& value) {
        found = key == name ? value : found;
    };
    const Result<Node> root = read_root(seen);
    if (Status walked = root ? walk(*root, find, seen, 0) : root.error(); !walked) {
        return walked.error();
    }
    if (!found) {
        return Node();
    }
    const std::uint64_t page = struct_at<BucketHeader>(*found, 0).root;
    return page == 0 ? parse_node(found->erase(0, kHeaderBytes)) : read_node(page, seen);
}

Status BoltFile::walk(const Node& node, const Visit& visit, Seen& seen, int depth) const {
    for (const auto& [key, element] : node.elements) {
        if (node.is_leaf) {
            visit(key, element.value);
            continue;
        }
        const auto child =
            depth < kTreeDepthMax ? read_node(element.child, seen) : unknown_format();
        if (Status walked = child ? walk(*child, visit, seen, depth + 1) : child.error(); !walked) {
            return walked;
        }
    }
    return {};
}

Status BoltFile::for_each(const std::string& bucket, const Visit& visit) const {
    Seen seen;
    const Result<Node> root = read_bucket(bucket, seen);
    return root ? walk(*root, visit, seen, 0) : root.error();
}

// Pads the bytes to whole pages.
Status BoltFile::write_page(std::uint64_t page, std::string bytes) {
    bytes.resize((bytes.size() + page_bytes_ - 1) / page_bytes_ * page_bytes_);
    errno = ENOSPC;  // The reason for a short write.
    const ssize_t count =
        ::pwrite(file_.get(), bytes.data(), bytes.size(), static_cast<off_t>(page * page_bytes_));
    return count == static_cast<ssize_t>(bytes.size()) ? Status() : not_written();
}

// Appends the node, and returns its page. bbolt splits an oversized node when it next changes it.
Result<std::uint64_t> BoltFile::write_node(const Node& node) {
    const std::size_t count = node.elements.size();
    if (count >= std::numeric_limits<std::uint16_t>::max()) {
        return Error{ErrorCode::TooLarge, "there are too many keys to add to etcd's data file"};
    }
    const auto narrow = [](std::size_t size) { return static_cast<std::uint32_t>(size); };
    std::string headers;
    std::string data;
    for (const auto& [key, element] : node.elements) {
        const std::uint32_t offset = narrow(count * kHeaderBytes - headers.size() + data.size());
        headers += node.is_leaf
                       ? bytes_of_struct(LeafHeader{element.flags, offset, narrow(key.size()),
                                                    narrow(element.value.size())})
                       : bytes_of_struct(BranchHeader{offset, narrow(key.size()), element.child});
        data += key;
        data += element.value;
    }
    const PageHeader header{
        page_count_, node.is_leaf ? kLeafPage : kBranchPage, static_cast<std::uint16_t>(count),
        narrow((kHeaderBytes + headers.size() + data.size() - 1) / page_bytes_)};
    page_count_ += header.overflow + 1;
    const Status written = write_page(header.page, bytes_of_struct(header) + headers + data);
    return written ? Result<std::uint64_t>(header.page) : written.error();
}

// Appends a copy of the subtree's changed nodes, and returns the page of its new root.
Result<std::uint64_t> BoltFile::write_merged(Node node,
                                             const Elements& added,
                                             Seen& seen,
                                             int depth) {
    std::map<std::string, Elements> by_child;
    for (const auto& [key, element] : added) {
        if (node.is_leaf) {
            node.elements[key] = element;
        } else {
            const auto next = node.elements.upper_bound(key);
            by_child[(next == node.elements.begin() ? next : std::prev(next))->first][key] =
                element;
        }
    }
    for (const auto& [key, elements] : by_child) {
        const std::uint64_t old = node.elements.extract(key).mapped().child;
        const auto child = depth < kTreeDepthMax ? read_node(old, seen) : unknown_format();
        auto page = child ? write_merged(*child, elements, seen, depth + 1) : child.error();
        if (!page) {
            return page;
        }
        node.elements[std::min(key, elements.begin()->first)].child = *page;
    }
    return write_node(node);
}

// bbolt expects each transaction in the meta page of its parity.
Status BoltFile::commit(std::uint64_t root) {
    root_ = root;
    for (int i = 0; i < 2; ++i) {
        BoltMeta meta;
        meta.page_bytes = static_cast<std::uint32_t>(page_bytes_);
        meta.buckets.root = root_;
        meta.page_count = page_count_;
        meta.transaction = ++transaction_;
        meta.checksum = checksum_of(meta);
        const PageHeader header{transaction_ % 2, kMetaPage, 0, 0};
        Status written = write_page(header.page, bytes_of_struct(header) + bytes_of_struct(meta));
        if (!written) {
            return written;
        }
    }
    return ::fsync(file_.get()) == 0 ? Status() : not_written();
}

Status BoltFile::put(const std::string& bucket, const std::map<std::string, std::string>& values) {
    Elements added;
    for (const auto& [key, value] : values) {
        added[key].value = value;
    }
    Seen seen;
    const Result<Node> old = read_bucket(bucket, seen);
    const Result<std::uint64_t> page = old ? write_merged(*old, added, seen, 0) : old.error();
    if (!page) {
        return page.error();
    }
    seen.clear();
    const Elements name{{bucket, {bytes_of_struct(BucketHeader{*page, 0}), kBucketFlag, 0}}};
    const Result<Node> buckets = read_root(seen);
    const auto root = buckets ? write_merged(*buckets, name, seen, 0) : buckets.error();
    return root ? commit(*root) : root.error();
}

}  // namespace memberd::store
