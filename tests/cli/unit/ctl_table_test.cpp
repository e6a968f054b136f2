// How memberctl aligns a table, and shrinks it to the terminal.
#include <string>

#include <gtest/gtest.h>

#include "cli/terminal/table.hpp"
#include "cli/terminal/text.hpp"
#include "tests/support/unit/ctl_documents.hpp"

namespace memberd::ctl {
namespace {

Table two_columns() {
    return Table({{"NAME", Align::Left, 1, 6}, {"PHI", Align::Right}});
}

TEST(CtlTable, AlignsColumnsAndLeavesNoTrailingBlanks) {
    Table table = two_columns();
    table.add({{"ash"}, {"0.1"}});
    table.add({{"magnolia"}, {"12.5"}});

    EXPECT_EQ(table.render({}),
              "NAME       PHI\n"
              "ash        0.1\n"
              "magnolia  12.5\n");

    Table left({{"A"}, {"B"}});
    left.add({{"one"}, {""}});
    EXPECT_EQ(left.render({}), "A    B\none\n");
}

TEST(CtlTable, KeepsTheOthersInPlaceWhenACellIsEmpty) {
    Table table({{"A"}, {"B", Align::Right}, {"C"}});
    table.add({{"one"}, {""}, {"x"}});
    table.add({{"two"}, {"10"}, {"y"}});

    EXPECT_EQ(table.render({}),
              "A     B  C\n"
              "one      x\n"
              "two  10  y\n");
}

TEST(CtlTable, NarrowsTheFlexibleColumnsFirstDownToTheirMinimum) {
    Table table({{"NAME", Align::Left, 1, 6}, {"TAGS", Align::Left, 2, 5}});
    table.add({{"abcdefghij"}, {"0123456789"}});

    EXPECT_EQ(table.render({false, 22}), "NAME        TAGS\nabcdefghij  0123456789\n");
    EXPECT_EQ(table.render({false, 20}), "NAME        TAGS\nabcdefghij  0123456…\n");
    EXPECT_EQ(table.render({false, 16}), "NAME       TAGS\nabcdefgh…  0123…\n");
    EXPECT_EQ(table.render({false, 13}), "NAME    TAGS\nabcde…  0123…\n");
}

TEST(CtlTable, KeepsThePartOfAHostNameThatTellsMachinesApart) {
    Table table({name_column()});
    table.add({{"ip-10-0-3-141.ec2.internal"}});

    EXPECT_EQ(table.render({false, 26}), "NAME\nip-10-0-3-141.ec2.internal\n");
    EXPECT_EQ(table.render({false, 16}), "NAME\nip-10-0-3-141.e…\n");
    EXPECT_EQ(table.render({false, 13}), "NAME\nip-10-0-3-141\n");
    EXPECT_EQ(table.render({false, 8}), "NAME\n…0-3-141\n");
}

TEST(CtlTable, FitsEvenIfTheMinimumOfAllColumnsIsTooWide) {
    Table table({{"A", Align::Left, 1, 30}, {"B", Align::Right, 0, 30}, {"C"}});
    table.add({{std::string(200, 'x')}, {std::string(200, 'y')}, {std::string(200, 'z')}});

    for (const std::size_t columns : {100U, 60U, 40U, 10U, 7U}) {
        EXPECT_LE(widest_line(table.render({false, columns})), columns);
    }
    EXPECT_EQ(widest_line(table.render({false, 100})), 100U);
}

TEST(CtlTable, NeverCutsAColumnThatMustStayWhole) {
    Table table({{"NAME", Align::Left, 1, 6}, {.title = "ADDRESS", .whole_up_to = 15}});
    table.add({{"abcdefghij"}, {"192.0.2.13:7747"}});

    EXPECT_EQ(table.render({false, 20}), "NA…  ADDRESS\nab…  192.0.2.13:7747\n");
    EXPECT_EQ(table.render({false, 7}), "…  ADDRESS\n…  192.0.2.13:7747\n");

    table.add({{"b"}, {std::string(99, 'x')}});  // no address, but what a hostile member may say
    EXPECT_EQ(widest_line(table.render({false, 7})), 18U);
}

TEST(CtlTable, LeavesOutAColumnWithOnlyDefaultValues) {
    Table table({{"NAME"}, {"WEIGHT", Align::Right, 0, 4, "1"}, {"ZONE", Align::Left, 0, 4, ""}});
    table.add({{"ash"}, {"1"}, {""}});
    EXPECT_EQ(table.render({}), "NAME\nash\n");

    table.add({{"elm"}, {"2"}, {""}});
    EXPECT_EQ(table.render({}), "NAME  WEIGHT\nash        1\nelm        2\n");
}

TEST(CtlTable, DoesNotCountColourCodesAsWidth) {
    Table table = two_columns();
    table.add({{"ash", Style::Bad}, {"0.1"}});

    const std::string plain = table.render({});
    EXPECT_EQ(plain.find('\x1b'), std::string::npos);
    EXPECT_EQ(table.render({true, 100}),
              "\x1b[1mNAME\x1b[0m  \x1b[1mPHI\x1b[0m\n"
              "\x1b[1;31mash\x1b[0m   0.1\n");
}

TEST(CtlTable, CountsTheColumnsThatATerminalGivesEachCharacter) {
    EXPECT_EQ(width("東京"), 4U);
    EXPECT_EQ(width("✅"), 2U);
    EXPECT_EQ(width("ที่"), 1U);  // one Thai letter with two marks
}

TEST(CtlTable, ReplacesUnprintableCharacters) {
    Table table({{"NAME"}});
    table.add({{"a\x1b[31mb\nc"}});

    EXPECT_EQ(table.render({}),
              "NAME\na\xEF\xBF\xBD[31mb\xEF\xBF\xBD"
              "c\n");
}

}  // namespace
}  // namespace memberd::ctl
