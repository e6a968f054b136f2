#include "membership/agent/state/state_file.hpp"

#include <algorithm>
#include <unistd.h>
#include <utility>
#include <vector>

#include <xxhash.h>

#include "detector/base/number.hpp"
#include "gossip/wire/msgpack.hpp"
#include "membership/member_info.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd {
namespace {

constexpr std::string_view kFirstLine = "memberd-state 1";
// The file `seeds` is never empty, because its absence marks a data directory from before 0.12.0.
constexpr std::string_view kFirstLineOfSeeds = "memberd-seeds 1";
constexpr std::string_view kFirstLineOfVoters = "memberd voters 1";
// A time beyond this many seconds would overflow in nanoseconds.
constexpr std::int64_t kSavedSecondsMax = 9'000'000'000;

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
// A second line, which the files of early releases lack, has the end in seconds since the boot.
// Each further line names a service that was moved away. An empty file means no maintenance.
std::string encode_maintenance(const std::optional<Maintenance>& maintenance) {
    if (!maintenance) {
        return "";
    }
    std::string text = std::to_string(maintenance->ends) + ' ' + maintenance->reason + '\n' +
                       std::to_string(maintenance->boot_ends) + '\n';
    for (const std::string& service : maintenance->moved) {
        text += service + '\n';
    }
    return text;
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
    for (std::size_t i = 2; i < lines.size(); ++i) {
        if (!lines[i].text.empty() && wire::is_plain_text(lines[i].text)) {
            maintenance.moved.insert(lines[i].text);
        }
    }
    const auto fits = [](std::int64_t s) { return s > -kSavedSecondsMax && s < kSavedSecondsMax; };
    const bool is_right = fits(maintenance.ends) && fits(maintenance.boot_ends) &&
                          maintenance.reason.size() <= kMaintenanceReasonMax &&
                          wire::is_plain_text(maintenance.reason);
    return is_right ? std::optional(std::move(maintenance)) : std::nullopt;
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

bool read_saved_flag(std::string_view word, bool& flag) {
    flag = word == "1";
    return flag || word == "0";
}

bool can_be_gossiped(const Cordon& cordon) {
    std::vector<std::uint8_t> bytes;
    wire::Writer writer(bytes);
    write_cordons(writer, {cordon});
    return read_cordons(bytes).has_value();
}

std::optional<KnownCordon> decode_cordon(std::string_view line) {
    KnownCordon known;
    Cordon& cordon = known.cordon;
    const bool is_right = read_number(take_until(' ', line), cordon.number) &&
                          read_number(take_until(' ', line), cordon.ends) &&
                          read_saved_flag(take_until(' ', line), cordon.is_over) &&
                          read_saved_flag(take_until(' ', line), known.is_announced_here) &&
                          std::ranges::count(line, '\t') == 3;
    cordon.member = take_until('\t', line);
    cordon.service = take_until('\t', line);
    cordon.by = take_until('\t', line);
    cordon.reason = line;
    return is_right && can_be_gossiped(cordon) ? std::optional(std::move(known)) : std::nullopt;
}

// A line of the file `lost` has the time of the death, the address and the name.
std::optional<LostMember> decode_lost(const TextLine& whole) {
    std::string_view line = whole.text;
    const auto since = parse_time(take_until(' ', line));
    const auto address = parse_endpoint(take_until(' ', line));
    if (!since || !address || line.empty() || !wire::is_plain_text(line)) {
        return std::nullopt;
    }
    return LostMember{std::string(line), *address, *since};
}

bool decode_excused_seeds(std::string_view text, std::set<Endpoint>& excused) {
    std::set<Endpoint> addresses;
    for (const TextLine& line : text_lines(text)) {
        if (const auto address = parse_endpoint(line.text)) {
            addresses.insert(*address);
        } else if (line.text != kFirstLineOfSeeds) {
            return false;
        }
    }
    excused = std::move(addresses);
    return true;
}

// A line of the file `silence` is "forgotten ADDRESS" or "left ADDRESS" for a seed that is gone.
// For a peer, it is "live" or "silent", its address, one of its services, and its name.
std::string encode_silence(const SavedState& state) {
    std::string text;
    for (const Endpoint& address : state.released_seeds) {
        text += "forgotten " + to_string(address) + '\n';
    }
    for (const auto& [name, peer] : state.stateful_peers) {
        for (const std::string& service : peer.services) {
            text += (peer.is_silent ? "silent " : "live ") + to_string(peer.address);
            text.append(" ").append(service).append(" ").append(name).append("\n");
        }
    }
    return text;
}

bool decode_silence(std::string_view line, SavedState& state) {
    const std::string_view word = take_until(' ', line);
    const auto address = parse_endpoint(take_until(' ', line));
    if (address && line.empty() && (word == "left" || word == "forgotten")) {
        state.released_seeds.insert(*address);
        return true;
    }
    const bool is_plain = wire::is_plain_text(line);
    const std::string_view service = take_until(' ', line);
    if (!address || !is_plain || line.empty() || (word != "live" && word != "silent")) {
        return false;
    }
    StatefulPeer& peer = state.stateful_peers[std::string(line)];
    peer.address = *address;
    peer.services.emplace(service);
    peer.is_silent = word == "silent";
    return true;
}

// After its first line, the file `voters` has the lines "voter SERVICE INSTANCE", and "ephemeral
// SECONDS NAME" for a peer of the file `silence`. 0.14.0 would take them for damage in that file.
std::string encode_voters(const SavedState& state) {
    if (state.stateful_peers.empty() && state.voters.empty()) {
        return "";
    }
    std::string text = std::string(kFirstLineOfVoters) + '\n';
    for (const auto& [service, voters] : state.voters) {
        for (const std::string& voter : voters) {
            text.append("voter ").append(service).append(" ").append(voter).append("\n");
        }
    }
    for (const auto& [name, peer] : state.stateful_peers) {
        if (peer.ephemeral_s != 0) {
            text += "ephemeral " + std::to_string(peer.ephemeral_s) + ' ' + name + '\n';
        }
    }
    return text;
}

bool decode_voters(std::string_view line, SavedState& state) {
    if (line == kFirstLineOfVoters) {
        state.is_from_before_voters = false;
        return true;
    }
    const bool is_plain = wire::is_plain_text(line);
    const std::string_view word = take_until(' ', line);
    const std::string_view second = take_until(' ', line);
    if (!is_plain || line.empty()) {
        return false;
    }
    if (word == "voter") {
        state.voters[std::string(second)].emplace(line);
        return true;
    }
    const auto time_s = word == "ephemeral" ? parse_number<std::uint32_t>(second) : std::nullopt;
    if (const auto peer = state.stateful_peers.find(std::string(line));
        time_s && peer != state.stateful_peers.end()) {
        peer->second.ephemeral_s = *time_s;
    }
    return time_s.has_value();
}

void load_silence_files(SavedFiles& files,
                        const SavedFile& silence,
                        const SavedFile& voters,
                        SavedState& state) {
    const auto load = [&](const SavedFile& file, bool (*decode)(std::string_view, SavedState&)) {
        files.load_lines(file, [&](std::string_view text) {
            const std::vector<TextLine> lines = text_lines(text);
            return std::ranges::all_of(
                lines, [&](const TextLine& line) { return decode(line.text, state); });
        });
    };
    load(silence, decode_silence);
    state.is_from_before_voters = !state.stateful_peers.empty();
    load(voters, decode_voters);
}

Status save_without_sync(const std::string& path, const std::string& text) {
    if (text.empty()) {
        ::unlink(path.c_str());
        return Status();
    }
    FileDraft draft(path, 0640);
    const Status written = draft.write(text);
    return written ? draft.commit_without_sync() : written;
}

// Decodes lines into `values`, however an editor has ended them.
template <typename Value, typename DecodeLine>
SavedFiles::Decode append_decoded(std::vector<Value>& values, DecodeLine decode) {
    return [&values, decode](std::string_view text) {
        const std::vector<TextLine> lines = text_lines(text);
        const std::size_t wanted_count = values.size() + lines.size();
        for (const TextLine& line : lines) {
            if (auto value = decode(line)) {
                values.push_back(*std::move(value));
            }
        }
        return values.size() == wanted_count;
    };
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

SavedFile declarations_file(const std::string& data_dir) {
    return {data_dir + "/declarations"};
}

void load_silence(SavedFiles& files, const std::string& directory, SavedState& state) {
    load_silence_files(files, {directory + "/silence"}, {directory + "/voters"}, state);
}

Status save_silence(const std::string& directory, const SavedState& state) {
    const bool is_needed = !state.stateful_peers.empty();
    const Status saved =
        save_without_sync(directory + "/voters", is_needed ? encode_voters(state) : "");
    return saved ? save_without_sync(directory + "/silence", is_needed ? encode_silence(state) : "")
                 : saved;
}

StateFile::StateFile(const std::string& data_dir, std::shared_ptr<SavedFiles> files)
    : files_(std::move(files)),
      state_{data_dir + "/state", SavedFile::Content::Essential},
      id_file_{data_dir + "/id"},
      maintenance_{{data_dir + "/maintenance", SavedFile::Content::Settings}},
      corrections_{{data_dir + "/weights"}},
      cordons_{{data_dir + "/orders", SavedFile::Content::Settings}},
      addresses_{{data_dir + "/addresses"}},
      lost_{{data_dir + "/lost"}},
      seeds_{{data_dir + "/seeds"}},
      silence_{{data_dir + "/silence"}},
      voters_{{data_dir + "/voters"}} {}

Result<SavedState> StateFile::load() {
    SavedState state;
    files_->load(state_, [&state](std::string_view text) {
        const std::optional<SavedState> decoded = decode_state(text);
        state = decoded.value_or(SavedState());
        return decoded.has_value();
    });
    if (const Status readable = files_->check_readable(state_.path); !readable) {
        return readable.error();
    }
    files_->load(id_file_, [&state](std::string_view text) {
        const std::vector<TextLine> lines = text_lines(text);
        state.id = lines.size() == 1 ? parse_hex16(lines[0].text).value_or(0) : 0;
        return state.id != 0;
    });
    id_ = state.id;
    load_side_files(state);
    for (auto& [side, text] : side_texts(state)) {
        side->text = std::move(text);
    }
    // A new data directory has no past. Its first save() writes the file of the seeds.
    state.is_from_before_seeds = state.is_from_before_seeds && state.generation > 0;
    return state;
}

void StateFile::load_side_files(SavedState& state) {
    files_->load(maintenance_.file, [&state](std::string_view text) {
        state.overrides.maintenance = decode_maintenance(text);
        return state.overrides.maintenance || text_lines(text).empty();
    });
    files_->load_lines(corrections_.file, [&state](std::string_view line) {
        const WeightCorrections found = corrections_in(line);
        state.corrections.insert_range(found);
        return !found.empty();
    });
    const auto cordon_in = [](const TextLine& line) { return decode_cordon(line.untrimmed); };
    files_->load_lines(cordons_.file, append_decoded(state.cordons, cordon_in));
    const auto address_in = [](const TextLine& line) { return parse_endpoint(line.text); };
    files_->load_lines(addresses_.file, append_decoded(state.addresses, address_in));
    files_->load_lines(lost_.file, append_decoded(state.lost, decode_lost));
    load_silence_files(*files_, silence_.file, voters_.file, state);
    state.is_from_before_seeds = true;
    files_->load(seeds_.file, [&state](std::string_view text) {
        state.is_from_before_seeds = !decode_excused_seeds(text, state.excused_seeds);
        return !state.is_from_before_seeds;
    });
}

std::array<std::pair<StateFile::SideFile*, std::string>, 8> StateFile::side_texts(
    const SavedState& state) {
    std::string addresses;
    for (const Endpoint& address : state.addresses) {
        addresses += to_string(address) + '\n';
    }
    std::string lost;
    for (const LostMember& member : state.lost) {
        lost += rfc3339(member.since) + ' ' + to_string(member.address) + ' ' + member.name + '\n';
    }
    std::string seeds = std::string(kFirstLineOfSeeds) + '\n';
    for (const Endpoint& address : state.excused_seeds) {
        seeds += to_string(address) + '\n';
    }
    return {{{&maintenance_, encode_maintenance(state.overrides.maintenance)},
             {&corrections_, to_text(state.corrections)},
             {&cordons_, encode_cordons(state.cordons)},
             {&addresses_, addresses},
             {&lost_, lost},
             {&seeds_, state.is_from_before_seeds ? "" : seeds},
             {&voters_, state.is_from_before_voters ? "" : encode_voters(state)},
             {&silence_, encode_silence(state)}}};
}

Status StateFile::save(const SavedState& state) {
    if (state.id != id_) {
        if (Status saved = files_->replace(id_file_, hex16(state.id) + '\n'); !saved) {
            return saved;
        }
        id_ = state.id;
    }
    Status sides;  // One file that can't be replaced must not keep the others from being saved.
    for (auto& [side, wanted] : side_texts(state)) {
        if (const Status saved =
                wanted == side->text ? Status() : files_->replace(side->file, wanted)) {
            side->text = std::move(wanted);
        } else {
            sides = saved;
        }
    }
    const Status saved = files_->replace(state_, encode_state(state));
    return sides ? saved : sides;
}

}  // namespace memberd
