// Checks the types of a whole JSON document at once, so that its readers can rely on them.
//
//     JsonShape(R"({"name": "", "?port": 0, "tags": {"*": ""}})").fits(document)
//
// A shape is an example. "" stands for a string, true for a boolean, 0 for a count, -1 for an
// integer, 0.5 for a number, and [SHAPE] for an array. In an object, "?" marks an optional field,
// and "*" stands for all fields. Fields that the shape lacks may be anything, because a later
// version may add some.
#pragma once

#include <string_view>

#include <nlohmann/json.hpp>

#include "membership/document.hpp"

namespace memberd {

class JsonShape {
  public:
    explicit JsonShape(std::string_view example);

    [[nodiscard]] bool fits(const Document& document) const;

  private:
    Document example_;
};

}  // namespace memberd
