// A sharded cache on an event loop: "http_cache 0.0.0.0 7000". Any instance takes PUT and GET /KEY,
// and forwards the request to the key's owner. A key that moves is a miss afterwards, and so is an
// expired one. CPP.md explains the steps.
#include <chrono>
#include <csignal>
#include <cstdint>
#include <event2/buffer.h>
#include <event2/event.h>
#include <event2/http.h>
#include <event2/thread.h>
#include <exception>
#include <functional>
#include <iostream>
#include <map>
#include <membership/cluster.hpp>
#include <memory>
#include <mutex>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace {

using Clock = std::chrono::steady_clock;

// The expiry limits how long a value is served after the other side of a partition has changed it.
constexpr std::chrono::minutes kExpiry{10};
constexpr int kValueBytesMax = 1 << 20;
constexpr int kForwardTimeoutSeconds = 5;
constexpr const char* kForwarded = "Cache-Forwarded";

template <class T>
using Owned = std::unique_ptr<T, void (*)(T*)>;

// libevent's loop, with a post() like Asio's. Call evthread_use_pthreads() first.
class Loop {
  public:
    [[nodiscard]] event_base* base() const { return base_.get(); }

    // Runs the task on the loop's thread, after all earlier ones. Any thread may call this.
    void post(std::function<void()> task) {
        const std::lock_guard lock(mutex_);
        tasks_.push_back(std::move(task));
        event_active(posted_.get(), 0, 0);
    }

    void run_until_signal() const {
        const auto leave = [](int, short, void* base) {
            event_base_loopbreak(static_cast<event_base*>(base));
        };
        const Owned<event> term(evsignal_new(base(), SIGTERM, leave, base()), event_free);
        const Owned<event> interrupt(evsignal_new(base(), SIGINT, leave, base()), event_free);
        event_add(term.get(), nullptr);
        event_add(interrupt.get(), nullptr);
        event_base_dispatch(base());
    }

    void run_for(std::chrono::seconds time) const {
        const timeval limit{time.count(), 0};
        event_base_loopexit(base(), &limit);
        event_base_dispatch(base());
    }

  private:
    static void run_tasks(int /*fd*/, short /*what*/, void* self) {
        auto& loop = *static_cast<Loop*>(self);
        std::unique_lock lock(loop.mutex_);
        const auto tasks = std::exchange(loop.tasks_, {});
        lock.unlock();
        for (const auto& task : tasks) {
            task();
        }
    }

    std::mutex mutex_;
    std::vector<std::function<void()>> tasks_;
    Owned<event_base> base_{event_base_new(), event_base_free};
    Owned<event> posted_{event_new(base(), -1, 0, run_tasks, this), event_free};
};

// Answers `request` with the owner's answer, or with 502.
void relay(evhttp_request* answer, void* request) {
    const int status = answer != nullptr ? evhttp_request_get_response_code(answer) : 0;
    evhttp_send_reply(static_cast<evhttp_request*>(request), status != 0 ? status : 502, nullptr,
                      status != 0 ? evhttp_request_get_input_buffer(answer) : nullptr);
}

// Passes requests on to their owners, without blocking the loop.
class Forwarder {
  public:
    explicit Forwarder(event_base* base) : base_(base) {}

    void forward(evhttp_request* request, const memberd::Instance& owner) {
        evhttp_request* copy = evhttp_request_new(relay, request);
        evhttp_add_header(evhttp_request_get_output_headers(copy), "Host", owner.address().c_str());
        evhttp_add_header(evhttp_request_get_output_headers(copy), kForwarded, "1");
        evbuffer_add_buffer(evhttp_request_get_output_buffer(copy),
                            evhttp_request_get_input_buffer(request));
        if (evhttp_make_request(connection_to(owner), copy, evhttp_request_get_command(request),
                                evhttp_request_get_uri(request)) != 0) {
            relay(nullptr, request);
        }
    }

  private:
    evhttp_connection* connection_to(const memberd::Instance& owner) {
        auto& connection =
            connections_.try_emplace(owner.address(), nullptr, evhttp_connection_free)
                .first->second;
        if (!connection) {
            connection.reset(
                evhttp_connection_base_new(base_, nullptr, owner.host().c_str(), owner.port()));
            evhttp_connection_set_timeout(connection.get(), kForwardTimeoutSeconds);
        }
        return connection.get();
    }

