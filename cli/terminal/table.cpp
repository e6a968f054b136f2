#include "cli/terminal/table.hpp"

#include <algorithm>
#include <string_view>
#include <utility>

#include "cli/terminal/text.hpp"
#include "detector/base/check.hpp"

namespace memberd::ctl {
namespace {

constexpr std::size_t kGap = 2;  // blanks between columns

std::string_view code_of(Style style) {
    switch (style) {
        case Style::Plain:
            return "";
        case Style::Strong:
            return "\x1b[1m";
        case Style::Good:
            return "\x1b[32m";
        case Style::Warning:
            return "\x1b[33m";
        case Style::Bad:
            return "\x1b[1;31m";
        case Style::Faint:
            return "\x1b[2m";
    }
    return "";
}

std::string shortened_list(const std::vector<std::string>& items, std::size_t limit) {
    const auto rest = [&items](std::size_t shown) {
        return " +" + std::to_string(items.size() - shown);
    };
    std::string text = items.front();
    std::size_t shown = 1;
    while (shown + 1 < items.size() &&
           width(text + ' ' + items[shown] + rest(shown + 1)) <= limit) {
        text += ' ' + items[shown++];
    }
    const std::string count = rest(shown);
    return count.size() < limit ? shortened(text, limit - count.size()) + count
                                : shortened(text + count, limit);
}

}  // namespace

Cell list_cell(std::vector<ListItem> items) {
    Cell cell;
    for (const ListItem& item : items) {
        cell.text.append(cell.text.empty() ? "" : " ").append(item.text);
    }
    std::ranges::stable_sort(
        items, [](const ListItem& a, const ListItem& b) { return a.badness > b.badness; });
    cell.worst_first.reserve(items.size());
    for (const ListItem& item : items) {
        cell.worst_first.push_back(printable(item.text));
    }
    return cell;
}

std::string styled(std::string text, Style style, const Look& look) {
    if (!look.colour || style == Style::Plain || text.empty()) {
        return text;
    }
    return std::string(code_of(style)) + text + "\x1b[0m";
}

Table::Table(std::vector<Column> columns) : columns_(std::move(columns)) {}

void Table::add(std::vector<Cell> row) {
    MEMBERD_CHECK(row.size() == columns_.size(), "a cell for each column");
    for (Cell& cell : row) {
        cell.text = printable(cell.text);
    }
    rows_.push_back(std::move(row));
}

std::size_t Table::natural_width(std::size_t column) const {
    const auto& hidden_if = columns_[column].hidden_if;
    const bool is_shown = !columns_[column].is_hidden &&
                          (!hidden_if || std::ranges::any_of(rows_, [&](const auto& row) {
                              return row[column].text != *hidden_if;
                          }));
    if (!is_shown) {
        return 0;
    }
    std::size_t widest = width(columns_[column].title);
    for (const auto& row : rows_) {
        widest = std::max(widest, width(row[column].text));
    }
    return widest;
}

std::vector<std::size_t> Table::widths(std::size_t limit) const {
    std::vector<std::size_t> result;
    std::size_t total = 0;
    int shrink_order = 0;
    for (std::size_t at = 0; at < columns_.size(); ++at) {
        const std::size_t widest = natural_width(at);
        total += widest + (widest > 0 && total > 0 ? kGap : 0);
        result.push_back(widest);
        shrink_order = std::max(shrink_order, columns_[at].shrink_order);
    }
    // Narrows the widest column that may shrink, by one character at a time. When no column may
    // shrink, the next lower `shrink_order` is allowed too. At -1, `width_min` no longer counts.
    while (total > limit && shrink_order >= -1) {
        std::size_t best = columns_.size();
        for (std::size_t at = 0; at < columns_.size(); ++at) {
            const std::size_t width_min =
                std::max(shrink_order < 0 ? 1 : columns_[at].width_min, columns_[at].whole_up_to);
            const bool may_shrink =
                columns_[at].shrink_order >= shrink_order && result[at] > width_min;
            if (may_shrink && (best == columns_.size() || result[at] > result[best])) {
                best = at;
            }
        }
        if (best == columns_.size()) {
            --shrink_order;
            continue;
        }
        --result[best];
        --total;
    }
    return result;
}

std::string Table::line(const std::vector<Cell>& row,
                        const std::vector<std::size_t>& widths,
                        const Look& look) const {
    std::string result;
    std::size_t owed = 0;  // blanks to write before the next text; avoids blanks at the line's end
    for (std::size_t at = 0; at < row.size(); ++at) {
        if (widths[at] == 0) {
            continue;
        }
        const bool is_cut_list = row[at].worst_first.size() > 1 && width(row[at].text) > widths[at];
        std::string text = is_cut_list ? shortened_list(row[at].worst_first, widths[at])
                                       : (columns_[at].has_host_names ? shortened_name : shortened)(
                                             row[at].text, widths[at]);
        const std::size_t spare = widths[at] - width(text);
        if (columns_[at].align == Align::Right) {
            owed += spare;
        }
        if (!text.empty()) {
            result.append(owed, ' ');
            owed = 0;
            result += styled(std::move(text), row[at].style, look);
        }
        owed += kGap + (columns_[at].align == Align::Left ? spare : 0);
    }
    result += '\n';
    return result;
}

std::string Table::render(const Look& look) const {
    const std::vector<std::size_t> widths_now = widths(look.columns);
    std::vector<Cell> titles;
    for (const Column& column : columns_) {
        titles.push_back({column.title, Style::Strong});
    }
    std::string result = line(titles, widths_now, look);
    for (const auto& row : rows_) {
        result += line(row, widths_now, look);
    }
    return result;
}

}  // namespace memberd::ctl
