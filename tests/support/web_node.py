"""An agent and a web server that start and stop together, as by a reboot."""

import subprocess
import sys

from tests.support.agents import Node, agent_command

# Answers GET /SECONDS after this time.
SERVER = """
import http.server, sys, time
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        time.sleep(float(self.path[1:]))
        self.send_response(200)
        self.send_header("Content-Length", "2")
        self.end_headers()
        self.wfile.write(b"ok")
    def log_message(self, *_):
        pass
http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
"""


class NodeWithWebServer(Node):
    """`tools` are the paths of memberctl and memberd. `seed` is the port of another agent."""

    def __init__(self, tools, root, name, port, seed, web_port):
        memberctl, memberd = tools
        self.port, self.web_port = port, web_port
        super().__init__(
            name,
            f"{root}/{name}",
            [*agent_command(memberd, root, name, port, seed), "--data-dir", f"{root}/{name}-data"],
            memberctl,
        )

    def start(self, *commands, serves=True):
        """Starts the agent, its web server, and `memberctl run --service` with the words of each command."""
        self.start_agent()
        if serves:
            self.run(f"web:{self.web_port}", "--", sys.executable, "-c", SERVER, str(self.web_port))
        for command in commands:
            self.run(*command)

    def use_seed(self, other):
        """Applies from the next start."""
        self.command[self.command.index("--join") + 1] = f"127.0.0.1:{other.port}"

    def run(self, service, *words):
        self.run_under_agent("--service", service, *words, stdout=subprocess.PIPE)

    def stop(self):
        """Everything ends in the order of systemd. The runtime directory doesn't survive a reboot."""
        self.end_programs()
        self.agent.terminate()
        self.agent.communicate()
        subprocess.run(["rm", "-rf", self.runtime_dir], check=True)
