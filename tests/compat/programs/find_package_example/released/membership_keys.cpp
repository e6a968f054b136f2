#include <membership/keys.hpp>

bool membership_keys() {
    const memberd::Keys none;
    const memberd::Keys all({{.first = 0, .last = UINT64_MAX}}, {{memberd::Instance(), none}});
    return all.contains("user:4711") && !none.contains("user:4711") && all.sources().size() == 1;
}
