"""Two stores with the same methods: a fake etcd, which needs no package, and a real one."""

import base64
import contextlib
import http.server
import json
import os
import pathlib
import re
import socket
import ssl
import subprocess
import tempfile
import threading
import time
import urllib.request

from tests.support.waits import wait_until


def encoded(text):
    return base64.b64encode(text.encode()).decode()


def is_in(key, request):
    first, end = (base64.b64decode(request.get(name, "")) for name in ("key", "range_end"))
    return first <= key < end if end else key == first


class FakeEtcd:
    """What memberctl uses of etcd's JSON gateway, with a login. Like the real one, it leaves out fields that are false,
    zero or empty, ignores those that it doesn't know, and sends errors in chunks with a trailer."""

    def __init__(self, port):
        self.port, self.login, self.tokens = port, ("ash", "secret"), set()
        self.password = tempfile.NamedTemporaryFile("w", prefix="memberd-password-")
        self.password.write(self.login[1])
        self.password.flush()
        os.chmod(self.password.name, 0o644)  # for tests with an ordinary user
        self.address = f"etcd://{self.login[0]}@127.0.0.1:{port}?password={self.password.name}"
        self.cluster_id = str(port)
        self.revision, self.entries, self.history = 1, {}, []  # history: the events of each change
        self.changed, self.server, self.is_full = threading.Condition(), None, False
        self.has_login, self.refusal = True, None  # refusal: the status and text of every answer
        # A login takes much of a processor, even if the client has gone away meanwhile.
        self.processor, self.login_takes_s, self.login_count = threading.Lock(), 0, 0
        self.write_takes_s = 0  # as with a slow disk. The write is applied even if the client has gone away
        self.read_takes_s = 0
        self.alarms = []  # their names. None: the user may not ask for them
        self.start()

    def start(self):
        self.server = FakeServer(("127.0.0.1", self.port), FakeGateway)
        self.server.store = self
        threading.Thread(target=self.server.serve_forever, args=(0.01,), daemon=True).start()

    def stop(self):
        """Keys are kept, logins are not."""
        server, self.server = self.server, None
        server.close()
        self.tokens.clear()
        with self.changed:
            self.changed.notify_all()

    def close(self):
        if self.server:
            self.stop()

    def count_changes(self):
        return self.revision

    def put(self, key, value):
        self.transact({"success": [{"request_put": {"key": encoded(key), "value": encoded(value)}}]})

    def text(self, key):
        """The value of a key, also while the store is away."""
        return base64.b64decode(self.entries[key.encode()]["value"]).decode()

    def delete(self, prefix):
        self.transact(
            {"success": [{"request_delete_range": {"key": encoded(prefix), "range_end": encoded(prefix + "\x7f")}}]}
        )

    def log_in(self, request):
        """A token, or None if the login is wrong."""
        with self.processor:
            time.sleep(self.login_takes_s)
            self.login_count += 1
        if (request.get("name"), request.get("password")) != self.login:
            return None
        token = f"token.{time.monotonic_ns()}"
        self.tokens.add(token)
        return token

    def is_met(self, condition):
        field = {"CREATE": "create_revision", "MOD": "mod_revision"}[condition["target"]]
        entry = self.entries.get(base64.b64decode(condition["key"]), {})
        return int(entry.get(field, 0)) == int(condition.get(field, 0))

    def transact(self, request):
        with self.changed:
            succeeded = all(self.is_met(condition) for condition in request.get("compare", []))
            events, revision = [], str(self.revision + 1)
            responses = [
                self.operate(kind, body, revision, events)
                for operation in request.get("success" if succeeded else "failure", [])
                for kind, body in operation.items()
            ]
            if events:
                self.revision += 1
                self.history.append(events)
                self.changed.notify_all()
            return {
                "header": {"cluster_id": self.cluster_id, "revision": str(self.revision)},
                **({"succeeded": True} if succeeded else {}),
                "responses": responses,
            }

    def operate(self, kind, body, revision, events):
        answer = {"header": {"revision": revision}}
        if kind == "request_put":
            key = base64.b64decode(body["key"])
            old = self.entries.get(key, {"create_revision": revision, "version": "0"})
            entry = {**old, **body, "mod_revision": revision, "version": str(int(old["version"]) + 1)}
            self.entries[key] = {name: value for name, value in entry.items() if value}
            events.append({"kv": self.entries[key]})
        elif kind == "request_delete_range":
            for key in [key for key in self.entries if is_in(key, body)]:
                events.append({"type": "DELETE", "kv": {"key": self.entries.pop(key)["key"], "mod_revision": revision}})
        else:
            found = [entry for key, entry in sorted(self.entries.items()) if is_in(key, body)]
            answer.update({"kvs": found, "count": str(len(found))} if found else {})
        return {kind.replace("request", "response"): answer}


