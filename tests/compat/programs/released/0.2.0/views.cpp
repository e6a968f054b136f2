// How programs used the members of a view, also of one that is gone at the end of the line.
#include <functional>
#include <future>
#include <membership/cluster.hpp>

using memberd::Members;
using memberd::View;

namespace {

// Each call returns members with other names, which are too long to be stored without the heap.
View now() {
    static int count = 0;
    ++count;
    Members members;
    for (const char* name : {"a member with a long name", "another one with a long name"}) {
        memberd::MemberInfo member;
        member.name = name + std::to_string(count);
        members[member.name] = member;
    }
    return View(1, 1, "", members);
}

std::size_t size_of(const Members& members) {
    return members.size();
}

// A function that returns either a new view or that of a cluster.
std::size_t count_members(memberd::Cluster* cluster) {
    const auto view = [&] {
        if (cluster == nullptr) {
            return View();
        }
        return cluster->view();
    };
    return view().members().size();
}

std::future<View> later(memberd::Cluster& cluster) {
    return std::async([&] { return cluster.view(); });
}

bool loops_work() {
    std::size_t equal = 0;
    for (const auto& [name, member] : now().members()) {
        for (const auto& [other_name, other] : now().members()) {
            equal += other_name == other.name && name != other_name ? 1 : 0;
        }
        equal += name == member.name ? 1 : 0;
    }
    const auto& kept = now().members();
    for (auto& [name, member] : now().members()) {
        member.name += "!";
        equal += kept.contains(name) ? 0 : 1;
    }
    return equal == 8 && size_of(kept) == 2;
}

bool names_work() {
    const View view = now();
    std::function<const Members&(const View&)> members = &View::members;
    const auto address = &View::members;
    return std::invoke(&View::members, view).size() == 2 && size_of(members(view)) == 2 &&
           size_of((view.*address)()) == 2 && &view.members() == &members(view) &&
           view.members().find("x") == view.members().end();
}

}  // namespace

int main() {
    memberd::Cluster cluster = memberd::connect("/nonexistent", std::chrono::milliseconds(0));
    const bool is_empty = count_members(&cluster) + count_members(nullptr) == 0 &&
                          later(cluster).get().members().empty();
    return is_empty && loops_work() && names_work() ? 0 : 1;
}
