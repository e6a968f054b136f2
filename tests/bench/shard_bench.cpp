// Measures the CPU time of Shard::read() and hold(), beside the same load and save without memberd.
// A value is a cart with 20 to 20,000 items, and its row is a text in memory. So no query hides the
// library's share. shard_costs.py does the same in Python.
//
//     shard_bench    needs an agent, which it finds as memberd::connect() does
#include <algorithm>
#include <charconv>
#include <cstdint>
#include <cstdio>
#include <ctime>
#include <functional>
#include <limits>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "membership/shard.hpp"

namespace {

constexpr int kRounds = 9;
constexpr std::clock_t kRoundTicks = CLOCKS_PER_SEC / 50;
constexpr int kCallsPerLook = 10;  // Reading the CPU time costs as much as a small read.

struct Item {
    std::string sku;
    int count = 0;
};

using Cart = std::vector<Item>;

struct Row {
    std::string text;  // a line "SKU COUNT" for each item
    std::int64_t version = 0;
};

std::string text_of(const Cart& cart) {
    std::string text;
    for (const Item& item : cart) {
        text.append(item.sku).append(" ").append(std::to_string(item.count)).append("\n");
    }
    return text;
}

Cart cart_of(const std::string& text) {
    Cart cart;
    for (std::size_t at = 0; at < text.size(); at = text.find('\n', at) + 1) {
        const std::size_t space = text.find(' ', at);
        cart.push_back({text.substr(at, space - at)});
        std::from_chars(&text[space + 1], text.data() + text.size(), cart.back().count);
    }
    return cart;
}

double cpu_us(const std::function<void()>& action) {
    const std::clock_t began = std::clock();
    int count = 0;
    for (; std::clock() - began < kRoundTicks; count += kCallsPerLook) {
        for (int i = 0; i < kCallsPerLook; ++i) {
            action();
        }
    }
    return 1e6 * static_cast<double>(std::clock() - began) / CLOCKS_PER_SEC / count;
}

void compare(const std::string& name,
             const std::function<void()>& action,
             const std::function<void()>& control) {
    double ours = std::numeric_limits<double>::max();
    double theirs = ours;
    for (int round = 0; round < kRounds; ++round) {  // Alternately, so both meet the same load.
        ours = std::min(ours, cpu_us(action));
        theirs = std::min(theirs, cpu_us(control));
    }
    std::printf("%s: %.1f µs against %.1f, %.2f times\n", name.c_str(), ours, theirs,
                ours / theirs);
}

}  // namespace

int main() {  // NOLINT(bugprone-exception-escape)
    std::map<std::string, Row> rows;
    const memberd::ShardOptions<Cart> options{
        .load =
            [&](const std::string& key) {
                return std::pair(cart_of(rows[key].text), rows[key].version);
            },
        .save = [&](const std::string& key, const Cart& cart, std::int64_t,
                    std::int64_t version) { rows[key] = {text_of(cart), version}; }};
    auto cluster = memberd::connect();
    const auto carts = cluster.shard<Cart>("shard-bench", 0, options);
    for (const int size : {20, 300, 2000, 20'000}) {
        Cart first;
        for (int i = 0; i < size; ++i) {
            first.push_back({"warehouse-north/sku-" + std::to_string(i), i % 7});
        }
        const std::string key = std::to_string(size) + " items";
        options.save("own", first, 0, 1);
        carts.hold(key, [&](Cart& cart) { cart = first; });
        compare(
            key + ", read", [&] { static_cast<void>(carts.read(key)); },
            [&] { options.load("own"); });
        const auto own_hold = [&] {
            Cart cart = options.load("own").first;
            ++cart[0].count;
            options.save("own", cart, 1, 1);
        };
        compare(
            key + ", hold", [&] { carts.hold(key, [](Cart& cart) { ++cart[0].count; }); },
            own_hold);
    }
}
