// The commands about the cluster's encryption keys: keys generate, list, use and retire.
#pragma once

#include <string>
#include <vector>

#include "cli/terminal/document.hpp"
#include "cli/terminal/table.hpp"

namespace memberd::ctl {

class Session;

// `answer` is the agent's answer to the request `keys`.
std::string keys_text(const Document& answer, const Look& look);

// The members that use the encryption key, such as "store-4 (dead)".
std::vector<std::string> users_of_key(const Document& answer, const std::string& id);

int run_keys_generate(Session& session);
int run_keys_list(Session& session);
int run_keys_use(Session& session);
int run_keys_retire(Session& session);

}  // namespace memberd::ctl
