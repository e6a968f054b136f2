#include "membership/agent/state/state_file.hpp"

#include <algorithm>
#include <cerrno>
#include <fcntl.h>
#include <system_error>
#include <tuple>
#include <unistd.h>
#include <utility>

#include <xxhash.h>

#include "detector/base/number.hpp"
#include "membership/member_info.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd {
namespace {

constexpr std::string_view kFirstLine = "memberd-state 1";
// The largest declarations of the most members that an agent keeps.
constexpr std::size_t kDeclarationsBytesMax = std::size_t{64} << 20U;
constexpr std::size_t kReadAtOnceBytes = std::size_t{64} << 10U;

std::string checksum(std::string_view text) {
    return hex_text(XXH3_64bits(text.data(), text.size()), 16);
}

// If the line begins with `word` and a blank, returns the rest.
std::optional<std::string_view> after_word(std::string_view line, std::string_view word) {
    if (line.size() <= word.size() || line.substr(0, word.size()) != word ||
        line[word.size()] != ' ') {
        return std::nullopt;
    }
    return line.substr(word.size() + 1);
}

// Each function below parses one kind of state file line; false if it is another kind or malformed.
bool read_peer(std::string_view line, SavedState& state) {
    const auto address = after_word(line, "peer");
    const auto peer = address ? parse_endpoint(*address) : std::nullopt;
    if (!peer || state.peers.size() == kSavedPeersMax) {
        return false;
    }
    state.peers.push_back(*peer);
    return true;
}

bool read_restart(std::string_view line, CrashLoop& restarts) {
    if (line == "owns nothing") {
        restarts.is_out = true;
        return true;
    }
    std::int64_t start = 0;
    const auto digits = after_word(line, "started");
    if (!digits || !read_number(*digits, start)) {
        return false;
    }
    restarts.starts.push_back(start);
    return true;
}

bool read_overrides(std::string_view line, Overrides& overrides) {
    if (const auto tag = after_word(line, "tag")) {
        const std::size_t tab = tag->find('\t');
        if (tab == 0 || tab == std::string_view::npos) {
            return false;
        }
        set_tag(overrides, std::string(tag->substr(0, tab)), std::string(tag->substr(tab + 1)));
        return true;
    }
    if (const auto key = after_word(line, "no-tag")) {
        overrides.tags.insert_or_assign(std::string(*key), std::nullopt);
        return true;
    }
    const auto seed = after_word(line, "seed");
    const std::size_t blank = seed ? seed->find(' ') : std::string_view::npos;
    HostPort address;
    if (blank == std::string_view::npos || !read_number(seed->substr(0, blank), address.port)) {
        return false;
    }
    address.host = seed->substr(blank + 1);
    overrides.seeds.push_back(std::move(address));
    return true;
}

// The file of maintenance mode has its end in Unix time and its reason: "1797530762 kernel update".
// A second line, which older agents neither write nor read, has the end in seconds since the boot.
// An empty file means no maintenance.
std::string encode_maintenance(const std::optional<Maintenance>& maintenance) {
    return maintenance ? std::to_string(maintenance->ends) + ' ' + maintenance->reason + '\n' +
                             std::to_string(maintenance->boot_ends) + '\n'
                       : "";
}

std::optional<Maintenance> decode_maintenance(std::string_view text) {
    const std::vector<TextLine> lines = text_lines(text);
    const std::string_view line = lines.empty() ? std::string_view() : lines[0].untrimmed;
    const std::size_t blank = line.find(' ');
    Maintenance maintenance;
    if (blank == std::string_view::npos || !read_number(line.substr(0, blank), maintenance.ends)) {
        return std::nullopt;
    }
    maintenance.reason = line.substr(blank + 1);
    if (lines.size() > 1 && !read_number(lines[1].text, maintenance.boot_ends)) {
        return std::nullopt;
    }
    return maintenance;
}

// Saves one cordon per line: its version, its planned end, whether it is over, whether this member
// gossips it, and the cordoned member. The service, the author ("alice on ash") and the reason
// follow, each after a tab.
std::string encode_cordons(const std::vector<KnownCordon>& cordons) {
    std::string text;
    for (const auto& [cordon, is_announced_here] : cordons) {
        text += std::to_string(cordon.number) + ' ' + std::to_string(cordon.ends) +
                (cordon.is_over ? " 1" : " 0") + (is_announced_here ? " 1 " : " 0 ") +
                cordon.member + '\t' + cordon.service + '\t' + cordon.by + '\t' + cordon.reason +
                '\n';
    }
    return text;
}

std::string_view take_until(char end, std::string_view& text) {
    const std::string_view part = text.substr(0, text.find(end));
    text.remove_prefix(std::min(text.size(), part.size() + 1));
    return part;
}

std::optional<KnownCordon> decode_cordon(std::string_view line) {
    KnownCordon known;
    Cordon& cordon = known.cordon;
    const bool is_right = read_number(take_until(' ', line), cordon.number) &&
                          read_number(take_until(' ', line), cordon.ends);
    cordon.is_over = take_until(' ', line) == "1";
    known.is_announced_here = take_until(' ', line) == "1";
    cordon.member = take_until('\t', line);
    cordon.service = take_until('\t', line);
    cordon.by = take_until('\t', line);
    cordon.reason = line;
    return is_right && !cordon.member.empty() ? std::optional(std::move(known)) : std::nullopt;
}

}  // namespace

