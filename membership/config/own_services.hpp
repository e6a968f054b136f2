// Services that memberd itself offers. They aren't for the programs of users.
#pragma once

#include <string_view>

namespace memberd {

inline constexpr std::string_view kStoreService = "memberd-store";  // the cluster's own store
// `memberctl setup --store` registers this service as a lock on changes to the lease store.
inline constexpr std::string_view kStoreSetupService = "memberd-store-setup";

}  // namespace memberd
