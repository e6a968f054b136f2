#include "cli/run_each/line_others.hpp"

#include <utility>

#include "detector/timing.hpp"
#include "membership/addons/services/checks/tcp_probe.hpp"
#include "membership/client.hpp"
#include "membership/local_api/json_fields.hpp"

namespace memberd::failover {
namespace {

constexpr Duration kAskOthersEvery = std::chrono::seconds(2);
constexpr Duration kOtherAnswers = std::chrono::seconds(1);
constexpr std::chrono::seconds kInfoTimeout{2};

}  // namespace

LineOthers::LineOthers() : inbox_(*Inbox::create()), worker_(1) {}

void LineOthers::fetch_extra_time(const std::string& runtime_dir) {
    worker_.post([runtime_dir, inbox = inbox_, this] {
        Result<Client> client = Client::open(runtime_dir);
        const auto info =
            client ? client->request("info", Document::object(), kInfoTimeout) : client.error();
        if (!info || !info->ok) {
            return;
        }
        const Document& phi = at(info->document, "phi");
        const double threshold = number_at(phi, "threshold").value_or(kPhiThresholdDefault);
        const double silence_s = number_at(phi, "silence_s").value_or(0);
        const ExtraTime extra{
            from_seconds(silence_s * (1 - kPhiThresholdDefault / threshold)),
            parse_endpoint(text_at(info->document, "address")).value_or(Endpoint())};
        inbox->put([extra, this] { extra_time_ = extra; });
    });
}

void LineOthers::work(Instant now,
                      bool has_agent,
                      const std::string& runtime_dir,
                      const std::vector<Endpoint>& others) {
    for (const Inbox::Message& message : inbox_->pop_all()) {
        message();
    }
    if (has_agent) {
        if (!std::exchange(has_agent_, true)) {
            fetch_extra_time(runtime_dir);
        }
        have_taken_over_ = false;
        ask_at_ = kNever;
    } else if (std::exchange(has_agent_, false)) {
        ask_at_ = now + kTimeout;
        extra_time_ends_at_ = ask_at_ + extra_time_.length;
    } else if (now >= ask_at_) {
        ask_at_ = now + kAskOthersEvery;
        const bool is_in_extra_time = now < extra_time_ends_at_;
        worker_.post([others, is_in_extra_time, own = extra_time_.address, inbox = inbox_, this] {
            const bool is_tolerated =
                is_in_extra_time && !services::answering_among({own}, kOtherAnswers).empty();
            const bool runs =
                !is_tolerated && !services::answering_among(others, kOtherAnswers).empty();
            // `this` is safe: only this object runs the inbox's messages.
            inbox->put([runs, this] { have_taken_over_ = runs && !has_agent_; });
        });
    }
}

}  // namespace memberd::failover
