"""memberd-chaos begins only a safe trial, its cut stands for a lost machine, and its verdict is true.

    verdicts_test.py PROGRAMS [FUNCTION]

Needs root and nftables.
"""

import json
import os
import shlex
import signal
import subprocess
import sys
import time

from tests.chaos.system.local_cluster import (
    NODES,
    PROGRAMS,
    ROOT,
    begin,
    refused,
    rounds,
    run_trials,
    serve,
    start,
    start_three,
    states,
    tool,
    trial,
    victims,
)
from tests.chaos.system.trials import texts
from tests.support.agents import spawn_program
from tests.support.commands import must, run
from tests.support.etcd import FakeEtcd
from tests.support.machines import until
from tests.support.namespaces import NetworkNamespace

PATIENCE_S = 90
ECHO = """
import socket, sys
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind(("", int(sys.argv[1])))
listener = socket.create_server(server.getsockname())
print(flush=True)
while True: server.sendto(*server.recvfrom(9))
"""
ASK = """
import socket, sys
kind, host, port, own_port = sys.argv[1:]
kinds = {"tcp": (socket.SOCK_STREAM, 0), "udp": (socket.SOCK_DGRAM, 0), "ping": (socket.SOCK_RAW, 1)}
client = socket.socket(socket.AF_INET, *kinds[kind])
client.settimeout(3)
client.bind(("", int(own_port)))
client.connect((host, int(port)))
if kind != "tcp": client.send(bytes.fromhex("0800f7ff00000000")), client.recv(99)
"""
# Prints how many of 2000 datagrams arrive. A send fails if the machine's own firewall drops the datagram.
COUNT = """
import contextlib, socket, sys
server = socket.socket(type=socket.SOCK_DGRAM)
server.setsockopt(socket.SOL_SOCKET, 33, 1 << 23)  # SO_RCVBUFFORCE
server.bind(("", 9))
print(flush=True), input(), server.settimeout(1)
with contextlib.suppress(TimeoutError):
    for count in range(9999): server.recv(9)
print(count)
"""
SEND = """
import contextlib, socket, sys
client = socket.socket(type=socket.SOCK_DGRAM)
for _ in range(2000):
    with contextlib.suppress(PermissionError): client.sendto(b"x", (sys.argv[1], 9))
"""
# The call fails if the machine's own firewall drops the packet.
SEND_VRRP = "import socket; socket.socket(type=socket.SOCK_RAW, proto=112).sendto(b'x', ('10.9.0.1', 0))"


def listen(network, port):
    """On TCP and UDP."""
    assert spawn_program([*network.inside, sys.executable, "-Sc", ECHO, str(port)]).stdout.readline()


def answers(network, kind, host, port, own_port=0):
    return run(*network.inside, sys.executable, "-Sc", ASK, kind, host, port, own_port)[0] == 0


def share_lost(sender, receiver, host):
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    counter = subprocess.Popen([*receiver.inside, sys.executable, "-Sc", COUNT], text=True, **pipes)
    counter.stdout.readline()
    must(*sender.inside, sys.executable, "-Sc", SEND, host)
    return 1 - int(counter.communicate("\n")[0]) / 2000


def add_container(host):
    """At 172.17.0.2, as with `docker run -p 8080:80`."""
    host.ip("link add docker0 up type bridge"), host.ip("address add 172.17.0.1/24 dev docker0")
    container = NetworkNamespace()
    container.link("veth0", "eth0", "172.17.0.2", "docker0", at=host.inside)
    container.ip("route add default via 172.17.0.1")
    must(*host.inside, "sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward")
    chain = "add table ip nat; add chain ip nat in { type nat hook prerouting priority dstnat; }"
    must(*host.inside, "nft", f"{chain}; add rule ip nat in tcp dport 8080 dnat to 172.17.0.2:80")
    return container


