"""Programs that keep state by key lose nothing: if requests are slow, if an event loop ends, and if their agents are
stopped.

keep_test.py MEMBERD
"""

import asyncio
import socket
import sys
import tempfile
import threading
import time

from tests.support.agents import free_ports, start_agent
from tests.support.commands import expect
from tests.support.waits import wait_until

import memberd
import memberd.aio

PLAYERS = [f"player-{i}" for i in range(100)]


class Server:
    """Counts the steps of its players in its memory, and writes them when they leave."""

    def __init__(self, folder, database):
        self.database, self.steps = database, {}
        self.socket = socket.create_server(("127.0.0.1", 0))
        self.cluster = memberd.connect(folder)
        self.me = self.cluster.keep(
            "game", self.socket.getsockname()[1], give=self.give, take=self.take, may_lose_writes=True
        )

    def own(self, keys):
        return [player for player in self.steps if keys.contains(player)]

    def give(self, keys):
        self.database.update({player: self.steps[player] for player in self.own(keys)})
        self.take(keys)

    def take(self, keys):
        for player in self.own(keys):
            del self.steps[player]

    def step(self, player):
        with self.me.hold(player):
            self.steps[player] = self.steps.get(player, self.database.get(player, 0)) + 1
            return self.steps[player]


def are_whole(servers):
    return all(one.me.is_settled() and len(one.cluster.service("game").instances()) == len(servers) for one in servers)


def step_all(servers, number):
    """Each player makes his next step, at the server that owns him."""
    by_name = {server.me.name: server for server in servers}
    owner = servers[0].cluster.service("game").owner
    lost = [player for player in PLAYERS if by_name[owner(player).name].step(player) != number]
    expect(not lost, f"no step is lost, but these are: {lost}")


def check_slow_request(leaving, staying):
    """It takes longer than others wait for a process that says nothing."""
    player = next(player for player in PLAYERS if leaving.me.has(player))
    with leaving.me.hold(player):
        leaving.me.set_weight(0)
        time.sleep(4)
        expect(not staying.me.has(player), "nobody takes a key that a request holds")
    wait_until(lambda: staying.me.has(player), "then it moves")
    leaving.me.set_weight(1)


def check_order(me):
    """Those who wait for a key get it one after the other, and who gives up isn't in the way."""
    player, order = next(player for player in PLAYERS if me.has(player)), []

    def request(number, wait):
        try:
            with me.hold(player, wait=wait):
                order.append(number)
        except memberd.Elsewhere as error:
            order.append(str(error))

    threads = [threading.Thread(target=request, args=(number, 0.01 if number == 0 else 20)) for number in range(8)]
    with me.hold(player):
        for thread in threads:
            thread.start()
            time.sleep(0.15)
    for thread in threads:
        thread.join()
    expect(
        order[1:] == list(range(1, 8)) and "other requests have held it" in order[0], f"the first comes first: {order}"
    )


def check_end_of_loop(folder):
    given = []

    async def give(keys):
        await asyncio.sleep(0)
        given.append(keys)

    async def serve():
        me = await (await memberd.aio.connect(folder)).keep("chat", 0, give=give, may_lose_writes=True)
        async with me.hold("room"):
            pass

    asyncio.run(serve())
    expect(given, "a program whose event loop ends hands over its keys first")
    with memberd.connect(folder) as cluster:
        try:
            cluster.keep("chat", 0, give=give, may_lose_writes=True)
            expect(False, "without an event loop, `async def` is refused")
        except memberd.Error as error:
            expect("memberd.aio" in str(error), f"and the error says what to use: {error}")


def main():
    with tempfile.TemporaryDirectory(prefix="memberd-keep-") as root:
        ports = free_ports(2)

        def start(number):
            return start_agent(sys.argv[1], root, ["ash", "elm"][number], ports[number], ports[1 - number])

        agents = [start(0), start(1)]
        database = {}
        ash, elm = servers = [Server(f"{root}/{name}", database) for name in ("ash", "elm")]
        wait_until(lambda: are_whole(servers), "both have their keys")
        step_all(servers, 1)
        expect(elm.steps, "elm has players")
        check_order(ash.me)
        check_end_of_loop(f"{root}/ash")
        check_slow_request(elm, ash)
        wait_until(lambda: are_whole(servers) and any(map(elm.me.has, PLAYERS)), "elm has keys again")

        agents[1].terminate()
        expect(agents[1].wait(30) == 0, "elm's agent leaves")
        wait_until(lambda: len(ash.cluster.service("game").instances()) == 1, "ash is alone")
        step_all([ash], 2)

        agents[1] = start(1)
        wait_until(lambda: are_whole(servers), "elm has its keys again")
        step_all(servers, 3)

        for agent in agents:
            agent.terminate()
        expect([agent.wait(30) for agent in agents] == [0, 0], "both agents leave at once")
        expect(database == dict.fromkeys(PLAYERS, 3), "all steps are written")
        for server in servers:
            server.cluster.close()


main()
