// memberd: the agent. Reads flags, configuration file and random numbers, and starts the agent. See
// membership/agent/agent.hpp.
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <fcntl.h>
#include <filesystem>
#include <memory>
#include <string>
#include <sys/prctl.h>
#include <unistd.h>

#include <fmt/format.h>

#include "cli/memberd_flags.hpp"
#include "detector/base/owned_fd.hpp"
#include "membership/addons/failover/store/store_address.hpp"
#include "membership/addons/keys/files/key_files.hpp"
#include "membership/addons/services/files/service_file.hpp"
#include "membership/agent/agent.hpp"
#include "membership/config/config.hpp"
#include "membership/config/log.hpp"
#include "membership/config/options.hpp"
#include "membership/config/seed_spelling.hpp"
#include "membership/local_protocol.hpp"
#include "membership/os/child.hpp"
#include "membership/os/memory.hpp"
#include "membership/os/sd_notify.hpp"
#include "membership/os/start_wait.hpp"
#include "membership/os/worker.hpp"
#include "membership/servers/dns/dns_message.hpp"
#include "membership/servers/http_and_dns.hpp"

namespace memberd {
namespace {

namespace fs = std::filesystem;

// Formats a fatal error for stderr, and sends it to systemd for `systemctl status` and memberctl.
std::string last_words(const std::string& sentence) {
    ServiceNotifier().notify("STATUS=" + sentence);
    return fmt::format("{}memberd: {}\n", journal_prefix(LogLevel::Error), sentence);
}

int end_with(ExitCode code, const std::string& sentence) {
    fmt::print(stderr, "{}", last_words(sentence));
    return static_cast<int>(code);
}

// Service files are in a folder beside the configuration.
std::string service_folder(const std::string& config_file) {
    return (fs::absolute(config_file).parent_path() / "services").string();
}

// memberctl is installed beside this program. It follows service files and runs checks. The
// agent of join() may be deployed alone, as in the wheel, and then uses the memberctl on the PATH.
void choose_helper(const Flags& flags, const AgentOptions& file, AgentConfig& config) {
    std::error_code error;
    const fs::path own = fs::read_symlink("/proc/self/exe", error);
    config.helper = {
        flags.lifeline ? program_beside("memberctl") : (own.parent_path() / "memberctl").string(),
        "--runtime-dir", config.runtime_dir, "service-files"};
    if (flags.config_file) {
        const std::string data_dir = config.data_dir.value_or(config.runtime_dir);
        config.service_folder = service_folder(*flags.config_file);
        config.helper.push_back(config.service_folder);
        config.helper.push_back(data_dir + "/right-service-files");
        config.has_service_files = fs::is_directory(config.service_folder, error);
        if (config.consul && file.consul_register.value_or(false)) {
            config.consul_register = data_dir + "/consul";
        }
    }
}

Result<AgentConfig> read_config(const Flags& flags, const SystemDefaults& defaults) {
    const Result<AgentOptions> file =
        flags.config_file ? load_options(*flags.config_file) : AgentOptions();
    if (!file) {
        return file.error();
    }
    AgentOptions given = flags.options;
    Result<std::vector<std::string>> seeds = read_seeds(given.join);
    if (!seeds) {
        return seeds.error();
    }
    given.join = *std::move(seeds);
    auto config = make_config(merge(*file, given), defaults,
                              flags.lifeline ? kProgramWording : kAgentWording);
    if (!config) {
        return config;
    }
    if (config->store) {  // All local users can read it, and a wrong one may have a password.
        const auto store = failover::parse_store_address(*config->store);
        if (!store) {
            return store.error();
        }
        config->store_identity = failover::identity_in(*store);
    }
    choose_helper(flags, *file, *config);
    config->overridden = overridden_settings(*file, given);
    for (const std::string& sentence : config->overridden) {
        config->warning += (config->warning.empty() ? "" : "; ") + sentence;
    }
    config->lifeline = flags.lifeline;
    if (flags.lifeline) {
        advertise_loopback_if_offline(*config);
    }
    return config;
}

int check_config(const Flags& flags) {
    const Result<AgentConfig> config = read_config(flags, system_defaults());
    if (!config) {
        return end_with(ExitCode::Usage, config.error().text);
    }
    const Result<ClusterKeys> keys = config->keys ? load_keys(*config->keys) : ClusterKeys{};
    if (!keys) {
        return end_with(ExitCode::Usage, keys.error().text);
    }
    if (config->dns && !dns_name(config->cluster)) {
        return end_with(ExitCode::Usage,
                        fmt::format("--dns would refuse all questions, because the cluster's name "
                                    "\"{}\" can't be part of a DNS name",
                                    config->cluster));
    }
    services::ServiceFolder services;
    if (flags.config_file) {
        services = services::read_service_folder(service_folder(*flags.config_file));
        if (const Status whole = services.check(); !whole) {
            return end_with(ExitCode::Usage, whole.error().text);
        }
    }
    fmt::print("the configuration is valid\n");
    for (const std::string& name : services.ignored) {
        fmt::print("services/{} is ignored: the name of a service file ends in .toml\n", name);
    }
    for (const services::ServiceFile& file : services.files) {
        if (!file.warning.empty()) {
            fmt::print("warning: services/{}: {}\n", file.name, file.warning);
        }
    }
    if (!config->warning.empty()) {
        fmt::print("warning: {}\n", config->warning);
    }
    if (!config->missing.empty()) {
        fmt::print("the agent would wait at present: {}\n", config->missing);
    }
    for (const auto* const server : {&config->http, &config->dns, &config->consul}) {
        if (*server && !(*server)->address) {
            fmt::print("the agent would do without a server at present: {} has no address\n",
                       (*server)->name.host);
        }
    }
    return 0;
}

// The file may have any name, because deployment tools validate a temporary copy.
int check_service_file(const std::string& path) {
    const Result<services::ServiceFile> file = services::load_service_file(path);
    if (!file) {
        return end_with(ExitCode::Usage, file.error().text);
    }
    fmt::print("the service file is valid\n");
    if (!file->warning.empty()) {
        fmt::print("warning: {}\n", file->warning);
    }
    return 0;
}

// For `python -m memberd keys`: the wheel has no memberctl.
int add_new_key(const std::string& folder) {
    const Result<std::uint32_t> id = generate_key(folder);
    const Result<ClusterKeys> keys = id ? load_keys(folder) : id.error();
    if (!keys) {
        return end_with(ExitCode::Usage, keys.error().text);
    }
    fmt::print("made the key {} in {}; the key in use is {}\n", key_id_text(*id), folder,
               key_id_text(keys->id_in_use()));
    return 0;
}

// Starts the agent as soon as this machine has what it needs, and runs it.
//
// With --lifeline, a program waits for the agent and reports its failures. So the agent doesn't
// wait for what is missing, and each failure ends with a line "memberd: ...".
int start(const Flags& flags) {
    const auto wait = std::make_shared<StartWait>();
    const auto read = [flags, wait] {
        SystemDefaults defaults = system_defaults();
        if (!flags.lifeline) {
            defaults.resolve = [wait](const HostPort& name) { return wait->resolve(name); };
        }
        return read_config(flags, defaults);
    };
    // Captures by value: the reload thread may still call this after this function has returned.
    const auto read_again = [flags] { return read_config(flags, system_defaults()); };
    Result<AgentConfig> config = read();
    if (!config) {
        return end_with(ExitCode::Usage, config.error().text);
    }
    const auto output = make_log_output(config->log_format);
    const auto log = make_logger(config->log_level, config->log_format, output);
    const auto files = std::make_shared<SavedFiles>(log);
    std::string runtime_dir;
    while (true) {
        runtime_dir = config ? config->runtime_dir : runtime_dir;
        std::string missing = config ? config->missing : config.error().text;
        if (missing.empty()) {
            const Entropy entropy = draw_entropy();
            auto agent = Agent::create(*config, entropy, read_again, log, output, files,
                                       std::make_unique<HttpAndDns>(entropy.instance, log, files));
            if (agent) {
                wait->end();
                const ExitCode exit_code = (*agent)->run();
                if (flags.lifeline && !(*agent)->failure().empty()) {
                    output->write(STDERR_FILENO, last_words((*agent)->failure()));
                }
                if (!(*agent)->starts_again()) {
                    return static_cast<int>(exit_code);
                }
                continue;
            }
            if (agent.error().code != ErrorCode::Unavailable) {
                output->write(STDERR_FILENO, last_words(agent.error().text));
                return static_cast<int>(exit_code_of(agent.error()));
            }
            missing = agent.error().text;
        }
        if (flags.lifeline) {
            output->write(STDERR_FILENO, last_words(missing));
            return static_cast<int>(ExitCode::FailedRunning);
        }
        wait->wait(missing, runtime_dir, *log);
        config = read();
    }
}

int run(int count, char** arguments) {
    const Flags flags = parse_flags(count, arguments);
    if (flags.message && flags.exit_code == 0) {
        fmt::print("{}", *flags.message);
        return 0;
    }
    if (flags.message) {
        return end_with(ExitCode::Usage, *flags.message + "; see memberd --help");
    }
    if (flags.new_key_folder) {
        return add_new_key(*flags.new_key_folder);
    }
    if (flags.service_file) {
        return check_service_file(*flags.service_file);
    }
    return flags.only_check ? check_config(flags) : start(flags);
}

// If a standard descriptor is closed, the next file or socket gets its number, and would receive
// our log. So fill the gaps first.
void open_standard_descriptors() {
    int fd = 0;
    while (fd >= 0 && fd <= STDERR_FILENO) {
        fd = open("/dev/null", O_RDWR);  // NOLINT(android-cloexec-open): like the others
    }
    const OwnedFd surplus(fd);
}

// The package's unit lets the agent use ports below 1024. Programs that it starts, such as checks,
// mustn't inherit that.
void keep_capabilities_to_oneself() {
    prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0);
}

}  // namespace
}  // namespace memberd

// Libraries throw exceptions only when memory or threads run out.
int main(int count, char** arguments) {
    try {
        memberd::use_one_heap();
        memberd::wait_for_memory();
        memberd::open_standard_descriptors();
        memberd::reset_child_signal();
        memberd::keep_capabilities_to_oneself();
        const int exit_code = memberd::run(count, arguments);
        if (memberd::Worker::is_one_left_behind()) {
            std::_Exit(exit_code);
        }
        return exit_code;
    } catch (const std::exception& error) {
        std::fprintf(stderr, "memberd: %s\n", error.what());
        return 1;
    }
}
