"""The tar file on a machine that isn't a Debian, in a cluster of two machines with the Debian package.

    tar_file_test.py BUILD_DIR

elm stands for RHEL: it lacks memberd's libraries and Debian's tools, and has etcd and the certificate authorities
elsewhere. Needs root, systemd-container, etcd and patchelf.
"""

import http.server
import pathlib
import re
import shutil
import ssl
import sys
import tempfile
import threading
import unittest

from tests.support import SOURCES
from tests.support.commands import must
from tests.support.machines import BRIDGE, NETWORK, Machines, enter_own_world, until
from tests.support.packages import pack
from tests.support.page_steps import blocks
from tests.support.scenario import run_scenarios

PATIENCE_S = 120
SERVER = f"{NETWORK}.100"
INSTALL = "/srv/memberd/install"
# systemd and the shell's tools need the other libraries themselves. The first step shows that memberd loads none.
LIBRARIES = "zmq", "event", "curl", "sodium", "pgm", "norm", "xxhash", "hiredis", "nghttp2", "fmt", "spdlog"
OF_DEBIAN = "usr/bin/apt*", "usr/bin/dpkg*", "usr/bin/deb-systemd-*", "usr/sbin/adduser", "usr/sbin/addgroup"
# Kills the installer between the renames of memberctl and memberd.
KILLING_MV = '#!/bin/sh\n[ "$3" = /opt/memberd/bin/memberd ] || exec /bin/mv "$@"\nkill -KILL $PPID\n'
NEWEST_OF_RHEL_9 = {"GLIBC": (2, 34), "GLIBCXX": (3, 4, 29), "CXXABI": (1, 3, 13), "GCC": (11, 0)}


class Web(http.server.BaseHTTPRequestHandler):
    """Is healthy, and refuses all requests for a bucket."""

    def do_GET(self):
        self.send_response(200 if self.path == "/health" else 403)
        self.send_header("Content-Length", "0")
        self.end_headers()

    do_PUT = do_GET

    def log_message(self, *_):
        self.server.paths.append(self.path)


def serve_https(certificate, key):
    names = "-subj", "/CN=web", "-addext", f"subjectAltName=IP:{SERVER}"
    must("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-keyout", key, "-out", certificate, *names)
    must("ip", "address", "add", f"{SERVER}/24", "dev", BRIDGE)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    server = http.server.ThreadingHTTPServer((SERVER, 443), Web)
    server.socket, server.paths = context.wrap_socket(server.socket, server_side=True), []
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server


def make_foreign(root):
    must("chroot", root, "userdel", "memberd")
    for pattern in *OF_DEBIAN, *(f"usr/lib/*-linux-gnu/lib{name}*" for name in LIBRARIES):
        for path in root.glob(pattern):
            path.unlink()
    for name in "etcd", "etcdctl":
        (root / "usr/bin" / name).rename(root / "srv" / name)
    shutil.rmtree(root / "etc/ssl")
    (root / "etc/pki/tls/certs").mkdir(parents=True)


def shell(machine, commands):
    return machine.run("env", "-i", "PATH=/usr/local/bin:/usr/sbin:/usr/bin", "sh", "-ec", commands)


