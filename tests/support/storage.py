"""An object storage with the API of S3, as far as memberctl uses it: signed requests that write only if nothing has
changed."""

import datetime
import email.utils
import hashlib
import hmac
import http.server
import threading
import time

KEY, SECRET, REGION = "memberd-test", "secret/of+test", "eu-test-1"
EMPTY = f"<?xml version='1.0'?><Error><Code>{{0}}</Code><Message>{{0}}</Message><Region>{REGION}</Region></Error>"


def signature(request, date, names, digest):
    """What the sender must have signed, by Amazon's "Signature Version 4"."""
    headers = "".join(f"{name}:{' '.join(request.headers.get(name, '').split())}\n" for name in names.split(";"))
    canonical = "\n".join([request.command, request.path, "", headers, names, digest])
    scope = f"{date[:8]}/{REGION}/s3/aws4_request"
    text = "\n".join(["AWS4-HMAC-SHA256", date, scope, hashlib.sha256(canonical.encode()).hexdigest()])
    key = f"AWS4{SECRET}".encode()
    for part in scope.split("/"):
        key = hmac.new(key, part.encode(), hashlib.sha256).digest()
    return hmac.new(key, text.encode(), hashlib.sha256).hexdigest()


class Storage:
    """Tests may read and change everything here at any time."""

    def __init__(self, port, bucket="bucket", address="127.0.0.1"):
        self.port, self.bucket, self.address, self.objects, self.lock = port, bucket, address, {}, threading.Lock()
        self.has_conditions = True
        self.clock_error_s = 0  # of everybody else, as it seems here
        self.requests = []  # "GET", "PUT", ...
        self.server = None
        self.start()

    def environment(self):
        """How a user says where it is."""
        return {
            "AWS_ACCESS_KEY_ID": KEY,
            "AWS_SECRET_ACCESS_KEY": SECRET,
            "AWS_REGION": REGION,
            "AWS_ENDPOINT_URL": f"http://{self.address}:{self.port}",
        }

    def start(self):
        storage = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def answer(self):
                storage.answer(self)

            do_GET = do_PUT = do_DELETE = answer

            def log_message(self, *_):
                pass

        http.server.ThreadingHTTPServer.allow_reuse_address = True
        self.server = http.server.ThreadingHTTPServer((self.address, self.port), Handler)
        self.server.daemon_threads = True
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def stop(self):
        """Nobody can connect any more."""
        if self.server is not None:
            self.server.shutdown()
            self.server.server_close()
            self.server = None

    def refusal(self, request, text):
        """The code of an error, or nothing."""
        fields = dict(
            part.strip().split("=", 1) for part in request.headers["Authorization"].partition(" ")[2].split(",")
        )
        date = request.headers["x-amz-date"]
        sent_at = datetime.datetime.strptime(date, "%Y%m%dT%H%M%SZ").replace(tzinfo=datetime.UTC).timestamp()
        if abs(time.time() + self.clock_error_s - sent_at) > 900:
            return "RequestTimeTooSkewed"
        if not fields["Credential"].startswith(f"{KEY}/"):
            return "InvalidAccessKeyId"
        digest = hashlib.sha256(text).hexdigest()
        if request.headers["x-amz-content-sha256"] != digest or fields["Signature"] != signature(
            request, date, fields["SignedHeaders"], digest
        ):
            return "SignatureDoesNotMatch"
        return "" if request.path.startswith(f"/{self.bucket}/") else "NoSuchBucket"

    def answer(self, request):
        try:
            self.serve(request)
        except ConnectionError:
            request.close_connection = True  # Whoever asked waits no more.

    def serve(self, request):
        text = request.rfile.read(int(request.headers.get("Content-Length", 0)))
        self.requests.append(request.command)
        if refusal := self.refusal(request, text):
            status, etag, text = 404 if refusal == "NoSuchBucket" else 403, "", EMPTY.format(refusal).encode()
        else:
            done = self.carry_out(request, text)
            if done is None:  # The sender never hears of it.
                request.close_connection = True
                return
            status, etag, text = done
        request.send_response_only(status)
        request.send_header("Date", email.utils.formatdate(time.time() + self.clock_error_s, usegmt=True))
        if etag:
            request.send_header("ETag", etag)
        request.send_header("Content-Length", str(len(text)))
        request.end_headers()
        request.wfile.write(text)

    def carry_out(self, request, text):
        """Returns status, ETag and text of the answer."""
        with self.lock:
            return self.change(request, text)

    def change(self, request, text):
        present = self.objects.get(request.path)
        etag = f'"{hashlib.md5(present).hexdigest()}"' if present is not None else ""
        if request.command == "GET":
            return (200, etag, present) if etag else (404, "", EMPTY.format("NoSuchKey").encode())
        if request.command == "DELETE":
            self.objects.pop(request.path, None)
            return 204, "", b""
        holds = request.headers.get("If-Match", etag) == etag and not (etag and request.headers.get("If-None-Match"))
        if self.has_conditions and not holds:
            return (
                (412, "", EMPTY.format("PreconditionFailed").encode())
                if etag
                else (404, "", EMPTY.format("NoSuchKey").encode())
            )
        self.objects[request.path] = text
        return 200, f'"{hashlib.md5(text).hexdigest()}"', b""
