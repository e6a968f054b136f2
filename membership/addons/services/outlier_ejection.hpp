// Outlier ejection for this machine, from the request outcomes that its programs report
// (LOCAL_API.md, `answers`). An ejected instance gets no requests from this machine for a while.
//
// The agent ejects an instance only if it fails more often than the service's other instances. If
// all fail, the cause is on this machine or common to them, and an ejection wouldn't help.
//
//     a failed request --> suspicion: count the outcomes of this instance and of its peers
//     it is an outlier --> it is ejected for 5 s; if it fails again, for 10, 20, 40 and 60 s
//     3 successes in a row, or no failure for a minute --> the suspicion ends
//
// This class has no clock, no socket and no thread.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "detector/base/time.hpp"

namespace memberd {

struct AnswerCounts {
    std::uint64_t good = 0;
    std::uint64_t bad = 0;

    [[nodiscard]] std::uint64_t all() const { return good + bad; }
};

class OutlierEjection {
  public:
    static constexpr Duration kEjectionFirst = std::chrono::seconds(5);
    static constexpr Duration kEjectionMax = std::chrono::seconds(60);

    struct Change {
        enum class Kind : std::uint8_t {
            Ejected,     // it is ejected from now on, for `ejection`
            Readmitted,  // it gets requests again
            Recovered,   // it was ejected, and no longer fails
        };

        Kind kind = Kind::Ejected;
        std::string instance;
        Duration ejection{};
    };

    // Counts the outcomes of a program's latest requests to the instances of a service.
    void count(Instant now,
               const std::string& service,
               const std::map<std::string, AnswerCounts>& answers,
               std::vector<Change>& changes);

    // Ends ejections and suspicions that have expired.
    void advance(Instant now, std::vector<Change>& changes);

    [[nodiscard]] Instant next_deadline() const;

  private:
    struct Suspicion {
        Instant ends;         // of the suspicion, or of the ejection
        Duration ejection{};  // of the latest ejection; 0: there was none
        bool is_ejected = false;
        AnswerCounts own{};     // since the suspicion began, or the ejection ended
        AnswerCounts others{};  // of its peers; also during the ejection
        std::uint64_t good_in_a_row = 0;

        [[nodiscard]] bool fails() const;
        [[nodiscard]] bool is_over() const;
    };

    using Suspicions = std::map<std::string, Suspicion>;  // by instance

    static Suspicions::iterator close_suspicion(Suspicions& suspicions,
                                                Suspicions::iterator which,
                                                std::vector<Change>& changes);

    std::map<std::string, Suspicions> services_;
};

}  // namespace memberd
