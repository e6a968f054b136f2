#include "membership/local_api/fields.hpp"

#include <string>

namespace memberd::local {

Status FieldReader::status() const {
    if (!map_.is_object()) {
        return Error{ErrorCode::BadInput, "a document is not a map"};
    }
    if (!wrong_key_.empty()) {
        return Error{ErrorCode::BadInput,
                     "a document has no valid \"" + std::string(wrong_key_) + '"'};
    }
    return Status();
}

const Document* FieldReader::find(std::string_view key) const {
    if (map_.is_object()) {
        for (const auto& entry : map_.get_ref<const Document::object_t&>()) {
            if (entry.first == key) {
                return &entry.second;
            }
        }
    }
    return nullptr;
}

}  // namespace memberd::local
