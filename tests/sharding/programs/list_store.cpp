// list_store.py in C++, which describes the requests. Both can be in one service.
//
//     list_store ID HOST PORT
#include <chrono>
#include <cstdio>
#include <ctime>
#include <exception>
#include <map>
#include <mutex>
#include <set>
#include <stdexcept>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>

#include "membership/cluster.hpp"
#include "tests/sharding/programs/json_lines.hpp"

namespace {

using memberd::tests::address_of;
using memberd::tests::Lines;
using nlohmann::json;
using namespace std::chrono_literals;

constexpr int kKeyCount = 16;
constexpr timeval kCopyTimeout{0, 300'000};
constexpr timeval kTakeTimeout{1, 0};

json ask(const memberd::Instance& peer, const timeval& timeout, const json& request) {
    const int connection = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ::setsockopt(connection, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
    ::setsockopt(connection, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
    Lines lines(connection);
    const sockaddr_in address = address_of(peer.host(), peer.port());
    if (::connect(connection, reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) {
        throw std::runtime_error(peer.name() + " doesn't answer");
    }
    lines.write(request);
    const auto reply = lines.read();
    return reply ? *reply : throw std::runtime_error(peer.name() + " refuses");
}

double thread_seconds() {
    timespec time{};
    ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
    return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_nsec) / 1e9;
}

class Store {
  public:
    Store(memberd::Cluster& cluster, std::string id, std::uint16_t port)
        : id_(std::move(id)),
          service_(cluster.service("lists")),
          me_(cluster.keep("lists",
                           port,
                           {.take = [this](const auto& keys) { take(keys); },
                            .forget = [this](const auto& keys) { forget(keys); },
                            .copies = 2})) {}

    json answer(const json& request) {
        const std::string verb = request.at(0);
        if (verb == "copy") {
            const memberd::Held held = me_.hold(request.at(1).get<std::string>(),
                                                request.at(3).get<std::uint32_t>(), 150ms);
            if (!held) {
                throw std::runtime_error("elsewhere");
            }
            put(request.at(1), request.at(2));
            return id_;
        }
        if (verb == "all") {
            auto lists = all();
            std::erase_if(lists, [&](const auto& entry) { return !me_.has(entry.first); });
            return lists;
        }
        if (verb == "state") {
            return {{"is_settled", me_.is_settled()},
                    {"count", service_.instances().size()},
                    {"problem", me_.problem()},
                    {"items", all()}};
        }
        return verb == "time" ? json(seconds_of_hold(request.at(1)))
                              : serve_all(verb == "add" ? request.at(1) : json());
    }

  private:
    // Without an item, the replicas only confirm the token. A replica that fails is not asked
    // again.
    json serve_all(const json& item) {
        json served = json::object();
        std::set<std::string> failed;
        for (int number = 0; number < kKeyCount; ++number) {
            const std::string key = "key-" + std::to_string(number);
            const memberd::Held held = me_.hold(key, 0ms);
            if (!held ||
                (!held.copies().empty() && failed.contains(held.copies().front().name()))) {
                continue;
            }
            const json present = items_of(key);
            json items;
            if (!item.is_null()) {
                items = present;
                items.push_back(item);
            }
            json holders = json::array({id_});
            try {
                for (const memberd::Instance& copy : held.copies()) {
                    holders.push_back(
                        ask(copy, kCopyTimeout, json::array({"copy", key, items, held.token()})));
                }
            } catch (const std::runtime_error&) {
                failed.insert(held.copies().front().name());
                continue;
            }
            put(key, items);
            served[key] = item.is_null() ? present : holders;
        }
        return served;
    }

    double seconds_of_hold(std::size_t count) {
        const auto own = serve_all(json()).get<std::map<std::string, json>>();
        const double began_at = thread_seconds();
        std::size_t done = 0;
        while (done < count && !own.empty()) {
            for (const auto& [key, items] : own) {
                if (me_.hold(key).copies().empty()) {
                    throw std::runtime_error("the key has no replica");
                }
                ++done;
            }
        }
        return (thread_seconds() - began_at) / static_cast<double>(done);
    }

    void take(const memberd::Keys& keys) {
        for (const auto& [source, some] : keys.sources()) {
            const json lists = ask(source, kTakeTimeout, json::array({"all"}));
            for (const auto& [key, items] : lists.items()) {
                if (some.contains(key)) {
                    put(key, items);
                }
            }
        }
    }

    void forget(const memberd::Keys& keys) {
        const std::lock_guard lock(mutex_);
        std::erase_if(lists_, [&](const auto& entry) { return keys.contains(entry.first); });
    }

    void put(const std::string& key, const json& items) {
        const std::lock_guard lock(mutex_);
        if (!items.is_null()) {
            lists_[key] = items;
        }
    }

    json items_of(const std::string& key) {
        const std::lock_guard lock(mutex_);
        const auto found = lists_.find(key);
        return found == lists_.end() ? json::array() : found->second;
    }

    std::map<std::string, json> all() {
        const std::lock_guard lock(mutex_);
        return lists_;
    }

    const std::string id_;
    std::mutex mutex_;
    std::map<std::string, json> lists_;
    memberd::Service service_;
    memberd::Keeping me_;
};

}  // namespace

int main(int count, char** arguments) {
    const std::vector<std::string> words(arguments, arguments + count);
    const auto port = static_cast<std::uint16_t>(std::stoi(words.at(3)));
    const int listener = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    const int on = 1;
    ::setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    const sockaddr_in address = address_of(words.at(2), port);
    if (::bind(listener, reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0 ||
        ::listen(listener, 100) != 0) {
        std::perror("list_store");
        return 1;
    }
    auto cluster = memberd::connect();
    Store store(cluster, words.at(1), port);
    while (true) {
        const int connection = ::accept(listener, nullptr, nullptr);
        std::thread([&store, connection] {
            Lines lines(connection);
            try {
                if (const auto request = lines.read()) {
                    lines.write(store.answer(*request));
                }
            } catch (const std::exception&) {
                return;  // A closed connection is the refusal.
            }
        }).detach();
    }
}
