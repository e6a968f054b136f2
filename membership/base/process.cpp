#include "membership/base/process.hpp"

#include <csignal>
#include <spawn.h>
#include <unistd.h>

extern char** environ;  // NOLINT(readability-redundant-declaration)

namespace memberd {
namespace {

class SpawnSettings {
  public:
    SpawnSettings() {
        ::posix_spawn_file_actions_init(&files_);
        ::posix_spawnattr_init(&attributes_);
    }

    SpawnSettings(const SpawnSettings&) = delete;
    SpawnSettings& operator=(const SpawnSettings&) = delete;

    ~SpawnSettings() {
        ::posix_spawnattr_destroy(&attributes_);
        ::posix_spawn_file_actions_destroy(&files_);
    }

    void use(int file, int as) {
        if (file >= 0) {
            ::posix_spawn_file_actions_adddup2(&files_, file, as);
        }
    }

    void use(ProgramSignals signals) {
        if (signals == ProgramSignals::Inherited) {
            return;
        }
        sigset_t none;
        sigset_t ends;
        sigemptyset(&none);
        sigemptyset(&ends);
        for (const int number : {SIGINT, SIGQUIT, SIGTERM}) {
            sigaddset(&ends, number);
        }
        ::posix_spawnattr_setsigmask(&attributes_, &none);
        ::posix_spawnattr_setsigdefault(&attributes_, &ends);
        ::posix_spawnattr_setflags(&attributes_, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
    }

    int start(char** arguments, pid_t& pid) const {
        return ::posix_spawnp(&pid, arguments[0], &files_, &attributes_, arguments, environ);
    }

  private:
    posix_spawn_file_actions_t files_{};
    posix_spawnattr_t attributes_{};
};

}  // namespace

int start_program(const std::vector<std::string>& command,
                  const ProgramFiles& files,
                  ProgramSignals signals,
                  pid_t& pid) {
    std::vector<char*> arguments;
    arguments.reserve(command.size() + 1);
    for (const std::string& word : command) {
        arguments.push_back(const_cast<char*>(word.c_str()));  // posix_spawnp() changes nothing.
    }
    arguments.push_back(nullptr);
    SpawnSettings settings;
    settings.use(files.input, STDIN_FILENO);
    settings.use(files.output, STDOUT_FILENO);
    settings.use(files.errors, STDERR_FILENO);
    settings.use(signals);
    return settings.start(arguments.data(), pid);
}

pid_t copy_process() {
    return ::fork();
}

}  // namespace memberd
