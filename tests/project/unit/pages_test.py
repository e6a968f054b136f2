"""Each link in a page leads to a page and a heading that exist: in the sources, and in the folder that the package
installs.

    pages_test.py PAGES      PAGES is the folder `pages` of the build

What people read elsewhere, such as man pages and messages, names only pages that are installed. A comment in a table's
row names a test of the CI or of the release check, and each row of a table of promises has such a comment.
"""

import fnmatch
import os
import pathlib
import re
import sys
import unittest

from tests import layers
from tests.support import SOURCES

INSTALLED = pathlib.Path(sys.argv.pop(1))
NAMES = layers.files(SOURCES)
# In these pages every table promises behaviour, unless its first column has one of these titles: an index, a list of
# messages or of terms, a comparison, and what a program's own functions must do.
PAGES_OF_PROMISES = (
    "FAILOVER.md",
    "FAILOVER_GUARANTEES.md",
    "GUARANTEES.md",
    "HANDOFF.md",
    "LIBRARIES.md",
    "SECURITY.md",
    "SHARDING.md",
    "reference/FAILOVER_RULES.md",
    "reference/KEEP.md",
)
OTHER_TABLES = ("to", "message", "API", "number", "function", "callback", "property")


def anchors(page):
    """The names that GitHub and others give to the headings of a page, and those of its <a id="...">."""
    text = re.sub("(?ms)^```.*?^```", "", page.read_text())
    titles = [re.sub(r"[^\w\- ]", "", title.lower()).replace(" ", "-") for title in re.findall("(?m)^#+ (.*)$", text)]
    named = set(re.findall(r'<a id="([^"]+)">', text))
    return named | {
        title if titles[:place].count(title) == 0 else f"{title}-{titles[:place].count(title)}"
        for place, title in enumerate(titles)
    }


def dead_links(page):
    text = re.sub("(?ms)^ *```.*?^ *```", "", page.read_text())
    for target in re.findall(r"\]\(([^)\s]+)\)", text) + re.findall(r'(?:src|srcset|href)="([^"]+)"', text):
        if re.match("https?:", target):
            continue
        path, _, anchor = target.partition("#")
        other = page.parent / path if path else page
        if not other.exists() or (anchor and anchor not in anchors(other)):
            yield f"{page.name}: {target}"


def files(*patterns):
    return [SOURCES / name for name in NAMES if not patterns or any(fnmatch.fnmatchcase(name, one) for one in patterns)]


def missing_paths(text, home, tree):
    """The source files and folders that a page in the folder `home` names, and `tree` lacks.

    A path begins at the top, at `home`, or at a folder that the page has named for it: in a heading above it, in the
    paragraph before its table, in the table's titles, or earlier in its own paragraph or row. A file's bare name may be
    anywhere below these, except the top.
    """
    missing = []

    def read(part, bases):
        """Returns the bases, and the folders that this part of the page adds to them."""
        for path in re.findall(r"`([a-z_.][a-z\d_./-]*(?:/|\w\.(?:[ch]pp|py|go|cmake|sh|html)))`", part):
            found = {pathlib.Path(os.path.normpath(base / path)) for base in {SOURCES, *bases}} & tree
            if not found and "/" not in path:
                found |= {file for file in tree if file.name == path and bases & set(file.parents)}
            if not found and not path.startswith("build/"):
                missing.append(path)
            if path.endswith("/"):
                bases = bases | found
        return bases

    headings, paragraph = {0: {home}}, {home}
    for block in re.findall(r"(?m)^#.*|(?:^\|.*\n?)+|(?:^[^#|\n].*\n?)+", re.sub("(?ms)^ *```.*?^ *```", "", text)):
        if level := len(block) - len(block.lstrip("#")):
            headings = {above: bases for above, bases in headings.items() if above < level}
            headings[level] = paragraph = read(block, headings[max(headings)])
        elif block.startswith("|"):
            titles, *rows = block.splitlines()
            table = read(titles, paragraph)
            for row in rows:
                read(row, table)
        else:
            paragraph = read(block, headings[max(headings)])
    return missing


def source_tree():
    return {path for file in files() for path in (file, *file.parents)}


def promises(page):
    """The rows of a page's tables of promises."""
    tables = [table.splitlines() for table in re.findall(r"(?m)(?:^\|.*\n?)+", page.read_text())]
    return [row for titles, _, *rows in tables if titles.split("|")[1].strip() not in OTHER_TABLES for row in rows]


def tests_in(source):
    return {re.sub(r",\s+", ".", name) for name in re.findall(r"(?:def |TEST\w*\()(\w+(?:,\s+\w+)?)[()]", source)}


