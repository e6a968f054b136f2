// The folder where registrations survive restarts: a service file for each, and what clients have
// reported about their checks. All functions may wait for the disk.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "detector/base/result.hpp"
#include "membership/config/saved_files.hpp"
#include "membership/document.hpp"

namespace memberd::consul {

class Folder {
  public:
    Folder(std::string path, std::shared_ptr<SavedFiles> files)
        : path_(std::move(path)),
          files_(std::move(files)) {}

    [[nodiscard]] std::map<std::string, Document> registrations() const;

    // Each id maps to a distinct file name.
    static std::string service_file(const std::string& id);
    static std::string check_file(const std::string& id);
    // The file names of an external node and of a service on it, ignoring the node's letter case.
    static std::string node_file(const std::string& node);
    static std::string external_file(const std::string& node, const std::string& id);

    // Empty if there is no such file.
    [[nodiscard]] std::string read(const std::string& name) const;
    [[nodiscard]] Status write(const std::string& name, std::string_view text) const;
    // Succeeds too if there is no such file.
    [[nodiscard]] Status remove(const std::string& name) const;

    // The saved results of client-reported checks. Null if there are none.
    [[nodiscard]] Document reports() const;
    void save_reports(const Document& reports) const;

  private:
    std::string path_;
    std::shared_ptr<SavedFiles> files_;  // shared with the agent
};

}  // namespace memberd::consul