def start_declaring(name, number, *options):
    """With a service file for web."""
    (ROOT / name / "services").mkdir(parents=True)
    (ROOT / name / "services/web.toml").write_text('service = "web"\ncheck = "true"\n')
    (ROOT / name / "memberd.toml").touch()
    node = start(name, number, f"--config={ROOT}/{name}/memberd.toml", *options)
    until(lambda: name in service_status("web").get("declared", []), f"{name} declares web", PATIENCE_S)
    return node


def service_status(service):
    return next((one for one in NODES[0].ask()["services"] if one["service"] == service), {})


def shut_down(node):
    node.stop_agent()
    NODES.remove(node)
    until(lambda: states(NODES[0]).count("alive") == len(NODES), f"{node.name} has left", PATIENCE_S)


def start_failover(service="web", *more):
    """birch holds the lease web, and cedar is its standby. The lease store is outside the cluster."""
    must("ip", "address", "add", "10.9.0.254/24", "dev", "lan")
    must("sh", "-c", "echo 1 >/proc/sys/net/ipv4/conf/lan/route_localnet")
    chain = "add table ip nat; add chain ip nat in { type nat hook prerouting priority dstnat; }"
    must("nft", f"{chain}; add rule ip nat in tcp dport 2379 dnat to 127.0.0.1")
    address = FakeEtcd(2379).address
    os.environ.update(MEMBERD_STORE=address, MEMBERCTL=str(PROGRAMS / "memberctl"))
    for node, role in zip(start_three()[1:], ("runs", "waits")):
        options = "--service", service, *more, "--active", "1", "--store", address.replace("127.0.0.1", "10.9.0.254")
        server = sys.executable, "-Sc", ECHO, "80"
        node.programs.append(spawn_program([*node.network.inside, *node.ctl_command("run", *options, "--", *server)]))
        until(lambda: service_status("web").get(role) == [node.name], f"{node.name} {role}", PATIENCE_S)
    until(lambda: "memberd-turns" in NODES[0].member("birch")["tags"], "birch announces its lease", PATIENCE_S)
    return NODES


def trial_an_absent_member_counts_as_down_unless_it_is_ephemeral():
    ash, _ = start_declaring("ash", 1), start("birch", 2)
    cedar, elm, fir = start_declaring("cedar", 3), start("elm", 4), start_declaring("fir", 5, "--ephemeral=1h")
    for node in elm, fir:
        must(*node.ctl_command("maintenance", "on"))
        until(lambda: ash.member(node.name)["health"] == "draining", "ash knows of the maintenance", PATIENCE_S)
    shut_down(fir)
    assert victims("--member birch") == ["birch"]

    shut_down(cedar)
    refused("freeze --member birch --for 1s", "absent already: cedar (")
    assert victims("--member birch --at-most 2") == ["birch"]
    shut_down(elm)
    refused("freeze --member birch --for 1s --at-most 2", "absent already: cedar and elm (")

    for name in "cedar", "elm":
        must(*ash.ctl_command("forget", name))
    until(lambda: run(*tool("kill --member birch --dry-run"))[0] == 0, "forgotten members don't count")


def trial_the_fault_lasts_until_more_members_are_dead_or_absent_than_allowed():
    start_declaring("ash", 1), start("birch", 2)
    cedar, elm = start("cedar", 3), start_declaring("elm", 4)
    process = begin("freeze --member birch --for 10m --at-most 2", "birch is frozen")
    cedar.agent.kill()
    assert any("cedar is dead" in said for said in process.stdout)
    elm.stop_agent()
    said = process.communicate(timeout=PATIENCE_S)[0]
    assert process.returncode == 1 and "cedar and elm are down too, which exceeds --at-most 2" in said, said


def trial_a_real_failure_does_not_hide_an_outage_beyond_the_limit():
    _, birch, cedar = start_three()
    serve(birch, "mail")
    process = begin("cut --member birch --for 10m --max-outage 5s", "mail is down")
    process.send_signal(signal.SIGSTOP)  # so that the tool sees both at once
    cedar.agent.kill()
    time.sleep(5)
    until(lambda: NODES[0].member("cedar")["state"] == "dead", "cedar is dead", PATIENCE_S)
    process.send_signal(signal.SIGCONT)
    said = process.stdout.read()
    assert process.wait() == 3 and "Didn't survive" in said and "repaired" in said, said