    event_base* base_;
    std::map<std::string, Owned<evhttp_connection>> connections_;  // by address
};

// Only the loop's thread touches the values, so they need no lock.
class Cache {
  public:
    // The loop must outlive the cache, and must not run after the cache is destroyed.
    Cache(Loop& loop, memberd::Registration me, memberd::Service service)
        : me_(std::move(me)),
          service_(std::move(service)),
          forwarder_(loop.base()) {
        subscription_ = service_.subscribe_ring([this, &loop](auto& before, auto& after) {
            loop.post([this, before, after] { drop_moved(before, after); });
        });
    }

    void answer(evhttp_request* request) {
        const std::string key = evhttp_request_get_uri(request);
        const bool is_put = evhttp_request_get_command(request) == EVHTTP_REQ_PUT;
        const bool is_forwarded =
            evhttp_find_header(evhttp_request_get_input_headers(request), kForwarded) != nullptr;
        const memberd::Instance owner = service_.owner(key);
        if (owner == me_) {
            is_put ? put(key, request) : get(key, request);
        } else if (!is_forwarded && !owner.address().empty()) {
            forwarder_.forward(request, owner);
        } else {  // The key is moving: a read is a miss, and the client must repeat a write.
            evhttp_send_reply(request, is_put ? 503 : 404, nullptr, nullptr);
        }
    }

  private:
    struct Entry {
        std::string value;
        Clock::time_point stored_at;
    };

    void put(const std::string& key, evhttp_request* request) {
        evbuffer* body = evhttp_request_get_input_buffer(request);
        std::string value(evbuffer_get_length(body), '\0');
        evbuffer_remove(body, value.data(), value.size());
        values_[key] = {std::move(value), Clock::now()};
        evhttp_send_reply(request, 200, nullptr, nullptr);
    }

    void get(const std::string& key, evhttp_request* request) const {
        const auto found = values_.find(key);
        const bool is_hit =
            found != values_.end() && Clock::now() - found->second.stored_at < kExpiry;
        if (is_hit) {
            const std::string& value = found->second.value;
            evbuffer_add(evhttp_request_get_output_buffer(request), value.data(), value.size());
        }
        evhttp_send_reply(request, is_hit ? 200 : 404, nullptr, nullptr);
    }

    // A value is stale unless this instance has owned its key all along.
    void drop_moved(const memberd::Service& before, const memberd::Service& after) {
        const auto dropped = std::erase_if(values_, [&](const auto& entry) {
            return before.owner(entry.first) != me_ || after.owner(entry.first) != me_;
        });
        std::cout << "instances: " << after.instances().size() << ", dropped: " << dropped << '\n'
                  << std::flush;
    }

    memberd::Registration me_;
    memberd::Service service_;
    Forwarder forwarder_;
    std::map<std::string, Entry> values_;
    memberd::Subscription subscription_;  // last, so it ends before all that its callback uses
};

void run(const char* address, std::uint16_t port) {
    auto cluster = memberd::connect();
    evthread_use_pthreads();
    Loop loop;
    const Owned<evhttp> http(evhttp_new(loop.base()), evhttp_free);
    if (evhttp_bind_socket(http.get(), address, port) != 0) {  // first: serve() brings keys at once
        throw std::runtime_error("can't listen on port " + std::to_string(port));
    }
    auto me = cluster.serve("cache", port);
    Cache cache(loop, me, cluster.service("cache"));

    const auto answer = [](evhttp_request* request, void* self) {
        static_cast<Cache*>(self)->answer(request);
    };
    evhttp_set_gencb(http.get(), answer, &cache);
    evhttp_set_allowed_methods(http.get(), EVHTTP_REQ_GET | EVHTTP_REQ_PUT);
    evhttp_set_max_body_size(http.get(), kValueBytesMax);

    loop.run_until_signal();
    me.stop();                              // Other instances get the keys.
    loop.run_for(std::chrono::seconds(2));  // Go on answering until all members know.
}

}  // namespace

int main(int argc, char** argv) {
    if (argc != 3) {
        std::cerr << "usage: http_cache ADDRESS PORT\n";
        return 2;
    }
    std::signal(SIGPIPE, SIG_IGN);  // libevent writes to sockets that a client may have closed.
    try {
        run(argv[1], static_cast<std::uint16_t>(std::stoi(argv[2])));
    } catch (const std::exception& error) {
        std::cerr << error.what() << '\n';
        return 1;
    }
}
