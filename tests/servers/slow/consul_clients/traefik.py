"""Runs Traefik with its provider for Consul's catalog, and prints where it would send the requests for a service.

traefik.py TRAEFIK PORT SERVICE CONSUL
"""

import json
import subprocess
import sys
import time
import urllib.error
import urllib.request

program, port, service, consul = sys.argv[1:]
options = (
    "--global.checkNewVersion=false",
    "--global.sendAnonymousUsage=false",
    f"--entryPoints.web.address=127.0.0.1:{port}",
    f"--entryPoints.traefik.address=127.0.0.2:{port}",
    "--api.insecure",
    "--providers.providersThrottleDuration=0",
    "--providers.consulCatalog.watch",
    f"--providers.consulCatalog.endpoint.address={consul}",
)
traefik = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", program, *options], stdout=sys.stderr)
printed = None
while traefik.poll() is None:
    time.sleep(0.02)
    try:
        with urllib.request.urlopen(f"http://127.0.0.2:{port}/api/rawdata", timeout=30) as answer:
            configuration = json.load(answer)
    except urllib.error.URLError:  # Traefik is still starting.
        continue
    balancer = configuration["services"].get(f"{service}@consulcatalog", {}).get("loadBalancer", {})
    servers = sorted(server["url"].removeprefix("http://") for server in balancer.get("servers", []))
    rules = sorted(router["rule"] for router in configuration["routers"].values() if router["status"] == "enabled")
    lines = [" ".join(["ready:", *servers]), *(f"rule: {rule}" for rule in rules)]
    if lines != printed:
        print(*lines, sep="\n", flush=True)
        printed = lines
