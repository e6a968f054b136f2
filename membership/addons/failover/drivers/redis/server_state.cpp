#include "membership/addons/failover/drivers/redis/server_state.hpp"

#include <sstream>
#include <utility>

#include <fmt/format.h>

namespace memberd::redis {
namespace {

// From a list such as "ip=10.0.0.2,port=6379,state=online".
std::string part_of(const std::string& list, const std::string& name) {
    const std::size_t start = (',' + list).find(',' + name + '=');
    const std::string rest = start == std::string::npos ? "" : list.substr(start + name.size() + 1);
    return rest.substr(0, rest.find(','));
}

// Redis must bind to a wildcard address: clients use the virtual IP, which a standby lacks when
// Redis starts, and the drivers use loopback and each machine's own address.
bool has_wildcard_for(const std::string& bind, const std::string& host) {
    const bool is_ipv6 = host.contains(':');
    std::istringstream words(bind);
    for (std::string word; words >> word;) {
        word.erase(0, word.starts_with('-') ? 1 : 0);  // It marks an optional address.
        if (is_ipv6 ? word == "::" || word == "::*" : word == "*" || word == "0.0.0.0") {
            return true;
        }
    }
    return false;
}

}  // namespace

ServerState::ServerState(Fields fields) : info(std::move(fields)) {
    for (const auto& [name, value] : info.all) {
        has_keys = has_keys || (name.starts_with("db") && number_in(part_of(value, "keys")) > 0);
        if (name.starts_with("slave") && !part_of(value, "ip").empty()) {
            replicas.push_back({part_of(value, "ip"),
                                static_cast<std::uint16_t>(number_in(part_of(value, "port")))});
        }
    }
}

bool ServerState::has_replicated() const {
    return info.number("total_net_repl_input_bytes") > 0 ||
           info.number("total_net_repl_output_bytes") > 0;
}

std::int64_t ServerState::data_offset() const {
    const std::int64_t after_snapshot = info.number("second_repl_offset");
    return !has_replicated() && after_snapshot > 0 ? after_snapshot - 1 : offset();
}

Result<Server> reach(const Address& address, const Login& login, Duration timeout) {
    const auto attempt = [&]() -> Result<Server> {
        Result<Connection> redis = Connection::open(address, login, timeout);
        Result<Fields> info = redis ? redis->info() : redis.error();
        if (!info) {
            return info.error();
        }
        return Server{*std::move(redis), ServerState(*std::move(info))};
    };
    // A server that is just ending hangs up like one that refuses the driver, but only once.
    Result<Server> server = attempt();
    if (!server && server.error().code == ErrorCode::BadInput) {
        return attempt();
    }
    return server;
}

Status refresh(Server& server) {
    Result<Fields> info = server.redis.info();
    if (!info) {
        return info.error();
    }
    server.state = ServerState(*std::move(info));
    return {};
}

Status replicate(Connection& redis, const Address& source) {
    return redis.run({"REPLICAOF", source.host, std::to_string(source.port)});
}

Status pause_writes(Connection& redis) {
    return redis.run({"CLIENT", "PAUSE", "45000", "WRITE"});
}

Status resume_writes(Connection& redis) {
    return redis.run({"CLIENT", "UNPAUSE"});
}

std::string find_lag(const ServerState& state, const Address& primary) {
    const Fields& info = state.info;
    if (state.is_loading()) {
        return "Redis is loading its data";
    }
    if (state.source() == Address{primary.host, kNoPort}) {
        return "Redis has keys that may not be from the primary's data. To choose which to keep, "
               "see \"An empty primary\" in DATABASES.md";
    }
    if (state.source() != primary && !state.is_undecided()) {
        return "Redis is no replica of " + primary.host;
    }
    if (info.number("master_sync_in_progress") != 0) {
        return "Redis is still copying the primary's data";
    }
    if (!state.has_link()) {
        return "Redis has no link to the primary at " + primary.host;
    }
    // Redis itself calls a silent link up for a minute.
    if (info.number("master_last_io_seconds_ago") > kSilenceMaxS) {
        return fmt::format("Redis has heard nothing from the primary for more than {} s",
                           kSilenceMaxS);
    }
    return "";
}

Result<std::string> find_wrong_setting(Connection& redis,
                                       const Login& login,
                                       const Address& primary) {
    const Result<Fields> settings = redis.settings(
        {"CONFIG", "GET", "bind", "protected-mode", "save", "appendonly", "tls-replication"});
    if (!settings) {
        return settings.error();
    }
    if (!has_wildcard_for(settings->text("bind"), primary.host)) {
        return std::string(
            "Redis doesn't listen on all addresses: write `bind * -::*` into redis.conf");
    }
    if (settings->text("protected-mode") == "yes" && login.password.empty()) {
        return std::string(
            "Redis refuses other machines: write `requirepass PASSWORD` or `protected-mode no` "
            "into redis.conf");
    }
    if (settings->text("save").empty() && settings->text("appendonly") != "yes") {
        return std::string(
            "Redis keeps nothing on disk: remove `save \"\"` from redis.conf, or write `appendonly "
            "yes`");
    }
    if (settings->text("tls-replication") == "yes") {
        return std::string(
            "the driver doesn't support TLS: write `tls-replication no` into redis.conf");
    }
    return std::string();
}

}  // namespace memberd::redis
