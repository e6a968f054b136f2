#include "membership/local_api/print_json.hpp"

#include <nlohmann/json.hpp>

namespace memberd {

std::string compact_json(const Document& document) {
    return document.dump(-1, ' ', false, Document::error_handler_t::replace);
}

std::string ascii_json(const Document& document) {
    return document.dump(-1, ' ', true, Document::error_handler_t::replace);
}

std::string json_line(const Document& document) {
    return compact_json(document) + '\n';
}

std::string pretty_json(const Document& document) {
    return document.dump(2, ' ', false, Document::error_handler_t::replace) + '\n';
}

}  // namespace memberd
