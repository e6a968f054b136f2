#include "membership/addons/status/failed_jobs.hpp"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <limits>
#include <map>
#include <sstream>
#include <utility>

#include <fmt/format.h>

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

std::string FailedJobs::settled_text() const {
    std::multimap<std::uint64_t, std::string, std::greater<>> newest_first;
    for (const auto& [name, job] : jobs_) {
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

// A line has the end of the failure and of its time in seconds since 1970, and then the job's name
// and its failure, each after a tab. Neither text contains a control character.
bool FailedJobs::restore(std::string_view line, const Moment& now) {
    std::istringstream words{std::string(line)};
    ReportedJob job;
    std::uint32_t expires_s = 0;
    std::string name;
    if (!(words >> job.ended_s >> expires_s) || words.get() != '\t' ||
        !std::getline(words, name, '\t') || words.eof()) {
        return false;
    }
    std::getline(words, job.failure);
    job.expires_at = instant_of(WallTime(std::chrono::seconds(expires_s)), now);
    merge(name, job);
    return true;
}

std::optional<std::string> FailedJobs::take_unsaved(const Moment& now) {
    if (!std::exchange(is_unsaved_, false)) {
        return std::nullopt;
    }
    std::string text;
    for (const auto& [name, job] : jobs_) {
        const std::int64_t expires_s =
            std::clamp<std::int64_t>(unix_seconds(wall_time_of(job.expires_at, now)), 0,
                                     std::numeric_limits<std::uint32_t>::max());
        text += fmt::format("{} {}\t{}\t{}\n", job.ended_s, expires_s, name, job.failure);
    }
    return text;
}

void FailedJobs::merge(const std::string& name, const ReportedJob& job) {
    if (jobs_.size() >= ProgramReports::kJobsMax && !jobs_.contains(name)) {
        return;
    }
    if (ReportedJob& known = jobs_[name]; job.replaces(known)) {
        is_unsaved_ = is_unsaved_ || job.ended_s != known.ended_s || job.failure != known.failure;
        known = job;
    }
}

void FailedJobs::observe(Instant now, const ReportedJobs& reported, const SharedMembers& members) {
    for (const auto& [name, job] : reported) {
        merge(name, job);
    }
    std::erase_if(jobs_, [now](const auto& job) { return now >= job.second.expires_at; });
    findings_.clear();
    std::optional<SettledJobs> settled;
    for (auto& [name, job] : jobs_) {
        if (job.failure.empty()) {
            continue;
        }
        if (!settled) {
            settled = settled_jobs_of(members);
        }
        if ((*settled)[hex16(ring_key_hash(name))] >= job.ended_s) {
            job.failure.clear();
            is_unsaved_ = true;
        } else {
            findings_.push_back({finding::kFailedJob, name, job.failure});
        }
    }
}

}  // namespace memberd
