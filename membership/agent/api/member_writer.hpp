// Encodes a member as MessagePack, with the same bytes as its to_document() has, but without making
// that document, which takes several times as long. It can leave out keys.
#pragma once

#include <cstdint>
#include <string_view>

#include "membership/local_protocol.hpp"
#include "membership/member_info.hpp"

namespace memberd {

class MemberWriter {
  public:
    // Leaves out a key of each member, such as "tags", or of each instance, such as
    // "services.tags". Returns false if there is no such key.
    bool omit(std::string_view key);

    // Replaces the content of `bytes`. `measured` has the `phi` and `rtt_ms` to write.
    void write(const MemberInfo& member,
               const MemberInfo& measured,
               local::MessageBytes& bytes) const;

  private:
    // The omitted fields, each a local::OmittedFields.
    std::uint64_t of_member_ = 0;
    std::uint64_t of_instance_ = 0;
};

}  // namespace memberd
