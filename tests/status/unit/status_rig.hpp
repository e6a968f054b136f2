// A healthy cluster of five members and four services, the faults that a test can cause in it, and
// the status that `memberctl` then prints.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <gtest/gtest.h>

#include "cli/commands/status.hpp"
#include "membership/addons/status/status.hpp"
#include "membership/addons/status/status_tags.hpp"
#include "membership/instance.hpp"
#include "tests/support/status_numbers.hpp"
#include "tests/support/unit/service_samples.hpp"

namespace memberd::status_tests {

using std::chrono::seconds;

class StatusTest : public ::testing::Test {
  protected:
    StatusTest() {
        for (const char* const name : {"ash", "birch", "cedar", "elm", "fir"}) {
            members[name] = sample_member(name, {});
            members[name].since = before(seconds(3600));
        }
        serve("api", {"elm", "fir"});
        serve("db", {"birch"});
        serve("mail", {"ash"});
        serve("web", {"ash", "birch", "cedar", "fir"});
        tell("ash", {{}, {"mail"}});
        tell("birch", {{}, {"db"}});
        tell("cedar", {{}, {}, {"db", "mail"}});
        info = Document{{"name", "ash"}, {"store", ""}};
    }

    [[nodiscard]] std::string before(Duration age) const {
        return rfc3339(time_after(now.wall, -age));
    }

    void serve(const std::string& service, const std::vector<std::string>& names) {
        for (const std::string& name : names) {
            ServiceInstance& instance = members[name].services.emplace_back();
            instance.service = service;
        }
    }

    ServiceInstance& instance(const std::string& service, const std::string& member) {
        for (ServiceInstance& each : members[member].services) {
            if (each.service == service) {
                return each;
            }
        }
        return members[member].services.emplace_back();
    }

    void stop(const std::string& service) {
        for (auto& [name, member] : members) {
            std::erase_if(member.services,
                          [&](const ServiceInstance& each) { return each.service == service; });
        }
        unserved[service] = now.at - seconds(30);
    }

    void tell(const std::string& member, const StatusTags& facts) {
        for (const auto& [key, value] : tags_of(facts)) {
            members[member].tags[key] = value;
        }
    }

    void fail(const std::string& service,
              const std::string& member,
              std::uint64_t count,
              const std::string& reason = "exit code 3",
              FailedProgram::Kind kind = FailedProgram::Kind::Leased) {
        tell(member, {{{service, kind, reason, count, before(seconds(1))}}});
    }

    void kill(const std::string& name, std::string_view cause = kCauseProcessEnded) {
        MemberInfo& member = members[name];
        lost.set(name, std::exchange(member.services, {}));
        for (const ServiceInstance& each : *lost.get(name)) {
            if (each.state != ServiceState::Draining) {
                expectations.crashes[each.service].set(name, {});
            }
        }
        member.state = MemberState::Dead;
        member.cause = cause;
        member.since = before(seconds(6));
    }

    void declare(const std::string& member, const Declaration& declaration) {
        Declarations all = *expectations.declared;
        all.set(member, declaration);
        expectations.declared = std::make_shared<const Declarations>(std::move(all));
    }

    void report(const std::string& member, const std::vector<MemberFinding>& findings) {
        Document list = Document::array();
        for (const MemberFinding& one : findings) {
            list.push_back(to_document(one));
        }
        members[member].tags["memberd-findings-1"] = compact_text(list);
    }

    Document status() { return agreed_status({members, lost, unserved, info, now, &expectations}); }

    int code() { return status()["exit"].get<int>(); }

    // What stands above the services.
    std::string faults() {
        const std::string text = ctl::status_text(status(), {});
        return text.substr(0, text.find("\n\n") + 1);
    }

    // The line of a service.
    std::string line(const std::string& service) {
        const std::string text = ctl::status_text(status(), {});
        const std::size_t begin = text.find('\n' + service + ' ');
        return begin == std::string::npos
                   ? ""
                   : text.substr(begin + 1, text.find('\n', begin + 1) - begin - 1);
    }

    Moment now{Instant(seconds(100'000)), WallTime{std::chrono::seconds(1'790'000'000)}};
    Members members;
    LostServices lost;
    MissingServices unserved;
    Expectations expectations;
    Document info;
};

}  // namespace memberd::status_tests
