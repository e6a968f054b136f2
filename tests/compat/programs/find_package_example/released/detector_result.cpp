#include <detector/result.hpp>

bool detector_result() {
    const memberd::Result<int> refused = memberd::Error{memberd::ErrorCode::BadInput, "no number"};
    const memberd::Status done;
    return done && !refused && refused.error().text == "no number";
}
