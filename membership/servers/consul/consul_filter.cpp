#include "membership/servers/consul/consul_filter.hpp"

#include <algorithm>
#include <cctype>
#include <cstddef>
#include <span>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "membership/local_api/parse_json.hpp"

namespace memberd::consul {
namespace {

constexpr int kDepthMax = 50;  // Each level of parentheses needs room on the stack.
constexpr std::size_t kShownMax = 40;

using Field = std::span<const std::string>;

std::string plain_value(const Document& value) {
    return value.is_string() ? value.get<std::string>() : value.dump();
}

bool contains(const Document& value, const std::string& wanted) {
    if (value.is_array()) {
        return std::ranges::any_of(
            value, [&wanted](const Document& one) { return plain_value(one) == wanted; });
    }
    return value.is_object() ? value.contains(wanted) : plain_value(value).contains(wanted);
}

// True if `is_right` accepts the value of the field. In a list of objects, one of them is enough.
// `if_missing` is the answer if there is no such field.
template <typename IsRight>
bool has_right(const Document& value, Field field, bool if_missing, const IsRight& is_right) {
    if (field.empty()) {
        return is_right(value);
    }
    if (value.is_array()) {
        return std::ranges::any_of(value, [&](const Document& one) {
            return has_right(one, field, if_missing, is_right);
        });
    }
    const auto found = value.is_object() ? value.find(field.front()) : value.end();
    return found == value.end() ? if_missing
                                : has_right(*found, field.subspan(1), if_missing, is_right);
}

// Users choose the keys in Meta, TaggedAddresses and a member's Tags, so a filter may name any key
// in these maps. A service's Tags are a list.
bool is_free_map(std::string_view key, const Document& value) {
    return key.ends_with("Meta") || key.ends_with("TaggedAddresses") ||
           (key == "Tags" && value.is_object());
}

}  // namespace

// Parses an expression from left to right. The first error discards the rest of the input.
class FilterReader {
  public:
    explicit FilterReader(std::string_view text) : rest_(text) {}

    Result<Filter> read() {
        Filter filter = joined(Filter::Kind::Any, 0);
        skip_spaces();
        if (!rest_.empty()) {
            fail(fmt::format("\"{}\" has no meaning there", rest_.substr(0, kShownMax)));
        }
        return problem_.empty() ? Result<Filter>(std::move(filter))
                                : Error{ErrorCode::BadInput, "the filter is wrong: " + problem_};
    }

  private:
    // An operand of a filter, read both as a field path and as a literal: its operator decides.
    struct Operand {
        std::vector<std::string> field;
        std::string value;
    };

    void fail(std::string problem) {
        problem_ = problem_.empty() ? std::move(problem) : problem_;
        rest_ = {};
    }

    void skip_spaces() {
        const std::size_t spaces = rest_.find_first_not_of(" \t\r\n");
        rest_.remove_prefix(std::min(spaces, rest_.size()));
    }

    static bool is_in_name(char c) {
        return std::isalnum(static_cast<unsigned char>(c)) != 0 || c == '_' || c == '-' ||
               c == '/' || c == ':';
    }

    // Consumes this word or symbol if it comes next.
    bool consume(std::string_view word) {
        skip_spaces();
        if (!rest_.starts_with(word) || (is_in_name(word.back()) && rest_.size() > word.size() &&
                                         is_in_name(rest_[word.size()]))) {
            return false;
        }
        rest_.remove_prefix(word.size());
        return true;
    }

    // Parses a list of operands joined by `or`, or by `and`.
    Filter joined(Filter::Kind kind, int depth) {
        const bool is_any = kind == Filter::Kind::Any;
        Filter filter;
        filter.kind_ = kind;
        do {
            filter.parts_.push_back(is_any ? joined(Filter::Kind::All, depth) : part(depth));
        } while (consume(is_any ? "or" : "and"));
        return filter;
    }

    Filter part(int depth) {
        Filter filter;
        while (consume("not")) {
            filter.is_negated_ = !filter.is_negated_;
        }
        if (!consume("(")) {
            filter.parts_.push_back(match());
        } else if (depth == kDepthMax) {
            fail("it has too many parentheses");
        } else {
            filter.parts_.push_back(joined(Filter::Kind::Any, depth + 1));
            if (!consume(")")) {
                fail("a closing parenthesis is missing");
            }
        }
        return filter;
    }

    Filter match() {
        using Kind = Filter::Kind;
        const Operand left = operand();
        if (consume("==")) {
            return comparison(Kind::Equal, false, left, operand());
        }
        if (consume("!=")) {
            return comparison(Kind::Equal, true, left, operand());
        }
        if (consume("is")) {
            const bool is_negated = consume("not");
            if (!consume("empty")) {
                fail("after `is`, there must be `empty` or `not empty`");
            }
            return comparison(Kind::Empty, is_negated, left, {});
        }
        const bool is_negated = consume("not");
        if (consume("in")) {
            return comparison(Kind::Has, is_negated, operand(), left);
        }
        if (!consume("contains")) {
            fail(fmt::format("memberd knows ==, !=, in, contains and `is empty`, but not \"{}\"",
                             rest_.substr(0, kShownMax)));
        }
        return comparison(Kind::Has, is_negated, left, operand());
    }

