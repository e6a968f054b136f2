// Formats tables for a terminal. A table is never wider than allowed, whatever its cells contain,
// except for short texts that must stay whole. Columns shrink by priority, and host names keep
// their ends; libsmartcols has no such rules.
//
//     Table table({{.title = "NAME", .width_min = 8}, {.title = "PHI", .align = Align::Right}});
//     table.add({{"ash"}, {"0.1"}});
//     text = table.render(look);
//
// If the table is too wide, the columns with the highest `shrink_order` become narrower first, down
// to their `width_min`. Cells that don't fit end in an ellipsis. Characters that a terminal would
// interpret are replaced (see text.hpp).
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace memberd::ctl {

enum class Style : std::uint8_t {
    Plain,
    Strong,  // titles
    Good,
    Warning,
    Bad,
    Faint,
};

// The width for output that is never cut.
inline constexpr std::size_t kColumnsUnlimited = 1'000'000;

// What the output may look like. The console finds it out from the terminal and the environment.
struct Look {
    bool colour = false;
    std::size_t columns = 100;
};

// Adds the terminal's colour codes for the style, if colours are allowed.
std::string styled(std::string text, Style style, const Look& look);

enum class Align : std::uint8_t {
    Left,
    Right,
};

struct Column {
    std::string title;
    Align align = Align::Left;
    int shrink_order = 0;       // columns with high numbers become narrower first
    std::size_t width_min = 4;  // not narrower than this, as long as other columns can shrink
    // Hides the column if all its cells have this text.
    std::optional<std::string> hidden_if = std::nullopt;
    bool is_hidden = false;
    // Texts up to this width are never cut, even if the table is too wide then.
    std::size_t whole_up_to = 0;
    bool has_host_names = false;  // They are cut by shortened_name().
};

// The first column of a table of members or instances.
inline Column name_column() {
    return {.title = "NAME", .shrink_order = 1, .width_min = 12, .has_host_names = true};
}

struct Cell {
    std::string text;
    Style style = Style::Plain;
    std::vector<std::string> worst_first = {};  // the items of a list_cell()
};

struct ListItem {
    std::string text;
    int badness = 0;
};

// The items in their order. If they don't fit, the cell has the worst ones and a count: "db +3".
Cell list_cell(std::vector<ListItem> items);

class Table {
  public:
    explicit Table(std::vector<Column> columns);

    // Requires one cell for each column.
    void add(std::vector<Cell> row);

    [[nodiscard]] bool empty() const { return rows_.empty(); }

    // A line of titles, and one line for each row. O(rows x columns).
    [[nodiscard]] std::string render(const Look& look) const;

  private:
    // The width of each column; 0 if it is hidden.
    [[nodiscard]] std::vector<std::size_t> widths(std::size_t limit) const;
    [[nodiscard]] std::size_t natural_width(std::size_t column) const;
    [[nodiscard]] std::string line(const std::vector<Cell>& row,
                                   const std::vector<std::size_t>& widths,
                                   const Look& look) const;

    std::vector<Column> columns_;
    std::vector<std::vector<Cell>> rows_;
};

}  // namespace memberd::ctl
