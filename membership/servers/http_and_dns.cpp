#include "membership/servers/http_and_dns.hpp"

#include <exception>
#include <utility>

#include <fmt/format.h>

#include "membership/servers/consul/consul_api.hpp"
#include "membership/servers/http/site.hpp"

namespace memberd {

HttpAndDns::HttpAndDns(std::uint64_t seed,
                       std::shared_ptr<spdlog::logger> log,
                       std::shared_ptr<SavedFiles> saved_files)
    : seed_(seed),
      log_(std::move(log)),
      saved_files_(std::move(saved_files)) {}

std::map<std::string, std::string> HttpAndDns::start(
    const AgentConfig& config, const std::shared_ptr<CheckHelper>& check_helper) {
    std::map<std::string, std::string> problems;
    const auto start = [&problems](const std::string& flag,
                                   const std::optional<ServerAddress>& where, const auto& server,
                                   const auto& begin) {
        if (!where || !where->address || server) {
            return;
        }
        try {
            if (const Status begun = begin(flag, *where->address); !begun) {
                problems[flag] = begun.error().text;
            }
        } catch (const std::exception& error) {  // No thread or no memory is free.
            problems[flag] = fmt::format("{} can't start: {}", flag, error.what());
        }
    };
    start("--http", config.http, http_, [&](const std::string& flag, const Endpoint& where) {
        return start_http(flag, where, config);
    });
    start("--consul", config.consul, consul_, [&](const std::string& flag, const Endpoint& where) {
        return start_consul(flag, where, config, check_helper);
    });
    start("--dns", config.dns, dns_,
          [&](const std::string&, const Endpoint& where) { return start_dns(where, config); });
    if (registrations_ && !is_housekeeping_started_) {
        is_housekeeping_started_ = consul::Registrations::start_housekeeping(registrations_);
        if (!is_housekeeping_started_) {
            problems["--consul"] = "--consul has no thread to look after what is registered";
        }
    }
    return problems;
}

Status HttpAndDns::start_http(const std::string& flag,
                              const Endpoint& where,
                              const AgentConfig& config) {
    const auto site = std::make_shared<Site>(
        board_, Site::Settings{config.runtime_dir, where, config.is_http_public});
    auto started = HttpServer::start(
        flag, where, board_, [site](const HttpRequest& request) { return site->answer(request); });
    if (!started) {
        return started.error();
    }
    http_ = *std::move(started);
    log_->info("http://{}/ shows the cluster", to_string(http_->bound()));
    return Status();
}

Status HttpAndDns::start_consul(const std::string& flag,
                                const Endpoint& where,
                                const AgentConfig& config,
                                const std::shared_ptr<CheckHelper>& check_helper) {
    if (!registrations_ && !config.consul_register.empty()) {
        registrations_ = std::make_shared<consul::Registrations>(
            config.runtime_dir, config.consul_register, saved_files_, check_helper, log_);
    }
    // A loopback port keeps its guard against DNS rebinding, also if the metrics are public.
    const bool is_public = config.is_http_public && !where.is_loopback();
    const auto api = std::make_shared<consul::Api>(board_, config.cluster, config.name, is_public,
                                                   registrations_);
    auto started = HttpServer::start(
        flag, where, board_, [api](const HttpRequest& request) { return api->answer(request); });
    if (!started) {
        return started.error();
    }
    consul_ = *std::move(started);
    log_->info("{} answers clients made for Consul", to_string(consul_->bound()));
    return Status();
}

Status HttpAndDns::start_dns(const Endpoint& where, const AgentConfig& config) {
    auto started = DnsServer::start({where, config.cluster, seed_}, board_);
    if (!started) {
        return started.error();
    }
    dns_ = *std::move(started);
    log_->info("{} answers DNS queries for {}", to_string(dns_->bound()), config.cluster);
    return Status();
}

bool HttpAndDns::show(std::shared_ptr<const Snapshot> snapshot) {
    if (!board_.post(std::move(snapshot))) {
        return false;  // A server is reading the previous snapshot, so the caller tries again.
    }
    for (HttpServer* const server : {http_.get(), consul_.get()}) {
        if (server != nullptr) {
            server->on_new_snapshot();
        }
    }
    return true;
}

}  // namespace memberd
