#include "membership/addons/failover/drivers/redis/connection.hpp"

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <fstream>
#include <hiredis/hiredis.h>
#include <sstream>
#include <sys/stat.h>
#include <sys/time.h>
#include <system_error>
#include <utility>

#include <fmt/format.h>

#include "detector/base/number.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd::redis {
namespace {

// The kernel accepts a connection even for a busy Redis, so only a lost machine takes this long.
// That delays each takeover from it.
constexpr Duration kConnectsWithin = std::chrono::milliseconds(500);

timeval timeval_of(Duration time) {
    const auto micro = std::chrono::duration_cast<std::chrono::microseconds>(time).count();
    return {micro / 1'000'000, micro % 1'000'000};
}

}  // namespace

Result<Login> read_login(const std::string& file) {
    struct stat facts{};

    if (::stat(file.c_str(), &facts) != 0 && errno == ENOENT) {
        return Login{file, "", ""};
    }
    if (!std::ifstream(file)) {
        return Error{ErrorCode::BadInput, fmt::format("{} can't be read: {}", file,
                                                      std::generic_category().message(errno))};
    }
    if ((facts.st_mode & S_IRWXO) != 0) {
        return Error{ErrorCode::BadInput,
                     fmt::format("other users have access to {}: run chmod o= on it", file)};
    }
    const std::vector<TextLine> lines = text_lines_of_file(file);
    if (lines.empty() || lines.size() > 2) {
        return Error{ErrorCode::BadInput,
                     file + " must have one line with the password, or two with user and password"};
    }
    return Login{file, lines.size() == 2 ? lines.front().text : "", lines.back().untrimmed};
}

std::string Fields::text(std::string_view name) const {
    const auto found = all.find(name);
    return found == all.end() ? "" : found->second;
}

std::int64_t Fields::number(std::string_view name) const {
    return number_in(text(name));
}

std::int64_t number_in(std::string_view text) {
    return leading_number<std::int64_t>(text).value_or(0);
}

Connection::Connection(Context context, Login login)
    : context_(std::move(context)),
      login_(std::move(login)) {}

Result<Connection> Connection::open(const Address& address, const Login& login, Duration timeout) {
    const timeval limit = timeval_of(std::min(timeout, kConnectsWithin));
    Context context(::redisConnectWithTimeout(address.host.c_str(), address.port, limit),
                    ::redisFree);
    if (!context || context->err != 0 ||
        ::redisSetTimeout(context.get(), timeval_of(timeout)) != REDIS_OK) {
        return Error{ErrorCode::Unavailable,
                     fmt::format("no Redis answers on port {} of {}: {}", address.port,
                                 address.host, context ? context->errstr : "out of memory")};
    }
    Connection connection(std::move(context), login);
    const Status admitted = login.password.empty() ? Status()
                            : login.user.empty()
                                ? connection.run({"AUTH", login.password})
                                : connection.run({"AUTH", login.user, login.password});
    if (!admitted) {
        return admitted.error();
    }
    return connection;
}

Status Connection::run(std::initializer_list<std::string_view> words) {
    const auto reply = ask(words);
    return reply ? Status() : reply.error();
}

Result<Fields> Connection::info() {
    const auto reply = ask({"INFO", "server", "persistence", "stats", "replication", "keyspace"});
    if (!reply) {
        return reply.error();
    }
    Fields fields;
    std::istringstream lines(reply->empty() ? "" : reply->front());
    for (std::string line; std::getline(lines, line);) {
        line.erase(line.find_last_not_of('\r') + 1);
        if (const std::size_t colon = line.find(':'); colon != std::string::npos) {
            fields.all[line.substr(0, colon)] = line.substr(colon + 1);
        }
    }
    return fields;
}

Result<Fields> Connection::settings(std::initializer_list<std::string_view> words) {
    const auto reply = ask(words);
    if (!reply) {
        return reply.error();
    }
    Fields fields;
    for (std::size_t i = 0; i + 1 < reply->size(); i += 2) {
        fields.all[(*reply)[i]] = (*reply)[i + 1];
    }
    return fields;
}

Result<std::vector<std::string>> Connection::ask(std::initializer_list<std::string_view> words) {
    std::vector<const char*> starts;
    std::vector<std::size_t> sizes;
    for (const std::string_view word : words) {
        starts.push_back(word.data());
        sizes.push_back(word.size());
    }
    const std::unique_ptr<redisReply, void (*)(void*)> reply(
        static_cast<redisReply*>(::redisCommandArgv(context_.get(), static_cast<int>(words.size()),
                                                    starts.data(), sizes.data())),
        ::freeReplyObject);
    if (!reply) {
        return error_of_socket(errno);
    }
    has_replied_ = true;
    const auto text_of = [](const redisReply& one) {
        return one.str == nullptr ? std::string() : std::string(one.str, one.len);
    };
    if (reply->type == REDIS_REPLY_ERROR) {
        return error_of_reply(text_of(*reply));
    }
    if (reply->type != REDIS_REPLY_ARRAY) {
        return std::vector{text_of(*reply)};
    }
    std::vector<std::string> elements;
    for (std::size_t i = 0; i < reply->elements; ++i) {
        elements.push_back(text_of(*reply->element[i]));
    }
    return elements;
}

// Cuts the arguments from a Redis error, because the error is shown to all members. Redis echoes
// the arguments of an unknown command, and those may include the password.
Error Connection::error_of_reply(std::string text) const {
    text = text.substr(0, text.find(", with args"));
    if (text.starts_with("NOAUTH") || text.starts_with("WRONGPASS")) {
        text = fmt::format("{}: write Redis's password into {}",
                           text.substr(0, text.find_last_not_of('.') + 1), login_.file);
    }
    const bool is_about_driver = text.starts_with("ERR") || text.starts_with("NOAUTH") ||
                                 text.starts_with("WRONGPASS") || text.starts_with("NOPERM");
    return {is_about_driver ? ErrorCode::BadInput : ErrorCode::Conflict, text};
}

Error Connection::error_of_socket(int number) const {
    if (context_->err == REDIS_ERR_IO && (number == EAGAIN || number == ETIMEDOUT)) {
        return {ErrorCode::System, "Redis doesn't answer in time"};
    }
    // That is what a TLS port does to a plain client, and it may hide the reply at `maxclients`.
    return {has_replied_ ? ErrorCode::System : ErrorCode::BadInput,
            has_replied_ ? fmt::format("the connection to Redis broke: {}", context_->errstr)
                         : "Redis hung up without a reply. If its port needs TLS: the driver "
                           "doesn't support TLS"};
}

}  // namespace memberd::redis