def tests_of_promises():
    """The source text of each ctest entry with the label `net` or `system`, and of `sim`. A kind of GoogleTest, such as
    `member`, stands for all its groups."""
    tests, sources = SOURCES / "tests", {}
    for cmake in tests.glob("*/tests.cmake"):
        scripts = re.findall(r"(?m)^ *memberd_add_script\((net|system) (\S+) .*?(\w+/\w+\.py)", cmake.read_text())
        sources |= {f"{label}:{name}": (cmake.parent / file).read_text() for label, name, file in scripts}
    members = re.search(r"set\(subjects_of_members (.*)\)", (tests / "support/googletest.cmake").read_text())[1].split()
    for file in tests.glob("*/net/*_test.cpp"):
        program = "member" if file.parents[1].name in members else "net"
        sources[program] = sources.get(program, "") + file.read_text()
    return sources | {"sim": "".join(file.read_text() for file in tests.glob("*/sim/*_test.cpp"))}


class Pages(unittest.TestCase):
    maxDiff = None

    def test_links_in_the_sources_lead_somewhere(self):
        pages = files("*.md")
        self.assertIn(SOURCES / "README.md", pages)
        self.assertEqual([dead for page in pages for dead in dead_links(page)], [])

    def test_each_path_in_a_map_of_the_code_exists(self):
        tree = source_tree()
        maps = files("*README.md", "CONTRIBUTING.md", "tests/RELEASING.md", "docs/ARCHITECTURE.md")
        self.assertIn(SOURCES / "membership/README.md", maps)
        missing = {str(page): missing_paths(page.read_text(), page.parent, tree) for page in maps}
        self.assertEqual({page: paths for page, paths in missing.items() if paths}, {})

    def test_the_end_of_a_path_is_not_the_path(self):
        page = "In `membership/`:\n\n| to |\n|---|\n| `client/handoff/` |\n| `handoff/` |\n| `balancer/choice.cpp` |\n"
        self.assertEqual(missing_paths(page, SOURCES, source_tree()), ["handoff/", "balancer/choice.cpp"])

    def test_links_in_the_package_lead_somewhere(self):
        pages = sorted(INSTALLED.glob("*.md"))
        self.assertIn(INSTALLED / "FAILOVER.md", pages)
        self.assertEqual([dead for page in pages for dead in dead_links(page)], [])

    def test_the_package_has_every_page_of_the_manual(self):
        manual = sorted(page.name for page in files("docs/*.md", "membership/addons/SPECIFICATION.md"))
        self.assertIn("HANDOFF.md", manual)
        self.assertEqual(sorted(page.name for page in INSTALLED.glob("*.md")), manual)

    def test_programs_and_manuals_name_pages_of_the_package(self):
        named = set()
        for file in files(
            "cli/*.cpp", "cli/*.hpp", "cli/packaging/man/*", "cli/*.example", "membership/*.cpp", "membership/*.hpp"
        ):
            text = re.sub("(?m)//.*$", "", file.read_text()) if file.suffix in (".cpp", ".hpp") else file.read_text()
            named |= set(re.findall(r"\b[A-Z_]+\.md\b", text))
        self.assertIn("FAILOVER.md", named)
        self.assertEqual({name for name in named if not (INSTALLED / name).exists()}, set())

    def test_each_promise_names_a_test(self):
        rows = [row for name in PAGES_OF_PROMISES for row in promises(SOURCES / "docs" / name)]
        self.assertGreater(len(rows), 100)
        untested = [row for row in rows if not re.search("<!-- (?!sim )", row)]
        self.assertEqual(untested, [], "rows without an end-to-end test")

    def test_the_index_leads_to_every_page(self):
        index = (SOURCES / "docs/README.md").read_text()
        unlisted = [page.name for page in files("docs/*.md") if f"({page.relative_to(SOURCES / 'docs')})" not in index]
        self.assertEqual(unlisted, ["README.md"])

    def test_a_link_to_another_readme_is_a_path_in_the_package(self):
        self.assertIn("`chaos/README.md`", (INSTALLED / "FIGURES.md").read_text())
        self.assertIn("One command (`chaos/README.md`)", (INSTALLED / "COMPARISON.md").read_text())

    def test_the_package_has_the_code_of_each_page_unchanged(self):
        """A lambda of C++ looks like a link."""
        code = re.compile("(?ms)^```.*?^```")
        for page in files("docs/*.md"):
            self.assertEqual(code.findall((INSTALLED / page.name).read_text()), code.findall(page.read_text()))

    def test_each_move_of_a_service_names_its_target(self):
        for page in files("docs/*.md"):
            for command in re.findall(r"memberctl move \w[^`\n]*", page.read_text()):
                self.assertIn("--to ", command, page)

    def test_rows_name_tests_that_exist(self):
        defined = {entry: tests_in(source) for entry, source in tests_of_promises().items()}
        rows = [line for page in files("docs/*.md") for line in page.read_text().splitlines() if line.startswith("|")]
        comments = [comment for row in rows for comment in re.findall("<!--(.*?)-->", row)]
        self.assertTrue(comments)
        for comment in comments:
            with self.subTest(comment):
                entry, function = comment.split()
                self.assertIn(entry, list(defined), "there is no such test")
                self.assertIn(function, defined[entry])


unittest.main()
