#include "membership/agent/resources.hpp"

#include <filesystem>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>
#include <utility>

#include <fmt/format.h>

#include "gossip/zmq/accept_limit.hpp"
#include "membership/addons/keys/rotation/keys_in_use.hpp"
#include "membership/addons/status/declaration_ledger.hpp"
#include "membership/local_protocol.hpp"
#include "membership/member/core/own_metadata.hpp"
#include "membership/os/own_addresses.hpp"
#include "membership/os/text_lines.hpp"
#include "membership/os/worker.hpp"

namespace memberd {
namespace {

// The number of threads that the agent always needs.
constexpr std::size_t kThreads = 12;

// Raises the limit of open files to the maximum, because each connection takes a descriptor.
// Connections that the agent accepts may use only a share of that limit.
void use_descriptors(spdlog::logger& log) {
    rlimit limit{};
    getrlimit(RLIMIT_NOFILE, &limit);
    const rlim_t before = std::exchange(limit.rlim_cur, limit.rlim_max);
    if (before != limit.rlim_max && setrlimit(RLIMIT_NOFILE, &limit) != 0) {
        log.warn("the limit of open files can't be raised");
        limit.rlim_cur = before;
    }
    set_accept_limits(share_descriptors(limit.rlim_cur));
}

struct Stored {
    std::optional<LockFile> lock;
    std::shared_ptr<StateFile> file;
    std::string error;  // why the file couldn't be written; empty if it could
    SavedState state;
    DeclarationLedger::Saved declarations;
};

// An Error of kind Unavailable means that the directory may be there later, such as on a disk that
// is not mounted yet.
Result<Stored> open_data_dir(const std::string& directory,
                             const std::shared_ptr<SavedFiles>& files) {
    const auto refuse = [&directory](const Error& error) {
        const bool is_wrong = error.code == ErrorCode::BadInput;
        return Error{is_wrong ? ErrorCode::BadInput : ErrorCode::Unavailable,
                     fmt::format("--data-dir {} can't be used: {}", directory, error.text)};
    };
    if (const Status made = make_directories(directory, 0750); !made) {
        return refuse(made.error());
    }
    Stored stored;
    Result<LockFile> lock = LockFile::acquire(directory, "data directory");
    if (!lock) {
        Error error = lock.error();
        error.text += error.code == ErrorCode::System ? chown_advice(directory + "/lock")
                      : error.code == ErrorCode::Conflict
                          ? "; a second agent needs its own: --data-dir DIR"
                          : "";
        return error.code == ErrorCode::Conflict ? error : refuse(error);
    }
    stored.lock.emplace(*std::move(lock));
    stored.file = std::make_shared<StateFile>(directory, files);
    Result<SavedState> loaded = stored.file->load();
    if (!loaded) {
        return refuse(loaded.error());
    }
    stored.state = *std::move(loaded);

    struct stat file{};

    if (stat(stored.file->path().c_str(), &file) == 0) {
        stored.state.saved_at_s = file.st_mtime;
    }
    files->load(declarations_file(directory), [&stored](std::string_view text) {
        const auto saved = DeclarationLedger::Saved::parse(text);
        stored.declarations = saved.value_or(DeclarationLedger::Saved());
        return saved.has_value();
    });
    return stored;
}

Result<Stored> open_stored(const AgentConfig& config, const std::shared_ptr<SavedFiles>& files) {
    if (config.data_dir) {
        return open_data_dir(*config.data_dir, files);
    }
    Stored stored;
    load_silence(*files, config.runtime_dir, stored.state);
    return stored;
}

Result<UsableKeys> open_keyring(const std::string& directory, spdlog::logger& log) {
    Result<UsableKeys> keys = load_usable_keys(directory);
    if (keys) {
        for (const std::string& reason : keys->left_out) {
            log.error("{}; the agent starts without this key", reason);
        }
    }
    return keys;
}

void note_restart(CrashLoop& restarts, spdlog::logger& log) {
    note_start(restarts, unix_seconds(os_wall_time()));
    if (restarts.is_out) {
        log.error(
            "this agent crashes again and again, so the member owns no keys until it has run "
            "for 5 minutes");
    }
}

// Removes the registrations of Consul's API that have `host` as their address.
void remove_registrations_at(const std::string& host, const std::string& folder) {
    std::error_code error;
    for (std::filesystem::directory_iterator file(folder, error), end; !error && file != end;
         file.increment(error)) {
        if (file->path().filename().string().starts_with("service=") &&
            text_of_file(file->path()).find(R"("Address":")" + host + '"') != std::string::npos) {
            ::unlink(file->path().c_str());
        }
    }
}

// A clone is a machine with the data directory of a member that had another name and another
// address. It keeps the way to the cluster and the operator's settings, and nothing that describes
// its original. Each agent saves its name only after this, so a crash can't skip it.
void drop_state_of_original(Stored& stored, const AgentConfig& config, spdlog::logger& log) {
    const auto original = stored.declarations.address_of_other_name(config.name);
    Endpoint own = config.advertise.value_or(config.bind);
    own.port = own.port == 0 ? config.bind.port : own.port;
    if (!original || is_same_machine(config, own, *original)) {
        return;
    }
    log.info(
        "the data directory is from the member at {}: this machine is a clone, and drops that "
        "member's maintenance, crashes and registrations",
        to_string(*original));
    SavedState& state = stored.state;
    state = {.generation = state.generation,
             .peers = state.peers,
             .overrides = {state.overrides.tags, state.overrides.seeds, {}},
             .excused_seeds = state.excused_seeds,
             .is_from_before_seeds = state.is_from_before_seeds};
    // A clone misses none of its original's peers.
    state.saved_at_s = unix_seconds(os_wall_time());
    if (!is_own_address(*original)) {
        remove_registrations_at(ip_text(*original), config.consul_register);
    }
}

// A lost member stays among the saved peers. Without encryption keys, a restart must not dial it
// after `dead_window`: another cluster of the same name may have its address.
void drop_expired_peers(SavedState& state, const AgentConfig& config) {
    const Duration window = timing_of(config.profile).membership.dead_window;
    for (const LostMember& member : state.lost) {
        if (!config.keys && time_between(member.since, os_wall_time()) > window) {
            std::erase(state.peers, member.address);
        }
    }
}

// Begins a new generation, and saves it before any peer hears of it, so that no later run can reuse
// it. A new data directory gets an id.
void begin_generation(Stored& stored, std::uint64_t new_id) {
    stored.state.generation =
        next_generation(stored.state.generation, unix_seconds(os_wall_time()));
    if (stored.state.id == 0 && (!stored.file || stored.file->can_have_id())) {
        stored.state.id = new_id;
    }
    if (!stored.file) {
        return;
    }
    if (const Status saved = stored.file->save(stored.state); !saved) {
        stored.error = saved.error().text;
    }
}

Result<std::unique_ptr<ZmqTransport>> open_transport(Instant now,
                                                     const ZmqContext& context,
                                                     const AgentConfig& config,
                                                     const ClusterKeys& keys) {
    TransportConfig settings;
    settings.bind = config.bind;
    settings.connections_max = connections_max(timing_of(config.profile));
    settings.keys = keys;
    auto transport = ZmqTransport::create(now, context, settings);
    if (!transport && !config.bind.is_wildcard() && !is_own_address(config.bind)) {
        return Error{ErrorCode::Unavailable,
                     fmt::format("this machine has no address {}. If it has another one now, run "
                                 "memberctl setup",
                                 ip_text(config.bind))};
    }
    // Report a port in use as a temporary error: an agent that is about to exit may still hold it.
    return transport || transport.error().code == ErrorCode::System
               ? std::move(transport)
               : Error{ErrorCode::Unavailable, transport.error().text};
}

// The agent of a library, which has a lifeline, gets no flags from its user.
Result<RuntimeDir> open_runtime_dir(const AgentConfig& config) {
    Result<RuntimeDir> directory = RuntimeDir::acquire(config.runtime_dir);
    if (directory || directory.error().code != ErrorCode::Conflict || config.lifeline) {
        return directory;
    }
    return Error{ErrorCode::Conflict,
                 directory.error().text + "; a second agent needs its own: --runtime-dir DIR"};
}

// Blocks signals only after the disk I/O, so that SIGTERM still works if the disk hangs.
Result<AgentResources> open_all(const AgentConfig& config,
                                const Entropy& entropy,
                                Instant now,
                                const std::shared_ptr<spdlog::logger>& log,
                                std::shared_ptr<LogOutput> output,
                                std::shared_ptr<SavedFiles> files) {
    Result<Lifeline> lifeline = config.lifeline ? Lifeline::open(*config.lifeline) : Lifeline();
    auto directory = lifeline ? open_runtime_dir(config) : lifeline.error();
    if (!directory) {
        return directory.error();
    }
    Result<Stored> stored = open_stored(config, files);
    if (!stored) {
        return stored.error();
    }
    Result<UsableKeys> keys = config.keys ? open_keyring(*config.keys, *log) : UsableKeys{};
    if (!keys) {
        return keys.error();
    }
    drop_state_of_original(*stored, config, *log);
    drop_expired_peers(stored->state, config);
    begin_generation(*stored, entropy.instance);
    Result<Signals> signals = Signals::create();
    if (!signals) {
        return signals.error();
    }
    // libzmq would abort the process if it couldn't start a thread.
    if (const Status free = check_free_threads(kThreads); !free) {
        return free.error();
    }
    Result<ZmqContext> context = ZmqContext::create();
    if (!context) {
        return context.error();
    }
    auto transport = open_transport(now, *context, config, keys->keys);
    if (!transport) {
        return transport.error();
    }
    Result<Publisher> publisher = Publisher::create(*context, *directory);
    auto control = publisher ? ControlServer::create(*context, *directory) : publisher.error();
    if (!control) {
        return control.error();
    }
    Result<LocalServices> services =
        LocalServices::create(directory->path() + "/services.sock", config.name);
    if (!services) {
        return services.error();
    }
    auto resolver = Resolver::create();
    auto inbox = Inbox::create();
    if (!resolver || !inbox) {
        return resolver ? inbox.error() : resolver.error();
    }
    return AgentResources{
        {*std::move(signals), *std::move(lifeline), *std::move(directory), std::move(stored->lock),
         *std::move(context), *std::move(transport), *std::move(control), *std::move(resolver),
         *std::move(inbox), std::move(output), ServiceNotifier(), std::move(files)},
        {std::move(stored->state),
         std::move(stored->file),
         std::move(stored->error),
         *std::move(keys),
         *std::move(publisher),
         *std::move(services),
         {},
         std::move(stored->declarations)}};
}

}  // namespace

bool is_same_machine(const AgentConfig& config, const Endpoint& own, const Endpoint& saved) {
    return saved == own || (config.is_advertise_found && saved.port == own.port &&
                            is_among(saved, own_addresses()));
}

Result<AgentResources> open_agent_resources(const AgentConfig& config,
                                            const Entropy& entropy,
                                            Instant now,
                                            const std::shared_ptr<spdlog::logger>& log,
                                            std::shared_ptr<LogOutput> output,
                                            std::shared_ptr<SavedFiles> files) {
    use_descriptors(*log);
    Result<AgentResources> opened =
        open_all(config, entropy, now, log, std::move(output), std::move(files));
    if (!opened) {
        return opened;
    }
    if (!config.warning.empty()) {
        log->warn("{}", config.warning);
    }
    AgentResources::Beginning& beginning = opened->beginning;
    const Endpoint& bound = opened->machine.transport->bound();
    note_restart(beginning.saved.restarts, *log);
    const auto metadata = [&] {
        beginning.attributes = wanted_attributes(config, beginning.saved);
        describe_keys(beginning.attributes, beginning.keys);
        Metadata first = first_metadata(config, beginning.attributes, entropy.instance, bound);
        first.machine_boot = os_machine_boot();
        return first;
    };
    if (!check_tags(metadata().tags) || !is_valid(metadata())) {
        log->error("the tags that were set by command don't fit any more, so they are dropped");
        beginning.saved.overrides.tags.clear();
        for (KnownCordon& known : beginning.saved.cordons) {
            known.is_announced_here = false;  // Another member will announce the cordon.
        }
    }
    opened->self = metadata();
    if (!is_valid(opened->self)) {
        return Error{ErrorCode::TooLarge,
                     "name, zone and tags together are larger than a member may be"};
    }
    return opened;
}

}  // namespace memberd
