"""A clean Debian of an earlier run is used again only if it is complete, fresh and the same. Nothing is downloaded
here."""

import os
import pathlib
import tempfile
import unittest

from tests.support import commands, packages


class CleanDebian(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.root = pathlib.Path(folder.name) / "system/trixie"
        self.made, self.mirror, self.fails = 0, "http://mirror.example/debian", False
        for module in commands, packages:
            self.addCleanup(setattr, module, "run", module.run)
            module.run = self.run_command

    def run_command(self, *command, **_):
        if "mmdebstrap" in command:
            self.assertFalse(self.root.exists(), "what was there before is gone")
            self.assertIn(self.mirror, command)
            (self.root / "etc").mkdir(parents=True)
            self.made += 1
            return (25, "No space left on device") if self.fails else (0, "")
        return (
            0,
            f"'{self.mirror}/pool/main/b/base-files/base-files_12_amd64.deb' 70936" if "base-files" in command else "",
        )

    def make(self, *names):
        packages.make_debian(self.root, "trixie", names)
        return self.made

    def test_is_kept(self):
        self.assertEqual((self.make("git"), self.make("git")), (1, 1))

    def test_is_made_anew_for_other_packages_or_another_mirror(self):
        self.assertEqual((self.make("git"), self.make("git", "cmake")), (1, 2))
        self.mirror = "http://other.example/debian"
        self.assertEqual(self.make("git", "cmake"), 3)

    def test_is_made_anew_after_a_day(self):
        self.make("git")
        made_at = (self.root / "complete").stat().st_mtime
        os.utime(self.root / "complete", (made_at, made_at - packages.DAY_S - 1))
        self.assertEqual(self.make("git"), 2)

    def test_a_half_made_one_does_not_count(self):
        self.make("git")
        self.fails = True
        with self.assertRaisesRegex(SystemExit, "No space left"):
            self.make("cmake")
        self.fails = False
        self.assertEqual(self.make("git"), 3)


if __name__ == "__main__":
    unittest.main()
