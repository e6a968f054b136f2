#include "membership/offered_instance.hpp"

#include <algorithm>

#include "membership/local_api/json_fields.hpp"
#include "membership/local_api/parse_json.hpp"
#include "membership/local_api/print_json.hpp"
#include "membership/local_protocol.hpp"
#include "membership/service_document.hpp"

namespace memberd {

Offer OfferedInstance::wanted() const {
    Offer offer = static_cast<const Offer&>(*this);
    if (!library_tags.empty()) {
        std::map<std::string, std::string> all = library_tags;
        all.insert(offer.tags.begin(), offer.tags.end());
        offer.tags.assign(all.begin(), all.end());
    }
    if (!obstacle.reason.empty()) {
        offer.weight_milli = obstacle.is_off_ring ? 0 : offer.weight_milli;
        offer.state = ServiceState::Unhealthy;
        offer.reason = obstacle.reason;
        offer.until.reset();
    }
    return offer;
}

std::optional<std::string> OfferedInstance::next_line(Time now) {
    // When a temporary state expires, the agent too makes the instance ready, without a request.
    if (until && now >= *until) {
        const bool was_settled = is_settled();
        until.reset();
        state = ServiceState::Ready;
        reason.clear();
        told_ = was_settled ? std::optional(wanted()) : told_;
    }
    if (is_settled()) {
        return std::nullopt;
    }
    asked_ = wanted();
    Document line{
        {"op", is_wanted ? "set" : "stop"}, {"service", service}, {"number", std::max(1U, number)}};
    if (is_wanted) {
        // `set` changes only these.
        Offer known = told_.value_or(Offer());
        known.state = asked_.state;
        known.reason = asked_.reason;
        known.until = asked_.until;
        known.listens = listens;
        known.only_if_known = only_if_known;
        if (!told_ || !may_be_listed_ || known != asked_) {
            line = serve();
        } else if (asked_.until) {
            const auto left = std::chrono::ceil<std::chrono::seconds>(*until - now).count();
            line["for"] = std::max<std::int64_t>(1, left);
        }
        line["state"] = to_string(asked_.state);
        line["reason"] = asked_.reason;
        if (!listens.empty()) {
            line["listens"] = listens;
        }
    } else if (may_have_crashed) {
        line["crashed"] = true;
    }
    return json_line(line);
}

Document OfferedInstance::serve() {
    may_be_listed_ = true;
    asked_.until.reset();  // `serve` has no time limit, so `set` follows.
    Document line = offer_document(asked_);
    line["op"] = "serve";
    if (number == 0) {
        line.erase("number");
    }
    if (!check.empty()) {
        line["check"] = check;
    }
    if (!addresses.empty()) {
        line["addresses"] = addresses;
    }
    if (has_only_copy) {
        line["only_copy"] = true;
    }
    if (is_recoverable.has_value()) {
        line["recoverable"] = *is_recoverable;
    }
    if (server) {
        line["process"] = *server;
    }
    if (is_stopping) {
        line["stopping"] = true;
    }
    if (only_if_known) {
        line["only_if_known"] = true;
    }
    return line;
}

Result<Document> OfferedInstance::take(const std::string& reply) {
    Document document = parse_json(reply);
    const bool is_done = true_at(document, "ok");
    if (!asked_.is_wanted || (asked_.only_if_known && !is_done)) {
        may_be_listed_ = false;  // The agent has removed the instance, or never knew it.
    } else if (!is_done) {
        told_.reset();
        const Document* const error = value_of(document, "error");
        return Error{ErrorCode::Conflict, error != nullptr && error->is_string()
                                              ? error->get<std::string>()
                                              : "the agent sent no valid reply"};
    }
    if (const auto given = count_at(document, "number")) {
        asked_.number = static_cast<std::uint32_t>(*given);
        number = asked_.number;
    }
    told_ = asked_;
    return document;
}

}  // namespace memberd
