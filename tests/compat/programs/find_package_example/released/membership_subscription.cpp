#include <membership/subscription.hpp>
#include <type_traits>
#include <utility>

bool membership_subscription() {
    memberd::Subscription first;
    memberd::Subscription second = std::move(first);
    second = memberd::Subscription();
    second.cancel();
    return !std::is_copy_constructible_v<memberd::Subscription>;
}
