"""Registers services with Debian's python3-consul2, and expects that Consul's API shows how they are."""

import socket
import sys
import time

import consul

host, port = sys.argv[1].split(":")
client = consul.Consul(host=host, port=int(port))


def expect_states(service, *wanted):
    deadline = time.monotonic() + 30
    while True:
        states = [entry["Checks"][1]["Status"] for entry in client.health.service(service)[1]]
        if states == list(wanted):
            return
        if time.monotonic() > deadline:
            sys.exit(f"FAILED: {service} is {states} instead of {wanted}")
        time.sleep(0.1)


listener = socket.create_server(("127.0.0.1", 0))
own = listener.getsockname()[1]
client.agent.service.register(
    "db", service_id="db/main", port=own, tags=["v2"], check=consul.Check.tcp("127.0.0.1", own, "200ms")
)
expect_states("db", "passing")
assert client.agent.services()["db/main"]["Tags"] == ["v2"], client.agent.services()
listener.close()
expect_states("db", "critical")

listener = socket.create_server(("127.0.0.1", own))
expect_states("db", "passing")
client.agent.service.maintenance("db/main", "true", "deploy")
expect_states("db", "critical")
client.agent.service.maintenance("db/main", "false")
expect_states("db", "passing")

client.agent.service.register("job", check=consul.Check.ttl("3s"))
expect_states("job", "critical")
client.agent.check.ttl_pass("service:job")
expect_states("job", "passing")
expect_states("job", "critical")  # It hasn't reported for 3 s.

client.agent.service.deregister("db/main")
expect_states("db")
print("registered")
