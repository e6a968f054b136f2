"""Follows a service with Debian's python3-consul2, and prints its addresses."""

import sys

import consul

host, port = sys.argv[2].split(":")
client = consul.Consul(host=host, port=int(port))
index = None
while True:
    index, entries = client.health.service(sys.argv[1], index=index, wait="30s", passing=True)
    print(
        "ready:", *sorted(f"{entry['Service']['Address']}:{entry['Service']['Port']}" for entry in entries), flush=True
    )
