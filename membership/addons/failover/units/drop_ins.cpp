#include "membership/addons/failover/units/drop_ins.hpp"

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <optional>
#include <set>
#include <string_view>
#include <system_error>
#include <unistd.h>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "membership/addons/failover/units/disk_claims.hpp"
#include "membership/addons/failover/units/disks.hpp"
#include "membership/addons/failover/units/unmounts.hpp"
#include "membership/addons/failover/units/wait_notes.hpp"
#include "membership/addons/services/files/failover_mistakes.hpp"
#include "membership/addons/services/systemd/systemd.hpp"
#include "membership/config/words.hpp"
#include "membership/os/atomic_file.hpp"
#include "membership/os/child.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd::units {
namespace {

namespace fs = std::filesystem;

constexpr std::string_view kFile = "memberd.conf";
constexpr std::string_view kMark = "# Written by memberd, because /etc/memberd/services/";
constexpr std::chrono::seconds kLimit{20};
// Exists after a failed daemon-reload, so that the next apply() repeats it.
constexpr const char* kReloadDue = "/run/memberd-reload-due";
constexpr const char* kNoAnswer =
    "systemd doesn't answer, so the service files are applied only in part. Reload memberd again "
    "when it does";

// What must hold for a unit to start, in the two forms that systemd needs.
struct StartGuard {
    std::string condition;  // a line of [Unit]
    std::string test;       // the same for the shell
};

StartGuard file_guard(const std::string& path) {
    return {"ConditionPathExists=" + path, "test -e " + shell_word(path)};
}

// In a unit file, $$ is the shell's $, and a backslash escapes as in C.
std::string shell_line(const std::string& start, const std::string& command) {
    std::string line = start + "+/bin/sh -c '";
    for (const char c : command) {
        line += c == '$' ? "$" : c == '\\' || c == '\'' ? "\\" : "";
        line += c;
    }
    return line + "'\n";
}

// Since systemd 254, an automatic restart skips the conditions of [Unit]. If memberd's stop order
// is late, systemd would start a killed unit again while another machine has the lease or the disk.
// ExecCondition= counts for every start, but it runs in the unit's own view of the file system.
// There it would prevent every start of a unit that has no /bin/sh, or another /run.
// The condition passes with each exit code of the unit's SuccessExitStatus=, which often has 1. So
// it refuses with a code that neither programs nor systemd use. 255 would make the unit fail.
std::string restart_guard(const std::vector<StartGuard>& guards,
                          const UnitState& unit_state,
                          const std::string& id) {
    const bool needs_it = std::ranges::any_of(unit_state.units, [&id](const auto& each) {
        const Unit& unit = each.second;
        return unit.id == id && !unit.restart.empty() && unit.restart != "no" && !unit.has_own_root;
    });
    std::string tests;
    for (const StartGuard& guard : guards) {
        tests += (tests.empty() ? "" : " && ") + guard.test;
    }
    return needs_it && !tests.empty()
               ? shell_line("[Service]\nExecCondition=",
                            fmt::format("{} || test ! -d {} || exit 251", tests, permission_of("")))
               : "";
}

// Keeps systemd from starting a hot standby whose disk another machine may have. See DiskClaims.
std::vector<StartGuard> claim_guards(const std::string& name,
                                     const UnitState& unit_state,
                                     const std::vector<std::string>& ids,
                                     const std::string& id) {
    if (std::ranges::none_of(ids, is_disk_unit)) {
        return {};
    }
    std::vector<StartGuard> result{file_guard(cleared_file(permission_of(name)))};
    for (const std::string& disk : ids) {
        const auto pulls_disk = [&](const Unit* unit) {
            return unit->id == id && std::ranges::contains(unit->pulls, disk);
        };
        if (is_disk_unit(disk) &&
            (disk == id || std::ranges::any_of(unit_state.all_own(), pulls_disk))) {
            const std::string path = unclaimed_file(permission_of(name), disk);
            result.push_back({"ConditionPathExists=!" + path, "test ! -e " + shell_word(path)});
        }
    }
    return result;
}

// The boot skips a barred mount, and then starts even the units that require it. So a hot standby's
// unit starts only on the mounts that precede it in `unit`, unless such a mount pulls it in.
std::vector<StartGuard> mount_guards(const UnitState& unit_state,
                                     const std::vector<std::string>& named,
                                     const std::string& id) {
    std::vector<StartGuard> result;
    for (const std::string& name : named) {
        const std::vector<const Unit*> own = unit_state.with_own_parts(name);
        if (name == id || std::ranges::contains(own, id, &Unit::id)) {
            break;
        }
        const std::string path = mount_of(name);
        if (!path.empty() && !path.contains('%') &&
            (own.empty() || !std::ranges::contains(own.front()->pulls, id))) {
            // The unit may have a PATH of its own.
            result.push_back({"ConditionPathIsMountPoint=" + path,
                              "command -p mountpoint -q " + shell_word(path)});
        }
    }
    return result;
}

// A hot standby runs on every machine, so only its disks hold it back.
std::vector<StartGuard> guards_of(const services::ServiceFile& file,
                                  const UnitState& unit_state,
                                  const std::vector<std::string>& ids,
                                  const std::string& id) {
    if (!file.policy.is_hot) {
        return {file_guard(permission_of(name_of(file)))};
    }
    std::vector<StartGuard> result = claim_guards(name_of(file), unit_state, ids, id);
    result.append_range(mount_guards(unit_state, file.policy.units, id));
    return result;
}

// With a driver, a unit starts and stops only outside a term: a new run may have old data, and an
// ordered stop must leave the program running for the drain.
std::string term_guards(const std::string& name, const std::string& unit) {
    if (!unit.ends_with(".service")) {
        return "";
    }
    return "[Service]\n" + shell_line("ExecStartPre=-", announce_run_command(name)) +
           shell_line("ExecStop=-", await_standby_command(name));
}

bool is_simple(const std::string& name) {
    return !name.empty() && std::ranges::all_of(name, [](unsigned char c) {
        return std::isalnum(c) != 0 || c == '-' || c == '_' || c == '.';
    });
}

std::string target_name(const std::string& name) {
    return "memberd-standby@" + name + ".target";
}

std::string drop_in_path(const std::string& folder, const std::string& unit) {
    return fmt::format("{}/{}.d/{}", folder, unit, kFile);
}

// The drop-in has no After=. systemd mounts disks and opens sockets early in the boot, so an order
// after memberd-unit@, which starts late, would be a cycle, and systemd drops other units to break
// it. Only a .service pulls in memberd-unit@: a mount would start it even in rescue mode.
std::string text_of(const std::string& name,
                    const std::string& unit,
                    bool is_hot,
                    const std::vector<StartGuard>& guards) {
    std::string conditions;
    for (const StartGuard& guard : guards) {
        conditions += guard.condition + '\n';
    }
    std::string wants;
    if (unit.ends_with(".service")) {
        wants = fmt::format("Wants=memberd-unit@{}.service\n", name);
        wants += is_hot ? "" : "Wants=" + target_name(name) + '\n';
    }
    return fmt::format(
        "{}{}.toml says `active`. Without this file, {}\n"
        "# To give the unit back, remove that line and reload memberd.\n"
        "[Unit]\n"
        "{}{}",
        kMark, name,
        is_hot ? "it may run and get no role." : "systemd starts the unit on every machine.",
        is_hot ? wants : conditions, is_hot ? conditions : wants);
}

// No program makes the file of this condition.
std::string barring_text(const std::string& name) {
    return fmt::format(
        "{}{}.toml was deleted. Another machine may still run the unit.\n"
        "# To make it an ordinary unit, remove this file and run `systemctl daemon-reload`.\n"
        "[Unit]\n"
        "ConditionPathExists={}~deleted\n",
        kMark, name, permission_of(name));
}

// The systemd drop-ins that apply() has written: each path, with the name of its service file.
std::map<std::string, std::string> known_drop_ins(const std::string& folder) {
    std::map<std::string, std::string> result;
    for (const fs::path& entry : files_in(folder)) {
        const fs::path path = entry / kFile;
        const std::string text = text_of_file(path);
        if (text.starts_with(kMark)) {
            const std::size_t name = kMark.size();
            result[path.string()] = text.substr(name, text.find(".toml ", name) - name);
        }
    }
    return result;
}

// The canonical names of a unit and of those that start and stop with it. Empty: unknown unit.
std::vector<std::string> ids_of(const UnitState& unit_state, const std::string& unit) {
    std::vector<std::string> result;
    for (const Unit* const one : unit_state.with_own_parts(unit)) {
        result.push_back(one->id);
    }
    const auto first = unit_state.units.find(unit);
    const bool is_known = first != unit_state.units.end() && first->second.load != "not-found";
    return is_known ? result : std::vector<std::string>();
}

// Whether the drop-in at `path` has a setting that `text` lacks.
bool would_weaken(const std::string& path, const std::string& text) {
    return std::ranges::any_of(text_lines_of_file(path), [&text](const TextLine& line) {
        return !line.text.starts_with('#') && !text.contains(line.text + '\n');
    });
}

// True if something has changed.
bool write_texts(const std::map<std::string, std::string>& texts, Status& result) {
    bool has_changed = false;
    for (const auto& [path, text] : texts) {
        if (text_of_file(path) != text) {
            std::error_code ignored;
            fs::create_directories(fs::path(path).parent_path(), ignored);
            const Status written = replace_file(path, text);
            result = result ? written : result;
            has_changed = true;
        }
    }
    return has_changed;
}

// Runs systemctl. After a call without an answer, later ones fail at once: the agent's start and
// reload wait for them all.
class Systemctl {
  public:
    Status run(std::vector<std::string> arguments) {
        arguments.insert(arguments.begin(), "systemctl");
        const Ran ran = is_silent_ ? Ran() : run_to_end(arguments, kLimit);
        is_silent_ = ran.exit_code == -1;
        if (ran.exit_code == 0) {
            return {};
        }
        return Error{ErrorCode::System,
                     fmt::format("`{}` failed: {}", fmt::join(arguments, " "),
                                 is_silent_ && ran.output.empty()
                                     ? kNoAnswer
                                     : ran.output.substr(0, ran.output.find('\n')))};
    }

