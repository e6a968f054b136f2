"""Real agents as witnesses of a lease: they keep their promises when they restart or are paused.

witnesses_test.py MEMBERD
"""

import pathlib
import shutil
import signal
import sys
import tempfile
import time

import msgpack
import zmq

from tests.support.agents import Node, agent_command, free_ports
from tests.support.commands import expect
from tests.support.safety import expect_safe

LASTS_S = 5.5


class Witness(Node):
    def __init__(self, program, root, name, port, seed_port):
        self.data = pathlib.Path(root, f"{name}.data")
        super().__init__(
            name, f"{root}/{name}", [*agent_command(program, root, name, port, seed_port), "--data-dir", self.data]
        )
        self.start_agent()
        self.control = zmq.Context.instance().socket(zmq.DEALER)
        self.control.linger = 0
        self.control.connect(f"ipc://{root}/{name}/control.sock")
        self.last_id = 0

    def send(self, op, **arguments):
        self.last_id += 1
        self.control.send(msgpack.packb([1, self.last_id, op, arguments]))
        return self.last_id

    def receive(self):
        expect(self.control.poll(3000), f"{self.name} answers")
        _, number, status, payload = msgpack.unpackb(self.control.recv())
        expect(status == "ok", f"{self.name} has an answer: {payload}")
        return number, payload

    def query(self, question, member, slot="slot/000"):
        self.send("failover_question", question=question, service="db", slot=slot, member=member.name)
        return self.receive()[1]


def sleep_until(at):
    time.sleep(max(0, at - time.monotonic()))


def expect_refusal(answer, since, sentence):
    """A busy machine can delay a question until the witness may grant the takeover, so only an earlier grant is
    unsafe."""
    expect_safe(not answer["yes"] or time.monotonic() >= since + LASTS_S, sentence)
    expect(not answer["yes"], sentence)


def check_keeps_its_promise(ash, elm, oak):
    asked_at = time.monotonic()
    answer = ash.query("promise", elm)
    took_s = time.monotonic() - asked_at
    expect(answer["yes"] and answer["id"] and answer["member"] == "elm", f"elm promises: {answer}")
    expect(took_s < 0.5, f"it takes no time: {took_s:.3f} s")
    expect_refusal(oak.query("take", elm), asked_at, "elm lets nobody take the slot")
    expect(oak.query("take", elm, "slot/001")["yes"], "it promised nothing about another one")
    elm.send("promises")
    kept = elm.receive()[1]
    expect(
        [(one["service"], one["slot"], one["holder"]) for one in kept] == [("db", "slot/000", "ash")],
        f"elm knows for whom: {kept}",
    )
    expect(
        ash.query("take", ash)["waiting"] == ["ash"] and oak.query("take", ash)["waiting"] == ["ash", "oak"],
        "an agent names those that wait",
    )
    sleep_until(asked_at + LASTS_S - 0.3)
    expect_refusal(oak.query("take", elm), asked_at, "it still keeps its promise")
    sleep_until(asked_at + took_s + LASTS_S + 0.1)
    expect(oak.query("take", elm)["yes"], "the promise has ended")
    return answer["id"]


def check_restart(ash, elm, own_id):
    """It has forgotten what it promised, so it lets nobody take anything for a while."""
    elm.stop_agent()
    started_at = time.monotonic()
    elm.start_agent()
    ready_at = time.monotonic()
    answer = elm.query("take", elm)
    expect_refusal(answer, started_at, f"after a restart, elm is careful: {answer}")
    expect(answer["id"] == own_id, f"elm keeps its id: {answer}")
    sleep_until(started_at + LASTS_S - 0.3)
    expect_refusal(ash.query("take", elm), started_at, "it is still careful")
    sleep_until(ready_at + LASTS_S + 0.1)
    expect(ash.query("take", elm)["yes"], "now it knows that nobody relies on it")


def check_new_machine(ash, elm, own_id):
    elm.stop_agent()
    shutil.rmtree(elm.data)
    elm.start_agent()
    new_id = elm.query("promise", elm)["id"]
    expect(new_id and new_id != own_id, "a machine that was built anew has another id")
    end = time.monotonic() + 5
    while not (answer := ash.query("promise", elm))["answered"]:
        expect(time.monotonic() < end, "elm answers others as soon as it has found them")
    expect(answer["id"] == new_id, "others see that")


def check_stands_still(ash, elm, oak):
    """Nobody waits for it. What it was asked meanwhile counts from the moment at which it goes on."""
    elm.agent.send_signal(signal.SIGSTOP)
    begin = time.monotonic()
    slow = ash.send("failover_question", question="promise", service="db", slot="slot/002", member="elm")
    quick = ash.send("failover_question", question="promise", service="db", slot="slot/002", member="oak")
    number, answer = ash.receive()
    expect(number == quick and answer["yes"] and time.monotonic() - begin < 0.5, "oak answers while elm is silent")
    number, answer = ash.receive()
    took_s = time.monotonic() - begin
    expect(
        number == slow and answer == {"member": "elm", "answered": False} and 0.9 < took_s < 2,
        f"elm has no answer: {took_s:.1f} s, {answer}",
    )
    time.sleep(1)
    elm.agent.send_signal(signal.SIGCONT)
    time.sleep(0.2)
    elm.send("promises")
    kept = elm.receive()[1]
    expect("slot/002" in [one["slot"] for one in kept], f"elm has heard the question, and keeps its promise: {kept}")
    expect_refusal(oak.query("take", elm, "slot/002"), begin, "it lets nobody take the slot")


def main():
    with tempfile.TemporaryDirectory() as root:
        ports = free_ports(3)
        ash, elm, oak = (
            Witness(sys.argv[1], root, name, port, ports[0]) for name, port in zip(("ash", "elm", "oak"), ports)
        )
        time.sleep(LASTS_S)
        own_id = check_keeps_its_promise(ash, elm, oak)
        check_restart(ash, elm, own_id)
        check_new_machine(ash, elm, own_id)
        check_stands_still(ash, elm, oak)
        for witness in ash, elm, oak:
            witness.stop_agent(signal.SIGKILL)  # An agent would make its removed folder again.
    print("ok")


if __name__ == "__main__":
    main()
