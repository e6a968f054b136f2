#include "membership/local_api/fields.hpp"

#include <string>

namespace memberd::local {

Status reading_status(bool is_map, std::string_view wrong_key) {
    if (!is_map) {
        return Error{ErrorCode::BadInput, "a document is not a map"};
    }
    if (!wrong_key.empty()) {
        return Error{ErrorCode::BadInput,
                     "a document has no valid \"" + std::string(wrong_key) + '"'};
    }
    return Status();
}

}  // namespace memberd::local