    Status reload() {
        Status reloaded = run({"daemon-reload"});
        if (std::error_code ignored; reloaded) {
            fs::remove(kReloadDue, ignored);
        } else {
            [[maybe_unused]] const Status marked = replace_file(kReloadDue, "");
        }
        return reloaded;
    }

    [[nodiscard]] bool is_silent() const { return is_silent_; }

  private:
    bool is_silent_ = false;
};

// Returns the first failure.
Status enable_supervisors(Systemctl& systemctl, const std::vector<std::string>& names) {
    std::vector<std::string> missing;
    for (const std::string& name : names) {
        const std::string unit = fmt::format("memberd-unit@{}.service", name);
        if (!systemctl.run({"is-enabled", "--quiet", unit})) {
            missing.push_back(unit);
        }
    }
    // One call for all units, because systemd reads all its files each time. One masked unit fails
    // that call, so then each gets its own.
    std::vector<std::string> all{"enable", "--now", "--no-block"};
    all.append_range(missing);
    Status result;
    if (!missing.empty() && !systemctl.run(all)) {
        for (const std::string& unit : missing) {
            const Status enabled = systemctl.run({"enable", "--now", "--no-block", unit});
            result = result ? enabled : result;
        }
    }
    return result;
}

// The drop-ins that aren't wanted: each path, with the name of its service file.
std::map<std::string, std::string> find_obsolete(const DropIns& wanted, const std::string& folder) {
    std::map<std::string, std::string> result = known_drop_ins(folder);
    std::erase_if(result, [&wanted](const auto& one) {
        return wanted.texts.contains(one.first) || wanted.unsure.contains(one.second);
    });
    return result;
}

// Removes the drop-ins that aren't wanted, or bars their units if the service file was deleted.
// Stops the supervisors of both kinds of service. True if something has changed.
bool remove_obsolete(const DropIns& wanted,
                     const std::string& files,
                     const std::string& folder,
                     const std::function<void(const std::string& sentence)>& say,
                     Systemctl& systemctl,
                     Status& result) {
    std::set<std::string> ended;
    std::vector<std::string> removed;
    std::map<std::string, std::string> barred;
    std::vector<std::string> news;
    for (const auto& [path, name] : find_obsolete(wanted, folder)) {
        const std::string unit = fs::path(path).parent_path().stem();
        std::error_code ignored;
        if (unit == target_name(name) || fs::exists(fs::path(files) / (name + ".toml"), ignored)) {
            removed.push_back(path);
        } else if (text_of_file(path) == barring_text(name)) {
            continue;
        } else {
            barred[path] = barring_text(name);
            news.push_back(fmt::format(
                "{}.toml was deleted, so {} no longer starts here, not even at boot: another "
                "machine may run it. To undo that, restore the file and reload memberd. To make it "
                "an ordinary unit, remove {} and run `systemctl daemon-reload`",
                name, unit, path));
        }
        if (!std::ranges::contains(wanted.names, name)) {
            ended.insert(name);
        }
    }
    // The unit must begin to stop before its drop-in goes, because other machines may still have
    // `active`, and take over. The stop may take long, so the reload doesn't wait for it.
    for (const std::string& name : ended) {
        const Status disabled = systemctl.run(
            {"disable", "--now", "--no-block", fmt::format("memberd-unit@{}.service", name)});
        result = result ? disabled : result;
        if (systemctl.is_silent()) {
            return false;
        }
        remove_wait_note(name);
        ::unlink(cleared_file(permission_of(name)).c_str());
    }
    for (const std::string& path : removed) {
        std::error_code ignored;
        fs::remove(path, ignored);
        fs::remove(fs::path(path).parent_path(), ignored);  // if nothing else is in it
    }
    std::ranges::for_each(news, say);
    return write_texts(barred, result) || !removed.empty();
}

}  // namespace

