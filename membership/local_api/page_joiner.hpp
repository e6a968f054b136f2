// Joins the pages of a reply (LOCAL_API.md section 2, "Pages") without decoding them. So the caller
// decodes the answer only once, into its own types or with its own version of nlohmann-json.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "membership/local_api/msgpack_tree.hpp"
#include "membership/local_protocol.hpp"

namespace memberd::local {

// Reads a message up to its payload. Returns nothing if it is no reply to this request.
std::optional<ReplyStatus> read_reply_head(std::uint64_t request_id, ValueReader& reader);

class PageJoiner {
  public:
    // Keeps the payload and returns the status, if the message is a valid reply to this request. An
    // error replaces all earlier pages. Safe on any input.
    std::optional<ReplyStatus> add(std::uint64_t request_id, MessageView message);

    // The MessagePack of the document that append_page() would make. ValueReader can read it.
    [[nodiscard]] MessageBytes finish();

  private:
    // An entry of the reply's map, or the whole reply if that is no map.
    struct Part {
        std::string key;
        std::vector<MessageBytes> pieces = {};    // the value, or an array's elements of each page
        std::optional<std::uint64_t> count = {};  // of an array

        void extend(ValueReader& reader);
        void write(MessageBytes& bytes) const;
    };

    Part& part(std::string_view key);
    void restore_large_values();

    bool is_map_ = false;
    std::vector<Part> parts_;
};

}  // namespace memberd::local
