// The files of the data directory: what is saved and loaded, also if they are damaged.
#include "membership/agent/state/state_file.hpp"

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <system_error>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "gossip/wire/messages.hpp"

namespace memberd {
namespace {

using ::testing::HasSubstr;

// A disk in memory. Its calls can be made to fail, or to stop for ever as after a crash.
struct FakeDisk {
    std::map<std::string, std::string> files;
    std::map<int, std::string> open_files;
    std::map<int, std::size_t> offsets;
    int next_fd = 3;
    int calls_left = -1;  // after this many calls each one fails; -1: never
    int error = EIO;
    bool writes_half = false;  // the failing write still writes half of its bytes

    bool fails() {
        if (calls_left == 0) {
            errno = error;
            return true;
        }
        --calls_left;
        return false;
    }
};

FileCalls calls_of(FakeDisk& disk) {
    return FileCalls{[&disk](const char* path, int flags, mode_t) {
                         const bool makes = (flags & 0100) != 0;  // O_CREAT
                         if (disk.fails()) {
                             return -1;
                         }
                         if (!makes && !disk.files.contains(path) && std::string(path) != "/data") {
                             errno = ENOENT;
                             return -1;
                         }
                         if (makes) {
                             disk.files[path].clear();
                         }
                         disk.open_files[disk.next_fd] = path;
                         return disk.next_fd++;
                     },
                     [&disk](int fd, void* data, std::size_t size) -> ssize_t {
                         if (disk.fails()) {
                             return -1;
                         }
                         const std::size_t count = disk.files[disk.open_files[fd]].copy(
                             static_cast<char*>(data), size, disk.offsets[fd]);
                         disk.offsets[fd] += count;
                         return static_cast<ssize_t>(count);
                     },
                     [&disk](int fd, const void* data, std::size_t size) -> ssize_t {
                         std::string& content = disk.files[disk.open_files[fd]];
                         if (disk.fails()) {
                             if (disk.writes_half) {
                                 content.append(static_cast<const char*>(data), size / 2);
                             }
                             return -1;
                         }
                         const std::size_t count =
                             std::min<std::size_t>(size, 16);  // simulates short writes
                         content.append(static_cast<const char*>(data), count);
                         return static_cast<ssize_t>(count);
                     },
                     [&disk](int) { return disk.fails() ? -1 : 0; },
                     [&disk](int) { return disk.fails() ? -1 : 0; },
                     [&disk](const char* from, const char* to) {
                         if (disk.fails()) {
                             return -1;
                         }
                         disk.files[to] = disk.files[from];
                         disk.files.erase(from);
                         return 0;
                     }};
}

std::shared_ptr<SavedFiles> saved_files_on(FakeDisk& disk) {
    return std::make_shared<SavedFiles>(std::make_shared<spdlog::logger>("without sinks"),
                                        calls_of(disk));
}

SavedState state_with(std::uint64_t generation) {
    SavedState state{generation,
                     {*parse_endpoint("127.0.0.1:7747"), *parse_endpoint("[2001:db8::1]:7747")}};
    state.overrides.tags = {{"role", "a b=c"}, {"empty", ""}, {"hidden", std::nullopt}};
    state.overrides.seeds = {{"seed.example", 7747}, {"2001:db8::2", 1}};
    state.restarts = {{1797822000, 1797822060}, true};
    return state;
}

TEST(StateFile, WhatIsSavedIsLoaded) {
    FakeDisk disk;
    StateFile file("/data", saved_files_on(disk));
    EXPECT_EQ(*file.load(), SavedState());

    ASSERT_TRUE(file.save(state_with(42)));

    EXPECT_EQ(*file.load(), state_with(42));
}

// Each text has `size` bytes, or as many as its limit allows. Odd sizes get the largest numbers.
SavedState state_of_size(std::size_t size, char filler) {
    const auto text = [&](std::size_t least, std::size_t most) {
        return std::string(std::clamp(size, least, most), filler);
    };
    const auto extreme = [size](auto largest) { return size % 2 == 1 ? largest : 1; };
    SavedState state = state_with(extreme(kGenerationMax));
    state.id = extreme(UINT64_MAX);
    state.overrides.tags = {{text(1, kTagKeyBytesMax), text(0, kTagValueBytesMax)}};
    state.overrides.seeds = {{text(1, 255), static_cast<std::uint16_t>(extreme(UINT16_MAX))}};
    state.overrides.maintenance = Maintenance{text(0, kMaintenanceReasonMax), extreme(UINT32_MAX)};
    state.corrections[text(1, kServiceBytesMax)] = {extreme(kWeightMilliMax),
                                                    extreme(kWeightMilliMax)};
    Cordon& cordon = state.cordons.emplace_back().cordon;
    cordon.member = text(1, kNameBytesMax);
    cordon.service = text(0, kServiceBytesMax);
    cordon.by = cordon.reason = text(0, kCordonTextBytesMax);
    cordon.number = extreme(UINT32_MAX);
    cordon.ends = extreme(UINT32_MAX);
    return state;
}

TEST(StateFile, TextsOfEachSizeAndExtremeNumbersAreLoaded) {
    for (std::size_t size = 0; size <= kTagValueBytesMax; ++size) {
        FakeDisk disk;
        const SavedState state = state_of_size(size, " #1"[size % 3]);

        ASSERT_TRUE(StateFile("/data", saved_files_on(disk)).save(state));

        ASSERT_EQ(*StateFile("/data", saved_files_on(disk)).load(), state) << size;
    }
}

// After a downgrade, 0.14.0 would refuse a state file with lines that it doesn't know.
TEST(StateFile, AMaintenanceIsSavedBesideTheState) {
    FakeDisk disk;
    StateFile file("/data", saved_files_on(disk));
    SavedState state = state_with(42);
    EXPECT_FALSE(file.load()->overrides.maintenance);
    for (const Maintenance& maintenance : {Maintenance{"new disk", 1797822000}, Maintenance{"", 0},
                                           Maintenance{"", 0, 0, {"db", "web"}}}) {
        state.overrides.maintenance = maintenance;
        ASSERT_TRUE(file.save(state));
        EXPECT_EQ(disk.files["/data/state"], encode_state(state_with(42)));
        EXPECT_EQ(StateFile("/data", saved_files_on(disk)).load()->overrides.maintenance,
                  maintenance);
    }

    state.overrides.maintenance.reset();
    ASSERT_TRUE(file.save(state));
    EXPECT_FALSE(StateFile("/data", saved_files_on(disk)).load()->overrides.maintenance);

    disk.files["/data/maintenance"] = "garbage";
    EXPECT_FALSE(file.load()->overrides.maintenance);
    EXPECT_EQ(disk.files["/data/maintenance.damaged"], "garbage");
}

TEST(StateFile, TheFilesBesideTheStateMayEndTheirLinesWithCrLf) {
    FakeDisk disk;
    disk.files["/data/id"] = "1234567890abcdef\r\n";
    disk.files["/data/maintenance"] = "7 a new fan\r\n8\r\n";
    disk.files["/data/orders"] = "7 8 0 1 cedar\t\talice on ash\tdisk\r\n";
    disk.files["/data/weights"] = "1000 1100 web\r\n";
    StateFile file("/data", saved_files_on(disk));

    EXPECT_NE(file.load()->id, 0U);
    EXPECT_EQ(file.load()->overrides.maintenance.value().reason, "a new fan");
    EXPECT_EQ(file.load()->cordons.at(0).cordon.reason, "disk");
    EXPECT_TRUE(file.load()->corrections.contains("web"));
}

TEST(StateFile, CordonsAreSavedBesideTheState) {
    FakeDisk disk;
    StateFile file("/data", saved_files_on(disk));
    SavedState state = state_with(42);
    state.cordons = {{{"cedar", "", 7, 1797537962, false, "alice on ash", "new disk"}, true},
                     {{"oak 2", "web", 8, 1797537962, true, "elm", ""}, false}};

    ASSERT_TRUE(file.save(state));

    EXPECT_EQ(disk.files["/data/state"], encode_state(state_with(42)));
    const std::string saved = disk.files["/data/orders"];
    EXPECT_EQ(StateFile("/data", saved_files_on(disk)).load()->cordons, state.cordons);
    disk.files["/data/orders"] = "garbage\n1 2\n" + saved;
    EXPECT_EQ(StateFile("/data", saved_files_on(disk)).load()->cordons, state.cordons);
    EXPECT_EQ(disk.files["/data/orders"], saved);
    EXPECT_EQ(disk.files["/data/orders.damaged"], "garbage\n1 2\n" + saved);
}

TEST(StateFile, CorrectedWeightsAreSavedBesideTheState) {
    FakeDisk disk;
    StateFile file("/data", saved_files_on(disk));
    EXPECT_TRUE(file.load()->corrections.empty());
    SavedState state = state_with(42);
    state.corrections = {{"ash", {1000, 1043}}};
    ASSERT_TRUE(file.save(state));
    EXPECT_EQ(disk.files["/data/state"], encode_state(state_with(42)));
    EXPECT_EQ(disk.files["/data/weights"], "1000 1043 ash\n");
    EXPECT_EQ(StateFile("/data", saved_files_on(disk)).load()->corrections, state.corrections);
}

// It tells others whether this machine still knows what it has promised them.
TEST(StateFile, TheIdIsSavedBesideTheStateAndStays) {
    FakeDisk disk;
    StateFile file("/data", saved_files_on(disk));
    EXPECT_EQ(file.load()->id, 0U);
    SavedState state = state_with(42);
    state.id = 0x1234567890abcdef;

    ASSERT_TRUE(file.save(state));

    EXPECT_EQ(file.id(), state.id);
    EXPECT_EQ(disk.files["/data/state"], encode_state(state_with(42)));
    EXPECT_EQ(disk.files["/data/id"], "1234567890abcdef\n");
    StateFile next("/data", saved_files_on(disk));
    EXPECT_EQ(next.load()->id, state.id);
    EXPECT_EQ(next.id(), state.id);
    for (const char* const damaged :
         {"", "\n", "1234", "1234567890abcdeg\n", "0000000000000000\n"}) {
        disk.files["/data/id"] = damaged;
        StateFile other("/data", saved_files_on(disk));
        EXPECT_EQ(other.load()->id, 0U) << damaged;
        EXPECT_EQ(disk.files.at("/data/id.damaged"), damaged);
        EXPECT_EQ(other.id(), 0U);
    }
}

TEST(StateFile, AnIdThatIsNotSurelyOnTheDiskDoesNotCount) {
    SavedState state = state_with(1);
    state.id = 7;
    bool is_saved = false;
    for (int calls = 0; !is_saved; ++calls) {
        SCOPED_TRACE("fails from call " + std::to_string(calls));
        FakeDisk disk;
        StateFile file("/data", saved_files_on(disk));
        disk.calls_left = calls;
        is_saved = static_cast<bool>(file.save(state));
        disk.calls_left = -1;
        if (file.id() != 0) {
            EXPECT_EQ(StateFile("/data", saved_files_on(disk)).load()->id, 7U);
        }
        ASSERT_TRUE(file.save(state)) << "later there is room";
        EXPECT_EQ(file.id(), 7U);
    }
}

// Each call of a save fails once, by an error or by a crash. The file must have the old or the new
// content.
TEST(StateFile, AFailureDuringASaveLeavesTheOldOrTheNewFile) {
    for (const int error : {ENOSPC, EIO}) {
        bool reached_the_end = false;
        for (int calls = 0; !reached_the_end; ++calls) {
            SCOPED_TRACE("fails from call " + std::to_string(calls));
            FakeDisk disk;
            disk.writes_half = true;
            StateFile file("/data", saved_files_on(disk));
            ASSERT_TRUE(file.save(state_with(1)));

            disk.calls_left = calls;
            disk.error = error;
            const Status saved = file.save(state_with(2));
            reached_the_end = static_cast<bool>(saved);
            disk.calls_left = -1;

            const auto found = decode_state(disk.files["/data/state"]);
            ASSERT_TRUE(found);
            EXPECT_TRUE(*found == state_with(2) || (!saved && *found == state_with(1)));
            if (!saved) {
                EXPECT_THAT(saved.error().text, HasSubstr("/data"));
                EXPECT_THAT(saved.error().text, HasSubstr(std::generic_category().message(error)));
                EXPECT_TRUE(file.save(state_with(3)));
                EXPECT_EQ(decode_state(disk.files["/data/state"]), state_with(3));
            }
        }
    }
}

TEST(StateFile, MayHaveAByteOrderMarkAndCrLf) {
    std::string text = "\xef\xbb\xbf";
    for (const char letter : encode_state(state_with(77))) {
        text += letter == '\n' ? "\r\n" : std::string(1, letter);
    }

    EXPECT_EQ(decode_state(text), state_with(77));
}

TEST(StateFile, EveryDamagedFileIsRefused) {
    const std::string whole = encode_state(state_with(77));
    ASSERT_EQ(decode_state(whole), state_with(77));

    for (std::size_t size = 0; size < whole.size(); ++size) {
        EXPECT_FALSE(decode_state(whole.substr(0, size))) << size;
    }
    for (std::size_t i = 0; i < whole.size(); ++i) {
        std::string changed = whole;
        changed[i] = static_cast<char>(changed[i] ^ 1);
        EXPECT_FALSE(decode_state(changed)) << i;
    }
    EXPECT_FALSE(decode_state(whole + "x"));
    EXPECT_FALSE(decode_state(std::string(1000, '\0')));
}

TEST(StateFile, AnUnreadableFileIsAnErrorAndIsNotReplaced) {
    for (const int error : {EACCES, EIO}) {
        FakeDisk disk;
        StateFile file("/data", saved_files_on(disk));
        disk.files["/data/state"] = encode_state(state_with(1));
        disk.calls_left = error == EACCES ? 0 : 1;
        disk.error = error;

        EXPECT_THAT(file.load().error().text, HasSubstr("/data/state can't be read"));
        disk.calls_left = -1;
        EXPECT_FALSE(file.save(state_with(2)));

        EXPECT_EQ(*file.load(), state_with(1));
        EXPECT_TRUE(file.save(state_with(2)));
    }
}

TEST(StateFile, ADamagedFileIsKeptWhereverTheDiskFails) {
    for (int calls = 0; calls < 60; ++calls) {
        SCOPED_TRACE("fails from call " + std::to_string(calls));
        FakeDisk disk;
        disk.files = {{"/data/state", "garbage"}, {"/data/orders", "garbage"}};
        StateFile file("/data", saved_files_on(disk));
        SavedState state = state_with(2);
        state.cordons = {{{"cedar", "", 7, 8, false, "alice on ash", ""}, true}};

        disk.calls_left = calls;
        const bool starts = file.load().has_value();
        disk.calls_left = -1;
        const bool is_saved = starts && file.save(state);

        for (const char* const path : {"/data/state", "/data/orders"}) {
            EXPECT_TRUE(disk.files[std::string(path) + ".damaged"] == "garbage" ||
                        (!is_saved && disk.files[path] == "garbage"))
                << path;
        }
    }
}

TEST(StateFile, OnlyALimitedNumberOfPeersIsSaved) {
    SavedState state;
    state.generation = 1;
    for (std::uint16_t port = 1; port <= 300; ++port) {
        state.peers.push_back(*parse_endpoint("127.0.0.1:" + std::to_string(port)));
    }

    const auto kept = decode_state(encode_state(state));

    ASSERT_TRUE(kept);
    EXPECT_EQ(kept->peers.size(), kSavedPeersMax);
}

}  // namespace
}  // namespace memberd
