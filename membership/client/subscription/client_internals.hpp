// What memberd's own programs may use of a Client.
#pragma once

#include <string_view>

#include "membership/client.hpp"

namespace memberd {

struct TakeoverTimes;

struct ClientInternals {
    using EncodedAnswer = Client::EncodedAnswer;

    // As Client::request(), but leaves the decoding to the caller. The MessagePack is checked.
    static Result<EncodedAnswer> request(Client& client,
                                         std::string_view op,
                                         const Document& arguments,
                                         Client::Milliseconds timeout);

    // For a fork handler in the child. Otherwise the Client closes its parent's descriptors at its
    // next call, when a daemon may have closed them and given their numbers to its own files.
    static void close_inherited(Client& client);

    // As of the last snapshot.
    static const TakeoverTimes& takeover_times(const Client& client);
};

}  // namespace memberd
