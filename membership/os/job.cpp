#include "membership/os/job.hpp"

#include <array>
#include <cerrno>
#include <fcntl.h>
#include <optional>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "membership/os/child.hpp"
#include "membership/os/process_tree.hpp"

namespace memberd {
namespace {

// A fork() would take most of a job's start, and posix_spawn() leaves two signals of the C library
// ignored in the command. The arguments omit the command, so that `pkill -f` with its words misses
// the job.
pid_t execute_job(int program, int socket, const JobRules& rules) {
    std::string name = kJobName;
    std::string number = std::to_string(socket);
    const std::array<char*, 3> arguments{name.data(), number.data(), nullptr};
    // NOLINTBEGIN(*.vfork, *.Vfork, *-unsafe-functions): the child only makes system calls.
    const pid_t job = ::vfork();
    if (job == 0) {
        for (const int kept :
             {socket, rules.reports, rules.input, rules.output, rules.control_group}) {
            ::fcntl(kept, F_SETFD, 0);
        }
        ::fexecve(program, arguments.data(), environ);
        ::_exit(1);
    }
    // NOLINTEND(*.vfork, *.Vfork, *-unsafe-functions)
    return job;
}

// With `program` -1, the job is a copy of this process. Nothing: the job has ended without an
// attempt to start the command.
std::optional<Spawned> try_job(int program, const JobRequest& request, const std::string& strings) {
    int ends[2] = {-1, -1};
    if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) {
        return Spawned{-1, errno};
    }
    const OwnedFd socket(ends[0]);
    OwnedFd job_end(ends[1]);
    const pid_t job = program < 0 ? copy_process() : execute_job(program, ends[1], request.rules);
    if (job == 0) {
        run_job(job_end.get());
    }
    if (job < 0) {
        return Spawned{-1, errno};
    }
    job_end.reset();
    ::send(socket.get(), &request, sizeof request, MSG_NOSIGNAL);
    ::send(socket.get(), strings.data(), strings.size(), MSG_NOSIGNAL);
    char attempt = 0;
    const bool has_tried = ::recv(socket.get(), &attempt, 1, 0) == 1;
    int error = ECHILD;  // if the job is killed
    if (::recv(socket.get(), &error, sizeof error, MSG_WAITALL) > 0 && error == 0) {
        return Spawned{job, 0};
    }
    ::waitpid(job, nullptr, 0);
    return has_tried ? std::optional(Spawned{-1, error}) : std::nullopt;
}

}  // namespace

OwnedFd open_job_program() {
    const std::string path = program_beside(kJobName);
    return OwnedFd(path == kJobName ? -1 : ::open(path.c_str(), O_PATH | O_CLOEXEC));
}

Spawned start_job(const OwnedFd& program,
                  const std::vector<std::string>& command,
                  const Environment& changed,
                  const JobRules& rules) {
    std::string strings;
    const auto add = [&strings](const std::string& text) {
        strings.append(text, 0, text.find('\0')).push_back('\0');
    };
    std::ranges::for_each(command, add);
    for (const auto& [name, value] : changed) {
        add(name);
        add(value);
    }
    const JobRequest request{kJobFormat, ::getpid(), command.size(), strings.size(), rules};
    sigset_t all;
    sigset_t previous;
    sigfillset(&all);
    ::pthread_sigmask(SIG_SETMASK, &all, &previous);
    std::optional<Spawned> job = try_job(program.get(), request, strings);
    if (!job && program) {
        job = try_job(-1, request, strings);
    }
    ::pthread_sigmask(SIG_SETMASK, &previous, nullptr);
    return job.value_or(Spawned{-1, ECHILD});
}

// An order is a queued signal, so that it needs no descriptor for each of a thousand jobs.
void signal_job(pid_t job, int number, bool is_from_systemd) {
    // It fails if the user's quota of queued signals is used up.
    if (::sigqueue(job, SIGRTMIN, {.sival_int = is_from_systemd ? -number : number}) != 0) {
        if (number == SIGKILL) {
            kill_descendants(job);
        } else if (number == SIGTERM || number == SIGINT) {
            ::kill(job, SIGRTMIN);  // An order without a value means SIGTERM.
        }
    }
    ::kill(job, SIGCONT);  // A frozen job would never end.
}

}  // namespace memberd
