#include "membership/agent/events/churn_lines.hpp"

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>

#include <fmt/format.h>

#include "membership/local_api/json_fields.hpp"
#include "membership/local_protocol.hpp"

namespace memberd {
namespace {

constexpr const char* kUsualChange = "started";  // of an event with an `instance`

// What a line without `as` refers to.
Document usual_event(const Document& time) {
    static const Document defaults = Document::parse(
        R"({"name":"","id":"","address":"","state":"alive","generation":0,"incarnation":0,
        "zone":"","weight":1.0,"set_weight":1.0,"tags":{},"health":"ready","services":[],
        "cause":"","restarts":0,"phi":null,"rtt_ms":null,"since":"","link":""})");
    Document event{{"member", defaults}};
    event["member"]["since"] = time;
    return event;
}

// The defaults of an instance's fields. Its name and address follow from `service`, `number` and
// `port` in `given`, which is the whole instance or its packed form.
Document usual_instance(const Document& member, const Document& given) {
    static const Document defaults = Document::parse(
        R"({"service":"","number":1,"name":"","address":"","host":"","port":0,"state":"ready",
        "weight":1.0,"hold_s":0.0,"reason":"","problem":"","tags":{},"request_weight":1.0})");
    Document instance = defaults;
    instance["name"] = fmt::format("{}/{}/{}", text_at(member, "name"), text_at(given, "service"),
                                   count_at(given, "number").value_or(1));
    if (const std::uint32_t port = uint32_at(given, "port"); port != 0) {
        const std::string address = text_at(member, "address");
        instance["address"] = address.substr(0, address.rfind(':') + 1) + std::to_string(port);
    }
    return instance;
}

// The fields of `whole` that `base` lacks, or has with another value. Services are left null.
Document changed_fields(const Document& base, const Document& whole) {
    Document changed = Document::object();
    for (const auto& [key, value] : whole.items()) {
        if (const auto known = base.find(key); known == base.end() || *known != value) {
            changed[key] = key == "services" ? Document() : value;
        }
    }
    return changed;
}

Document with_fields(Document base, const Document& changed) {
    if (changed.is_object()) {
        base.update(changed);
    }
    return base;
}

// The instance's index among `known`, or else its fields that differ from the defaults.
Document packed_instance(const Document& member, const Document& known, const Document& instance) {
    const auto found = std::ranges::find(known, instance);
    return found == known.end() ? changed_fields(usual_instance(member, instance), instance)
                                : Document(found - known.begin());
}

std::optional<Document> unpacked_instance(const Document& member,
                                          const Document& known,
                                          const Document& packed) {
    if (packed.is_object()) {
        return with_fields(usual_instance(member, packed), packed);
    }
    const bool is_index = packed.is_number_unsigned() && packed.get<std::size_t>() < known.size();
    return is_index ? std::optional(known[packed.get<std::size_t>()]) : std::nullopt;
}

Document packed_member(const Document& base, const Document& member) {
    Document packed = changed_fields(base, member);
    if (packed.contains("services")) {
        Document& services = packed["services"] = Document::array();
        for (const Document& instance : array_at(member, "services")) {
            services.push_back(packed_instance(member, array_at(base, "services"), instance));
        }
    }
    return packed;
}

std::optional<Document> unpacked_member(const Document& base, const Document& packed) {
    Document member = with_fields(base, packed);
    const Document& services = array_at(packed, "services");
    for (std::size_t i = 0; i < services.size(); ++i) {
        auto instance = unpacked_instance(member, array_at(base, "services"), services[i]);
        if (!instance) {
            return std::nullopt;
        }
        member["services"][i] = *std::move(instance);
    }
    return member;
}

Document packed_event(const Document& base, const Document& event) {
    const Document& member = at(event, "member");
    Document line{{"seq", at(event, "seq")}};
    if (base.contains("seq")) {
        line["as"] = base["seq"];
    }
    for (const auto& [key, value] : event.items()) {
        const bool is_implied = ((key == "time" || key == "type") && value == at(base, key)) ||
                                (key == "change" && value == kUsualChange);
        if (key == "member") {
            if (Document packed = packed_member(base["member"], member); !packed.empty()) {
                line[key] = std::move(packed);
            }
        } else if (key == "instance") {
            line[key] = packed_instance(member, array_at(member, "services"), value);
        } else if (!is_implied) {
            line[key] = value;
        }
    }
    return line;
}

std::optional<Document> unpacked_event(const Document& base, const Document& line) {
    std::optional<Document> member = unpacked_member(base["member"], at(line, "member"));
    if (!member) {
        return std::nullopt;
    }
    Document event{{"seq", at(line, "seq")},
                   {"time", at(base, "time")},
                   {"type", at(base, "type")},
                   {"member", nullptr}};
    for (const auto& [key, value] : line.items()) {
        if (key == "instance") {
            auto instance = unpacked_instance(*member, array_at(*member, "services"), value);
            if (!instance) {
                return std::nullopt;
            }
            event[key] = *std::move(instance);
            event.emplace("change", kUsualChange);
        } else if (key != "as" && key != "member") {
            event[key] = value;
        }
    }
    event["member"] = *std::move(member);
    return event;
}

}  // namespace

Document ChurnLines::pack(Document event) {
    if (!event.contains("member")) {
        return event;
    }
    const auto previous = find(text_at(event["member"], "name"));
    Document line = previous == recent_.end() ? packed_event(usual_event(event["time"]), event)
                                              : packed_event(previous->event, event);
    remember(std::move(event));
    return line;
}

std::optional<Document> ChurnLines::unpack(const Document& line) {
    if (!line.is_object()) {
        return std::nullopt;
    }
    std::optional<Document> event;
    if (line.contains("as")) {
        const auto previous = std::ranges::find_if(
            recent_, [&](const Recent& one) { return one.event["seq"] == line["as"]; });
        event = previous == recent_.end() ? std::nullopt : unpacked_event(previous->event, line);
    } else if (line.contains("member")) {
        event = unpacked_event(usual_event(at(line, "time")), line);
    } else {
        return line;
    }
    if (event) {
        remember(*event);
    }
    return event;
}

std::deque<ChurnLines::Recent>::iterator ChurnLines::find(const std::string& name) {
    return std::ranges::find_if(recent_, [&name](const Recent& one) { return one.name == name; });
}

void ChurnLines::remember(Document event) {
    // The agent has restarted, and uses its numbers again.
    if (!recent_.empty() && count_at(event, "seq") <= count_at(recent_.front().event, "seq")) {
        recent_.clear();
    }
    std::string name = text_at(event["member"], "name");
    if (const auto previous = find(name); previous != recent_.end()) {
        recent_.erase(previous);
    } else if (recent_.size() == kRecentMax) {
        recent_.pop_back();
    }
    recent_.push_front({std::move(name), std::move(event)});
}

}  // namespace memberd
