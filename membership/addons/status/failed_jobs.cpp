#include "membership/addons/status/failed_jobs.hpp"

#include <algorithm>
#include <functional>
#include <optional>
#include <sstream>

#include "detector/base/number.hpp"
#include "gossip/members/service_instance.hpp"
#include "membership/member_info.hpp"
#include "membership/ring/ring.hpp"

namespace memberd {
namespace {

using SettledJobs = std::map<std::string, std::uint64_t>;  // by the hash of the name

SettledJobs settled_jobs_of(const SharedMembers& members) {
    SettledJobs result;
    for (const auto& [name, member] : members) {
        const auto tag = member.tags.find(kSettledJobsTag);
        if (tag == member.tags.end()) {
            continue;
        }
        std::istringstream words(tag->second);
        for (std::string word; words >> word;) {
            const std::size_t colon = word.find(':');
            std::uint64_t& ended_s = result[word.substr(0, colon)];
            ended_s =
                std::max(ended_s, parse_number<std::uint64_t>(word.substr(colon + 1)).value_or(0));
        }
    }
    return result;
}

}  // namespace

std::string settled_jobs_text(const ReportedJobs& reported) {
    std::multimap<std::uint64_t, std::string, std::greater<>> newest_first;
    for (const auto& [name, job] : reported) {
        if (job.failure.empty()) {
            newest_first.emplace(job.ended_s, name);
        }
    }
    std::string result;
    for (const auto& [ended_s, name] : newest_first) {
        const std::string word = hex16(ring_key_hash(name)) + ':' + std::to_string(ended_s);
        if (result.size() + 1 + word.size() <= kTagValueBytesMax) {
            result += (result.empty() ? "" : " ") + word;
        }
    }
    return result;
}

void FailedJobs::observe(const ReportedJobs& reported, const SharedMembers& members) {
    std::erase_if(withdrawn_,
                  [&reported](const auto& job) { return !reported.contains(job.first); });
    findings_.clear();
    std::optional<SettledJobs> settled;
    for (const auto& [name, job] : reported) {
        if (job.failure.empty() || withdrawn_[name] >= job.ended_s) {
            continue;
        }
        if (!settled) {
            settled = settled_jobs_of(members);
        }
        if ((*settled)[hex16(ring_key_hash(name))] >= job.ended_s) {
            withdrawn_[name] = job.ended_s;
        } else {
            findings_.push_back({finding::kFailedJob, name, job.failure});
        }
    }
}

}  // namespace memberd
