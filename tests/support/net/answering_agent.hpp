// A fake agent with a good answer to every command, and the tests' base class that runs memberctl
// with it.
#pragma once

#include <algorithm>
#include <cstdlib>
#include <optional>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "membership/view.hpp"
#include "tests/support/net/fake_agent.hpp"
#include "tests/support/net/program.hpp"
#include "tests/support/paths.hpp"

namespace memberd {

struct SampleMembers {
    static MemberInfo member(const std::string& name, MemberState state) {
        MemberInfo info;
        info.name = name;
        info.id = "00000000000000aa";
        info.address = "127.0.0.1:7751";
        info.state = state;
        info.generation = 7;
        info.since = "2026-01-02T02:56:48.000000Z";
        if (state == MemberState::Alive) {
            info.services = {{.service = "web", .port = 80, .reason = "", .tags = {}}};
        }
        info.phi = 0.25;
        info.rtt_ms = 0.5;
        return info;
    }

    static Document member_event(const std::string& name, MemberState state) {
        return {{"seq", 0},
                {"time", "2026-01-02T03:04:05.678901Z"},
                {"type", to_string(event_type(state))},
                {"member", to_document(member(name, state))}};
    }
};

// Has a good answer to every command.
class AnsweringAgent : public FakeAgent, public SampleMembers {
  public:
    AnsweringAgent() {
        answer_members({member("ash", MemberState::Alive), member("elm", MemberState::Dead)});
        answer("version", {{"memberd", "0.13.0"}, {"protocol", 1}, {"local_api", 1}, {"ring", 1}});
        answer("versions", Document::array({{{"name", "ash"}, {"version", "0.13.0"}}}));
        answer_info({{"name", "ash"},
                     {"members", {{"alive", 3}, {"dead", 1}}},
                     {"agreement", 1.0},
                     {"ready", true},
                     {"initial_sync", "done"}});
        answer("ring", {{"digest", "0123456789abcdef"},
                        {"agreement", 1.0},
                        {"balance", 1.0},
                        {"members", Document::array({{{"name", "ash"},
                                                      {"weight", 1.0},
                                                      {"zone", ""},
                                                      {"vnodes", 160},
                                                      {"share", 1.0}}})}});
        answer("ring_lookup", Document::array({{{"key", "k"},
                                                {"hash", "00000000000000ff"},
                                                {"owner", "ash"},
                                                {"preference", Document::array({"ash"})}}}));
        answer(
            "ring_plan",
            {{"moved_share", 0.5},
             {"balance_before", 1.0},
             {"balance_after", 1.0},
             {"transfers", Document::array({{{"from", "ash"}, {"to", "new"}, {"share", 0.5}}})}});
        answer("why",
               {{"name", "elm"},
                {"state", "dead"},
                {"evidence", Document::array({{{"time", "2026-01-02T02:50:10.500000Z"},
                                               {"kind", "declared-dead"},
                                               {"text", "declared dead; accusers: ash"}}})}});
        answer(
            "ping",
            {{"name", "elm"}, {"address", "127.0.0.1:7752"}, {"answered", true}, {"rtt_ms", 0.25}});
        answer("join", {{"joined", true}, {"members", 4}, {"refused", Document::array()}});
        answer("leave", {{"acknowledged", 2}});
        answer("forget", {{"name", "elm"}});
        answer("service_set", {{"changed", 1}});
        answer("history", Document::array({member_event("elm", MemberState::Dead)}));
        answer("tags_set", {{"tags", {{"a", "b"}}}});
        answer("tags_unset", {{"tags", Document::object()}});
    }

    void answer_members(const std::vector<MemberInfo>& members) {
        Document array = Document::array();
        for (const MemberInfo& info : members) {
            array.push_back(to_document(info));
        }
        answer("members", array);
        const Document snapshot{{"epoch", epoch()},
                                {"seq", seq()},
                                {"ring_digest", "0123456789abcdef"},
                                {"members", array}};
        answer("snapshot", snapshot);
        overview_.update(snapshot);
        answer("overview", overview_);
    }

    void answer_info(const Document& info) {
        answer("info", info);
        overview_["info"] = info;
        answer("overview", overview_);
    }

  private:
    static Document sample_status() {
        const Document fault{{"level", 1},
                             {"title", "elm is dead"},
                             {"text", "elm is dead."},
                             {"next", "memberctl why elm"}};
        return {{"exit", 1}, {"title", "elm is dead."}, {"faults", Document::array({fault})}};
    }

    Document overview_{{"status", sample_status()}};
};

class Memberctl : public testing::Test, public SampleMembers {
  protected:
    using Words = std::vector<std::string>;

    static std::size_t lines_of(const std::string& text) {
        return static_cast<std::size_t>(std::ranges::count(text, '\n'));
    }

    // Safe: no other thread runs yet.
    static void SetUpTestSuite() { ::setenv("TZ", "UTC", 1); }  // NOLINT(concurrency-mt-unsafe)

    // `words` after the options that name the agent.
    [[nodiscard]] ProgramSetup setup(const Words& words) const {
        ProgramSetup result;
        result.command = {tests::program_path("memberctl"), "--runtime-dir", agent_.directory()};
        result.command.append_range(words);
        result.environment = {{"TZ", "UTC"}, {"NO_COLOR", std::nullopt}};
        return result;
    }

    [[nodiscard]] Finished run(Words words) const {
        words.insert(words.begin(), {"--runtime-dir", agent_.directory()});
        return run_memberctl(words);
    }

    AnsweringAgent agent_;
};

}  // namespace memberd
