// Parses any text as a filter of Consul's API, and applies it to the entries of real answers. A
// refusal must have a reason, `not` must invert a filter, and a query with the filter must return
// exactly the entries that it accepts.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <variant>

#include <nlohmann/json.hpp>

#include "membership/local_api/parse_json.hpp"
#include "membership/servers/consul/consul_filter.hpp"
#include "membership/servers/consul/consul_questions.hpp"
#include "tests/support/fuzz/expect.hpp"

namespace memberd::tests {
namespace {

using consul::Filter;

constexpr std::ptrdiff_t kParenthesesMax = 50;

Snapshot filtered_cluster() {
    MemberInfo ash;
    ash.name = "ash";
    ash.address = "192.0.2.1:1";
    ash.services.resize(1);
    ash.services[0].service = "web";
    MemberInfo birch = ash;
    birch.name = "birch";
    birch.services[0].state = ServiceState::Unhealthy;
    ash.tags = {{"rack", "7"}};
    ash.services[0].port = 443;
    ash.services[0].tags = {{"canary", ""}, {"version", "2"}};
    Snapshot snapshot;
    snapshot.view =
        std::make_shared<const SharedView>(View(1, 1, "", {{"ash", ash}, {"birch", birch}}));
    snapshot.lost_services = std::make_shared<const LostServices>();
    return snapshot;
}

// Null if the agent refuses the filter.
Document query(const std::string& path, const std::string& filter) {
    static const Snapshot snapshot = filtered_cluster();
    HttpRequest request;
    request.method = "GET";
    expect(read_target(path + "?filter=" + percent_encoded(filter), request),
           "any text can be sent");
    const auto question = consul::read_question(request, "ash");
    if (const auto* const refusal = std::get_if<HttpResponse>(&question)) {
        expect(refusal->status == 400, "a wrong filter is a bad request");
        return {};
    }
    const auto& answer = std::get<consul::Question>(question).answer;
    return parse_json(
        *answer(snapshot, {"prod", "ash", ""}, {{"ash", 1}, {"birch", 2}}, {}).body());
}

Document unfiltered_answers() {
    Document answers;
    for (const char* const path : {"/v1/catalog/service/web", "/v1/health/service/web",
                                   "/v1/health/state/any", "/v1/agent/members"}) {
        answers[path] = query(path, "");
        expect(answers[path].size() >= 2, "a filter has entries to choose from");
    }
    return answers;
}

void apply_filter(const std::string& text) {
    static const Document answers = unfiltered_answers();
    const Result<Filter> filter = Filter::parse(text);
    if (!filter) {
        expect(!filter.error().text.empty(), "a refusal has a reason");
        return;
    }
    const Result<Filter> inverse = Filter::parse("not (" + text + ")");
    expect(inverse || std::ranges::count(text, '(') >= kParenthesesMax, "a filter can be negated");
    for (const auto& answer : answers.items()) {
        const bool fits = !filter->problem_with(answer.value().front());
        Document chosen = Document::array();
        for (const Document& entry : answer.value()) {
            const bool is_accepted = filter->accepts(entry);
            expect(!inverse || inverse->accepts(entry) != is_accepted, "`not` inverts a filter");
            if (fits && is_accepted) {
                chosen.push_back(entry);
            }
        }
        if (fits) {
            expect(query(answer.key(), text) == chosen, "a query returns the accepted entries");
        }
    }
}

}  // namespace
}  // namespace memberd::tests

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    memberd::tests::apply_filter(std::string(data, data + size));
    return 0;
}
