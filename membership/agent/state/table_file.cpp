#include "membership/agent/state/table_file.hpp"

#include <cstdint>
#include <limits>
#include <string_view>
#include <sys/stat.h>
#include <unistd.h>
#include <utility>
#include <vector>

#include "gossip/wire/elements.hpp"
#include "membership/os/atomic_file.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd {
namespace {

constexpr std::size_t kTableFileBytesMax = std::size_t{512} << 20U;

std::string table_path(const std::string& runtime_dir) {
    return runtime_dir + "/table";
}

std::string_view as_chars(Bytes bytes) {
    return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

// An operator who empties the data directory wants the agent to forget its cluster.
std::uint64_t data_directory_id(const AgentCore& core) {
    return core.config.data_dir ? core.saved.id : 0;
}

Status inherit_from(AgentCore& core, std::string_view text) {
    const Bytes bytes(reinterpret_cast<const std::uint8_t*>(text.data()), text.size());
    wire::Reader reader(bytes);
    const std::uint64_t checksum = wire::read_u64(reader);
    const bool is_whole = checksum == name_key(text.substr(reader.position()));
    const Duration saved_at(reader.unsigned_integer(std::numeric_limits<std::int64_t>::max()));
    const std::uint64_t data_id = wire::read_u64(reader);
    if (!is_whole || !reader.ok()) {
        return Error{ErrorCode::BadInput, "it is damaged"};
    }
    if (data_id != data_directory_id(core)) {
        return Error{ErrorCode::Conflict, "it is from another data directory"};
    }
    return core.engine.inherit_table(core.now, bytes.subspan(reader.position()),
                                     core.now.time_since_epoch() - saved_at, core.out);
}

}  // namespace

void save_table_file(AgentCore& core, Disk& disk, const std::string& runtime_dir) {
    const std::vector<std::uint8_t> table = core.engine.hand_over_table(core.now);
    if (table.empty()) {
        return;
    }
    std::vector<std::uint8_t> body;
    wire::Writer writer(body);
    writer.unsigned_integer(static_cast<std::uint64_t>(core.now.time_since_epoch().count()));
    writer.unsigned_integer(data_directory_id(core));
    writer.raw(table);
    const std::string path = table_path(runtime_dir);
    disk.save(path, [path, body = std::move(body), log = core.log] {
        std::vector<std::uint8_t> checksum;
        wire::Writer(checksum).unsigned_integer(name_key(as_chars(body)));
        FileDraft draft(path, 0600);
        static_cast<void>(draft.write(as_chars(checksum)));  // The commit repeats any error.
        static_cast<void>(draft.write(as_chars(body)));
        if (const Status saved = draft.commit_without_sync(); !saved) {
            log->warn("{}; so the next run starts without the member table", saved.error().text);
        }
        return Status();
    });
}

bool inherit_table_file(AgentCore& core, const std::string& runtime_dir) {
    const std::string path = table_path(runtime_dir);

    struct stat file{};

    if (::lstat(path.c_str(), &file) != 0) {
        return false;
    }
    const Result<std::string> text = S_ISREG(file.st_mode) && file.st_uid == ::geteuid()
                                         ? read_file(path, kTableFileBytesMax)
                                         : Error{ErrorCode::BadInput, "it is no file of this user"};
    const bool is_removed = ::unlink(path.c_str()) == 0;
    const Status inherited = !text        ? text.error()
                             : is_removed ? inherit_from(core, *text)
                                          : Error{ErrorCode::System, "it can't be removed"};
    if (!inherited) {
        core.log->info("starting without the member table in {}: {}", path, inherited.error().text);
        return false;
    }
    core.log->info("starting with the member table of the last run");
    return true;
}

}  // namespace memberd
