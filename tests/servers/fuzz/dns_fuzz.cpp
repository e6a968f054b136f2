// Answers any bytes as a DNS query. The answer must fit its limit and repeat the query's id.
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <string>

#include "membership/servers/dns/dns_zone.hpp"

namespace {

memberd::DnsZone fuzzed_zone() {
    memberd::Members members;
    for (int i = 0; i < 40; ++i) {
        memberd::MemberInfo member;
        member.name = "m" + std::to_string(i);
        member.address = i % 2 == 0 ? "192.0.2.1:1" : "[2001:db8::1]:1";
        memberd::ServiceInstance instance;
        instance.service = "web";
        member.services.push_back(instance);
        members.emplace(member.name, member);
    }
    return memberd::DnsZone("prod", memberd::View(1, 1, "", std::move(members)));
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    static const memberd::DnsZone zone = fuzzed_zone();
    for (const std::size_t limit : {std::size_t{512}, std::size_t{65535}}) {
        memberd::Random random(size);
        const memberd::DnsBytes answer = zone.answer({data, size}, limit, nullptr, random);
        if (!answer.empty() &&
            (answer.size() < 12 || answer.size() > limit || answer[0] != data[0] ||
             answer[1] != data[1] || (answer[2] & 0x80) == 0)) {
            std::abort();
        }
    }
    return 0;
}
