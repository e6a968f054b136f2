#include "membership/addons/services/files/file_follower.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <fcntl.h>
#include <filesystem>
#include <map>
#include <memory>
#include <optional>
#include <poll.h>
#include <set>
#include <string>
#include <sys/signalfd.h>
#include <system_error>
#include <unistd.h>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "membership/addons/services/check_helper.hpp"
#include "membership/addons/services/checks/command_checks.hpp"
#include "membership/addons/services/checks/network_checks.hpp"
#include "membership/addons/services/checks/offered_checks.hpp"
#include "membership/addons/services/files/declared_files.hpp"
#include "membership/addons/services/files/service_file.hpp"
#include "membership/addons/services/files/service_program.hpp"
#include "membership/addons/services/systemd/crashes.hpp"
#include "membership/addons/services/systemd/systemd.hpp"
#include "membership/config/saved_files.hpp"
#include "membership/local_api/print_json.hpp"
#include "membership/os/atomic_file.hpp"
#include "membership/os/folder_owner.hpp"
#include "membership/os/os_clock.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd::services {
namespace {

namespace fs = std::filesystem;

// If the disk is full, the older copy stays.
void copy(const ServiceFile& file, const fs::path& from, const fs::path& to) {
    const std::string text = text_of_file(from);
    if (text == text_of_file(to)) {
        return;
    }
    // Parse the service file again before backing it up: an edit since the first read could
    // otherwise replace the last valid copy with a broken one.
    const auto again = parse_service_file(text, from.string());
    if (again && *again == file) {
        FileDraft draft(to.string(), std::to_string(::getpid()), 0640);
        give_to_folder_owner(draft.fd(), draft.path());
        if (draft.write(text)) {
            static_cast<void>(draft.commit());
        }
    }
}

void remove_others(const fs::path& folder, const fs::path& copies) {
    std::error_code error;
    for (fs::directory_iterator entry(copies, error), end; !error && entry != end;
         entry.increment(error)) {
        std::error_code ignored;
        if (!fs::exists(folder / entry->path().filename(), ignored) && !ignored) {
            fs::remove(entry->path(), ignored);
        }
    }
}

// As read_service_folder(), but an invalid file counts in its last valid version, and the error
// says so. Thus a typing mistake removes no service, even after a restart. `copies` is the folder
// of these versions, and is created if it is missing.
ServiceFolder read_last_valid_files(const std::string& folder, const std::string& copies) {
    ServiceFolder result = read_service_folder(folder);
    make_folder_for_owner(copies, 0777);
    for (const ServiceFile& file : result.files) {
        copy(file, fs::path(folder) / file.name, fs::path(copies) / file.name);
    }
    for (auto& [name, error] : result.wrong) {
        const std::string path = (fs::path(copies) / name).string();
        if (auto before = load_service_file(path)) {
            result.files.push_back(*std::move(before));
            error.text += "; until it is right, its last right version counts";
        } else if (::access(path.c_str(), F_OK) == 0) {
            error.text += fmt::format("; its last right version is unusable too: {}{}",
                                      before.error().text, chown_advice(path));
        }
    }
    if (result.unreadable) {
        ServiceFolder before = read_service_folder(copies);
        result.unreadable->text += "; until it can be read, its last right files count";
        if (const Status usable = before.check(); !usable) {
            result.unreadable->text += fmt::format(", but not all are usable: {}{}",
                                                   usable.error().text, chown_advice(copies));
        }
        result.files = std::move(before.files);
        return result;
    }
    remove_others(folder, copies);
    return result;
}

constexpr std::size_t kIdsForEach = 2 * CheckHelper::kChecksMax;  // with the standby checks
// Staggers the first checks, because many programs start at once at boot.
constexpr Duration kBetweenFirstChecks = std::chrono::milliseconds(20);
constexpr Duration kLookAtFiles = std::chrono::milliseconds(500);
constexpr Duration kLookAtUnits = std::chrono::seconds(30);
// How long a service whose file is gone may take to deregister.
constexpr Duration kFarewell = std::chrono::seconds(5);

std::string path_of(const Result<std::string>& socket) {
    return socket ? *socket : "";
}

class FileFollower {
  public:
    FileFollower(FollowedFolders folders, AgentLink::FindSocket find_socket, FindRole find_role)
        : folders_(std::move(folders)),
          find_socket_(std::move(find_socket)),
          find_role_(std::move(find_role)),
          offered_checks_(path_of(find_socket_())),
          declared_(folders_.by_operator) {
        sigset_t children;
        sigemptyset(&children);
        sigaddset(&children, SIGCHLD);
        ::pthread_sigmask(SIG_BLOCK, &children, nullptr);
        // Block the signals that systemd sends to the agent's whole unit: this process must end
        // only after the agent.
        sigset_t for_the_agent;
        sigemptyset(&for_the_agent);
        for (const int number : {SIGTERM, SIGINT, SIGUSR1}) {
            sigaddset(&for_the_agent, number);
        }
        ::pthread_sigmask(SIG_BLOCK, &for_the_agent, nullptr);
        signals_ = ::signalfd(-1, &children, SFD_CLOEXEC | SFD_NONBLOCK);
        ::fcntl(STDIN_FILENO, F_SETFL, ::fcntl(STDIN_FILENO, F_GETFL) | O_NONBLOCK);
    }

