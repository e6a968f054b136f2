// A server of tests/sharding/system/shard_history_test.py, with its own load and save on the table
// of Python's `database=`. tests/sharding/system/history_appender.py describes the input and the
// output.
//
//     history_appender DATABASE checked|unchecked
#include <chrono>
#include <cstdint>
#include <iostream>
#include <libpq-fe.h>
#include <memory>
#include <mutex>
#include <poll.h>
#include <stdexcept>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>

#include "membership/cluster.hpp"
#include "membership/shard.hpp"

namespace {

using Items = std::vector<std::string>;
using Rows = std::unique_ptr<PGresult, decltype(&PQclear)>;

constexpr int kThreadCount = 8;
constexpr int kTimeoutMs = 2000;

// Sends the statement once, on this thread's connection. Throws NotSaved if there is none.
Rows execute(const std::string& url, const std::string& statement, const Items& parameters) {
    thread_local std::unique_ptr<PGconn, decltype(&PQfinish)> connection(nullptr, PQfinish);
    if (PQstatus(connection.get()) != CONNECTION_OK) {
        connection.reset(PQconnectdb((url + "?connect_timeout=2").c_str()));
    }
    if (PQstatus(connection.get()) != CONNECTION_OK) {
        throw memberd::NotSaved("no connection");
    }
    std::vector<const char*> values;
    values.reserve(parameters.size());
    for (const std::string& parameter : parameters) {
        values.push_back(parameter.c_str());
    }
    bool is_well =
        PQsendQueryParams(connection.get(), statement.c_str(), static_cast<int>(values.size()),
                          nullptr, values.data(), nullptr, nullptr, 0) == 1;
    Rows rows(nullptr, PQclear);
    while (is_well) {
        if (PQisBusy(connection.get()) == 1) {
            pollfd socket{.fd = PQsocket(connection.get()), .events = POLLIN, .revents = 0};
            is_well = poll(&socket, 1, kTimeoutMs) == 1 && PQconsumeInput(connection.get()) == 1;
        } else if (PGresult* const next = PQgetResult(connection.get())) {
            rows.reset(next);
            is_well = PQresultStatus(next) == PGRES_TUPLES_OK;
        } else {
            return rows;  // Only the end of the results confirms the commit.
        }
    }
    connection.reset();
    throw std::runtime_error("the database hasn't answered");
}

std::pair<Items, std::int64_t> load(const std::string& url, const std::string& key) {
    const Rows rows = execute(
        url, "SELECT value, version FROM memberd_shards WHERE service = 'lists' AND key = $1",
        {key});
    if (PQntuples(rows.get()) == 0) {
        return {};
    }
    return {nlohmann::json::parse(PQgetvalue(rows.get(), 0, 0)).get<Items>(),
            std::stoll(PQgetvalue(rows.get(), 0, 1))};
}

memberd::ShardOptions<Items> options_for(const std::string& url, bool is_checked) {
    const std::string upsert =
        std::string("INSERT INTO memberd_shards AS t VALUES ('lists', $1, $2, $4) ") +
        "ON CONFLICT (service, key) DO UPDATE SET value = $2, version = $4 WHERE t.version = $3" +
        (is_checked ? "" : " OR true") + " RETURNING 1";
    const auto save = [url, upsert](const std::string& key, const Items& items,
                                    std::int64_t old_version, std::int64_t new_version) {
        const Items row = {key, nlohmann::json(items).dump(), std::to_string(old_version),
                           std::to_string(new_version)};
        if (PQntuples(execute(url, upsert, row).get()) == 0) {
            throw memberd::Stale();
        }
    };
    return {.load = [url](const std::string& key) { return load(url, key); },
            .save = save,
            .limit = std::chrono::seconds(5)};
}

std::string append(const memberd::Shard<Items>& lists,
                   const std::string& key,
                   const std::string& item) {
    const auto push = [&](Items& items) {
        items.push_back(item);
        return items.size() - 1;
    };
    try {
        return "ok " + std::to_string(lists.hold(key, push, std::chrono::seconds(1)));
    } catch (const memberd::UnknownOutcome&) {
        return "unknown";
    } catch (const memberd::Elsewhere&) {
        return "elsewhere";
    } catch (const std::runtime_error&) {  // from `load`, so nothing has changed either
        return "elsewhere";
    }
}

}  // namespace

int main(int count, char** words) {
    const Items arguments(words, words + count);
    memberd::Cluster cluster = memberd::connect();
    const auto lists = cluster.shard<Items>(
        "lists", 0, options_for(arguments.at(1), arguments.at(2) == "checked"));
    lists.enable_group_commit();

    std::mutex input_mutex;
    std::mutex output_mutex;
    const auto read_request = [&](std::string& key, std::string& item) {
        const std::lock_guard lock(input_mutex);
        return static_cast<bool>(std::cin >> key >> item);
    };
    std::cin.tie(nullptr);
    std::vector<std::jthread> threads(kThreadCount);
    for (std::jthread& thread : threads) {
        thread = std::jthread([&] {
            for (std::string key, item; read_request(key, item);) {
                const std::string answer = append(lists, key, item);
                const std::lock_guard lock(output_mutex);
                std::cout << item << ' ' << answer << std::endl;
            }
        });
    }
}
