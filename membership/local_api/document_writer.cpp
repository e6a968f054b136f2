#include "membership/local_api/document_writer.hpp"

#include <nlohmann/json.hpp>

namespace memberd::local {

// Constructs the value in its place, because moving and destroying a Document is slow.
template <typename Value>
Document& DocumentWriter::add(Value value) {
    if (depth_ == 0) {
        return root_ = value;
    }
    Document& parent = *open_[depth_ - 1].document;
    if (--open_[depth_ - 1].left == 0) {
        --depth_;
    }
    return parent.is_array()
               ? parent.get_ref<Document::array_t&>().emplace_back(value)
               : parent.get_ref<Document::object_t&>().emplace_back(key_, value).second;
}

void DocumentWriter::nil() {
    add(nullptr);
}

void DocumentWriter::boolean(bool value) {
    add(value);
}

void DocumentWriter::unsigned_integer(std::uint64_t value) {
    add(value);
}

void DocumentWriter::real(double value) {
    add(value);
}

void DocumentWriter::text(std::string_view value) {
    Container* const map = depth_ == 0 ? nullptr : &open_[depth_ - 1];
    if (map != nullptr && map->document->is_object() && map->left % 2 == 0) {
        key_ = value;
        --map->left;
    } else {
        add(value);
    }
}

void DocumentWriter::array(std::size_t count) {
    Document& array = add(Document::value_t::array);
    array.get_ref<Document::array_t&>().reserve(count);
    enter({&array, count});
}

void DocumentWriter::map(std::size_t count) {
    // Callers add a few keys, and an ordered map that grows copies all its values.
    constexpr std::size_t kSpareCount = 3;
    Document& map = add(Document::value_t::object);
    map.get_ref<Document::object_t&>().reserve(count == 0 ? 0 : count + kSpareCount);
    enter({&map, 2 * count});
}

void DocumentWriter::enter(Container container) {
    if (container.left > 0) {
        open_.at(depth_++) = container;
    }
}

}  // namespace memberd::local
