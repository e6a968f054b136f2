"""MkDocs builds the whole manual, whose search works without a network, and fails on a broken link."""

import contextlib
import pathlib
import re
import shutil
import sys
import tempfile
import unittest

from tests.support import SOURCES
from tests.support.browser import Browser
from tests.support.commands import run
from tests.support.instances import start
from tests.support.machines import enter_own_world
from tests.support.waits import wait_until

MKDOCS = sys.executable, "-B", "-m", "mkdocs"
SITE = "http://127.0.0.1:8000"


def fetch(path):
    code, text = run("curl", "--noproxy", "*", "-fs", f"{SITE}/{path}")
    return text if code == 0 else ""


class Manual(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = cls.enterClassContext(tempfile.TemporaryDirectory())
        stack = cls.enterClassContext(contextlib.ExitStack())
        server = start(stack, "env", f"TMPDIR={folder}", *MKDOCS, "serve", "--no-livereload", cwd=SOURCES)
        wait_until(lambda: server.poll() is not None or fetch(""), "mkdocs serves the manual", 600)
        assert server.poll() is None, "mkdocs has failed: see its warnings above"

    def test_the_menu_has_every_page(self):
        menu = re.findall(r'href="([\w/]+)\.html" class="dropdown-item', fetch(""))
        pages = [str(page.relative_to(SOURCES / "docs").with_suffix("")) for page in SOURCES.glob("docs/**/*.md")]
        self.assertCountEqual([*menu, "README"], pages)

    def test_a_link_into_the_sources_is_a_path(self):
        self.assertIn("changelog (<code>CHANGELOG.md</code>)", fetch("UPGRADING.html"))
        self.assertIn("<code>chaos/README.md</code>", fetch("FIGURES.html"))

    def test_diagrams_are_pictures_offline(self):
        as_text = [page.name for page in SOURCES.glob("docs/**/*.md") if "```mermaid" in page.read_text()]
        self.assertEqual(as_text, [], "the site can't draw Mermaid: write an SVG file in docs/images")
        with Browser() as browser:
            browser.open(f"{SITE}/ARCHITECTURE.html")
            self.assertTrue(browser.wait_for("document.images.length && document.readyState == 'complete'", 600))
            self.assertEqual(browser.value("[...document.images].map(image => image.naturalWidth > 0)"), [True] * 3)

    def test_the_search_finds_a_section_offline(self):
        self.assertNotRegex(fetch("index.html"), r'<(script|link)[^>]*="(https?:)?//(?!127.0.0.1)')
        with Browser() as browser:
            browser.open(f"{SITE}/index.html?q=Hayashibara")
            result = "#mkdocs-search-results a[href$='PROTOCOL.html#silence-and-phi']"
            self.assertTrue(browser.wait_for(f'!!document.querySelector("{result}")', 600))


class BrokenLinks(unittest.TestCase):
    def test_each_kind_fails_the_build(self):
        root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copy(SOURCES / "mkdocs.yml", root)
        (root / "cli").symlink_to(SOURCES / "cli")
        (root / "docs").mkdir()
        (root / "docs/README.md").write_text("# Top\n[a](GONE.md) [b](#gone) [c](../gone.cpp) [d](README.md#top)\n")
        code, said = run(*MKDOCS, "build", cwd=root)
        self.assertNotEqual(code, 0)
        self.assertCountEqual(re.findall(r"broken link: (\S+)", said), ["GONE.html", "#gone", "../gone.cpp"])


enter_own_world()
unittest.main()