class FakeServer(http.server.ThreadingHTTPServer):
    def __init__(self, *arguments):
        self.connections = []
        super().__init__(*arguments)

    def process_request(self, request, client_address):
        self.connections.append(request)
        super().process_request(request, client_address)

    def close(self):
        self.shutdown()
        self.socket.close()
        for connection in self.connections:
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def handle_error(self, request, client_address):
        """The client has gone away."""


class FakeGateway(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    wbufsize = -1

    def log_message(self, *_):  # pylint: disable=arguments-differ
        pass

    def do_POST(self):  # pylint: disable=invalid-name
        store = self.server.store
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        is_known = self.headers["Authorization"] in store.tokens or not store.has_login
        if store.refusal:
            self.answer(store.refusal[1], store.refusal[0])
        elif self.path == "/v3/auth/authenticate" and not store.has_login:
            self.fail(400, "authentication is not enabled")
        elif self.path == "/v3/auth/authenticate":
            token = store.log_in(request)
            self.answer({"token": token}) if token else self.fail(
                400, "authentication failed, invalid user ID or password"
            )
        elif self.path == "/v3/watch":
            self.watch(store, request["create_request"], is_known)
        elif self.path == "/v3/kv/range" and is_known:  # memberd asks this only to see whether etcd answers.
            time.sleep(store.read_takes_s)
            self.answer({"header": {}})
        elif self.path == "/v3/maintenance/status" and is_known:  # Before 3.6.9, etcd wants no login for these two.
            self.answer({"header": {"cluster_id": store.cluster_id}, "version": "3.6.17"})
        elif self.path == "/v3/maintenance/alarm" and is_known and store.alarms is None:
            self.fail(403, "permission denied")
        elif self.path == "/v3/maintenance/alarm" and is_known:
            alarms = [{"memberID": "1", "alarm": name} for name in store.alarms]
            self.answer({"header": {}, **({"alarms": alarms} if alarms else {})})
        elif self.path == "/v3/kv/txn" and is_known:
            writes = any("request_put" in operation for operation in request.get("success", []))
            time.sleep(store.write_takes_s if writes else store.read_takes_s)
            self.fail(429, "mvcc: database space exceeded") if writes and store.is_full else self.answer(
                store.transact(request)
            )
        else:
            self.fail(*((401, "invalid auth token") if not is_known else (404, "not found")))

    def answer(self, document, status=200):
        body = (document if isinstance(document, str) else json.dumps(document)).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def fail(self, status, problem):
        self.begin_chunks(status)
        self.chunk({"error": "etcdserver: " + problem})
        self.wfile.write(b"0\r\nGrpc-Trailer-Content-Type: application/grpc\r\n\r\n")

    def begin_chunks(self, status):
        self.send_response(status)
        self.send_header("Transfer-Encoding", "chunked")
        self.end_headers()

    def chunk(self, document):
        body = json.dumps(document).encode() + b"\n"
        self.wfile.write(b"%x\r\n%s\r\n" % (len(body), body))
        self.wfile.flush()

    def watch(self, store, request, is_known):
        seen = len(store.history)
        self.begin_chunks(200)
        self.chunk({"result": {"created": True, **({} if is_known else {"canceled": True})}})
        while is_known and store.server is self.server:
            with store.changed:
                store.changed.wait_for(lambda: len(store.history) > seen or store.server is not self.server)
                news, seen = store.history[seen:], len(store.history)
            for events in news:
                chosen = [event for event in events if is_in(base64.b64decode(event["kv"]["key"]), request)]
                if chosen:
                    self.chunk({"result": {"events": chosen}})


class RealEtcd:
    """One server, with TLS and a login, so that all tests use them. It needs no fsync, because its files are not
    kept."""

    USER, PASSWORD = "ash", "secret: @/?"
    CHEAPEST_LOGIN = 4  # bcrypt's lowest cost

    def __init__(self, port, peer_port, bcrypt_cost=CHEAPEST_LOGIN):
        self.bcrypt_cost = bcrypt_cost
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="memberd-etcd-"))
        self.client, self.peer = f"https://127.0.0.1:{port}", f"http://127.0.0.1:{peer_port}"
        password = str(self.folder / "password")
        pathlib.Path(password).write_text(self.PASSWORD + "\n", encoding="utf-8")
        signs = "basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign"  # Python refuses it without both.
        self.authority = self.certify("root", "/CN=root", signs)
        between = self.certify("between", "/CN=between", signs, "root")
        # The clients trust the authority in between, and the server only the root.
        self.certificate = self.certify("both", "/O=memberd", "subjectAltName=IP:127.0.0.1", "between")
        self.key = str(self.folder / "both.key")
        self.address = f"etcd://{self.USER}@127.0.0.1:{port}?ca={between}&cert={self.certificate}&key={self.key}&password={password}"
        self.folder.chmod(0o755)  # for tests with an ordinary user
        self.process, self.login = None, []
        self.start()
        for words in (
            "user add root:root",
            "user grant-role root root",
            "role add memberd",
            "role grant-permission --prefix memberd readwrite memberd/failover/",
        ):
            self.ask(*words.split())
        self.ask("user", "add", f"{self.USER}:{self.PASSWORD}")
        self.ask("user", "grant-role", self.USER, "memberd")
        self.ask("auth", "enable")
        self.login = ["--user", "root:root"]

    def certify(self, name, subject, extension, issuer=None):
        """Makes a key, and a file with its certificate and those between it and the root. Returns the path of the
        file."""
        key, request, certificate = (str(self.folder / f"{name}.{kind}") for kind in ("key", "request", "pem"))
        extensions = self.folder / "extensions"
        extensions.write_text(extension, encoding="utf-8")
        signer = (
            ["-CA", f"{self.folder}/{issuer}.pem", "-CAkey", f"{self.folder}/{issuer}.key", "-CAcreateserial"]
            if issuer
            else ["-signkey", key]
        )
        for words in (
            [
                "req",
                "-newkey",
                "ec",
                "-pkeyopt",
                "ec_paramgen_curve:prime256v1",
                "-nodes",
                "-subj",
                subject,
                "-keyout",
                key,
                "-out",
                request,
            ],
            ["x509", "-req", "-in", request, *signer, "-days", "2", "-extfile", extensions, "-out", certificate],
        ):
            subprocess.run(["openssl", *words], check=True, capture_output=True)
        os.chmod(key, 0o644)  # for tests with an ordinary user
        if issuer not in (None, "root"):
            with open(certificate, "a", encoding="utf-8") as chain:
                chain.write(pathlib.Path(self.folder, f"{issuer}.pem").read_text(encoding="utf-8"))
        return certificate

    def start(self):
        self.process = subprocess.Popen(
            [
                "etcd",
                "--data-dir",
                self.folder / "data",
                "--listen-client-urls",
                self.client,
                "--advertise-client-urls",
                self.client,
                "--listen-peer-urls",
                self.peer,
                "--initial-advertise-peer-urls",
                self.peer,
                "--initial-cluster",
                f"default={self.peer}",
                "--cert-file",
                self.certificate,
                "--key-file",
                self.key,
                "--trusted-ca-file",
                self.authority,
                "--client-cert-auth",
                "--unsafe-no-fsync",
                "--bcrypt-cost",
                str(self.bcrypt_cost),
            ],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        self.ask("get", "x")

    def stop(self):
        self.process.kill()
        self.process.wait()

    def close(self):
        self.stop()
        subprocess.run(["rm", "-rf", self.folder], check=True)

    def count_changes(self):
        return json.loads(self.ask("get", "x", "--write-out", "json"))["header"]["revision"]

    @property
    def login_count(self):
        """Since its start."""
        context = ssl.create_default_context(cafile=self.authority)
        context.load_cert_chain(self.certificate, self.key)
        with urllib.request.urlopen(self.client + "/metrics", context=context) as metrics:
            found = re.search(
                r'grpc_server_handled_total{grpc_code="OK",grpc_method="Authenticate".*} (\d+)', metrics.read().decode()
            )
        return int(found[1]) if found else 0

    def put(self, key, value):
        self.ask("put", key, value)

    def text(self, key):
        return self.ask("get", "--print-value-only", key).removesuffix("\n")

    def delete(self, prefix):
        self.ask("del", "--prefix", prefix)

    def ask(self, *words):
        """Tries again until the server is ready."""
        command = [
            "etcdctl",
            "--endpoints",
            self.client,
            "--cacert",
            self.authority,
            "--cert",
            self.certificate,
            "--key",
            self.key,
            *self.login,
            *words,
        ]

        def attempt():
            return subprocess.run(
                command, env={**os.environ, "ETCDCTL_API": "3"}, capture_output=True, text=True, check=False
            )

        return wait_until(
            lambda: (done := attempt()).returncode == 0 and done, lambda: attempt().stderr, 120, pause_s=0.1
        ).stdout
