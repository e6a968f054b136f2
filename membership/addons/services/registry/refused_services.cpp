#include "membership/addons/services/registry/refused_services.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "membership/addons/services/registry/service_request.hpp"
#include "membership/member/core/arguments.hpp"

namespace memberd {
namespace {

constexpr std::size_t kRefusedMax = 1000;

}  // namespace

RefusedServices::Key RefusedServices::key_of(const Document& request, const std::string& source) {
    return {shortened(text_at(request, "service")), uint32_at(request, "port"), source};
}

void RefusedServices::refuse(const Document& request,
                             const std::string& source,
                             const std::string& why,
                             Instant until) {
    const Key place = key_of(request, source);
    if (all_.size() >= kRefusedMax && !all_.contains(place)) {
        return;
    }
    const auto& [service, port, file] = place;
    all_[place] = {fmt::format("{}{}{} isn't in the cluster: {}", file.empty() ? "" : file + ": ",
                               service.empty() ? "a service without a name" : service,
                               port == 0 ? "" : fmt::format(" on port {}", port), why),
                   why, until};
}

void RefusedServices::accept(const std::string& service, std::uint32_t port) {
    std::erase_if(all_, [&](const auto& one) {
        return std::get<0>(one.first) == service && std::get<1>(one.first) == port;
    });
}

void RefusedServices::expire(Instant now) {
    std::erase_if(all_, [now](const auto& one) { return now >= one.second.until; });
}

void RefusedServices::add_to(std::vector<Document>& reports) const {
    std::erase_if(reports, [this](const Document& report) {
        const std::string source = text_at(report, "source");
        return std::ranges::any_of(all_, [&](const auto& one) {
            return !source.empty() && std::get<2>(one.first) == source;
        });
    });
    for (const auto& [place, refused] : all_) {
        reports.push_back({{"source", std::get<2>(place)},
                           {"service", std::get<0>(place)},
                           {"problem", refused.sentence},
                           {"why", refused.why}});
    }
}

}  // namespace memberd