    void run() {
        read_folder(Source::Operator, os_now());
        read_folder(Source::Registered, os_now());
        tell_files();
        while (true) {
            wait();
            const Instant now = os_now();
            const auto wanted = read_input();
            if (!wanted) {
                return;
            }
            for (const Source source : *wanted) {
                take_news(source, now);
            }
            work(now);
        }
    }

  private:
    using Source = CheckHelper::Source;
    using FileId = std::pair<Source, std::string>;  // the second is the name of the file
    using Services = std::map<FileId, std::unique_ptr<ServiceProgram>>;

    void take_news(Source source, Instant now) {
        if (source == Source::Programs) {
            offered_checks_.ask_again();
        } else {
            read_folder(source, now);
            tell_files();
        }
    }

    static void say(const std::string& sentence) { fmt::print(stderr, "{}\n", sentence); }

    [[nodiscard]] ServiceFolder files_in(Source source) const {
        if (source == Source::Registered) {
            ServiceFolder folder = read_service_folder(folders_.registered);
            for (ServiceFile& file : folder.files) {
                for (checks::Check& check : file.checks) {
                    check.has_public_output = true;
                }
            }
            return folder;
        }
        return folders_.copies.empty()
                   ? read_service_folder(folders_.by_operator)
                   : read_last_valid_files(folders_.by_operator, folders_.copies);
    }

    ServiceFolder load(Source source, Instant now) {
        ServiceFolder folder = files_in(source);
        if (source == Source::Operator) {
            declared_.on_loaded(now, folder);
        }
        return folder;
    }

    void read_folder(Source source, Instant now) {
        ServiceFolder folder = load(source, now);
        if (folder.unreadable) {
            folder.wrong.emplace_back("services", *folder.unreadable);
        }
        wrong_.erase(source);
        for (const auto& [name, error] : folder.wrong) {
            say(error.text);
            const auto report = nlohmann::json{{"source", name}, {"problem", error.text}};
            const auto link = wrong_.emplace(
                source, std::make_unique<AgentLink>(find_socket_, ServiceInstance()));
            link->second->set_report(compact_json(report));
        }
        for (auto known = services_.begin(); known != services_.end();) {
            const std::string& name = known->first.second;
            const auto has_name = [&name](const ServiceFile& file) { return file.name == name; };
            const auto is_wrong = [&name](const auto& wrong) { return wrong.first == name; };
            const auto file = std::ranges::find_if(folder.files, has_name);
            if (known->first.first != source ||
                (file == folder.files.end()
                     ? folder.unreadable || std::ranges::any_of(folder.wrong, is_wrong)
                     : known->second->change_to(*file))) {
                // A service keeps its last good definition while its file is invalid or unreadable.
                ++known;
                continue;
            }
            stop_checks(*known->second);
            const auto& offer = known->second->file().offer;
            if (file == folder.files.end() || file->offer.service != offer.service ||
                file->offer.port != offer.port) {
                known->second->presence().end();
                leaving_.emplace_back(now + kFarewell, std::move(known->second));
            }
            known = services_.erase(known);
        }
        for (const ServiceFile& file : folder.files) {
            if (!file.warning.empty()) {
                say(fmt::format("{}: {}", file.name, file.warning));
            }
            if (auto& service = services_[{source, file.name}]; !service) {
                service = std::make_unique<ServiceProgram>(file, find_socket_, next_id_);
                next_id_ += kIdsForEach;
            }
        }
        std::set<std::string> units;
        for (const auto& [file_id, service] : services_) {
            units.insert(service->file().unit);
        }
        units.erase("");
        if (std::exchange(unit_names_, units) != units) {
            units_.reset();
            if (!units.empty()) {
                units_.emplace(std::vector<std::string>(units.begin(), units.end()), kLookAtUnits);
            }
        }
        look_at_files_ = now;
    }

