"""The files that a lease store's address names, as root reads them.

    store_files_test.py MEMBERCTL

Needs root and the Debian packages etcd-server, etcd-client and openssl.
"""

import os
import pathlib
import shutil
import sys
import threading
import time
import urllib.parse

from tests.support.ports import free_port
from tests.support.run_case import StoreCase, run_tests, wait_until

SKIPPED = 77
ANOTHER_USER = 65534
REFUSAL = "root follows a symbolic link there only if the link belongs to root"


class StoreFiles(StoreCase):
    def setUp(self):
        super().setUp()
        self.files = dict(urllib.parse.parse_qsl(self.etcd.address.partition("?")[2]))

    def link(self, target, owner):
        """Replaces the file `link` at once, and returns its path."""
        draft = self.path("draft")
        draft.symlink_to(target)
        os.lchown(draft, owner, owner)
        return str(draft.rename(self.path("link")))

    def address_with(self, name, path):
        files = {**self.files, name: path}
        return self.etcd.address.partition("?")[0] + "?" + "&".join(map("=".join, files.items()))

    def lock_in(self, address):
        return self.run_to_end("lock", "job", "--store", address, "--wait", "0s", "--", "true")

    def test_root_follows_only_its_own_links_to_the_files_of_an_etcd(self):
        self.free_slot("job")
        for name, target in self.files.items():
            with self.subTest(name):
                code, _, said = self.lock_in(self.address_with(name, self.link(target, 0)))
                self.assertEqual(code, 0, said)
                code, _, said = self.lock_in(self.address_with(name, self.link(target, ANOTHER_USER)))
                self.assertNotEqual(code, 0)
                self.assertIn(REFUSAL, said)

    def test_root_follows_only_its_own_links_to_the_files_of_a_bucket(self):
        keys = self.path("keys")
        keys.write_text("aws_access_key_id = a\naws_secret_access_key = b\nno_proxy = *\n")
        files = {"keys": keys, "ca": self.files["ca"]}
        for name, target in files.items():
            with self.subTest(name):
                words = [f"{key}={path}" for key, path in {**files, name: self.link(target, ANOTHER_USER)}.items()]
                address = "&".join([f"s3://bucket?endpoint=https://127.0.0.1:{free_port()}", *words])
                self.assertIn(REFUSAL, self.lock_in(address)[2])

    def test_each_new_connection_has_the_present_certificate_and_an_open_one_needs_none(self):
        """The file has the key too, as that of the cluster's own store."""

        def renew():
            certificate = pathlib.Path(self.etcd.certify("client", "/O=client", "keyUsage=digitalSignature", "between"))
            self.path("draft").write_text(certificate.read_text() + certificate.with_suffix(".key").read_text())
            return self.path("draft").rename(self.path("link"))

        def renews_its_lease():
            before = self.etcd.count_changes()
            time.sleep(1.5)
            return self.etcd.count_changes() >= before + 2

        del self.files["key"]
        self.free_slot("db")
        original = shutil.copy(renew(), self.path("original"))
        process, log = self.serve("db", "--store", self.address_with("cert", str(self.path("link"))))
        said = []
        threading.Thread(target=lambda: [said.append(line) for line in process.stderr], daemon=True).start()
        wait_until(log.exists, "it runs")

        self.link(original, ANOTHER_USER)
        wait_until(renews_its_lease, "the open connection goes on", limit_s=10)

        self.etcd.stop()
        self.etcd.start()
        wait_until(lambda: REFUSAL in "".join(said), lambda: f"it refuses the link: {said}", limit_s=20)
        self.assertFalse(renews_its_lease())

        renew()
        wait_until(renews_its_lease, lambda: f"it connects with the new certificate: {said}")


if __name__ == "__main__":
    if os.geteuid() != 0 or not all(map(shutil.which, ("etcd", "etcdctl", "openssl"))):
        print("Needs root, etcd, etcdctl and openssl")
        sys.exit(SKIPPED)
    run_tests(StoreFiles)
