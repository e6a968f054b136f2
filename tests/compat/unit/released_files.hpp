// Reads the files in data/released/, which the programs of released versions have written.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <fstream>
#include <map>
#include <span>
#include <sstream>
#include <string>
#include <string_view>
#include <vector>

#include <gtest/gtest.h>

#include "tests/support/paths.hpp"

namespace memberd::released {

// The releases that have a folder there, oldest first. Only the last has samples of what it sends.
inline constexpr std::array kReleases{"0.1.0",  "0.3.0",  "0.4.0", "0.5.0",  "0.6.0",
                                      "0.7.0",  "0.8.0",  "0.9.0", "0.10.0", "0.11.0",
                                      "0.12.0", "0.13.0", "0.14.0"};
inline constexpr const char* kLastRelease = kReleases.back();

// `first` and all later releases.
inline std::span<const char* const> releases_since(std::string_view first) {
    const auto* const found = std::ranges::find(kReleases, first);
    EXPECT_NE(found, kReleases.end()) << first;
    return {found, kReleases.end()};
}

inline std::string file_of(const std::string& release, const std::string& name) {
    return tests::source_path("tests/compat/data/released/") + release + '/' + name;
}

inline std::string text_of(const std::string& path) {
    std::ifstream file(path);
    std::ostringstream text;
    text << file.rdbuf();
    EXPECT_FALSE(text.str().empty()) << path;
    return text.str();
}

inline std::vector<std::uint8_t> from_hex(const std::string& hex) {
    std::vector<std::uint8_t> bytes;
    for (std::size_t i = 0; i + 1 < hex.size(); i += 2) {
        bytes.push_back(static_cast<std::uint8_t>(std::stoul(hex.substr(i, 2), nullptr, 16)));
    }
    return bytes;
}

// Lines of a name and bytes.
inline std::map<std::string, std::vector<std::uint8_t>> named_bytes(const std::string& path) {
    std::istringstream text(text_of(path));
    std::map<std::string, std::vector<std::uint8_t>> result;
    for (std::string name, hex; text >> name >> hex;) {
        result.emplace(name, from_hex(hex));
    }
    return result;
}

}  // namespace memberd::released
