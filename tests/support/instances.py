"""Instances of a service in processes of their own, and the owners that memberctl names for keys."""

import json
import subprocess
import sys

# Answers each request with its name.
SERVER = """
import http.server, json, socket, sys
class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version, wbufsize = "HTTP/1.1", -1
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Length", str(len(name.encode())))
        self.end_headers()
        self.wfile.write(name.encode())
    def log_message(self, *_):
        pass
server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
server.handle_error = lambda *_: None  # A proxy resets its idle connections.
agent = socket.socket(socket.AF_UNIX)
agent.connect(sys.argv[1] + "/services.sock")
agent.sendall(json.dumps({"op": "serve", "port": server.server_port, **json.loads(sys.argv[2])}).encode() + b"\\n")
name = json.loads(agent.makefile().readline())["name"]
print(name, flush=True)
server.serve_forever()
"""


def start(stack, *command, **options):
    """Starts a process that is killed when the ExitStack ends."""
    process = stack.enter_context(subprocess.Popen(command, stdin=subprocess.DEVNULL, text=True, **options))
    stack.callback(process.kill)
    return process


def serve(stack, node, service, **request):
    """Returns the process of a new instance, with the attribute `name`. `request` has further fields of `serve`."""
    fields = json.dumps({"service": service, **request})
    process = start(stack, sys.executable, "-c", SERVER, node.runtime_dir, fields, stdout=subprocess.PIPE)
    process.name = process.stdout.readline().strip()
    assert process.name, f"the agent accepts {fields}"
    return process


def owners(node, service, keys):
    """The name of each key's owner, according to memberctl."""
    command = node.ctl_command("ring", "lookup", "--service", service, "--format", "json", "-")
    answer = subprocess.run(command, input="\n".join(keys), capture_output=True, text=True, timeout=120, check=True)
    return {entry["key"]: entry["owner"] for entry in json.loads(answer.stdout)}