    // The agent drops services that are missing from this list. So no list is sent while a file is
    // wrong: that file might declare any service.
    void tell_files() {
        if (wrong_.empty()) {
            Document files = Document::array();
            for (const auto& [file_id, service] : services_) {
                const ServiceInstance& offer = service->file().offer;
                files.push_back(Document::array({offer.service, offer.port}));
            }
            offered_checks_.set_files(std::move(files));
        } else {
            offered_checks_.unset_files();
        }
    }

    void stop_checks(ServiceProgram& service) {
        for (std::size_t i = 0; i < service.presence().check_count(); ++i) {
            network_.forget(service.first_id() + i);
            commands_.forget(service.first_id() + i);
        }
    }

    // Reads which sources the agent reports as changed. Empty: the agent has ended.
    static std::optional<std::set<Source>> read_input() {
        std::array<char, 64> bytes{};
        const ssize_t size = ::read(STDIN_FILENO, bytes.data(), bytes.size());
        if (size == 0 || (size < 0 && errno != EAGAIN && errno != EINTR)) {
            return std::nullopt;
        }
        std::set<Source> wanted;
        for (ssize_t i = 0; i < size; ++i) {
            const Source source{bytes.at(static_cast<std::size_t>(i))};
            const bool is_known = source == Source::Registered || source == Source::Programs;
            if (source != Source::None) {
                wanted.insert(is_known ? source : Source::Operator);
            }
        }
        return wanted;
    }

    template <typename Use>
    void for_each_agent_link(const Use& use) {
        for (const auto& [file_id, service] : services_) {
            use(service->presence().agent_link());
        }
        for (const auto& [until, service] : leaving_) {
            use(service->presence().agent_link());
        }
        for (const auto& [source, wrong] : wrong_) {
            use(*wrong);
        }
    }

    void wait() {
        std::vector<pollfd> ready{{STDIN_FILENO, POLLIN, 0},
                                  {signals_, POLLIN, 0},
                                  {units_ ? units_->descriptor() : -1, POLLIN, 0},
                                  {network_.descriptor(), POLLIN, 0}};
        for (const int output : commands_.descriptors()) {
            ready.push_back({output, POLLIN, 0});
        }
        Instant until =
            std::min({units_ ? units_->wake_at() : kNever, network_.wake_at(), look_at_files_});
        for (const int descriptor : offered_checks_.descriptors()) {
            ready.push_back({descriptor, POLLIN, 0});
        }
        until = std::min({until, offered_checks_.wake_at(), declared_.wake_at()});
        for_each_agent_link([&](const AgentLink& agent_link) {
            ready.push_back({agent_link.descriptor(), agent_link.events(), 0});
            until = std::min(until, agent_link.wake_at());
        });
        for (const auto& [file_id, service] : services_) {
            until = std::min(until, service->presence().wake_at());
        }
        for (const auto& [end, service] : leaving_) {
            until = std::min(until, end);
        }
        ::poll(ready.data(), ready.size(), poll_timeout(os_now(), until));
    }

    void work(Instant now) {
        signalfd_siginfo signal{};
        while (::read(signals_, &signal, sizeof signal) > 0) {
        }
        if (units_) {
            units_->work(now);
        }
        find_processes(now);
        start_checks(now);
        network_.work(now);
        commands_.work();
        if (declared_.work(now)) {
            offered_checks_.set_declared(declared_.document());
        }
        offered_checks_.work(now);
        while (const auto ended = network_.next_ended()) {
            on_finding(now, ended->id, ended->finding);
        }
        while (const auto ended = commands_.next_ended()) {
            on_finding(now, ended->id, ended->finding);
        }
        for (const auto& [file_id, service] : services_) {
            service->presence().work(now);
            if (const std::string news = service->presence().take_message(); !news.empty()) {
                say(fmt::format("{}: {}", file_id.second, news));
            }
        }
        for (const auto& [source, wrong] : wrong_) {
            wrong->work(now);
        }
        std::erase_if(leaving_, [now](const auto& leaving) {
            AgentLink& agent_link = leaving.second->presence().agent_link();
            agent_link.work(now);
            return agent_link.is_settled() || now >= leaving.first;
        });
    }

