// The operator's settings from flags and from the TOML file, before they are checked.
//
// setting_table.hpp says what each is called. config.hpp checks them and builds the agent's
// configuration. Plain values.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "detector/base/result.hpp"

namespace memberd {

struct AgentOptions {
    std::optional<std::string> name;
    std::optional<std::string> cluster;
    std::optional<std::string> bind;
    std::optional<std::string> advertise;
    std::vector<std::string> join;
    std::optional<std::string> zone;
    std::optional<std::string> weight;
    std::map<std::string, std::string> tags;
    std::optional<std::string> profile;
    std::optional<std::string> phi_threshold;
    std::optional<std::string> runtime_dir;
    std::optional<std::string> data_dir;
    std::optional<std::string> keys;
    std::optional<bool> insecure;
    std::optional<std::string> http;
    std::optional<bool> http_public;
    std::optional<std::string> dns;
    std::optional<std::string> consul;
    std::optional<std::string> store;
    std::optional<std::string> log_level;
    std::optional<std::string> log_format;
    std::optional<bool> consul_register;
    std::optional<std::string> complaints;
    std::optional<bool> leave_on_term;
    std::optional<bool> even_shares;
    std::optional<double> restart_grace_s;
    std::optional<std::uint64_t> expected;
    std::vector<std::string> roster;
    std::optional<std::string> ephemeral;

    bool operator==(const AgentOptions&) const = default;
};

// Reads TOML. Errors (BadInput) begin with "FILE:LINE: "; `file` is only used for that.
Result<AgentOptions> parse_options(std::string_view toml, const std::string& file);

Result<AgentOptions> load_options(const std::string& file);

// Combines both; flags win over the file. Seeds given as flags replace those of the file. Tags are
// merged one by one.
AgentOptions merge(const AgentOptions& file, const AgentOptions& flags);

// A sentence, without a full stop, for each setting of the file that a flag gives another value.
std::vector<std::string> overridden_settings(const AgentOptions& file, const AgentOptions& flags);

}  // namespace memberd
