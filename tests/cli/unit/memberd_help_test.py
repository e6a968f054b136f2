"""What memberd says about its command line: the help, mistakes, and the completion for bash.

memberd_help_test.py MEMBERD
"""

import re
import sys
import unittest

from tests.support import SOURCES
from tests.support.commands import must, run

MEMBERD = sys.argv.pop(1)
HELP = must(MEMBERD, "--help")
ARGUMENTS = dict(re.findall(r"(?m)^  (--[a-z-]+) ?([A-Z:=\[\]]*)", HELP))


def completions(*words):
    script = 'source "$0"; COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _memberd; echo "${COMPREPLY[@]}"'
    return must("bash", "-c", script, SOURCES / "cli/packaging/completion/memberd", MEMBERD, *words).split()


class CommandLine(unittest.TestCase):
    def test_the_help_has_the_options_of_the_manual_page_within_80_columns(self):
        manual = (SOURCES / "cli/packaging/man/memberd.8").read_text().replace("\\-", "-")
        self.assertEqual(set(ARGUMENTS), {"--help", *re.findall(r"\.TP\n\.B\w? (--[a-z-]+)", manual)})
        self.assertLessEqual(max(map(len, HELP.splitlines())), 80)

    def test_the_help_names_the_value_of_each_option_that_needs_one(self):
        self.assertEqual(ARGUMENTS["--join"], "HOST[:PORT]")
        for flag, argument in ARGUMENTS.items():
            said = run(MEMBERD, "--version", flag)[1]
            self.assertEqual(f"{flag} needs one value" in said, bool(argument), f"{flag}: {said}")

    def test_a_wrong_option_is_explained(self):
        for words, advice in (
            (["--jion", "ash:7747"], "'--jion', perhaps '--join'"),
            (["--data_dir=/var/lib/memberd"], "perhaps '--data-dir'"),
            (["--restart-grace", "5"], "set restart_grace in the file of --config"),
            (["--detection", "swim"], "unknown option or argument '--detection'"),
            (["[members]"], "unknown option or argument '[members]'; see memberd --help"),
        ):
            code, said = run(MEMBERD, "--check-config", *words)
            self.assertEqual(code, 2, said)
            self.assertIn(advice, said)

    def test_bash_completes_options_but_not_in_place_of_a_value(self):
        self.assertEqual(completions("--insecure", "--jo"), ["--join"])
        self.assertEqual(completions("--name", ""), [])


if __name__ == "__main__":
    unittest.main()
