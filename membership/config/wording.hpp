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
    std::string_view restart;       // the advice to start this member again
    std::string_view readdress;     // the advice to make it use the machine's new address
    std::string_view unnamed;       // this member has neither encryption keys nor a cluster name
    std::string_view get_keys;      // the advice to a member that needs encryption keys
    bool has_config_file;           // in which a setting below [tags] becomes a tag by mistake
};

inline constexpr Wording kAgentWording{
    .self = "this agent",
    .other = "another agent",
    .flag = "--",
    .bind_flag = "--bind",
    .bind_setting = "bind",
    .restart = "restart memberd",
    .readdress = "run memberctl setup",
    .unnamed = "--insecure without --cluster NAME",
    .get_keys =
        "make them with \"memberctl keys generate /etc/memberd/keys\", copy that folder to all "
        "machines and add --keys /etc/memberd/keys (or --insecure, if you trust every host in "
        "that network)",
    .has_config_file = true};

// The settings are the fields of JoinOptions.
inline constexpr Wording kProgramWording{
    .self = "this program",
    .other = "another member",
    .flag = "",
    .bind_flag = "listen",
    .bind_setting = "listen",
    .restart = "restart the program",
    .readdress = "restart the program",
    .unnamed = "join() without .cluster and .keys",
    .get_keys =
        "make them with \"memberctl keys generate DIR\", give each member a copy, and set keys to "
        "that folder. "
        "On one machine, set listen to 127.0.0.1:PORT instead. If you trust every host in that "
        "network, set insecure",
    .has_config_file = false};

}  // namespace memberd
