// The parameter `filter` of Consul's API, with which clients choose entries of a list:
//
//     ServiceMeta.version == 2 and not ("canary" in ServiceTags or Node == ash)
//
// The parser refuses unsupported syntax with a reason. Safe on any input. Pure functions.
// The only library for this language, go-bexpr, is for Go.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "detector/base/result.hpp"
#include "membership/document.hpp"

namespace memberd::consul {

class Filter {
  public:
    static Result<Filter> parse(std::string_view text);

    // The error if the filter doesn't fit entries like `sample`, as when it names an unknown field.
    [[nodiscard]] std::optional<std::string> problem_with(const Document& sample) const;

    [[nodiscard]] bool accepts(const Document& entry) const;

  private:
    friend class FilterReader;

    enum class Kind : std::uint8_t {
        All,    // all parts accept the entry
        Any,    // at least one part does
        Equal,  // the field is `value`
        Has,    // the field contains `value`: a list has it, a map has this key, a text this part
        Empty,  // the field is empty
    };

    Kind kind_ = Kind::All;
    bool is_negated_ = false;
    std::vector<Filter> parts_;
    std::vector<std::string> field_;  // {"ServiceMeta", "version"}
    std::string value_;
};

}  // namespace memberd::consul
