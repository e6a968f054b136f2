#include "membership/addons/services/systemd/stop_job_query.hpp"

#include <algorithm>
#include <chrono>
#include <string_view>

#include "membership/addons/services/systemd/systemd_bus.hpp"

namespace memberd::units {
namespace {

constexpr Duration kListJobsEvery = std::chrono::milliseconds(200);
// D-Bus refuses a connection's 129th pending call, and a shutdown has more jobs than that.
constexpr int kOrdersPendingMax = 32;

}  // namespace

StopJobQuery::~StopJobQuery() {
    sd_bus_slot_unref(slot_);
    for (const auto& [unit, order] : orders_) {
        sd_bus_slot_unref(order.slot);
    }
}

std::optional<StopJobs> StopJobQuery::work(Instant now) {
    if (!listed_) {
        if (slot_ == nullptr && now >= ask_at_) {
            ask_at_ = now + kListJobsEvery;
            const auto on_reply = [](sd_bus_message* reply, void* self, sd_bus_error* /*error*/) {
                static_cast<StopJobQuery*>(self)->on_jobs(reply);
                return 0;
            };
            sd_bus_call_method_async(bus_, &slot_, kSystemd, kManagerPath, kManager, "ListJobs",
                                     on_reply, this, "");
        }
        return std::nullopt;
    }
    auto pending =
        std::ranges::count_if(orders_, [](const auto& one) { return one.second.slot != nullptr; });
    StopJobs jobs;
    for (const auto& [unit, path] : *listed_) {
        Order& order = orders_[unit];
        if (path.empty() || order.before) {
            jobs[unit] = path.empty() ? std::vector<std::string>() : *order.before;
        } else if (order.slot == nullptr && pending++ < kOrdersPendingMax) {
            ask_order(path, order);
        }
    }
    if (jobs.size() < listed_->size()) {
        return std::nullopt;
    }
    listed_.reset();
    return jobs;
}

void StopJobQuery::on_jobs(sd_bus_message* reply) {
    slot_ = sd_bus_slot_unref(slot_);
    if (sd_bus_message_is_method_error(reply, nullptr) > 0) {
        return;
    }
    listed_.emplace();
    const char* unit = nullptr;
    const char* type = nullptr;
    const char* state = nullptr;
    const char* path = nullptr;
    sd_bus_message_enter_container(reply, 'a', "(usssoo)");
    while (sd_bus_message_read(reply, "(usssoo)", nullptr, &unit, &type, &state, nullptr, &path) >
           0) {
        // A restart is a stop job until the unit has ended. A stop never waits for other jobs.
        if (const std::string_view kind = type; kind == "stop" || kind == "restart") {
            (*listed_)[unit] = std::string_view(state) == "waiting" ? path : "";
        }
    }
}

// systemd lists in Before= also the units that name this one in their After=.
void StopJobQuery::ask_order(const std::string& path, Order& order) {
    const auto on_reply = [](sd_bus_message* reply, void* self, sd_bus_error* /*error*/) {
        auto& asked = *static_cast<Order*>(self);
        asked.slot = sd_bus_slot_unref(asked.slot);
        if (sd_bus_message_is_method_error(reply, nullptr) <= 0) {
            asked.before = read_names(reply);
        }
        return 0;
    };
    sd_bus_call_method_async(bus_, &order.slot, kSystemd, path.c_str(), kProperties, "Get",
                             on_reply, &order, "ss", "org.freedesktop.systemd1.Unit", "Before");
}

}  // namespace memberd::units