    void find_processes(Instant now) {
        const bool must_look = now >= look_at_files_;
        look_at_files_ = must_look ? kNever : look_at_files_;
        if (units_ && units_->is_recent()) {
            crashes_.note(now, units_->unit_state().all_own());
        }
        for (const auto& [file_id, service] : services_) {
            const ServiceFile& file = service->file();
            if (file.policy.active > 0 || !file.pid_file.empty()) {
                look_at_files_ = std::min(look_at_files_, now + kLookAtFiles);
            }
            if (must_look && file.policy.active > 0) {
                const LocalRole role = find_role_(std::filesystem::path(file.name).stem());
                service->set_role(now, role);
                declared_.on_role(file, role.is_active);
            }
            if (must_look || file.pid_file.empty()) {
                first_check_ = std::max(first_check_, now);
                const std::uint32_t crashes =
                    units_ ? crashes_.count(units_->unit_state().with_own_parts(file.unit)) : 0;
                const bool is_new =
                    service->set_process(now, find_process(*service), crashes, first_check_);
                first_check_ += is_new ? kBetweenFirstChecks : Duration::zero();
            }
        }
    }

    [[nodiscard]] units::ProcessState find_process(ServiceProgram& service) const {
        const ServiceFile& file = service.file();
        return !file.pid_file.empty() ? service.pid_file().read()
               : file.unit.empty()    ? units::ProcessState()
                                      : units::find_process(units_->unit_state(), file.unit);
    }

    void start_checks(Instant now) {
        for (const auto& [file_id, service] : services_) {
            Presence& presence = service->presence();
            const auto is_command = [&presence](std::size_t index) {
                return presence.check(index).kind == checks::Check::Kind::Command;
            };
            while (const auto due = presence.next_due(now)) {
                const std::size_t id = service->first_id() + *due;
                if (presence.check(*due).kind == checks::Check::Kind::Reported) {
                    // A check whose result clients report directly to the agent always passes in
                    // this process.
                    presence.check_ended(now, *due, {true, ""});
                } else if (is_command(*due)) {
                    presence.command_started(*due, commands_.start(id, presence.check(*due)));
                } else {
                    network_.start(id, presence.check(*due));
                }
            }
            while (const auto late = presence.next_late(now)) {
                const std::size_t id = service->first_id() + *late;
                is_command(*late) ? commands_.forget(id) : network_.forget(id);
            }
        }
    }

    void on_finding(Instant now, std::size_t id, const checks::Finding& finding) {
        for (const auto& [file_id, service] : services_) {
            if (id / kIdsForEach == service->first_id() / kIdsForEach) {
                service->presence().check_ended(now, id % kIdsForEach, finding);
            }
        }
    }

    FollowedFolders folders_;
    AgentLink::FindSocket find_socket_;
    FindRole find_role_;
    int signals_ = -1;
    std::set<std::string> unit_names_;
    std::optional<units::Systemd> units_;
    units::Crashes crashes_;
    checks::NetworkChecks network_;
    CommandChecks commands_;
    OfferedChecks offered_checks_;
    DeclaredFiles declared_;
    Services services_;
    std::vector<std::pair<Instant, std::unique_ptr<ServiceProgram>>> leaving_;
    std::multimap<Source, std::unique_ptr<AgentLink>> wrong_;  // each reports a wrong file
    std::size_t next_id_ = 0;
    Instant look_at_files_;
    Instant first_check_;  // of the next program that begins
};

}  // namespace

void follow_service_files(const FollowedFolders& folders,
                          const AgentLink::FindSocket& find_socket,
                          const FindRole& find_role) {
    FileFollower(folders, find_socket, find_role).run();
}

}  // namespace memberd::services
