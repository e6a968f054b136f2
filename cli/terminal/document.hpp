// Reads the agent's documents safely. A value that is missing or has the wrong type counts as
// absent; it is never an error.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cli/terminal/format.hpp"
#include "cli/terminal/member_list.hpp"
#include "membership/addons/status/status_report.hpp"
#include "membership/local_api/json_fields.hpp"
#include "membership/local_api/print_json.hpp"

namespace memberd::ctl {

using memberd::array_at;
using memberd::at;
using memberd::count_at;
using memberd::number_at;
using memberd::text_at;
using memberd::texts_of;
using memberd::true_at;

std::optional<WallTime> time_at(const Document& document, std::string_view key);

StatusReport read_status(const Document& status);

// The faults of a status document that have this code, also those of a minority's own view. They
// stay documents, so that JSON has all that the agent has sent.
std::vector<Document> faults_with_code(const Document& status, std::string_view code);

// Formats tags: "role=store version=7". Leaves out memberd's own.
std::string tags_text(const std::map<std::string, std::string>& tags);

// How long after its death the cluster forgets an ephemeral member. Empty for a permanent one.
std::string ephemeral_time_text(const MemberInfo& member);

// The configured weight, as text. It is 0 for a member or instance that owns no keys.
std::string weight_of(const MemberInfo& member);
std::string weight_of(const ServiceInstance& instance);

// pretty_json() or json_line() for an array that is given one element at a time, because a Document
// of a long one would take many times the memory of its text.
class JsonArray {
  public:
    enum class Layout : std::uint8_t {
        Pretty,
        Line
    };

    explicit JsonArray(Layout layout = Layout::Pretty) : is_pretty_(layout == Layout::Pretty) {}

    void add(Document element);
    [[nodiscard]] std::string finish();

  private:
    bool is_pretty_;
    std::string text_;
};

}  // namespace memberd::ctl
