"""The pickers of Python choose what those of C++ choose, given the same members, requests, times and random numbers.

picker_traces_test.py PICKER_TRACES [FIRST_SEED GAMES]
"""

import json
import subprocess
import sys
import unittest.mock

import tests.support  # noqa: F401 (it makes memberd importable)

import memberd


class Game:
    """A method for each `op` of a trace. Each returns what the line has as `out`."""

    def __init__(self, seed):
        self.seed, self.web, self.in_flight = seed, memberd.Service(None, "web"), {}

    def view(self, line):
        self.web.update(line["members"], line["zone"])

    def wait(self, _):
        pass

    def answers(self, _):
        return sorted(self.web.take_answers())

    def pick(self, line):
        self.web._turns = iter([line["draw"]])
        owner = getattr(self.web.owner(line["key"]), "name", "")
        try:
            picked = self.web.pick(
                near=line["near"], **({"key": line["key"]} if line["by"] == "key" else {"by": line["by"]})
            )
        except memberd.Error:
            return ["", owner]
        self.in_flight[line["id"]] = picked
        return [picked.name, owner]

    def finish(self, line):
        with self.in_flight.pop(line["id"]) as picked:
            if line["failed"]:
                picked.failed()


def main():
    trace = subprocess.check_output([sys.argv[1], *(sys.argv[2:] or ["1", "50"])], text=True).splitlines()
    game, line, picks, differences = None, {}, 0, 0
    with (
        unittest.mock.patch("time.monotonic", lambda: line["at"]),
        unittest.mock.patch("random.getrandbits", lambda _: line["draw"]),
    ):
        for line in map(json.loads, trace):
            if line["op"] == "game":
                game = Game(line["seed"])
            elif game:
                picks += line["op"] == "pick"
                found = getattr(game, line["op"])(line)
                game.web.rest()
                if found != line.get("out"):
                    print(f"seed {game.seed}: Python gives {found} for {line}")
                    game, differences = None, differences + 1
    print(f"{picks} picks; {differences} games differ")
    return 1 if differences or not picks else 0


sys.exit(main())
