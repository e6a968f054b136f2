#include "cli/commands/join_secret.hpp"

#include <filesystem>
#include <iostream>
#include <poll.h>
#include <unistd.h>

#include <climits>
#include <fmt/format.h>

#include "cli/commands/checked_word.hpp"
#include "cli/terminal/document.hpp"
#include "cli/terminal/text.hpp"
#include "membership/local_api/parse_json.hpp"
#include "membership/local_protocol.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd::ctl {
namespace {

constexpr std::string_view kExportBegin = "memberd-export_";
constexpr std::uint64_t kExportVersion = 1;
constexpr std::size_t kTerminalLineMax = 4095;  // Linux drops the rest of a typed line.
constexpr int kPastingMs = 200;                 // between two lines

Result<ClusterExport> find_export(std::string_view whole) {
    const std::vector<std::string> words = checked_words_in(whole, kExportBegin);
    if (words.size() > 1) {
        return Error{ErrorCode::BadInput, "this text has several exports: keep only the latest"};
    }
    const Document document = parse_json(words.empty() ? "" : words.front());
    if (count_at(document, "version") > kExportVersion) {
        return Error{ErrorCode::BadInput,
                     "this export is for a newer version of memberd: install that one here"};
    }
    ClusterExport exported{text_at(document, "cluster"),
                           texts_of(array_at(document, "seeds")),
                           text_at(document, "profile"),
                           {},
                           text_at(document, "store")};
    exported.phi_threshold = number_at(document, "phi_threshold").value_or(kPhiThresholdDefault);
    const Document& files = at(document, "store_files");
    for (const auto& [name, text] : files.items()) {
        exported.store_files.emplace(name, text_at(files, name));
    }
    const Document& keys = at(document, "keys");
    for (const auto& [name, text] : keys.items()) {
        exported.keys.emplace(name, text_at(keys, name));
    }
    if (exported.cluster.empty() || exported.seeds.empty() || !exported.keys.contains("in-use")) {
        return Error{ErrorCode::BadInput,
                     "this export is not complete, or has changed on its way: copy it again"};
    }
    return exported;
}

Result<JoinSecret> secret_in_standard_input() {
    const bool is_terminal = isatty(STDIN_FILENO) != 0;
    if (is_terminal) {
        std::cerr << "Paste the invitation: " << std::flush;
    }
    // A terminal sends no end of input, and a pasted secret may have several lines. So a short
    // pause ends it.
    std::string text;
    pollfd input{STDIN_FILENO, POLLIN, 0};
    for (std::string line; std::getline(std::cin, line);) {
        text += line + '\n';
        if (is_terminal && line.size() >= kTerminalLineMax) {
            return Error{ErrorCode::BadInput,
                         "this line is longer than a terminal accepts: save it in a file, and use "
                         "--join FILE"};
        }
        if (text.size() > kSecretBytesMax) {
            return Error{ErrorCode::BadInput,
                         "standard input has more than 1 MiB, which no secret has"};
        }
        if (is_terminal && poll(&input, 1, kPastingMs) == 0) {
            break;
        }
    }
    return secret_in_text(std::move(text));
}

// Nothing if the argument is a seed.
std::optional<Result<JoinSecret>> secret_in_argument(const std::string& argument) {
    if (argument == "-") {
        return secret_in_standard_input();
    }
    if (argument.contains(kExportBegin) && argument.size() > NAME_MAX) {
        return Result<JoinSecret>(
            Error{ErrorCode::BadInput,
                  "other users of this machine can see command lines, so an export must come "
                  "from a file, or from standard input: --join FILE, or --join -"});
    }
    // A file may have the name of a seed, so without a slash it counts only if it has a secret.
    const bool is_path = argument.contains('/');
    std::error_code ignored;
    if (is_path || std::filesystem::is_regular_file(argument, ignored)) {
        const Result<std::string> text = read_file(argument, kSecretBytesMax);
        if (!text) {
            return Result<JoinSecret>(
                Error{ErrorCode::BadInput,
                      fmt::format("{} can't be read: {}", printable(argument), text.error().text)});
        }
        if (auto secret = secret_in_text(*text);
            is_path || secret || secret.error().code != ErrorCode::NotFound) {
            return secret;
        }
    }
    return find_invitation(argument) ? std::optional(secret_in_text(argument)) : std::nullopt;
}

}  // namespace

std::string to_text(const ClusterExport& exported) {
    Document document{{"version", kExportVersion},
                      {"cluster", exported.cluster},
                      {"seeds", exported.seeds},
                      {"profile", exported.profile},
                      {"keys", exported.keys},
                      {"store", exported.store},
                      {"store_files", exported.store_files}};
    if (exported.phi_threshold > kPhiThresholdDefault) {
        document["phi_threshold"] = exported.phi_threshold;
    }
    return std::string(kExportBegin) + to_checked_word(json_line(document));
}

std::map<std::string, std::string*> files_of(failover::StoreAddress& address) {
    std::map<std::string, std::string*> files{{"store-ca", &address.authority},
                                              {"store-cert", &address.certificate},
                                              {"store-key", &address.key},
                                              {"store-password", &address.password_file}};
    if (address.bucket) {
        files = {{"store-ca", &address.bucket->authority},
                 {"bucket-keys", &address.bucket->keys_file}};
    }
    std::erase_if(files, [](const auto& file) { return file.second->empty(); });
    return files;
}

Result<JoinSecret> secret_in_text(std::string text) {
    // PowerShell redirects output as UTF-16.
    std::erase(text, '\0');
    if (text.contains(kExportBegin)) {
        const auto exported = find_export(text);
        return exported ? Result<JoinSecret>(JoinSecret{std::nullopt, *exported})
                        : exported.error();
    }
    if (const auto found = find_invitation(text)) {
        return *found ? Result<JoinSecret>(JoinSecret{**found, std::nullopt}) : found->error();
    }
    return Error{ErrorCode::NotFound,
                 "this is neither an invitation nor the text of `memberctl export`: copy it again, "
                 "or decode it if it is encrypted or in Base64"};
}

Result<JoinSecret> read_join_secret(const std::vector<std::string>& arguments) {
    for (const std::string& argument : arguments) {
        if (auto secret = secret_in_argument(argument)) {
            if (!*secret) {
                return Error{ErrorCode::BadInput, secret->error().text};
            }
            return arguments.size() == 1 ? *std::move(secret)
                                         : Error{ErrorCode::BadInput,
                                                 "an invitation or an export names its seeds, so "
                                                 "it needs no other --join"};
        }
    }
    return JoinSecret();
}

}  // namespace memberd::ctl
