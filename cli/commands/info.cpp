#include "cli/commands/info.hpp"

#include <algorithm>
#include <vector>

#include <fmt/format.h>

#include "cli/commands/version.hpp"
#include "cli/terminal/format.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"

namespace memberd::ctl {
namespace {

constexpr std::size_t kLabelColumns = 14;

// Collects lines of a label and a value. Skips empty values.
class Facts {
  public:
    explicit Facts(const Look& look) : look_(look) {}

    void add(std::string_view label, const std::string& value, Style style = Style::Plain) {
        if (value.empty()) {
            return;
        }
        const std::string shown = wrapped(printable(value), kLabelColumns, look_.columns);
        text_ += fmt::format("{:<{}}{}\n", label, kLabelColumns, styled(shown, style, look_));
    }

    [[nodiscard]] const std::string& text() const { return text_; }

  private:
    const Look& look_;
    std::string text_;
};

std::string count_or_dash(const Document& document, std::string_view key) {
    const auto count = count_at(document, key);
    return count ? std::to_string(*count) : "-";
}

// The tags that an operator has set or hidden by command. They win over the configuration.
std::string commanded_text(const Document& info) {
    std::vector<std::string> parts;
    const Document& sources = at(info, "tag_sources");
    if (sources.is_object()) {
        for (const auto& [key, source] : sources.items()) {
            parts.push_back(source == "command" ? "tag " + key : "");
        }
    }
    for (const std::string& key : texts_of(at(info, "tags_hidden"))) {
        parts.push_back("no tag " + key);
    }
    return joined_text(parts, ", ");
}

std::string own_weight(const MemberInfo& self) {
    const std::string announced = weight_text(self.weight_milli / 1000.0);
    const std::string set = weight_of(self);
    return announced == set ? set
                            : fmt::format("{} (counts as {}, to even out shares)", set, announced);
}

void add_identity(const Document& info, Facts& facts) {
    const MemberInfo self = read_member(info);
    facts.add("name", self.name, Style::Strong);
    facts.add("id",
              fmt::format("{}, generation {}, incarnation {}", self.id,
                          count_or_dash(info, "generation"), count_or_dash(info, "incarnation")));
    const std::string& address = self.address;
    const std::string bind = text_at(info, "bind");
    facts.add("address", bind.empty() || bind == address
                             ? address
                             : fmt::format("{} (bound to {})", address, bind));
    facts.add("cluster", text_at(info, "cluster"));
    facts.add("zone", self.zone);
    if (const std::string time = ephemeral_time_text(self); !time.empty()) {
        facts.add("ephemeral", "forgotten " + time + " after its death");
    }
    facts.add("weight", own_weight(self));
    facts.add("tags", tags_text(self.tags));
    facts.add("by command", commanded_text(info));
    const auto uptime = number_at(info, "uptime_s");
    const auto started = time_at(info, "started");
    if (uptime) {
        facts.add("up for", duration_text(from_seconds(std::min(*uptime, 1e9))) +
                                (started ? ", since " + date_text(*started) : ""));
    }
}

void add_cluster(const Document& info, Facts& facts) {
    const Document& members = at(info, "members");
    std::string counts;
    bool sick = false;
    for (const std::string_view state : {"alive", "suspect", "dead", "left"}) {
        const std::uint64_t count = count_at(members, state).value_or(0);
        counts += fmt::format("{}{} {}", counts.empty() ? "" : ", ", count, state);
        sick = sick || (count > 0 && (state == "suspect" || state == "dead"));
    }
    facts.add("members", counts, sick ? Style::Warning : Style::Plain);
    const bool alone = at(info, "joined").is_boolean() && !true_at(info, "joined");
    facts.add("joined", alone ? "no: alone until a seed answers" : "yes",
              alone ? Style::Warning : Style::Plain);
    for (const Document& seed : array_at(info, "seeds")) {
        const std::string error = text_at(seed, "error");
        const std::string resolved = joined_text(texts_of(at(seed, "resolved")), " ");
        const std::string address = text_at(seed, "address");
        const std::string more = !error.empty()                            ? ": " + error
                                 : resolved.empty() || resolved == address ? ""
                                                                           : " = " + resolved;
        const std::string source = text_at(seed, "source") == "command" ? " (set by command)" : "";
        facts.add("seed", fmt::format("{}{}{}", address, source, more),
                  error.empty() ? Style::Plain : Style::Warning);
    }
}

void add_health(const Document& info, Facts& facts) {
    const std::string majority = text_at(at(info, "majority"), "state");
    facts.add("majority", majority, majority == "majority" ? Style::Good : Style::Bad);
    if (true_at(info, "crash_loop")) {
        facts.add("keys", "none: this agent has crashed again and again; it must run for 5 minutes",
                  Style::Bad);
    }
    if (const auto until = time_at(info, "keyless_until")) {
        facts.add("keys", "none until " + date_text(*until) + ": others removed this member again",
                  Style::Warning);
    }
    facts.add("problem", problem_of(info), Style::Bad);
    facts.add("missing", missing_servers(info), Style::Warning);
    if (const Document& maintenance = at(info, "maintenance"); maintenance.is_object()) {
        const std::string reason = text_at(maintenance, "reason");
        const auto ends = time_at(maintenance, "ends");
        facts.add("maintenance",
                  (reason.empty() ? "yes" : reason) + (ends ? ", until " + date_text(*ends) : ""),
                  Style::Warning);
    }
    facts.add("health", text_at(info, "health"),
              text_at(info, "health") == "ready" ? Style::Plain : Style::Warning);
    const auto local = number_at(info, "local_health");
    const std::string doubt = text_at(info, "doubt");
    if (local) {
        const bool well = *local == 0 && doubt.empty();
        facts.add("local health",
                  weight_text(*local) + (well            ? " (well)"
                                         : doubt.empty() ? " (slower than it should be)"
                                                         : " (may be at fault: " + doubt + ")"),
                  well ? Style::Good : Style::Warning);
    }
    const Document& load = at(info, "load");
    if (const std::string cause = text_at(load, "cause"); !cause.empty()) {
        // A sole survivor's wait doesn't follow the required silence.
        const bool waits_alone = number_at(at(info, "phi"), "survivor_silence_s").has_value();
        facts.add("load",
                  waits_alone
                      ? cause
                      : fmt::format("{}: a death takes {:.1f} s of silence, {:.1f} times the usual",
                                    cause, number_at(load, "silence_s").value_or(0),
                                    number_at(load, "stretch").value_or(1)),
                  Style::Warning);
    }
    const auto agreement = number_at(info, "agreement");
    facts.add("ring digest", text_at(info, "ring_digest"));
    if (agreement) {
        const auto equal = count_at(info, "digests_equal");
        const auto heard = count_at(info, "digests_heard");
        facts.add("agreement",
                  share_text(*agreement) +
                      (equal && heard ? fmt::format(" ({} of the {} members heard from lately)",
                                                    *equal, *heard)
                                      : ""),
                  *agreement < 1 ? Style::Warning : Style::Good);
    }
    facts.add("view digest", text_at(info, "view_digest"));
}

// A failing data directory is only a warning: the agent's answers are still right, but an operator
// must act.
std::string disk_warning(const Document& info) {
    const std::string error = text_at(at(info, "data_dir"), "error");
    return error.empty() ? ""
                         : fmt::format(
                               "{} can't save its state: {}. It works on and keeps trying. "
                               "Free some space or repair the disk before you restart "
                               "memberd, or it may forget what was set by command.",
                               text_at(info, "name"), error);
}

int tell_readiness(Session& session, const Document& info) {
    const bool is_ready = true_at(info, "ready");
    session.print(Document{{"ready", is_ready}}, is_ready ? "ready\n" : "");
    if (is_ready) {
        return kExitDone;
    }
    const std::string problem = text_at(info, "problem");
    return session.refuse(problem.empty() ? "the agent hasn't found its cluster yet" : problem);
}

}  // namespace

std::string missing_servers(const Document& info) {
    const std::vector<std::string> missing = texts_of(array_at(info, "missing_servers"));
    return missing.empty() ? "" : joined_text(missing, ". ") + ". The agent keeps trying.";
}

std::string problem_of(const Document& info) {
    return joined_text({text_at(info, "problem"), disk_warning(info)}, " ");
}

std::string info_text(const Document& info, const Look& look) {
    Facts facts(look);
    add_identity(info, facts);
    add_cluster(info, facts);
    add_health(info, facts);
    facts.add("profile", text_at(info, "profile"));
    if (const Document& phi = at(info, "phi"); phi.is_object()) {
        const auto number = [&phi](const char* key) { return number_at(phi, key).value_or(0); };
        const auto alone = number_at(phi, "survivor_silence_s");
        const std::string death =
            alone
                ? fmt::format("{:.3g} s of silence, because no third member can confirm it", *alone)
                : fmt::format("{:.3g} to {:.3g} s of silence", number("silence_s"),
                              number("silence_max_s"));
        facts.add("phi",
                  fmt::format("threshold {:g}: tolerates a pause of {:.3g} s; a death takes {}",
                              number("threshold"), number("tolerated_pause_s"), death));
    }
    facts.add("events", fmt::format("{}, epoch {}", count_or_dash(info, "seq"),
                                    count_or_dash(info, "epoch")));
    facts.add("runtime dir", text_at(info, "runtime_dir"));
    const Document& data = at(info, "data_dir");
    facts.add("data dir",
              data.is_null() ? "none: nothing survives a restart" : text_at(data, "path"));
    facts.add("versions", versions_text(at(info, "versions")));
    return facts.text();
}

void warn_of_problem(Session& session, const Document& info) {
    if (const std::string problem = problem_of(info); !problem.empty() && !session.is_json()) {
        session.console().print_error("memberctl: " + printable(problem));
    }
}

int run_info(Session& session) {
    const Result<Document> info = session.ask("info", Document::value_t::object);
    if (!info) {
        return session.fail(info.error());
    }
    return session.options().info.asks_if_ready
               ? tell_readiness(session, *info)
               : session.print(*info, info_text(*info, session.console().look()));
}

}  // namespace memberd::ctl
