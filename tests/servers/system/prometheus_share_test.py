"""With the recipe of HTTP_API.md, two real Prometheus servers leave no target unscraped for long when one restarts.

    prometheus_share_test.py MEMBERD MEMBERCTL

Only the port differs from the page. Needs Debian's prometheus.
"""

import collections
import contextlib
import http.server
import pathlib
import subprocess
import sys
import threading
import time
import unittest

from tests.support.agents import Node, agent_command, agent_folder, free_ports
from tests.support.instances import serve, start
from tests.support.page_steps import blocks
from tests.support.waits import wait_until

MEMBERD, MEMBERCTL = sys.argv.pop(1), sys.argv.pop(1)
TARGET_COUNT = 20
GAP_MAX_S = 25  # Without `refresh_interval`, a server asks for its targets once a minute.
scraped_at = collections.defaultdict(list)


class Target(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        scraped_at[self.server.server_port].append(time.monotonic())
        self.send_response(200)
        self.send_header("Content-Type", "text/plain; version=0.0.4")
        self.end_headers()

    def log_message(self, *_):
        pass


class PrometheusShare(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(agent_folder()))
        self.stack = self.enterContext(contextlib.ExitStack())
        recipe = next(block for block in blocks("reference/HTTP_API.md", "yaml") if "share=prometheus" in block)
        ports, self.nodes = free_ports(4), []
        for name, port, http_port in zip(("ash", "birch"), ports, ports[2:]):
            command = [*agent_command(MEMBERD, str(self.folder), name, port, ports[0]), "--http"]
            node = Node(name, f"{self.folder}/{name}", [*command, f"127.0.0.1:{http_port}"], MEMBERCTL)
            self.nodes.append(self.stack.enter_context(node))
            job = "- job_name: all\n  " + recipe.replace("7780", str(http_port))
            (self.folder / f"{name}.yml").write_text(f"global: {{scrape_interval: 2s}}\nscrape_configs:\n{job}")
        for _ in range(TARGET_COUNT):
            server = self.stack.enter_context(http.server.HTTPServer(("127.0.0.1", 0), Target))
            threading.Thread(target=server.serve_forever, daemon=True).start()
            serve(self.stack, self.nodes[0], "node", port=server.server_port, tags={"metrics": "/metrics"})

    def start_prometheus(self, node):
        port, path = free_ports(1)[0], self.folder / node.name
        command = ["prometheus", f"--config.file={path}.yml", f"--storage.tsdb.path={path}-tsdb"]
        run = node.ctl_command("run", "--service", f"prometheus:{port}", "--", *command)
        return start(self.stack, *run, f"--web.listen-address=127.0.0.1:{port}", stderr=subprocess.DEVNULL)

    def await_scrapes(self):
        began = time.monotonic()
        wait_until(
            lambda: sum(times[-1] > began for times in list(scraped_at.values())) == TARGET_COUNT,
            "each target is scraped",
            GAP_MAX_S,
            0.2,
        )

    def test_the_targets_of_a_server_that_stops_or_restarts_are_scraped_again_soon(self):
        _, birch = map(self.start_prometheus, self.nodes)
        self.await_scrapes()
        birch.terminate()
        birch.wait()
        self.await_scrapes()
        self.start_prometheus(self.nodes[1])
        for _ in range(2):
            time.sleep(8)
            self.await_scrapes()


if __name__ == "__main__":
    unittest.main()
