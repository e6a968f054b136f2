#include "cli/terminal/document.hpp"

#include <algorithm>
#include <array>

#include "detector/base/number.hpp"
#include "membership/addons/services/consul_tags.hpp"
#include "membership/addons/status/status_fields.hpp"
#include "membership/local_api/ephemeral_tag.hpp"

namespace memberd::ctl {
namespace {

// The tags in which agents ("memberd-"), the libraries ("memberd.") and the server of Consul's API
// keep their own state. Only JSON shows them.
bool is_internal_tag(std::string_view key) {
    constexpr std::array kOfConsul{consul::kIdTag, consul::kMetaTag, consul::kCheckTag,
                                   consul::kNodeTag};
    return key.starts_with("memberd-") || key.starts_with("memberd.") ||
           key.starts_with(consul::kMoreTag) || std::ranges::contains(kOfConsul, key);
}

}  // namespace

std::optional<WallTime> time_at(const Document& document, std::string_view key) {
    return parse_time(text_at(document, key));
}

std::string weight_of(const MemberInfo& member) {
    return weight_text(member.weight_milli == 0 ? 0 : ring_member(member).fair_weight() / 1000.0);
}

std::string weight_of(const ServiceInstance& instance) {
    return weight_text(instance.weight_milli == 0 ? 0 : instance.request_weight() / 1000.0);
}

StatusReport read_status(const Document& status) {
    StatusReport report;
    local::Described().read(status, report);
    return report;
}

std::vector<Document> faults_with_code(const Document& status, std::string_view code) {
    std::vector<Document> found;
    for (const char* const list : {"faults", "own_view"}) {
        for (const Document& fault : array_at(status, list)) {
            if (text_at(fault, "code") == code) {
                found.push_back(fault);
            }
        }
    }
    return found;
}

std::string tags_text(const std::map<std::string, std::string>& tags) {
    std::string result;
    for (const auto& [key, value] : tags) {
        if (!is_internal_tag(key)) {
            result.append(result.empty() ? "" : " ").append(key).append("=").append(value);
        }
    }
    return result;
}

std::string ephemeral_time_text(const MemberInfo& member) {
    const auto count = leading_number<std::uint32_t>(tag_of(member, kEphemeralTag)).value_or(0);
    return count == 0 ? "" : duration_text(std::chrono::seconds(count));
}

void JsonArray::add(Document element) {
    Document array;  // It gives the element its indentation.
    array.push_back(std::move(element));
    const std::string text = is_pretty_ ? pretty_json(array) : json_line(array);
    const std::string_view frame = is_pretty_ ? "[\n]\n" : "[]\n";
    text_.append(text_.empty() ? "[" : ",").append(text, 1, text.size() - frame.size());
}

std::string JsonArray::finish() {
    text_ += text_.empty() ? "[]\n" : is_pretty_ ? "\n]\n" : "]\n";
    return std::move(text_);
}

}  // namespace memberd::ctl
