#include "membership/servers/http/site.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "membership/addons/services/consul_tags.hpp"
#include "membership/addons/status/status.hpp"
#include "membership/base/wall_time.hpp"
#include "membership/instance.hpp"
#include "membership/local_api/handoff_fields.hpp"
#include "membership/local_api/msgpack_tree.hpp"
#include "membership/local_protocol.hpp"
#include "membership/os/os_clock.hpp"
#include "membership/servers/http/json_text.hpp"
#include "membership/servers/http/key_owners.hpp"
#include "membership/servers/http/metrics.hpp"
#include "membership/servers/http/parameters.hpp"
#include "membership/servers/http/prometheus_targets.hpp"
#include "membership/servers/http/service_overview.hpp"

namespace memberd {
namespace {

constexpr std::uint64_t kEventsDefault = 1000;

constexpr const char* kContents =
    "/            the cluster as a picture\n"
    "/metrics     for Prometheus\n"
    "/healthz     200 if the agent works\n"
    "/readyz      200 once the agent has found its cluster\n"
    "             ?service=NAME: 200 while this machine's instance should get requests\n"
    "/v1/status   what is wrong, and what runs where\n"
    "/v1/members  who is in the cluster\n"
    "/v1/info     this agent\n"
    "/v1/ring     what each member owns\n"
    "/v1/services who serves what\n"
    "/v1/overview the last five, at the same moment\n"
    "/v1/versions which version of memberd each member runs\n"
    "/v1/why/NAME why a member was suspected\n"
    "/v1/owners   who has keys, the owner first: ?key=KEY&key=KEY&copies=1\n"
    "             among the instances of a service, instead of the members: &service=NAME\n"
    "/v1/events   past changes: ?since_s=SECONDS&last=COUNT\n"
    "             changes as they happen: ?follow, or only one service: ?follow&service=NAME\n"
    "/v1/targets/agents, /v1/targets/services  for http_sd_configs of Prometheus\n"
    "             only what this machine's instance of SERVICE should ask: "
    "?share=SERVICE&copies=1\n";

HttpResponse json_page_of(local::MessageView encoded) {
    local::ValueReader reader(encoded);
    if (!reader.is_array()) {
        return http_json(reader.value());
    }
    JsonText text;
    text.reserve(encoded.size() * 3 / 2);  // A text that grows would be in memory twice.
    text.begin_array();
    for (std::uint64_t left = reader.enter(); left > 0; --left) {
        text.add(reader.value());
    }
    text.end_array();
    return {200, "application/json", shared_text(text.take_line())};
}

HttpResponse from_answer(const ClientInternals::EncodedAnswer& answer) {
    if (answer.ok) {
        return json_page_of(answer.document);
    }
    const bool is_temporary = answer.code == "unavailable" || answer.code == "limit";
    return http_error(is_temporary                   ? 503
                      : answer.code == "bad_request" ? 400
                                                     : 404,
                      answer.message);
}

HttpResponse metrics_page(const Snapshot& snapshot, StatusCounter& counter) {
    return {200, "text/plain; version=0.0.4; charset=utf-8",
            shared_text(metrics_text(snapshot, process_usage(), counter))};
}

// A rollout must stop no further replica until the new one has fetched its keys. Only its first
// settling counts: in each later round, all replicas would be unready together.
const ServiceInstance* find_starting_replica(const SharedView& view) {
    const MemberInfo* const self = view.find(view.agent());
    if (self == nullptr) {
        return nullptr;
    }
    const auto found = std::ranges::find_if(self->services, [](const ServiceInstance& instance) {
        return history_tag_of(instance).value_or(HistoryTag()).phase == ReplicaPhase::Starting;
    });
    return found == self->services.end() ? nullptr : &*found;
}

HttpResponse readiness_page(const Snapshot& snapshot) {
    if (const ServiceInstance* const replica =
            snapshot.is_of_program ? find_starting_replica(*snapshot.view) : nullptr) {
        return http_error(503, fmt::format("{} has yet to get its keys{}{}", replica->service,
                                           replica->reason.empty() ? "" : ": ", replica->reason));
    }
    if (snapshot.info.value("ready", false)) {
        return {200, "text/plain; charset=utf-8", shared_text("ok\n")};
    }
    const std::string problem = text_at(snapshot.info, "problem");
    return http_error(503, problem.empty() ? "the agent hasn't found its cluster yet" : problem);
}

// Why a load balancer must send no requests for the service to this machine. Empty if it may. This
// doesn't depend on other members, so that a partition of the agents takes no instance out.
std::string why_not_ready(const SharedView& view, const std::string& service) {
    const MemberInfo* const self = view.find(view.agent());
    std::string why = fmt::format("{} has no instance of {}", view.agent(), service);
    if (self == nullptr) {
        return why;
    }
    for (const ServiceInstance& instance : self->services) {
        if (instance.service != service || instance.state == ServiceState::Ended ||
            !consul::tag_value(instance, consul::kNodeTag).empty()) {
            continue;
        }
        if (instance.state != ServiceState::Ready) {
            why = fmt::format("{} is {}{}{}", service, to_string(instance.state),
                              instance.reason.empty() ? "" : ": ", instance.reason);
        } else if (instance.request_weight() == 0) {
            why = fmt::format("{} has the weight 0", service);
        } else {
            return "";
        }
    }
    return why;
}

HttpResponse service_readiness_page(const Snapshot& snapshot, const std::string& service) {
    const std::string why = why_not_ready(*snapshot.view, service);
    return why.empty() ? http_text(200, "ok") : http_error(503, why);
}

// Lists the scrape targets, or this member's share of them. If it has no instance of the service
// that shares them, fails rather than list none: after an error, Prometheus keeps its old targets.
HttpResponse targets_page(const Snapshot& snapshot,
                          const HttpRequest& request,
                          const Document& targets) {
    const auto sharers = request.query.find("share");
    if (sharers == request.query.end()) {
        return http_json(targets);
    }
    const std::string member = snapshot.info["name"];
    const ServiceShare share(snapshot.view->copy_of_service(sharers->second), sharers->second,
                             member, number_in(request, "copies").value_or(1));
    return share.is_there()
               ? http_json(share_of(targets, share))
               : http_error(404, fmt::format("{} has no instance of {}", member, sharers->second));
}

void write_members(const Snapshot& snapshot, std::string_view key, JsonText& text) {
    text.begin_array(key);
    for (const auto& [name, member] : snapshot.view->members()) {
        text.add(measured_document(member, snapshot.observations));
    }
    text.end_array();
}

void write_services(const Snapshot& snapshot,
                    std::uint64_t detail,
                    std::string_view key,
                    JsonText& text) {
    text.begin_array(key);
    describe_services(snapshot, [&text](const Document& service) { text.add(service); }, detail);
    text.end_array();
}

HttpResponse members_page(const Snapshot& snapshot, std::uint64_t /*detail*/) {
    JsonText text;
    write_members(snapshot, {}, text);
    return {200, "application/json", shared_text(text.take_line())};
}

HttpResponse services_page(const Snapshot& snapshot, std::uint64_t detail) {
    JsonText text;
    write_services(snapshot, detail, {}, text);
    return {200, "application/json", shared_text(text.take_line())};
}

// All data of the web page comes from one snapshot, so that its sentences match its tables.
HttpResponse overview_page(const Snapshot& snapshot, std::uint64_t detail) {
    const Moment now = os_moment();
    JsonText text(Document{{"time", rfc3339(now.wall)},
                           {"info", snapshot.info},
                           {"status", status_document(snapshot, now)}});
    write_members(snapshot, "members", text);
    write_services(snapshot, detail, "services", text);
    text.add(ring_overview_document(snapshot, detail), "ring");
    return {200, "application/json", shared_text(text.take_line())};
}

struct Page {
    std::string_view path;
    HttpResponse (*make)(const Snapshot&, std::uint64_t detail);  // see kUsualDetail
};

constexpr std::array kPages{
    Page{"/v1/members", members_page},
    Page{"/v1/info", [](const Snapshot& s, std::uint64_t) { return http_json(s.info); }},
    Page{"/v1/ring",
         [](const Snapshot& s, std::uint64_t detail) {
             return http_json(ring_overview_document(s, detail));
         }},
    Page{"/v1/services", services_page},
    Page{"/v1/overview", overview_page},
    Page{"/v1/status", [](const Snapshot& s,
                          std::uint64_t) { return http_json(status_document(s, os_moment())); }},
};

}  // namespace

Site::Site(const SnapshotBoard& board, const Settings& settings)
    : board_(board),
      questions_(std::make_shared<LoopbackClient>(settings.runtime_dir)),
      stream_(std::make_shared<EventStream>()),
      counter_(std::make_shared<StatusCounter>()),
      address_(settings.address),
      is_public_(settings.is_public) {}

HttpReply Site::answer(const HttpRequest& request) {
    if (request.method != "GET" && request.method != "HEAD") {
        return http_error(405, "everything here can only be read");
    }
    if (!is_public_ && !names_local_host(request)) {
        return http_error(
            403,
            "use the address of this machine, or localhost, instead of a name; for other "
            "machines, and behind a web server, start the agent with --http-public");
    }
    if (const std::string problem = problem_of_query(request); !problem.empty()) {
        return http_error(400, problem);
    }
    if (request.path == "/") {
        return HttpResponse{200, "text/html; charset=utf-8", shared_text(std::string(page_html()))};
    }
    const bool is_about_agent =
        request.path == "/v1/info" || request.path == "/healthz" || request.path == "/readyz";
    if (!is_about_agent && board_.is_sync_pending()) {
        return HttpAfterSync{};
    }
    constexpr std::string_view kWhy = "/v1/why/";
    if (request.path.starts_with(kWhy)) {
        return ask("why", Document{{"name", request.path.substr(kWhy.size())}});
    }
    if (request.path == "/v1/versions") {
        return ask("versions", Document::object());
    }
    if (request.path == "/v1/events") {
        return answer_events(request);
    }
    const auto snapshot = board_.latest();
    const Duration age = snapshot ? os_now() - snapshot->taken : Duration::zero();
    if (!snapshot || age > kSnapshotAgeMax) {
        return http_error(
            503, fmt::format("the agent has not done anything for {:.0f} s", seconds(age)));
    }
    if (request.path == "/healthz") {
        return HttpResponse{200, "text/plain; charset=utf-8", shared_text("ok\n")};
    }
    if (request.path == "/readyz") {
        const auto service = request.query.find("service");
        return service == request.query.end() ? readiness_page(*snapshot)
                                              : service_readiness_page(*snapshot, service->second);
    }
    return answer_document(request, snapshot);
}

HttpReply Site::answer_document(const HttpRequest& request,
                                const std::shared_ptr<const Snapshot>& snapshot) {
    if (request.path == "/v1/targets/agents" || request.path == "/v1/targets/services") {
        const std::string loopback = is_public_ ? "" : to_string(address_);
        return HttpWork([snapshot, request, port = address_.port, loopback] {
            return targets_page(*snapshot, request,
                                request.path.ends_with("agents")
                                    ? agent_targets(*snapshot, port, loopback)
                                    : service_targets(*snapshot));
        });
    }
    if (request.path == "/metrics") {
        return HttpWork(
            [snapshot, counter = counter_] { return metrics_page(*snapshot, *counter); });
    }
    if (request.path == "/v1/owners") {
        return HttpWork([snapshot, request] { return answer_key_owners(*snapshot, request); });
    }
    const auto* const page = std::ranges::find_if(
        kPages, [&request](const Page& one) { return one.path == request.path; });
    if (page != kPages.end()) {
        const std::uint64_t detail = number_in(request, "detail").value_or(kUsualDetail);
        return HttpWork([snapshot, make = page->make, detail] { return make(*snapshot, detail); });
    }
    return HttpResponse{404, "text/plain; charset=utf-8", shared_text(kContents)};
}

HttpReply Site::ask(std::string op, Document arguments) {
    return HttpWork([questions = questions_, op = std::move(op), arguments = std::move(arguments)] {
        return from_answer(questions->ask_encoded(op, arguments));
    });
}

HttpReply Site::answer_events(const HttpRequest& request) {
    if (request.query.contains("follow")) {
        const auto service = request.query.find("service");
        return service == request.query.end() ? follow_events(stream_)
                                              : follow_service(stream_, service->second);
    }
    Document arguments{{"last", number_in(request, "last").value_or(kEventsDefault)}};
    if (const auto since = number_in(request, "since_s")) {
        arguments["since_s"] = *since;
    }
    return ask("history", std::move(arguments));
}

}  // namespace memberd
