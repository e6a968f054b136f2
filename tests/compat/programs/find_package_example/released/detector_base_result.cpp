#include <detector/base/result.hpp>

bool detector_base_result() {
    const memberd::Result<int> refused = memberd::Error{memberd::ErrorCode::BadInput, "no number"};
    const memberd::Status done;
    return done && !refused && refused.error().text == "no number";
}