def trial_a_round_with_a_new_kind_of_warning_is_not_tried():
    ash, birch = start("ash", 1), start("birch", 2)
    serve(ash, "mail"), serve(birch, "mail")
    process = begin("freeze --member birch --for 100ms --every 0s --rounds 3 --json", "birch is frozen")
    process.send_signal(signal.SIGSTOP)  # so that the first round outlasts the change
    ash.end_programs()
    until(lambda: ash.states("mail") == {"birch": "ready"}, "only birch serves mail", PATIENCE_S)
    process.send_signal(signal.SIGCONT)

    *_, last, summary = (json.loads(line) for line in process.stdout if line.startswith("{"))
    assert process.wait() == 1 and (last["verdict"], last["timeline"]) == ("not_tried", []), last
    assert summary["rounds"] == {"done": 1, "not_tried": 2}, summary
    assert summary["text"].endswith("warning prevented 2 rounds: mail loses its last ready instance."), summary
    # The first plan now has that warning. And the rounds' own kills are too few for a crash loop.
    assert rounds("kill --member birch --down-for 100ms --every 0s --rounds 3")[-1]["rounds"] == {"done": 3}


def trial_a_cut_drops_udp_pings_and_published_ports_but_not_ssh_or_dhcp():
    ash, elm, fir = (
        node.network for node in (start("ash", 1), start("elm", 2, "--zone=east"), start("fir", 3, "--zone=east"))
    )
    listen(add_container(elm), 80), listen(elm, 53), listen(elm, 68), listen(elm, 2222)
    services = ("udp", "10.9.0.2", 53), ("tcp", "10.9.0.2", 8080), ("ping", "10.9.0.2", 0)
    assert all(answers(ash, *service) for service in services)

    process = begin("cut --zone east --for 10m", "fir is cut off", ["env", "SSH_CONNECTION=10.9.0.1 1 10.9.0.2 2222"])
    for service in services:
        assert not answers(ash, *service) and answers(fir, *service), service
    assert answers(ash, "tcp", "10.9.0.2", 2222) and answers(ash, "udp", "10.9.0.2", 68, own_port=67)
    assert answers(elm, "udp", "127.0.0.1", 53)

    process.terminate()
    assert "repaired" in process.communicate()[0] and all(answers(ash, *service) for service in services)


def trial_a_cut_drops_vrrp_and_a_containers_ssh_but_spares_ssh_behind_a_redirect():
    ash, birch = start("ash", 1).network, start("birch", 2).network
    listen(add_container(birch), 80), listen(birch, 80)  # Both stand for an sshd.
    must(*birch.inside, "nft", "add rule ip nat in tcp dport 2222 redirect to :80")

    def passing():
        sends_vrrp = run(*birch.inside, sys.executable, "-Sc", SEND_VRRP)[0] == 0
        return sends_vrrp, answers(ash, "tcp", "10.9.0.2", 8080), answers(ash, "tcp", "10.9.0.2", 2222)

    assert passing() == (True, True, True)
    session = ["env", "SSH_CONNECTION=10.9.0.1 1 10.9.0.2 80"]
    process = begin("cut --member birch --for 10m", "birch is cut off", session)
    assert passing() == (False, False, True)
    process.terminate()
    assert "repaired" in process.communicate()[0] and passing() == (True, True, True)


