// The lines of the file churn.jsonl: events without what an earlier line or a default already says.
//
// A newcomer with six instances causes nine events, and each has the whole member:
//
//     {"seq":7,"time":"...","type":"alive","member":{"name":"e1","id":"...","address":"..."}}
//     {"seq":8,"as":7,"type":"service","member":{"services":[{"service":"db"}]},"instance":0}
//     {"seq":9,"as":8,"member":{"services":[0,{"service":"web","port":80}]},"instance":1}
//
// `as` is the `seq` of the member's previous line. A line lacks the `time`, the `type` and the
// member's fields that equal those of that line. A number among `services` is an index into the
// services of that line, and a number for `instance` one into its own. The defaults in
// churn_lines.cpp are part of the format. So is the field `after`, with which history.cpp orders
// these lines among those of events.jsonl.
#pragma once

#include <cstddef>
#include <deque>
#include <optional>
#include <string>

#include <nlohmann/json.hpp>

#include "membership/document.hpp"

namespace memberd {

// One object writes a file, and one reads it. Both get the lines in the same order, so they
// remember the same events.
class ChurnLines {
  public:
    Document pack(Document event);
    // Nothing if the line is malformed, or refers to a line that is lost.
    std::optional<Document> unpack(const Document& line);

  private:
    // A line can refer to the latest events of this many members. An agent forgets a member seconds
    // after its leave, so that is enough for the two events.
    static constexpr std::size_t kRecentMax = 64;

    struct Recent {
        std::string name;  // of the event's member
        Document event;
    };

    std::deque<Recent>::iterator find(const std::string& name);
    void remember(Document event);

    std::deque<Recent> recent_;  // one for each member, newest first
};

}  // namespace memberd
