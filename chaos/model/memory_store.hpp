// A store for failover in memory: the rules of etcd's transactions, and nothing else.
#pragma once

#include <string>

#include "membership/addons/leases/rules/store.hpp"

namespace memberd::failover {

class MemoryStore {
  public:
    StoreReply run(const Transaction& transaction) {
        bool holds = true;
        for (const auto& condition : transaction.conditions) {
            const auto entry = entries.find(condition.key);
            const std::uint64_t revision_now = entry == entries.end() ? 0 : entry->second.revision;
            holds = holds && revision_now == condition.revision;
        }
        const bool writes = !transaction.writes.empty() || !transaction.removed.empty() ||
                            !transaction.removed_from.empty();
        if (holds && writes) {
            ++revision;
            for (const std::string& key : transaction.removed) {
                entries.erase(key);
            }
            if (!transaction.removed_from.empty()) {
                entries.erase(entries.lower_bound(transaction.removed_from), entries.end());
            }
            for (const auto& [key, value] : transaction.writes) {
                entries[key] = {value, revision};
            }
        }
        return {true, entries, "", revision};
    }

    void write(const std::string& key, const std::string& value) {
        entries[key] = {value, ++revision};
    }

    Entries entries;
    std::uint64_t revision = 1;
};

}  // namespace memberd::failover