class TarFile(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="memberd-test-")))
        cls.archive = must("flock", BUILD, SOURCES / "cli/packaging/tar_file", BUILD, cls.folder, "--level=0").strip()
        cheap = "-D", "CPACK_DEBIAN_COMPRESSION_TYPE=none", "-D", "CPACK_DEBIAN_MEMBERD_PACKAGE_SHLIBDEPS=OFF"
        (package,) = pack(BUILD, cls.folder, ["memberd"], cheap)
        testbed = Machines(None, ["ash", "birch", "elm"])
        cls.ash, cls.birch, cls.elm = testbed.all
        make_foreign(cls.elm.root)
        cls.web = serve_https(cls.elm.root / "etc/pki/tls/certs/ca-bundle.crt", cls.folder / "key")
        for machine in cls.ash, cls.birch:
            shutil.copy(package, machine.root / "srv/memberd.deb")
        for machine in cls.birch, cls.elm:
            must("tar", "-xf", cls.archive, "-C", machine.root / "srv")
        for machine in cls.ash, cls.elm:
            (machine.root / "lib/systemd/system/job.service").write_text("[Service]\nExecStart=sleep infinity\n")
        cls.enterClassContext(testbed)

    def do(self, commands, machine=None):
        code, said = shell(machine or self.elm, commands)
        self.assertEqual(code, 0, f"{commands}:\n{said}")
        return said

    def expect_refusal(self, commands, words, machine=None):
        code, said = shell(machine or self.elm, commands)
        self.assertEqual(code, 1, said)
        self.assertIn(words, " ".join(said.split()))

    def expect_output(self, commands, pattern, machine=None):
        def output():
            return shell(machine or self.ash, commands)[1]

        def explain():
            return f"{pattern} in\n{output()}{self.elm.log('memberd')}{self.elm.log('memberd-unit@job')}"

        until(lambda: re.search(pattern, output()), explain, PATIENCE_S, pause_s=1)

    def installed_files(self):
        folders = " ".join(f"/usr/local/{name}" for name in ("bin", "lib/systemd", "share/man", "share/bash-*"))
        found = shell(
            self.elm, f"find /opt/memberd /usr/bin {folders} -path '*member*' ! -type d -printf '%p %i\n' 2>&-"
        )
        return sorted(found[1].splitlines())

    def pid_of(self, unit):
        return int(self.do(f"systemctl show --value --property=MainPID {unit}"))

    def key_moves(self):
        return self.do("memberctl --format json events --since 1h --type ring", self.ash)

    def make_next_version(self, changes):
        """In /srv/next, whose files are hard links."""
        self.do(f"""rm -rf /srv/next; cp -al /srv/memberd /srv/next; cd /srv/next; rm share/memberd/SHA256SUMS
            {changes}; find * -type f | sort | xargs sha256sum >../sums; mv ../sums share/memberd/SHA256SUMS""")

    def step_the_programs_need_only_what_rhel_9_has(self):
        loaded = self.do("cd /srv/memberd/bin; ldd memberd memberctl memberd-driver-redis")
        outside = set(re.findall(r"lib(\S+)\.so\S* => (?!/srv/memberd/)", loaded))
        self.assertEqual(outside - {"dl", "m", "pthread", "resolv"}, {"c", "gcc_s", "stdc++"})
        top = self.elm.root / "srv/memberd"
        files = [path for path in top.rglob("*") if path.is_file() and path.read_bytes().startswith(b"\x7fELF")]
        self.assertIn(top / "bin/memberd-driver-redis", files)
        self.assertIn(top / "bin/memberctl-job", files)
        needs = set(re.findall(r"Name: (GLIBC|GLIBCXX|CXXABI|GCC)_(\S+)", must("readelf", "--version-info", *files)))
        self.assertIn(("GLIBC", "2.34"), needs)
        for family, number in needs:
            self.assertLessEqual(tuple(map(int, number.split("."))), NEWEST_OF_RHEL_9[family], family)

    def step_each_library_has_its_notice(self):
        top = self.elm.root / "srv/memberd"
        notices = top / "share/doc/memberd/third-party"
        for name in "libhiredis-dev", *(path.name for path in top.glob("lib/memberd/*")):
            (line,) = [line for line in (notices / "README").read_text().splitlines() if name in line]
            self.assertTrue((notices / line.split()[0] / "copyright").read_bytes())

    def step_the_unpacked_programs_run_without_root(self):
        as_nobody = "setpriv --reuid nobody --regid nogroup --clear-groups"
        said = self.do(f"""cd /srv/memberd
            {as_nobody} bin/memberd --name trial --runtime-dir /tmp/trial >/tmp/log 2>&1 &
            until {as_nobody} bin/memberctl --runtime-dir /tmp/trial members; do kill -0 $!; sleep 1; done
            kill $!; wait $!""")
        self.assertRegex(said, "trial .*alive")
        self.expect_refusal(f"{as_nobody} {INSTALL}", "needs root")

    def step_a_go_program_gets_its_agent_as_the_guide_says(self):
        (commands,) = (text for text in blocks("GO.md", "sh") if "--generate-key" in text)
        packages = self.folder / "memberd/build/packages"
        packages.mkdir(parents=True)
        (packages / pathlib.Path(self.archive).name).symlink_to(self.archive)
        (self.folder / "myprogram").mkdir()
        must("sh", "-ec", commands.partition("for port")[0], cwd=self.folder / "myprogram")
        self.assertTrue(list(self.folder.glob("myprogram/keys/*")))

    def step_the_tar_file_and_the_package_refuse_each_other(self):
        # birch unpacks it in place, as the image of CONTAINERS.md does.
        target, path = re.match(r"ADD \S+ (\S+)\nENV (\S+)", blocks("CONTAINERS.md", "dockerfile")[0]).groups()
        must("tar", "-xf", self.archive, "-C", f"{self.birch.root}{target}")
        self.do(f"{path} memberd --version", self.birch)
        self.do("chown -R nobody /opt/memberd; chmod -R go= /opt/memberd; /opt/memberd/install", self.birch)
        self.assertEqual(self.do("find /opt/memberd ! -user root -o ! -perm -o+r", self.birch), "")
        self.expect_refusal("dpkg --install /srv/memberd.deb", "/opt/memberd/uninstall", self.birch)
        self.do("/usr/bin/memberctl --version; /opt/memberd/uninstall", self.birch)
        # The uninstall of 0.10.0 may have left such a link. The package replaces it.
        self.do("ln -s /opt/memberd/bin/memberctl /usr/bin", self.birch)
        for machine in self.ash, self.birch:
            self.do("dpkg --install --no-triggers /srv/memberd.deb", machine)
        self.expect_refusal(INSTALL, "the Debian package memberd is installed", self.birch)
        self.assertFalse((self.birch.root / "opt/memberd").exists())
        self.assertFalse((self.birch.root / "usr/bin/memberctl").is_symlink())

    def step_a_refused_installation_leaves_no_file(self):
        self.expect_refusal(f"echo other >/usr/local/bin/memberctl; {INSTALL}", "belongs to another installation")
        self.assertEqual(self.do("cat /usr/local/bin/memberctl; rm /usr/local/bin/memberctl"), "other\n")
        self.assertEqual(self.installed_files(), [])

    def step_it_refuses_folders_from_which_the_agent_could_not_start(self):
        for change, words in (
            ("mount --bind -o noexec /srv /srv", "mounted with noexec"),
            ("chmod 700 /opt", "the user memberd can't enter /opt/memberd"),
            ("mkdir /home/big; ln -s /home/big /opt/memberd", "use a bind mount"),
        ):
            empty_folders = "mount -t tmpfs none /opt; mount -t tmpfs none /home"
            self.expect_refusal(f"unshare --mount sh -ec '{empty_folders}; {change}; sh {INSTALL}'", words)

    def step_setup_uses_the_invitation_only_when_the_machine_has_all_it_needs(self):
        def invite():
            return re.search("memberctl setup --join .*", self.do("memberctl invite", self.ash))[0]

        self.do("memberctl setup --cluster prod --store", self.ash)
        self.do(invite(), self.birch)
        join = invite()
        self.expect_refusal(f"/srv/memberd/bin/{join}", "memberd.service isn't installed")
        self.make_next_version("rm bin/memberd")
        self.expect_refusal(f"/srv/next/bin/{join}", "needs the program memberd")
        self.do(INSTALL)
        self.expect_refusal(f"systemctl mask memberd; {join}", "memberd.service is masked")
        self.expect_refusal(f"systemctl unmask memberd; userdel memberd; {join}", "needs the user memberd")
        self.do(f"umask 077; {INSTALL}")
        self.expect_refusal(f"{join} --store", "etcd 3.4 or later")
        self.assertFalse((self.elm.root / "etc/memberd/keys").exists())

        said = self.do(f"mv /srv/etcd* /usr/local/bin; {join} --store")
        self.assertIn('elm is in the cluster "prod" with 2 others', said)
        self.assertEqual(self.do(f"readlink /proc/{self.pid_of('memberd-store')}/exe"), "/usr/local/bin/etcd\n")
        self.assertNotIn("not found", self.elm.log("memberd-store"))

    def step_the_documents_and_the_other_programs_are_installed(self):
        self.do("""memberd-chaos --help; cd /usr/local/share; ls -L man/man1/memberctl.1 bash-completion/*/memberctl
            cd /opt/memberd/share; ls doc/memberd/INSTALL.md doc/memberd/examples/chat.py
            ls memberd/examples/haproxy-ring""")

    def step_cron_and_sudo_find_the_programs(self):
        self.do("PATH=/usr/bin:/bin; memberctl members; memberd --version; memberd-chaos --help")

    def step_a_health_check_and_s3_trust_the_authorities_of_the_system(self):
        text = f'service = "web"\ncheck = {{http = "https://{SERVER}/health"}}\n'
        (self.elm.root / "etc/memberd/services/web.toml").write_text(text)
        self.do("systemctl reload memberd")
        self.expect_output("memberctl services web", "elm/web/1 .*ready")
        self.assertIn("/health", self.web.paths)
        access = f"AWS_ACCESS_KEY_ID=a AWS_SECRET_ACCESS_KEY=b AWS_REGION=c AWS_ENDPOINT_URL=https://{SERVER}"
        said = shell(self.elm, f"{access} MEMBERD_STORE=s3://bucket/office memberctl store")[1]
        self.assertIn("/bucket/office", " ".join(self.web.paths), said)

    def step_it_takes_over_a_unit(self):
        for machine, state in (self.ash, "ash/job/.*ready"), (self.elm, "it runs on ash"):
            (machine.root / "etc/memberd/services/job.toml").write_text('service = "job"\nunit = "job"\nactive = 1\n')
            self.do("systemctl reload memberd", machine)
            self.expect_output("memberctl services job", state, machine)
        self.assertEqual(self.pid_of("job"), 0)
        self.do("memberctl move job --to elm", self.ash)
        self.expect_output("memberctl services job", "elm/job/.*ready")
        self.assertNotEqual(self.pid_of("job"), 0)

    def step_an_upgrade_that_fails_early_changes_nothing(self):
        before = self.installed_files(), self.pid_of("memberd")
        self.make_next_version("true")
        self.expect_refusal("rm /srv/next/lib/memberd/libzmq*; /srv/next/install", "incomplete or damaged")
        self.expect_refusal(f"trap '' XFSZ; ulimit -f 4000; {INSTALL}", "File too large")  # like a full disk
        self.expect_refusal(f"sed -i '1i wrong = 1' /etc/memberd/memberd.toml; {INSTALL}", "refuses the configuration")
        self.do("sed -i 1d /etc/memberd/memberd.toml")
        self.assertEqual((self.installed_files(), self.pid_of("memberd")), before)

    def step_an_upgrade_whose_agent_does_not_start_is_rolled_back(self):
        before = self.installed_files(), self.key_moves(), self.pid_of("job")
        self.make_next_version("touch bin/member-new; sed -i '/^ExecStart=/s/$/ --wrong/' lib/*/*/memberd.service")
        self.expect_refusal("/srv/next/install", "the new agent doesn't start")
        self.do("systemctl is-active memberd; memberctl ping ash")
        self.assertEqual((self.installed_files(), self.key_moves(), self.pid_of("job")), before)

    def step_an_upgrade_moves_no_key_and_no_unit_even_after_a_killed_attempt(self):
        before = self.key_moves(), self.pid_of("job"), self.pid_of("memberd-store")
        self.assertIn("elm", before[0])
        self.make_next_version("mv share/man/man8/memberd.8 share/man/man8/memberd-next.8")
        files = self.installed_files()
        (self.elm.root / "opt/memberd/bin/mv").write_text(KILLING_MV)
        self.do("""chmod +x /opt/memberd/bin/mv; /srv/next/install || rm /opt/memberd/bin/mv
            ls /opt/memberd/bin/memberd.memberd-new; memberd --version; memberctl members""")
        self.expect_refusal("trap '' XFSZ; ulimit -f 4000; /srv/next/install", "as they were before")
        self.assertEqual(self.installed_files(), files)
        self.do("touch /opt/memberd/bin/memberd-driver-own; /srv/next/install; rm -r /srv/next")
        # The path of a replaced program would end with "(deleted)".
        self.assertEqual(self.do(f"readlink /proc/{self.pid_of('memberd')}/exe"), "/opt/memberd/bin/memberd\n")
        self.assertEqual(re.findall(r"man8/(\S+)", " ".join(self.installed_files())), ["memberd-next.8"] * 2)
        self.do("rm /opt/memberd/bin/memberd-driver-own; sleep 5")  # longer than a death takes
        self.expect_output("memberctl services web", "elm/web/1 .*ready")
        self.assertEqual((self.key_moves(), self.pid_of("job"), self.pid_of("memberd-store")), before)

    def step_a_removal_gives_the_unit_back_and_keeps_keys_and_data(self):
        self.assertIn("systemctl unmask job.service; systemctl enable --now job", self.do("/opt/memberd/uninstall"))
        self.expect_output("memberctl services job", "ash/job/.*ready")
        self.expect_output("memberctl why elm", "left")
        self.assertNotRegex(self.do("ps -eo comm"), "member|etcd|sleep")
        self.assertEqual(self.installed_files(), [])
        self.expect_refusal("systemctl start job", "masked")

        self.do(INSTALL)
        self.expect_output("memberctl services job", "it runs on ash", self.elm)
        self.do("systemctl is-active memberd-store")
        self.assertEqual(self.pid_of("job"), 0)

    def step_a_failed_removal_can_be_repeated_and_spares_the_folders_of_the_operator(self):
        read_only = "mount --bind -o ro /usr/local /usr/local"
        self.expect_refusal(f"unshare --mount sh -ec '{read_only}; /opt/memberd/uninstall'", "make /usr/local writable")
        self.do("mkdir /opt/memberd/lost+found; /opt/memberd/uninstall")
        self.assertEqual(self.installed_files(), [])
        self.assertEqual(self.do("ls -A /opt/memberd"), "lost+found\n")

    def step_a_read_only_usr_bin_or_another_program_in_it_prevents_only_the_link(self):
        advice, cycle = "write /usr/local/bin/memberctl in crontabs", f"{INSTALL}; /opt/memberd/uninstall"
        self.assertIn(advice, self.do(f"unshare --mount sh -ec 'mount --bind -o ro /usr/bin /usr/bin; {cycle}'"))
        self.assertIn(advice, self.do(f"echo other >/usr/bin/memberctl; {cycle}"))
        self.assertEqual(self.do("cat /usr/bin/memberctl; rm /usr/bin/memberctl"), "other\n")
        self.assertEqual(self.installed_files(), [])


enter_own_world()
BUILD = pathlib.Path(sys.argv.pop(1)).resolve()
run_scenarios()