    Filter comparison(Filter::Kind kind, bool is_negated, const Operand& field, Operand value) {
        if (field.field.empty()) {
            fail(fmt::format("\"{}\" is no field", field.value.substr(0, kShownMax)));
        }
        Filter filter;
        filter.kind_ = kind;
        filter.is_negated_ = is_negated;
        filter.field_ = field.field;
        filter.value_ = std::move(value.value);
        return filter;
    }

    // Parses one operand of a filter: a field (Name, Meta.version, Meta["a.b"], "/Meta/version") or
    // a literal (443, "any text", `any text`).
    Operand operand() {
        skip_spaces();
        const std::string_view begin = rest_;
        Operand result;
        if (!rest_.empty() && (rest_.front() == '"' || rest_.front() == '`')) {
            result.value = quoted();
            for (std::size_t at = 0; result.value.starts_with('/') && at < result.value.size();) {
                const std::size_t end =
                    std::min(result.value.find('/', at + 1), result.value.size());
                result.field.push_back(result.value.substr(at + 1, end - at - 1));
                at = end;
            }
            return result;
        }
        do {
            const auto end = std::ranges::find_if_not(rest_, is_in_name);
            const auto size = static_cast<std::size_t>(end - rest_.begin());
            result.field.emplace_back(rest_.substr(0, size));
            rest_.remove_prefix(size);
            if (size == 0) {
                fail("a name or a value is missing");
            }
            while (rest_.starts_with('[')) {
                rest_.remove_prefix(1);
                result.field.push_back(quoted());
                if (!consume("]")) {
                    fail("a ] is missing");
                }
            }
        } while (take_dot());
        result.value = begin.substr(0, begin.size() - rest_.size());
        return result;
    }

    bool take_dot() {
        const bool is_dot = rest_.starts_with('.');
        rest_.remove_prefix(is_dot ? 1 : 0);
        return is_dot;
    }

    std::string quoted() {
        skip_spaces();
        const char quote = rest_.empty() ? ' ' : rest_.front();
        std::size_t end = 1;
        while (end < rest_.size() && rest_[end] != quote) {
            end += quote == '"' && rest_[end] == '\\' ? 2 : 1;
        }
        if ((quote != '"' && quote != '`') || end >= rest_.size()) {
            fail("a text must begin and end with \"");
            return "";
        }
        const std::string_view text = rest_.substr(0, end + 1);
        rest_.remove_prefix(text.size());
        if (quote == '`') {
            return std::string(text.substr(1, end - 1));
        }
        const Document value = parse_json(text);  // A quoted string has the escapes of JSON.
        if (!value.is_string()) {
            fail(fmt::format("{} is no text", text.substr(0, kShownMax)));
            return "";
        }
        return value.get<std::string>();
    }

    std::string_view rest_;
    std::string problem_;
};

Result<Filter> Filter::parse(std::string_view text) {
    return FilterReader(text).read();
}

std::optional<std::string> Filter::problem_with(const Document& sample) const {
    for (const Filter& part : parts_) {
        if (auto problem = part.problem_with(sample)) {
            return problem;
        }
    }
    const Document* value = &sample;
    for (const std::string& name : field_) {
        while (value->is_array() && !value->empty()) {
            value = &value->front();
        }
        const auto found = value->is_object() ? value->find(name) : value->end();
        if (found == value->end()) {
            std::string names;
            for (const auto& [key, ignored] : value->items()) {
                names += (names.empty() ? "" : ", ") + key;
            }
            return fmt::format("the filter is wrong: there is no field \"{}\" among {}", name,
                               value->is_object() ? names : "the parts of a text");
        }
        value = &*found;
        if (is_free_map(name, *value) && &name != &field_.back()) {
            return std::nullopt;
        }
    }
    if (kind_ == Kind::Equal && value->is_structured()) {
        return fmt::format("the filter is wrong: \"{}\" has several values, so use `in`",
                           field_.back());
    }
    return std::nullopt;
}

bool Filter::accepts(const Document& entry) const {
    const auto accepts_entry = [&entry](const Filter& part) { return part.accepts(entry); };
    switch (kind_) {
        case Kind::All:
            return std::ranges::all_of(parts_, accepts_entry) != is_negated_;
        case Kind::Any:
            return std::ranges::any_of(parts_, accepts_entry) != is_negated_;
        case Kind::Equal:
        case Kind::Has:
        case Kind::Empty:
            break;
    }
    const bool if_missing = (kind_ == Kind::Empty) != is_negated_;
    return has_right(entry, field_, if_missing, [this](const Document& value) {
        const bool is_right = kind_ == Kind::Equal ? plain_value(value) == value_
                              : kind_ == Kind::Empty
                                  ? (value.is_string() ? plain_value(value).empty() : value.empty())
                                  : contains(value, value_);
        return is_right != is_negated_;
    });
}

}  // namespace memberd::consul
