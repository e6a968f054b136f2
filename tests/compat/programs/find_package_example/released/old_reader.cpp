#include <membership/reader.hpp>

bool old_reader() {
    const auto reader = memberd::Reader::start("/nonexistent");
    if (!reader) {
        return false;
    }
    const memberd::Reader::Taken taken = (*reader)->take(std::chrono::milliseconds(1));
    return taken.batch.empty() && taken.view.members().empty() && !taken.is_current;
}