def trial_a_lossy_machine_drops_its_share_once_in_each_direction_and_is_not_counted_as_lost():
    ash, birch = start("ash", 1), start("birch", 2)
    container = add_container(birch.network)
    ash.network.ip("route add 172.17.0.0/24 via 10.9.0.2")
    ways = (
        (ash.network, birch.network, "10.9.0.2"),
        (birch.network, ash.network, "10.9.0.1"),
        (ash.network, container, "172.17.0.2"),
        (container, ash.network, "10.9.0.1"),
    )
    listen(container, 80), listen(birch.network, 2222)
    assert answers(ash.network, "udp", "172.17.0.2", 80)  # This also fills the ARP caches.

    process = begin("cut --member birch --loss 30% --for 10m", "birch loses 30 % of its packets")
    shares = [share_lost(*way) for way in ways]
    assert all(0.24 < share < 0.36 for share in shares), shares  # 6 standard deviations
    assert share_lost(birch.network, birch.network, "127.0.0.1") == 0
    process.terminate()
    assert "repaired" in process.communicate()[0] and share_lost(*ways[0]) == 0

    until(lambda: states(ash) == states(birch) == ["alive"] * 2, "both are alive", PATIENCE_S)
    serve(birch, "mail")
    result = trial("cut --member birch --loss 0.1% --for 1s --check true --check-timeout 1m")
    assert (result["verdict"], result["loss"], result["services_down_s"]) == ("survived", 0.001, {}), result

    session = ["env", "SSH_CONNECTION=10.9.0.1 1 10.9.0.2 2222"]
    process = begin("cut --member birch --loss 100% --for 10m", "birch loses", session)
    assert answers(ash.network, "tcp", "10.9.0.2", 2222) and share_lost(*ways[0]) == 1
    process.terminate(), process.communicate()


def trial_a_cut_spares_udp_if_ssh_uses_a_tunnel_and_says_so():
    ash, birch = start("ash", 1).network, start("birch", 2).network
    for words in "tuntap add vpn0 mode tun", "link set vpn0 up", "route add 10.8.0.0/24 dev vpn0":
        birch.ip(words)
    listen(birch, 53)
    check = shlex.join([*ash.inside, sys.executable, "-Sc", ASK, "udp", "10.9.0.2", "53", "0"])
    arguments = f"cut --member birch --check {shlex.quote(check)} --check-timeout 1m"

    os.environ["SSH_CONNECTION"] = "10.8.0.1 1 10.8.0.2 22"
    spared, text = trial(f"{arguments} --for 2s"), "the cut spares UDP on birch, because ssh uses the tunnel vpn0"
    assert spared["warnings"] == [text] and spared["text"] == f"Survived: the check never failed; {text}.", spared
    code, said = run(*tool(f"{arguments} --for 2s"))
    assert code == 1 and f"Warning: {text}.\nGo on? [y/N]" in said and "is cut off" not in said, said
    os.environ["SSH_CONNECTION"] = "10.9.0.1 1 10.9.0.2 22"
    assert "UDP" not in str(trial(f"{arguments} --for 1m", 3))


def trial_a_member_in_a_container_prevents_the_cut_of_its_host_but_not_the_reverse():
    ash, birch = start("ash", 1), start("birch", 2)
    ash.network.ip("route add 172.17.0.0/24 via 10.9.0.2")
    start("cedar", 2, "--join=10.9.0.1:7747", network=add_container(birch.network), host="172.17.0.{}")
    refused("cut --member birch --for 1s", "birch: its containers run cedar, which would be cut off too")
    assert trial("cut --member cedar --for 1s")["verdict"] == "done"


def trial_only_the_victims_own_missing_instance_makes_a_service_short():
    ash, birch, cedar = start_three()
    serve(ash, "web"), serve(birch, "web"), serve(cedar, "web")
    for retiring, options, is_short in (birch, "--max-outage 0s", False), (cedar, "", True):
        process = begin(f"freeze --member cedar --for 1s {options}", "cedar is frozen")
        process.send_signal(signal.SIGSTOP)  # so that the trial outlasts the change
        retiring.end_programs()
        until(lambda: ash.states("web").get(retiring.name) != "ready", "the instance has ended", PATIENCE_S)
        process.send_signal(signal.SIGCONT)
        said = process.stdout.read()
        assert process.wait() == 0 and ("web has fewer ready instances" in said) == is_short, said


