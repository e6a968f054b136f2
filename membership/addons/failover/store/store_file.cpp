#include "membership/addons/failover/store/store_file.hpp"

#include <cerrno>
#include <cstddef>
#include <fcntl.h>

#include "membership/os/untrusted_folder.hpp"

namespace memberd::failover {

Result<std::string> read_store_file(const std::string& path, const std::string& what) {
    constexpr std::size_t kBytesMax = 4 << 20;     // A system's bundle of authorities has 200 kB.
    const std::size_t name = path.rfind('/') + 1;  // 0 without a folder
    const OwnedFd file =
        open_below(name == 0 ? "." : path.substr(0, name), path.substr(name), O_RDONLY);
    Result<std::string> text = file ? read_regular_file(file, "it", kBytesMax)
                                    : Error{ErrorCode::System, open_error_text(errno)};
    if (text && !text->empty()) {
        return text;
    }
    return Error{ErrorCode::System, what + " can't be read from '" + path +
                                        "': " + (text ? "it is empty" : text.error().text)};
}

}  // namespace memberd::failover
