// The words in which messages for an agent's operator differ from those for the author of a program
// that calls join(). Code that runs in both builds its messages from these.
#pragma once

#include <string_view>

namespace memberd {

struct Wording {
    std::string_view self;          // this member
    std::string_view other;         // a member that isn't known yet
    std::string_view flag;          // precedes a setting that has the same name in both
    std::string_view bind_flag;     // the address to listen on, where it is given
    std::string_view bind_setting;  // the same, in the advice to change it
    std::string_view seed_rule;     // what a seed must look like
    std::string_view restart;       // the advice to start this member again
    std::string_view readdress;     // the advice to make it use the machine's new address
    std::string_view unnamed;       // this member has neither encryption keys nor a cluster name
    bool has_config_file;           // in which a setting below [tags] becomes a tag by mistake
};

inline constexpr Wording kAgentWording{
    .self = "this agent",
    .other = "another agent",
    .flag = "--",
    .bind_flag = "--bind",
    .bind_setting = "bind",
    .seed_rule = "a seed of --join or the setting join must be HOST or HOST:PORT",
    .restart = "restart memberd",
    .readdress = "run memberctl setup",
    .unnamed = "--insecure without --cluster NAME",
    .has_config_file = true};

// The settings are the fields of JoinOptions.
inline constexpr Wording kProgramWording{.self = "this program",
                                         .other = "another member",
                                         .flag = "",
                                         .bind_flag = "listen",
                                         .bind_setting = "listen",
                                         .seed_rule = "seeds must be HOST:PORT",
                                         .restart = "restart the program",
                                         .readdress = "restart the program",
                                         .unnamed = "join() without .cluster and .keys",
                                         .has_config_file = false};

}  // namespace memberd
