#include <functional>

// Headers of programs may declare what they only refer to.
namespace memberd {
class View;
struct MemberInfo;
}  // namespace memberd

#include <membership/view.hpp>

bool membership_view() {
    memberd::MemberInfo ash;
    ash.name = "ash";
    const memberd::View view(1, 2, "", {{"ash", ash}});
    const auto again = memberd::view_from_snapshot(to_snapshot(view));
    return again && again->seq() == 2 && again->find("ash") != nullptr &&
           again->build_ring().members().size() == 1 &&
           std::invoke(&memberd::View::members, view).size() == 1;
}
