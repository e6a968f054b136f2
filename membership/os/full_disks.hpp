// Finds local file systems that have almost no room left.
#pragma once

#include <string>
#include <vector>

namespace memberd {

struct FullDisk {
    std::string path;      // where it is mounted
    int used_percent = 0;  // of its blocks or of its inodes, as `df` counts them
};

// Those that are at least 95 % full, the fullest first. Waits for the disks, but asks no file
// system on the network.
std::vector<FullDisk> full_disks();

}  // namespace memberd
