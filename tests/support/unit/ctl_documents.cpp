#include "tests/support/unit/ctl_documents.hpp"

#include <algorithm>

#include "cli/terminal/text.hpp"

namespace memberd::ctl {

Document member_document(const std::string& name, const std::string& state) {
    return {{"name", name},
            {"id", "00000000000000aa"},
            {"address", "127.0.0.1:7751"},
            {"state", state},
            {"generation", 7U},
            {"incarnation", 1U},
            {"zone", ""},
            {"weight", 1.0},
            {"tags", Document::object()},
            {"health", "ready"},
            {"services", Document::array()},
            {"cause", ""},
            {"restarts", 0U},
            {"phi", nullptr},
            {"rtt_ms", nullptr},
            {"since", "2026-01-02T02:56:48.000000Z"}};
}

Document instance_document(const std::string& member, const std::string& service, int port) {
    return {{"service", service},
            {"number", 1U},
            {"name", member + '/' + service + "/1"},
            {"address", "127.0.0.1:" + std::to_string(port)},
            {"port", static_cast<unsigned>(port)},
            {"state", "ready"},
            {"weight", 1.0},
            {"hold_s", 0.0},
            {"reason", ""},
            {"tags", Document::object()}};
}

WallTime test_now() {
    return *parse_time("2026-01-02T03:00:00Z");
}

std::size_t widest_line(const std::string& text) {
    std::size_t widest = 0;
    for (std::size_t begin = 0; begin < text.size();) {
        const std::size_t end = std::min(text.find('\n', begin), text.size());
        widest = std::max(widest, width(text.substr(begin, end - begin)));
        begin = end + 1;
    }
    return widest;
}

bool has_trailing_blanks(const std::string& text) {
    return text.contains(" \n") || text.ends_with(' ');
}

}  // namespace memberd::ctl