std::string permission_of(const std::string& name) {
    return "/run/memberd-here/" + name;
}

std::string name_of(const services::ServiceFile& file) {
    return fs::path(file.name).stem().string();
}

std::string standby_target_of(const std::string& name, const services::FailoverPolicy& policy) {
    return policy.is_hot || policy.units.empty() ? "" : target_name(name);
}

std::string find_other_owner(const std::string& name,
                             const std::vector<std::string>& units,
                             const std::string& folder) {
    const auto known = known_drop_ins(folder);
    for (const std::string& unit : units) {
        const auto owner = known.find(drop_in_path(folder, unit));
        if (owner != known.end() && owner->second != name &&
            text_of_file(owner->first) != barring_text(owner->second)) {
            return fmt::format("{} belongs to {}.toml", unit, owner->second);
        }
    }
    return "";
}

DropIns drop_ins_of(const std::vector<services::ServiceFile>& files,
                    const UnitState& unit_state,
                    const std::string& folder) {
    DropIns result;
    const auto ids_of_file = [&](const services::ServiceFile& file) {
        std::vector<std::string> ids;
        for (const std::string& unit : file.policy.units) {
            std::vector<std::string> known = ids_of(unit_state, unit);
            if (known.empty()) {
                result.unsure.insert(name_of(file));
                known = {unit};
            }
            ids.append_range(known);
        }
        return ids;
    };
    services::ServiceFolder usable;
    usable.files = files;
    services::refuse_shared_units(usable, ids_of_file);
    for (const auto& [file, error] : usable.wrong) {
        result.unsure.insert(fs::path(file).stem().string());
        result.problems.push_back(error.text);
    }
    for (const services::ServiceFile& file : usable.files) {
        if (file.policy.active == 0) {
            continue;
        }
        const std::string name = name_of(file);
        if (!is_simple(name)) {
            result.problems.push_back(
                fmt::format("{} needs a name of letters, digits, '-' and '_', because it has "
                            "`active`",
                            file.name));
            continue;
        }
        const std::vector<std::string> ids = ids_of_file(file);
        for (const std::string& unit : ids) {
            const std::vector<StartGuard> guards = guards_of(file, unit_state, ids, unit);
            result.texts[drop_in_path(folder, unit)] =
                text_of(name, unit, file.policy.is_hot, guards) +
                restart_guard(guards, unit_state, unit) +
                (file.policy.prepare_move.empty() ? "" : term_guards(name, unit));
        }
        // Even a service without units gets a drop-in, on its target: apply() finds services by
        // them.
        if (!file.policy.is_hot) {
            result.texts[drop_in_path(folder, target_name(name))] = fmt::format(
                "{}{}.toml says `active`.\n[Unit]\nPartOf={}\n", kMark, name, fmt::join(ids, " "));
        }
        result.names.push_back(name);
    }
    return result;
}

