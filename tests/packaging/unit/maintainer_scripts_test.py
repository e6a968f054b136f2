#!/usr/bin/env python3
"""Runs the scripts of the Debian package on a machine where people have deleted things, or forbidden restarts.

    maintainer_scripts_test.py FOLDER_OF_SCRIPTS

Each case has a copy of this machine's file system, which ends with it, and a systemctl that only says how it was
called. Needs root.
"""

import pathlib
import subprocess
import sys
import unittest

SCRIPTS = pathlib.Path(sys.argv.pop(1)).resolve()
SKIPPED = 77
COPY = """set -e; PATH=$PATH:/usr/sbin
mount -t tmpfs none /mnt; mkdir /mnt/upper /mnt/work /mnt/root
mount -t overlay none -o lowerdir=/,upperdir=/mnt/upper,workdir=/mnt/work /mnt/root
mount -t tmpfs none /mnt/root/run; mount -t tmpfs none /mnt/root/tmp
mkdir -p /mnt/root/run/systemd/system /mnt/root/tmp/scripts
mount --rbind /dev /mnt/root/dev; mount --bind "$1" /mnt/root/tmp/scripts
exec chroot /mnt/root sh -ec "$2"
"""
# The agent runs, and its unit is enabled.
BEGIN = """mkdir /tmp/bin; PATH=/tmp/bin:/usr/sbin:/usr/bin:/sbin:/bin
cat >/tmp/bin/systemctl <<'END'
#!/bin/sh
echo "$*" >>/tmp/calls
case "$*" in *is-enabled*) echo enabled ;; *show*) echo active ;; esac
END
printf '#!/bin/sh\\n' >/tmp/bin/memberctl
chmod +x /tmp/bin/*
rm -rf /usr/sbin/policy-rc.d /usr/local/bin/memberd /etc/memberd /var/lib/memberd
mkdir -p /usr/share/memberd /var/lib/memberd; touch /usr/share/memberd/memberd.toml
cd /tmp/scripts
"""
CALLS = "grep -E '(start|stop) .*memberd' /tmp/calls || true"


def copy_of_machine(commands):
    done = subprocess.run(
        ["unshare", "--mount", "--pid", "--fork", "--kill-child", "sh", "-c", COPY, "sh", SCRIPTS, commands],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    return done.returncode, done.stdout


class MaintainerScripts(unittest.TestCase):
    def run_scripts(self, commands):
        code, said = copy_of_machine(BEGIN + commands)
        self.assertEqual(code, 0, said)
        return said

    def test_the_package_can_be_removed_after_its_folder_and_comes_back_as_it_was(self):
        said = self.run_scripts(f"""./postinst configure; rm -r /var/lib/memberd
            mkdir -p /etc/systemd/system/db.service.d
            echo '# Written by memberd, because of a test' >/etc/systemd/system/db.service.d/memberd.conf
            ./prerm remove; ./postrm remove
            cat /var/lib/memberd/masked-units; rm /tmp/calls; ./postinst configure 0.2.0
            grep unmask /tmp/calls; {CALLS}""")
        self.assertIn("db.service\n", said)
        self.assertIn("unmask db.service\n", said)
        self.assertIn("start memberd-store.service\n", said)
        self.assertIn("start memberd.service\n", said)

    def test_root_neither_writes_through_a_link_of_the_user_memberd_nor_obeys_its_notes(self):
        said = self.run_scripts("""./postinst configure; echo other.service >/tmp/of-root
            for note in start-again start-store-again masked-units; do ln -s /tmp/of-root /var/lib/memberd/$note; done
            chown -h memberd /var/lib/memberd/*; ./prerm remove; ./postinst configure 0.4.0
            echo other.service >/var/lib/memberd/masked-units; chown memberd /var/lib/memberd/*
            ./postinst configure 0.4.0
            echo found:; cat /tmp/of-root; grep unmask /tmp/calls || true""")
        self.assertTrue(said.endswith("found:\nother.service\n"), said)

    def test_the_keyring_goes_to_the_user_memberd_unless_dpkg_statoverride_names_its_owner(self):
        said = self.run_scripts("""mkdir -p /etc/memberd/keys; ./postinst configure 0.3.0
            first=$(stat -c %U /etc/memberd/keys)
            dpkg-statoverride --update --add root memberd 750 /etc/memberd/keys
            ./postinst configure 0.4.0; echo $first $(stat -c %U /etc/memberd/keys)""")
        self.assertEqual(said.splitlines()[-1], "memberd root")

    def test_a_new_machine_has_the_folder_for_service_files(self):
        self.assertEqual(
            self.run_scripts("./postinst configure; stat -c %A /etc/memberd/services").splitlines()[-1], "drwxr-xr-x"
        )

    def test_nothing_starts_or_stops_if_the_administrator_forbids_it(self):
        said = self.run_scripts(f"""printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d
            chmod +x /usr/sbin/policy-rc.d
            ./postinst configure 0.2.0; ./prerm remove; ./postinst configure 0.2.0; echo calls:; {CALLS}""")
        self.assertTrue(said.endswith("calls:\n"), said)

    def test_a_running_agent_gets_the_new_program(self):
        self.assertIn("restart memberd.service\n", self.run_scripts(f"./postinst configure 0.2.0; {CALLS}"))

    def test_the_user_may_exist_or_be_gone(self):
        said = self.run_scripts("""sed -i /^memberd:/d /etc/passwd /etc/shadow /etc/group /etc/gshadow
            ./postinst configure; id -un memberd; sed -i /^memberd:/d /etc/group /etc/gshadow
            ./postinst configure 0.2.0; getent group memberd; ./postrm purge
            ! getent passwd memberd; ! getent group memberd
            useradd --uid 4321 memberd; ./postinst configure; ./postrm purge; id -u memberd""")
        self.assertTrue(said.endswith("\n4321\n"), said)

    def test_a_purge_spares_the_keys_and_the_user_that_the_tar_file_has_taken_over(self):
        said = self.run_scripts("""./postinst configure; mkdir /etc/memberd/keys; ./prerm remove; ./postrm remove
            ln -s /opt/memberd/bin/memberd /usr/local/bin; ./postrm purge; ls -d /etc/memberd/keys; id -un memberd""")
        self.assertTrue(said.endswith("/etc/memberd/keys\nmemberd\n"), said)

    def test_the_way_back_to_the_last_release_stops_nothing_and_keeps_the_settings(self):
        said = self.run_scripts("""./postinst configure; cp /etc/memberd/memberd.toml /tmp/before; : >/tmp/calls
            ./prerm upgrade 0.14.0; ./postrm upgrade 0.14.0; cmp /etc/memberd/memberd.toml /tmp/before
            echo calls:; cat /tmp/calls""")
        self.assertNotRegex(said.partition("calls:")[2], "stop|mask")


if __name__ == "__main__":
    # CI has this right, so there the test passes or fails.
    if (
        subprocess.run(
            ["unshare", "--mount", "--propagation", "unchanged", "true"], stderr=subprocess.DEVNULL, check=False
        ).returncode
        != 0
    ):
        print("Needs root, and the right to mount.")
        sys.exit(SKIPPED)
    unittest.main()
