// The same store as chaos/kv/store, in C++: both can be in one cluster. `run --store` there uses
// it.
//
//     kv_store --port PORT --host HOST --runtime-dir DIRECTORY
#include <algorithm>
#include <chrono>
#include <cstdio>
#include <map>
#include <mutex>
#include <netinet/in.h>
#include <optional>
#include <stdexcept>
#include <string>
#include <sys/socket.h>
#include <thread>
#include <unistd.h>
#include <vector>

#include <nlohmann/json.hpp>

#include "membership/cluster.hpp"
#include "tests/sharding/programs/json_lines.hpp"

namespace {

using memberd::tests::address_of;
using memberd::tests::Lines;
using nlohmann::json;
using namespace std::chrono_literals;

constexpr std::size_t kCopies = 3;
constexpr auto kTimeout = 2s;

json ask(const memberd::Instance& store, const json& request) {
    const int connection = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    const timeval timeout{1, 0};
    ::setsockopt(connection, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
    ::setsockopt(connection, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
    Lines lines(connection);
    const sockaddr_in address = address_of(store.host(), store.port());
    if (::connect(connection, reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) {
        throw std::runtime_error(store.name() + " doesn't answer");
    }
    lines.write(request);
    const auto answer = lines.read();
    if (!answer || !answer->value("ok", false)) {
        throw std::runtime_error(store.name() + " refuses");
    }
    return *answer;
}

class Store {
  public:
    Store(memberd::Cluster& cluster, std::uint16_t port)
        : stores_(cluster.service("kv")),
          me_(cluster.keep("kv",
                           port,
                           {.take = [this](const auto& keys) { take(keys); },
                            .forget = [this](const auto& keys) { forget(keys); },
                            .copies = kCopies})) {}

    [[nodiscard]] std::string name() const { return me_.name(); }

    // Any store takes the requests of clients, and asks the owner.
    json answer(const json& request) {
        const std::string op = request.at("op");
        const bool is_for_client = op == "put" || op == "get";
        const auto deadline = std::chrono::steady_clock::now() + kTimeout;
        while (true) {
            try {
                const auto owner = is_for_client
                                       ? stores_.owner(request.at("key").get<std::string>())
                                       : memberd::Instance();
                json reply = !is_for_client || owner == me_
                                 ? act(request)
                                 : ask(owner, {{"op", "owner"}, {"request", request}});
                reply["ok"] = true;
                return reply;
            } catch (const std::runtime_error& error) {
                if (!is_for_client || std::chrono::steady_clock::now() > deadline) {
                    return {{"ok", false}, {"error", error.what()}};
                }
                std::this_thread::sleep_for(10ms);
            }
        }
    }

  private:
    json act(const json& request) {
        const std::string op = request.at("op");
        return op == "owner"   ? act(request.at("request"))
               : op == "put"   ? put(request)
               : op == "get"   ? get(request)
               : op == "copy"  ? copy(request)
               : op == "all"   ? all()
               : op == "state" ? state(request)
                               : throw std::runtime_error("there is no such op");
    }

    // What only the owner of a key does.

    json put(const json& request) {
        const std::string key = request.at("key");
        json number = request.value("number", json());
        if (number.is_null()) {
            number = std::chrono::system_clock::now().time_since_epoch().count();
        }
        const json items{{key, {number, request.at("value")}}};
        const memberd::Held held = hold(key);
        for (const memberd::Instance& copy : held.copies()) {
            ask(copy, {{"op", "copy"}, {"key", key}, {"items", items}, {"token", held.token()}});
        }
        keep(items);
        return json::object();
    }

    json get(const json& request) {
        const std::string key = request.at("key");
        const memberd::Held held = hold(key);
        // A machine that was frozen may still think that it owns the key. The others know better.
        const auto agrees = [&](const memberd::Instance& copy) {
            try {
                ask(copy, {{"op", "copy"},
                           {"key", key},
                           {"items", json::object()},
                           {"token", held.token()}});
                return true;
            } catch (const std::runtime_error&) {
                return false;
            }
        };
        if (!held.copies().empty() && std::ranges::none_of(held.copies(), agrees)) {
            throw std::runtime_error("the other owners don't answer");
        }
        const std::lock_guard lock(mutex_);
        const auto found = items_.find(key);
        const json item = found == items_.end() ? json{0, nullptr} : found->second;
        return {{"value", item[1]}, {"number", item[0]}};
    }

    // What stores ask each other.

    json copy(const json& request) {
        const auto held = hold(request.at("key"), request.at("token"));
        keep(request.at("items"));
        return json::object();
    }

    json all() {
        const std::lock_guard lock(mutex_);
        json items = json::object();
        for (const auto& [key, item] : items_) {
            if (me_.has(key)) {
                items[key] = item;
            }
        }
        return {{"items", std::move(items)}};
    }

    // For people and tests.
    json state(const json& request) {
        json stores = json::array();
        for (const auto& store : stores_.instances()) {
            stores.push_back(store.name());
        }
        const std::lock_guard lock(mutex_);
        return {{"is_settled", me_.is_settled()},
                {"stores", std::move(stores)},
                {"items", request.value("items", false) ? json(items_) : json(items_.size())}};
    }

    memberd::Held hold(const std::string& key, std::uint32_t token = 0) {
        memberd::Held held = me_.hold(key, token);
        return held ? std::move(held) : throw std::runtime_error("elsewhere");
    }

    void keep(const json& items) {
        const std::lock_guard lock(mutex_);
        for (const auto& [key, item] : items.items()) {
            json& known = items_[key];
            known = known.is_null() || known[0] <= item[0] ? item : known;
        }
    }

    // These keys have come. Fetches them from those who have them.
    void take(const memberd::Keys& keys) {
        for (const auto& [other, some] : keys.sources()) {
            const json answer = ask(other, {{"op", "all"}});
            json items = json::object();
            for (const auto& [key, item] : answer.at("items").items()) {
                if (some.contains(key)) {
                    items[key] = item;
                }
            }
            keep(items);
        }
    }

    // Others keep these keys now, or may have changed them.
    void forget(const memberd::Keys& keys) {
        const std::lock_guard lock(mutex_);
        std::erase_if(items_, [&](const auto& entry) { return keys.contains(entry.first); });
    }

    std::mutex mutex_;
    std::map<std::string, json> items_;  // [number, value]
    memberd::Service stores_;
    memberd::Keeping me_;
};

}  // namespace

int main(int count, char** arguments) {
    std::map<std::string, std::string> options;
    for (int i = 1; i + 1 < count; i += 2) {
        options[arguments[i]] = arguments[i + 1];
    }
    const auto port = static_cast<std::uint16_t>(std::stoi(options["--port"]));
    const int listener = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    const int on = 1;
    ::setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    const sockaddr_in address = address_of(options["--host"], port);
    if (::bind(listener, reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0 ||
        ::listen(listener, 100) != 0) {
        std::perror("kv_store");
        return 1;
    }
    auto cluster = memberd::connect(options["--runtime-dir"]);
    Store store(cluster, port);
    std::printf("%s serves port %d\n", store.name().c_str(), port);
    std::fflush(stdout);
    while (true) {
        const int connection = ::accept(listener, nullptr, nullptr);
        std::thread([&store, connection] {
            Lines lines(connection);
            try {
                while (const auto request = lines.read()) {
                    lines.write(store.answer(*request));
                }
            } catch (const std::runtime_error&) {
                return;  // The client has gone.
            }
        }).detach();
    }
}