Status apply(const std::string& files,
             const std::string& folder,
             const std::function<void(const std::string& sentence)>& say) {
    const services::ServiceFolder read_files = services::read_service_folder(files);
    if (read_files.unreadable) {
        return *read_files.unreadable;  // Without its drop-in, a unit could start without a lease.
    }
    std::vector<std::string> units;
    for (const services::ServiceFile& file : read_files.files) {
        if (file.policy.active > 0) {
            units.append_range(file.policy.units);
        }
    }
    // Without an answer, a unit gets its drop-in by the name in its service file.
    const std::optional<UnitState> answer = look_at(units, kSilenceMax);
    DropIns wanted = drop_ins_of(read_files.files, answer.value_or(UnitState()), folder);
    if (!answer) {
        std::erase_if(wanted.texts,
                      [](const auto& one) { return would_weaken(one.first, one.second); });
        wanted.problems.emplace_back(kNoAnswer);
    }
    Systemctl systemctl;
    Status result;
    const auto keep = [&result](const Status& status) { result = result ? status : result; };
    for (const auto& [name, error] : read_files.wrong) {
        wanted.unsure.insert(fs::path(name).stem().string());
    }
    bool has_changed = answer && remove_obsolete(wanted, files, folder, say, systemctl, result);
    has_changed = write_texts(wanted.texts, result) || has_changed;
    if (has_changed || ::access(kReloadDue, F_OK) == 0) {
        keep(systemctl.reload());
    }
    keep(enable_supervisors(systemctl, wanted.names));
    for (const std::string& problem : wanted.problems) {
        keep(Error{ErrorCode::BadInput, problem});
    }
    return result;
}

Status apply_to_new_parts(const services::ServiceFile& file,
                          const UnitState& unit_state,
                          const std::string& folder) {
    Status result;
    if (write_texts(drop_ins_of({file}, unit_state, folder).texts, result)) {
        const Status reloaded = Systemctl().reload();
        result = result ? reloaded : result;
    }
    return result;
}

}  // namespace memberd::units
