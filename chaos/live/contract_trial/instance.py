"""instance.py RUNTIME_DIR SERVICE HOLD_S TAGS_JSON: offers one instance, as section 6 of LOCAL_API.md says.

It uses no client library, because hundreds of these programs run at once.
"""

import json
import os
import signal
import socket
import sys
import time


def main(runtime_dir: str, service: str, hold_s: str, tags: str) -> None:
    instance = {"service": service, "number": 1}

    def ask(**request: object) -> bytes:
        link.sendall(json.dumps({**instance, **request}).encode() + b"\n")
        return link.recv(65536)

    def stop(*_: object) -> None:
        try:
            link.settimeout(1)
            ask(op="stop")
        finally:
            os._exit(0)

    signal.signal(signal.SIGTERM, stop)
    while True:
        with socket.socket(socket.AF_UNIX) as link:
            try:
                link.connect(f"{runtime_dir}/services.sock")
                reply = ask(op="serve", hold=int(hold_s), tags=json.loads(tags))
                instance["number"] = json.loads(reply)["number"]
                link.recv(1)
            except (OSError, ValueError, KeyError):
                pass  # The agent is away, or about to exit.
        time.sleep(0.1 + 0.9 * os.urandom(1)[0] / 255)


if __name__ == "__main__":
    main(*sys.argv[1:])