// The state file has a line with its format and version, a line for each saved item, and a line
// with the checksum of all these. No text contains a control character, so a tab can separate the
// key of a tag from its value.
std::string encode_state(const SavedState& state) {
    std::string text(kFirstLine);
    text += "\ngeneration " + std::to_string(state.generation) + "\n";
    const std::size_t count = std::min(state.peers.size(), kSavedPeersMax);
    for (std::size_t i = 0; i < count; ++i) {
        text += "peer " + to_string(state.peers[i]) + "\n";
    }
    for (const std::int64_t start : state.restarts.starts) {
        text += "started " + std::to_string(start) + "\n";
    }
    if (state.restarts.is_out) {
        text += "owns nothing\n";
    }
    for (const auto& [key, value] : state.overrides.tags) {
        text += value ? "tag " + key + '\t' + *value + '\n' : "no-tag " + key + '\n';
    }
    for (const HostPort& seed : state.overrides.seeds) {
        text += "seed " + std::to_string(seed.port) + ' ' + seed.host + '\n';
    }
    return text + "checksum " + checksum(text) + "\n";
}

std::optional<SavedState> decode_state(std::string_view text) {
    const std::vector<TextLine> lines = text_lines(text);
    if (lines.empty() || lines.front().text != kFirstLine || !text.ends_with('\n')) {
        return std::nullopt;
    }
    SavedState state;
    bool has_generation = false;
    std::string summed = std::string(kFirstLine) + '\n';  // as encode_state() wrote it
    for (std::size_t i = 1; i + 1 < lines.size(); ++i) {
        const std::string& line = lines[i].untrimmed;
        summed += line + '\n';
        if (const auto digits = after_word(line, "generation")) {
            has_generation = read_number(*digits, state.generation);
        } else if (!read_peer(line, state) && !read_restart(line, state.restarts) &&
                   !read_overrides(line, state.overrides)) {
            return std::nullopt;
        }
    }
    const bool is_whole = lines.back().text == "checksum " + checksum(summed);
    return is_whole && has_generation ? std::optional(std::move(state)) : std::nullopt;
}

std::string declarations_path(const std::string& data_dir) {
    return data_dir + "/declarations";
}

StateFile::StateFile(const std::string& data_dir, FileCalls calls)
    : path_(data_dir + "/state"),
      maintenance_path_(data_dir + "/maintenance"),
      corrections_path_(data_dir + "/weights"),
      cordons_path_(data_dir + "/orders"),
      addresses_path_(data_dir + "/addresses"),
      declarations_path_(declarations_path(data_dir)),
      id_path_(data_dir + "/id"),
      calls_(std::move(calls)) {}

Error StateFile::failed(const std::string& doing) const {
    const int number = errno;
    // EACCES, as after root has copied the state file, is permanent. Other errors may be temporary.
    return Error{number == EACCES ? ErrorCode::BadInput : ErrorCode::System,
                 doing + ": " + std::generic_category().message(number)};
}

