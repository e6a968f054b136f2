"""The tables of reason codes agree with LOCAL_API.md, and the product matches its own messages nowhere else."""

import re
import unittest

from tests.layers import files
from tests.support import SOURCES

CPP_TABLE = "membership/local_api/reason_codes.hpp"
PRODUCT = r"(detector|gossip|membership|cli)/.*(?<!_test)\.(cpp|hpp|py|go|js)"

QUOTED = r"(?:(?!(?P=quote)).)*"
# A literal with a space beside a letter, or a row of the table.
WORDS = rf"""(?:(?P<quote>["'])(?P<text>{QUOTED}(?:[a-z] | [a-z]){QUOTED})(?P=quote)|wording_of\()"""
SEARCH = r"(?:starts_?with|ends_?with|r?find|contains|includes)\(\(?\s*"
MESSAGE = r"""(?:reason|problem|error|failure|message|what)["'\]()_]*"""
BRANCHES = [
    re.compile(pattern, re.IGNORECASE)
    for pattern in (
        rf"[.>]{SEARCH}{WORDS}",
        rf"strings\.(?:Has|Cut|Contains)\w*\([^,]*, {WORDS}",
        rf"\b(?:if|elif|while|and|or|return) {WORDS} (?:not )?in ",
        rf"{MESSAGE} [=!]=\s+{WORDS}",
        # A single word, or a constant.
        r"""(?:reason|problem)(?:\.|->)(?:starts|ends)_?with\((?P<text>"?[a-z]\w*"?)\)""",
    )
]

# Texts that aren't messages of ours, by their origin.
OTHER_TEXTS = {
    "the kernel": ["populated 0", "inotify "],
    "the dynamic loader": ["error while loading shared libraries: ", "No such file"],
    "etcd": ["no space left", "snapshot missing hash", "expected sha256", "seek "],
    "Redis": [", with args"],
    "SQLite": ["database is locked"],
    "OpenSSL": ["unexpected eof"],
    "Python": ["cannot schedule"],
    "a file of credentials": ["export "],
    "the header of a drop-in": [".toml "],
}


def found_in(name, pattern):
    return re.findall(pattern, (SOURCES / name).read_text())


def matched_texts(source):
    return [match["text"] or match[0] for branch in BRANCHES for match in branch.finditer(source)]


class Tables(unittest.TestCase):
    def setUp(self):
        page = (SOURCES / "docs/reference/LOCAL_API.md").read_text()
        section = page.partition("Texts with fixed words\n")[2].partition("\n## ")[0]
        self.rows = [(code, text) for text, code in re.findall(r"(?m)^\| `(.*?)` \| (\w+) \|", section)]
        self.assertTrue(self.rows)

    def assert_are_prefixes_on_the_page(self, rows):
        self.assertTrue(rows)
        for code, text in rows:
            self.assertIn((code, text + "*"), self.rows)

    def test_cpp_has_the_rows_of_the_page(self):
        self.assertEqual(found_in(CPP_TABLE, r'ReasonCode::(\w+),\s+"(.*)"}'), self.rows)

    def test_each_code_of_cpp_is_the_index_of_its_row(self):
        (codes,) = found_in(CPP_TABLE, r"enum class ReasonCode {([^}]*)}")
        self.assertEqual(re.findall(r"(?m)^ +(\w+),", codes), [code for code, _ in self.rows] + ["Other"])

    def test_python_has_the_words_of_the_page(self):
        rows = found_in("membership/python/memberd/base/reason_codes.py", r'([A-Z_]+) = "(.*)"')
        self.assert_are_prefixes_on_the_page([(code.title().replace("_", ""), text) for code, text in rows])

    def test_the_web_page_has_the_words_of_the_page(self):
        rows = found_in("membership/servers/http/page/events.js", r"REASON_([A-Z]+) = '(.*)'")
        self.assert_are_prefixes_on_the_page([(code.title(), text) for code, text in rows])

    def test_go_has_the_words_of_the_page(self):
        self.assert_are_prefixes_on_the_page(found_in("membership/go/reason_codes.go", r'reason(\w+): +"(.*)"'))


class Branches(unittest.TestCase):
    def test_the_product_matches_only_the_words_of_others(self):
        names = [name for name in files(SOURCES) if re.fullmatch(PRODUCT, name)]
        found = {text: name for name in names for text in matched_texts((SOURCES / name).read_text())}
        allowed = {text for texts in OTHER_TEXTS.values() for text in texts}
        ours = {text: name for text, name in found.items() if text not in allowed}
        self.assertEqual(ours, {}, f"use a code of {CPP_TABLE}, or add another program's text to OTHER_TEXTS")
        self.assertEqual(allowed - found.keys(), set(), "remove these from OTHER_TEXTS")

    def test_each_usual_form_is_found(self):
        for line in (
            'text.ends_with(" has not ended")',
            'text->find("can\'t be killed") != npos',
            "text.starts_with(wording_of(ReasonCode::Stopped))",
            "mine->reason.starts_with(kIsStarting)",
            'reason.starts_with("it")',
            'text_at(instance, "reason") == "its role changes"',
            'text.startswith(("nothing listens", "x"))',
            'if "accepts no key" not in text:',
            'strings.HasPrefix(in.Reason, "it is starting")',
            "fault.text.includes('has died')",
        ):
            self.assertTrue(matched_texts(line), line)


if __name__ == "__main__":
    unittest.main()
