"""The Debian changelog follows CHANGELOG.md, and each package has the notices of the third-party code in it.

package_documents_test.py VERSION
"""

import pathlib
import re
import sys
import unittest

from tests.support import SOURCES

VERSION = sys.argv.pop(1)
sys.path.insert(0, str(SOURCES / "cli/packaging"))

import debian_documents  # noqa: E402
import third_party  # noqa: E402

# By the first part of an included path: the Debian package whose code the including file compiles in.
COMPILED_IN = {
    "CLI": "libcli11-dev",
    "fmt": "libfmt-dev",
    "hiredis": "libhiredis-dev",
    "lz4.h": "liblz4-dev",
    "msgpack": "libmsgpack-cxx-dev",
    "msgpack.hpp": "libmsgpack-cxx-dev",
    "nlohmann": "nlohmann-json3-dev",
    "spdlog": "libspdlog-dev",
    "toml++": "libtomlplusplus-dev",
    "zmq.hpp": "cppzmq-dev",
}
SHARED_LIBRARIES = {"curl", "event2", "openssl", "systemd"}
SYSTEM_FOLDERS = {"arpa", "linux", "net", "netinet", "sys"}
MARKDOWN = """# Changelog

Left out.

## 0.10.0 (unreleased)

* **Theme.** See [`a()`](docs/A.md#b),
  and `--c`.
* Second.

## 0.9.0 (2026-12-21)

* First.
"""


def libraries_in(*folders, without=()):
    """The libraries whose headers these folders include. A name such as poll.h counts as the system's."""
    files = [file for folder in folders for file in (SOURCES / folder).rglob("*.[ch]pp")]
    files = [file for file in files if not any(file.is_relative_to(SOURCES / folder) for folder in without)]
    paths = {path for file in files for path in re.findall(r"(?m)^#include <(.+?)>", file.read_text())}
    names = {path.split("/")[0] for path in paths if "/" in path or path.endswith(".hpp")}
    return names - SYSTEM_FOLDERS - SHARED_LIBRARIES - {"membership"}


class Changelog(unittest.TestCase):
    def test_each_section_becomes_an_entry_in_plain_text(self):
        self.assertEqual(
            debian_documents.changelog(MARKDOWN, "0.10.0+20261229.105432"),
            "memberd (0.10.0+20261229.105432) stable; urgency=medium\n\n"
            "  * Theme. See a(), and --c.\n  * Second.\n\n"
            " -- The memberd developers <memberd@localhost>  Tue, 29 Dec 2026 10:54:32 +0000\n\n"
            "memberd (0.9.0) stable; urgency=medium\n\n  * First.\n\n"
            " -- The memberd developers <memberd@localhost>  Mon, 21 Dec 2026 00:00:00 +0000\n",
        )

    def test_a_heading_labels_its_items_and_is_left_out_if_it_has_none(self):
        groups = "### Added\n\n* One.\n* Two.\n\n### Changed\n\n### Fixed\n* Three."
        self.assertIn(
            "urgency=medium\n\n  [ Added ]\n  * One.\n  * Two.\n\n  [ Fixed ]\n  * Three.\n\n -- ",
            debian_documents.changelog(MARKDOWN.replace("* First.", groups), "0.10.0"),
        )

    def test_prose_under_a_heading_and_a_section_of_only_headings_are_refused(self):
        for wrong in ("* One.\n\n### Fixed\n\nProse.\n\n* Two.", "### Added\n\n### Fixed"):
            with self.assertRaisesRegex(SystemExit, "'## 0.9.0"):
                debian_documents.changelog(MARKDOWN.replace("* First.", wrong), "0.10.0")

    def test_a_version_without_a_section_is_refused(self):
        with self.assertRaisesRegex(SystemExit, "begins with 0.10.0, but this is version 0.11.0"):
            debian_documents.changelog(MARKDOWN, "0.11.0")

    def test_text_that_would_be_lost_is_refused(self):
        for wrong in (MARKDOWN.replace("* First.", "First."), MARKDOWN.replace(" (2026-12-21)", "")):
            with self.assertRaisesRegex(SystemExit, "'## 0.9.0"):
                debian_documents.changelog(wrong, "0.10.0")

    def test_the_changelog_goes_from_this_version_to_the_first(self):
        text = debian_documents.changelog((SOURCES / "CHANGELOG.md").read_text(), VERSION)
        releases = re.findall(r"(?m)^memberd \((.*?)\)", text)
        self.assertEqual((releases[0], releases[-1]), (VERSION, "0.1.0"))


class Copyright(unittest.TestCase):
    def test_each_included_library_has_its_notice(self):
        for package, libraries in (
            ("memberd", libraries_in("detector", "gossip", "membership", "cli")),
            ("memberd-dev", libraries_in("detector", "gossip", "membership", without=["membership/addons/failover"])),
        ):
            text = debian_documents.copyright_file(package)
            self.assertIn("spdlog", libraries)
            for library in libraries:
                with self.subTest(package=package, library=library):
                    self.assertIn(library, COMPILED_IN, "add it here, and to cli/packaging/third_party.py")
                    notice = pathlib.Path("/usr/share/doc", COMPILED_IN[library], "copyright").read_bytes()
                    self.assertTrue(notice in text, "add it to cli/packaging/third_party.py")

    def test_the_static_libzmq_has_its_notice_and_version(self):
        text = debian_documents.copyright_file("memberd-dev")
        self.assertTrue(pathlib.Path("/usr/share/doc/libzmq3-dev/copyright").read_bytes() in text)
        self.assertRegex(text, rb"(?m)^libzmq3-dev zeromq3 4\.\S+$")

    def test_a_missing_notice_is_an_error_that_names_the_package(self):
        with self.assertRaisesRegex(SystemExit, "reinstall Debian's libnone-dev"):
            third_party.notice_of("libnone-dev")


unittest.main()