Result<std::optional<std::string>> StateFile::read_all(const std::string& path,
                                                       std::size_t bytes_max) {
    const int fd = calls_.open(path.c_str(), O_RDONLY | O_CLOEXEC, 0);
    if (fd < 0) {
        if (errno == ENOENT) {
            return std::optional<std::string>();
        }
        return failed("reading " + path);
    }
    std::string text;
    std::size_t size = 0;
    ssize_t got = 1;
    while (got > 0 && size < bytes_max) {
        text.resize(std::min(bytes_max, size + kReadAtOnceBytes));
        got = calls_.read(fd, text.data() + size, text.size() - size);
        size += got > 0 ? static_cast<std::size_t>(got) : 0;
    }
    if (got < 0) {
        const Error error = failed("reading " + path);
        calls_.close(fd);
        return error;
    }
    calls_.close(fd);
    text.resize(size);
    return std::optional(std::move(text));
}

Result<std::optional<SavedState>> StateFile::load() {
    const auto text = read_all(path_);
    if (!text) {
        return text.error();
    }
    if (!*text) {
        return std::optional<SavedState>();
    }
    std::optional<SavedState> state = decode_state(**text);
    if (!state) {
        return Error{ErrorCode::BadInput, path_ + " is damaged or not a state file of memberd"};
    }
    return state;
}

Result<std::optional<Maintenance>> StateFile::load_maintenance() {
    const auto text = read_all(maintenance_path_);
    if (!text) {
        return text.error();
    }
    maintenance_ = text->value_or("");
    if (maintenance_.empty()) {
        return std::optional<Maintenance>();
    }
    std::optional<Maintenance> maintenance = decode_maintenance(maintenance_);
    if (!maintenance) {
        return Error{ErrorCode::BadInput, maintenance_path_ + " is damaged"};
    }
    return maintenance;
}

Result<std::uint64_t> StateFile::load_id() {
    const auto text = read_all(id_path_);
    if (!text) {
        return text.error();
    }
    if (!*text) {
        return std::uint64_t{0};
    }
    const std::vector<TextLine> lines = text_lines(**text);
    const auto id = lines.size() == 1 ? parse_hex16(lines[0].text) : std::nullopt;
    if (!id || *id == 0) {
        return Error{ErrorCode::BadInput, id_path_ + " is damaged"};
    }
    id_ = *id;
    return id_;
}

WeightCorrections StateFile::load_corrections() {
    if (const auto text = read_all(corrections_path_)) {
        corrections_ = text->value_or("");
    }
    return corrections_in(corrections_);
}

std::vector<KnownCordon> StateFile::load_cordons() {
    std::vector<KnownCordon> cordons;
    if (const auto text = read_all(cordons_path_)) {
        cordons_ = text->value_or("");
    }
    for (const TextLine& line : text_lines(cordons_)) {
        if (auto cordon = decode_cordon(line.untrimmed)) {
            cordons.push_back(*std::move(cordon));
        }
    }
    return cordons;
}

std::vector<Endpoint> StateFile::load_addresses() {
    std::vector<Endpoint> addresses;
    if (const auto text = read_all(addresses_path_)) {
        addresses_ = text->value_or("");
    }
    for (const TextLine& line : text_lines(addresses_)) {
        if (const auto address = parse_endpoint(line.text)) {
            addresses.push_back(*address);
        }
    }
    return addresses;
}

std::string StateFile::load_declarations() {
    const auto text = read_all(declarations_path_, kDeclarationsBytesMax);
    return text ? text->value_or("") : "";
}

Status StateFile::save(const SavedState& state) {
    if (state.id != id_) {
        if (Status saved = replace(id_path_, hex16(state.id) + '\n'); !saved) {
            return saved;
        }
        id_ = state.id;
    }
    std::string addresses;
    for (const Endpoint& address : state.addresses) {
        addresses += to_string(address) + '\n';
    }
    for (const auto& [path, content, wanted] :
         {std::tuple(&maintenance_path_, &maintenance_,
                     encode_maintenance(state.overrides.maintenance)),
          std::tuple(&corrections_path_, &corrections_, to_text(state.corrections)),
          std::tuple(&cordons_path_, &cordons_, encode_cordons(state.cordons)),
          std::tuple(&addresses_path_, &addresses_, addresses)}) {
        if (wanted != *content) {
            if (Status saved = replace(*path, wanted); !saved) {
                return saved;
            }
            *content = wanted;
        }
    }
    return replace(path_, encode_state(state));
}

Status StateFile::replace(const std::string& path, std::string_view text) {
    FileDraft draft(path, 0640, calls_);
    const Status written = draft.write(text);
    return written ? draft.commit() : written;
}

}  // namespace memberd
