// Nothing outside an agent may stop its loop: no log, no disk, no long question, no crowd of local
// programs.
#include <cerrno>
#include <csignal>
#include <cstring>
#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <future>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>
#include <utility>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <zmq.h>

#include "membership/local_protocol.hpp"
#include "tests/support/net/agent_process.hpp"
#include "tests/support/net/program.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;
using ::testing::HasSubstr;

// A pipe that is full, and that nobody reads. Programs that the test starts inherit its end.
class HangingReader {
  public:
    HangingReader() {
        EXPECT_EQ(pipe(ends_), 0);
        fcntl(ends_[1], F_SETFL, O_NONBLOCK);
        const std::string text(4096, '.');
        while (write(ends_[1], text.data(), text.size()) > 0) {
        }
        fcntl(ends_[1], F_SETFL, 0);
    }

    HangingReader(const HangingReader&) = delete;
    HangingReader& operator=(const HangingReader&) = delete;

    ~HangingReader() {
        close(ends_[0]);
        close(ends_[1]);
    }

    [[nodiscard]] std::string end() const { return std::to_string(ends_[1]); }

  private:
    int ends_[2] = {-1, -1};
};

// A local program that connects and does nothing.
class IdleClient {
  public:
    explicit IdleClient(const std::string& path)
        : fd_(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
        sockaddr_un address{};
        address.sun_family = AF_UNIX;
        std::strncpy(address.sun_path, path.c_str(), sizeof address.sun_path - 1);
        is_connected_ =
            connect(fd_, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0;
    }

    IdleClient(IdleClient&& other) noexcept
        : fd_(std::exchange(other.fd_, -1)),
          is_connected_(other.is_connected_) {}

    IdleClient& operator=(IdleClient&&) = delete;

    ~IdleClient() {
        if (fd_ >= 0) {
            close(fd_);
        }
    }

    [[nodiscard]] bool is_connected() const { return is_connected_; }

  private:
    int fd_;
    bool is_connected_ = false;
};

TEST(AgentLoop, AHangingLogReaderStopsNeitherTheAgentNorItsEnd) {
    const HangingReader reader;
    TestCluster cluster(2);
    cluster[1].before = "exec 2>/proc/self/fd/" + reader.end();

    ASSERT_TRUE(cluster.start_all());
    EXPECT_EQ(cluster[0].state_of("a1"), "alive");
    EXPECT_EQ(cluster[1].terminate(), 0);
    EXPECT_TRUE(cluster.expect_everywhere({0}, "a1", "left", 10s));
}

TEST(AgentLoop, AHangingDiskStopsNeitherTheAgentNorItsEnd) {
    TestCluster cluster(2);
    const std::string sign = cluster.directory() + "/disk-hangs";
    cluster[0].before = "export MEMBERD_DISK_HANGS=" + sign +
                        " LD_PRELOAD=" + program_path("../tests/libhanging_disk.so");
    ASSERT_TRUE(cluster[0].start());
    std::ofstream(sign).flush();
    auto client = Client::open(cluster[0].runtime_dir());
    ASSERT_TRUE(client);
    auto change = std::async(std::launch::async, [&client] {
        return client->request("tags_set", {{"tags", {{"role", "web"}}}}, 20s);
    });

    ASSERT_TRUE(cluster[1].start());
    ASSERT_TRUE(cluster.expect_all_alive(20s));
    const auto answer = change.get();
    ASSERT_TRUE(answer);
    EXPECT_EQ(answer->code, "not_saved");
    EXPECT_EQ(cluster[0].terminate(), 0);
}

TEST(AgentLoop, SigtermEndsAnAgentWhoseDiskHangsAtTheStart) {
    const TemporaryDirectory directory;
    const std::string data = directory.path() + "/data";
    std::filesystem::create_directory(data);
    ASSERT_EQ(mkfifo((data + "/state").c_str(), 0600), 0);
    ChildProcess agent({program_path("memberd"), "--name", "a", "--bind", "127.0.0.1:0",
                        "--runtime-dir", directory.path() + "/run", "--data-dir", data},
                       directory.path() + "/a");
    ASSERT_TRUE(eventually(20s, [&] { return std::filesystem::exists(data + "/lock"); }));

    agent.signal(SIGTERM);

    EXPECT_EQ(agent.wait(10s), 0);
}

TEST(AgentLoop, AnAgentWithoutStandardDescriptorsWritesIntoNoOtherFile) {
    TestCluster cluster(1);
    cluster[0].before = "exec <&- 2>&-";
    ASSERT_TRUE(cluster.start_all());

    const std::string files = "/proc/" + std::to_string(cluster[0].process().pid()) + "/fd/";
    EXPECT_EQ(std::filesystem::read_symlink(files + "0").string(), "/dev/null");
    EXPECT_EQ(std::filesystem::read_symlink(files + "2").string(), "/dev/null");
}

TEST(AgentLoop, ALongQuestionDelaysNoOtherRequest) {
    TestCluster cluster(1);
    ASSERT_TRUE(cluster.start_all());
    void* context = zmq_ctx_new();
    void* socket = zmq_socket(context, ZMQ_DEALER);
    const int timeout = 20'000;
    zmq_setsockopt(socket, ZMQ_RCVTIMEO, &timeout, sizeof timeout);
    zmq_connect(socket,
                local::endpoint_of_path(local::control_path(cluster[0].runtime_dir())).c_str());
    Document keys = Document::array();
    for (int i = 0; i < 10'000; ++i) {
        keys.push_back(std::to_string(i));
    }

    for (const local::Request& request :
         {local::Request{1, "ring_lookup", {{"keys", keys}}}, local::Request{2, "version", {}}}) {
        const auto bytes = encode(request.arguments.is_null()
                                      ? local::Request{request.id, request.op, Document::object()}
                                      : request);
        ASSERT_GT(zmq_send(socket, bytes.data(), bytes.size(), 0), 0);
    }

    std::vector<std::uint64_t> order;
    for (bool is_last = false; !is_last;) {
        std::vector<std::uint8_t> bytes(local::kMessageBytesMax);
        const int size = zmq_recv(socket, bytes.data(), bytes.size(), 0);
        ASSERT_GT(size, 0) << "no answer";
        bytes.resize(static_cast<std::size_t>(size));
        const auto reply = local::decode_reply(bytes);
        ASSERT_TRUE(reply);
        order.push_back(reply->id);
        is_last = reply->id == 1 && reply->status == local::ReplyStatus::Ok;
    }
    EXPECT_EQ(order.front(), 2U);
    const int linger = 0;
    zmq_setsockopt(socket, ZMQ_LINGER, &linger, sizeof linger);
    zmq_close(socket);
    zmq_ctx_term(context);
}

TEST(AgentLoop, AThousandLocalProgramsTakeNoDescriptorFromTheMembers) {
    rlimit limit{};
    getrlimit(RLIMIT_NOFILE, &limit);
    limit.rlim_cur = limit.rlim_max;
    setrlimit(RLIMIT_NOFILE, &limit);
    if (limit.rlim_max < 2000) {
        GTEST_SKIP() << "this test needs 2,000 file descriptors itself";
    }
    TestCluster cluster(2);
    cluster[0].before = "ulimit -n 1024";
    ASSERT_TRUE(cluster[0].start());

    std::vector<IdleClient> clients;
    for (int i = 0; i < 1000; ++i) {
        clients.emplace_back(i % 2 == 0 ? local::events_path(cluster[0].runtime_dir())
                                        : local::control_path(cluster[0].runtime_dir()));
        // NOLINTNEXTLINE(concurrency-mt-unsafe)
        ASSERT_TRUE(clients.back().is_connected()) << i << ": " << std::strerror(errno);
    }

    // A member can connect, and so can a program that is not to blame.
    ASSERT_TRUE(cluster[1].start());
    EXPECT_TRUE(cluster.expect_everywhere({1}, "a0", "alive", 20s)) << cluster[0].log();
    ProgramSetup setup;
    setup.command = {program_path("memberctl"),
                     "--runtime-dir",
                     cluster[0].runtime_dir(),
                     "--format",
                     "json",
                     "info"};
    const Finished info = run_program(setup);
    EXPECT_EQ(info.exit_code, 0) << info.err;
    EXPECT_THAT(info.out, HasSubstr("turned_away"));
    clients.clear();
    const Document local = cluster[0].ask("info")["local"];
    EXPECT_GE(local["turned_away"], 500);
    EXPECT_GE(local["closed_for_others"], 1) << "memberctl took the place of a program with many";
}

// Accepts a connection and closes it at once, as an agent does that has too many clients.
void turn_away(int listener) {
    const int client = accept(listener, nullptr, nullptr);
    close(client);
}

TEST(AgentLoop, MemberctlSaysThatTooManyLocalProgramsAreConnected) {
    const TemporaryDirectory directory;
    const std::string path = local::control_path(directory.path());
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    std::strncpy(address.sun_path, path.c_str(), sizeof address.sun_path - 1);
    const int listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ASSERT_EQ(bind(listener, reinterpret_cast<const sockaddr*>(&address), sizeof address), 0);
    ASSERT_EQ(listen(listener, 1), 0);

    // On a slow machine, memberctl may stop waiting for the greeting before it is turned away.
    EXPECT_TRUE(eventually(30s, [&] {
        ProgramSetup setup;
        setup.command = {program_path("memberctl"),
                         "--runtime-dir",
                         directory.path(),
                         "--timeout",
                         "0.1",
                         "info"};
        Program memberctl(setup);
        turn_away(listener);
        return memberctl.wait() == 3 &&
               memberctl.err().contains("too many local programs are connected");
    }));
    close(listener);
}

}  // namespace
}  // namespace memberd::tests