def trial_a_service_of_another_member_is_down_if_it_fails_but_not_if_it_is_scaled_to_zero():
    ash, birch, _ = start_three()
    check = "--check", f"test ! -e {ROOT}/broken"
    birch.run_under_agent("--service", "shop", *check, "--", "sleep", "600")
    birch.run_under_agent("--service", "api", "--", "sh", "-c", f"until test -e {ROOT}/crash; do sleep 1; done; exit 1")
    until(lambda: ash.states("shop") == ash.states("api") == {"birch": "ready"}, "both are ready", PATIENCE_S)
    serve(ash, "batch")
    ends = ("batch", ash.end_programs, 0), ("shop", (ROOT / "broken").touch, 3), ("api", (ROOT / "crash").touch, 3)
    for service, end, code in ends:
        process = begin("freeze --member cedar --for 100ms --max-outage 0s", "cedar is frozen")
        process.send_signal(signal.SIGSTOP)  # so that the trial outlasts the change
        end()
        until(lambda: "ready" not in ash.states(service).values(), f"{service} has no ready instance", PATIENCE_S)
        process.send_signal(signal.SIGCONT)
        said = process.stdout.read()
        assert process.wait() == code and (f"{service} is down" in said) == bool(code), said


def trial_after_a_cut_the_lease_stays_with_the_standby():
    start_failover()
    result = trial("cut --member birch --for 20s")
    assert result["warnings"] == ["web loses its last ready instance until a standby takes over"]
    assert texts(result, "lease") == ["cedar holds the lease web"] and result["services_down_s"]["web"] > 1
    assert "the lease web stays with cedar" in texts(result, "recovery")[0]


def trial_a_holder_keeps_its_lease_while_its_agent_is_down():
    ash = start_failover()[0]
    for fault in "kill --member birch --down-for 6s", "freeze --holder-of web --for 15s":
        result = trial(f"{fault} --max-outage 0s")
        assert (result["warnings"], result["services_down_s"], texts(result, "lease")) == ([], {}, []), result
        assert "birch kept the lease web, but service discovery couldn't find web for" in result["text"]
        assert result["text"].endswith("only cut tests a failover.")
        assert texts(result, "recovery") == ["all is as before"] and ash.ask()["faults"] == []
        times_s = {event["text"]: event["time_s"] for event in result["timeline"]}
        assert times_s["all is as before"] - times_s["birch is alive"] < 12, "the standby waits out no timeout"


def trial_a_holder_with_a_port_is_down_while_discovery_lacks_it_unless_a_check_decides():
    start_failover("web:80")
    until(lambda: NODES[0].states("web").get("birch") == "ready", "web is ready", PATIENCE_S)
    assert trial("kill --member birch --down-for 6s --check true --check-timeout 1m")["services_down_s"] == {}
    result = trial("kill --member birch --down-for 10m --max-outage 1s", 3)
    assert texts(result, "service") == ["web is down: service discovery can't find it", "web runs on birch"], result
    assert "birch kept the lease web" in result["text"]


def trial_a_holder_with_a_virtual_ip_needs_no_discovery():
    ash = start_failover("web:80", "--vip", "10.9.0.9/24@eth0")[0]
    until(lambda: ash.states("web").get("birch") == "ready", "web is ready", PATIENCE_S)
    until(lambda: "memberd-vips-1" in ash.member("birch")["tags"], "birch announces the address", PATIENCE_S)
    assert "couldn't find web for" in trial("kill --member birch --down-for 6s --max-outage 0s")["text"]


def trial_a_holder_that_stops_while_its_agent_is_down_is_an_outage():
    birch = start_failover()[1]
    process = begin("kill --member birch --down-for 1m --max-outage 0s", "birch is dead")
    birch.programs[0].kill()
    said = process.stdout.read()
    assert process.wait() == 3 and "cedar holds the lease web" in said and "kept the lease" not in said, said


run_trials(globals())
