"""Walks a new user's whole way, twice: both quickstarts, the README's "Four ways", FIRST_SUBSCRIBER.md, and the first
section of GAME_DAY.md. The second pass meets all that the first has left running.

    first_half_hour_test.py BUILD_DIR GO_FOLDER

The commands come from those pages. The user types each as soon as the one before has ended, or has printed what the
page shows. Needs root and mmdebstrap.
"""

import pathlib
import re
import sys
import urllib.request

from tests.cli.system.laptop import QUICKSTART, Laptop, printed_commands
from tests.support import SOURCES
from tests.support.commands import expect, run
from tests.support.go_toolchain import SHARED, Go
from tests.support.machines import is_in_own_world
from tests.support.page_steps import blocks, steps
from tests.support.waits import wait_until

BUILD, GO_FOLDER = (pathlib.Path(path).resolve() for path in sys.argv[1:3])
README = (SOURCES / "README.md").read_text()
TUTORIAL = "FIRST_SUBSCRIBER.md"
NAMES = ("ash", "birch", "cedar", "elm", "fir")
WHY = r"""NAME has been dead since \S+ \(.* s\)\.
  Cause   .*the process ended
  Agreed  . of . members
  Impact  .* % of the keys moved: .*
  Next    .*\n(?: {10}.*\n)*
(\S+  .*\n){2,}"""


def four_ways():
    """The README's commands, each with the lines that the README shows below it."""
    section = README.partition("## Four ways")[2].partition("\n## ")[0]
    return [(command, shown) for command, shown in re.findall(r"(?m)^\$ (.*)\n((?:[^$`].*\n)*)", section)]


def shapes(text):
    """The different lines, without the names and numbers that differ from run to run."""
    name = f"(?:{'|'.join(NAMES)})"
    text = re.sub(rf"\b{name}(?:(?:, | and ){name})*\b", "NAME", text)
    return set(re.sub(r" +", " ", re.sub(r"(?m)^ +|\d[\d.]*", "", text)).splitlines()) - {"..."}


def expect_shown(output, shown):
    expect(shapes(shown) <= shapes(output), f"the page shows\n{shown}but the command prints\n{output}")


def wait_for_lines(terminal, shown, since=0):
    """Waits for these lines in their order. An overloaded agent may hear of a death without a suspicion."""
    wanted = [line for line in shown.splitlines() if line.strip() != "..." and not line.endswith(" suspect")]

    def has_lines(output):
        lines = iter(output[since:].splitlines())
        return all(line in lines for line in wanted)

    terminal.wait_for(wanted, has_lines)


def end_with_ctrl_c(terminal):
    said = terminal.press_ctrl_c()
    expect("Traceback" not in said and "Interrupt" not in said, f"Ctrl-C ends the program quietly:\n{said}")


def check_listings():
    for page, language, example in (
        ("../README.md", "python", "examples/deaths.py"),
        (TUTORIAL, "python", "examples/subscribe.py"),
        (TUTORIAL, "go", "go/examples/members/main.go"),
    ):
        text = (SOURCES / "membership" / example).read_text()
        expect(text.endswith(blocks(page, language)[0]), f"{page} shows {example} as it is")
    programs = {blocks(page, "cpp")[0] for page in ("../README.md", TUTORIAL, "LIBRARIES.md")}
    expect(len(programs) == 1, "the pages show the same program in C++")


def run_quickstart(terminal):
    said = terminal.run(QUICKSTART)
    expect("memberctl members\nAll is well: 5 members, no services.\n" in said, "the quickstart's members are well")
    lines = said.partition("subscribe.py\n")[2].partition("\n\n")[0].splitlines()
    lasting = list(dict.fromkeys(line for line in lines if not line.endswith((" suspect", " updated"))))
    moves = [f"  user:{key} moves from cedar to {to}" for key, to in ((11, "ash"), (24, "fir"), (27, "birch"))]
    wanted = [*(f"{name} is alive" for name in NAMES), "cedar is dead", *moves]
    expect(lasting[: len(wanted)] == wanted, f"its subscriber prints the death and its moves: {lasting}")
    why = said.partition("memberctl why cedar\n")[2]
    expect(re.fullmatch(WHY.replace("NAME", "cedar"), why), f"it ends with the reason:\n{why}")


def keep_cluster(terminals, kept):
    """Pastes the export line into the terminals. `kept` has the printed commands of each cluster that runs."""
    said = terminals[0].run(f"{QUICKSTART} --keep")
    named = re.findall(r"(?m)^An older cluster still runs in \S+ To end it: (.*)", said)
    expect(sorted(named) == sorted(older["Stop it"] for older in kept), f"it says how to end the older ones: {named}")
    kept.append(printed := printed_commands(said))
    for terminal in terminals:
        terminal.run(printed["In a terminal"])
    return printed


def follow_readme(terminals, printed, is_first_cluster):
    first, second, third = terminals
    (gum, joined), (kill, death), (why, reason), forget, *trials = four_ways()
    expect((gum == printed["add an agent"]) == is_first_cluster, "only the first cluster has the README's ports")
    first.start(printed["add an agent"])
    first.wait_for(joined, lambda output: shapes(joined) <= shapes(output))

    second.start(re.search(r"Run `(.*?)` in the second terminal", README)[1])
    wait_for_lines(second, "subscribed")
    third.run(kill)
    wait_for_lines(second, death)
    first.wait_for_prompt()

    answer = third.run(why)
    expect(re.match(WHY.replace("NAME", "gum"), answer), "why explains the death")
    expect(re.match("\n".join(WHY.replace("NAME", "gum").splitlines()[:3]), reason), "the README shows that answer")
    expect_shown(third.run(forget[0]), forget[1])
    page = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(printed["In a browser"])
    expect(b"<html" in page.read(), "the printed address has the web page")

    expect(f"{printed['kill one']} --yes".endswith(trials[0][0]), "the README has the command of the quickstart")
    for command, shown in trials:
        expect_shown(third.run(command), shown)
    wait_for_lines(second, f"{death}cedar is dead")
    end_with_ctrl_c(second)
    expect("All is well: 5 members" in third.run(printed["ask"]), "the cluster has survived the README")
    expect(" 0.0" not in third.run("memberctl ring"), "each member owns keys")


def follow_tutorial(laptop, first, subscribers):
    """The page lets the user choose a language. Here, each runs in a terminal of its own."""
    export, agents, *programs, lookup, kill, restart, stop = steps(TUTORIAL)
    (laptop.root / "tmp/follow.cpp").write_text(blocks(TUTORIAL, "cpp")[0])
    for terminal in first, *subscribers:
        terminal.run(export.commands.strip())
    for line in agents.commands.splitlines():
        first.run(line)
    for terminal, program in zip(subscribers, programs, strict=True):
        terminal.start(program.commands.strip())
    for terminal in subscribers:
        for name in NAMES[:3]:
            wait_for_lines(terminal, f"{name} is alive")
    expect(lookup.output in first.run(lookup.commands.strip()), "the key has the owner that the page shows")
    for step in kill, restart:
        expect(" moves from " in step.output, "the page shows moves")
        seen = [len(terminal.output()) for terminal in subscribers]
        first.run(step.commands.strip())
        for terminal, since in zip(subscribers, seen):
            wait_for_lines(terminal, step.output, since)
    for terminal in subscribers:
        end_with_ctrl_c(terminal)
    first.run(stop.commands.strip())


def follow_game_day(terminal):
    kill, freeze = steps("GAME_DAY.md")[:2]
    expect("all is as before" in terminal.run(kill.commands.strip()), "the killed owner returns")
    *preparations, last = freeze.commands.splitlines()
    for line in preparations:
        terminal.run(line)
    said = terminal.run(last, code=3)
    expect("all is as before" in said, "the frozen member returns")
    expect_shown(said, freeze.output)
    terminal.run(re.search("End the service with `(.*?)`", (SOURCES / "docs/GAME_DAY.md").read_text())[1])


def main():
    check_listings()
    go = Go(GO_FOLDER)
    if not is_in_own_world():
        go.install()
    laptop = Laptop(BUILD)
    # The tutorial asks for Go. The caches spare it the network, and the standard library.
    go_root = pathlib.Path(go.run("go", "env", "GOROOT").strip())
    laptop.share(go_root)
    laptop.share(SHARED)
    laptop.variables |= {name: go.environment[name] for name in ("GOCACHE", "GOMODCACHE", "GOFLAGS", "CGO_ENABLED")}
    laptop.variables["PATH"] += f":{go_root}/bin"

    terminals, kept = [laptop.open_terminal() for _ in range(4)], []
    for _ in range(2):
        run_quickstart(terminals[0])
        printed = keep_cluster(terminals[:3], kept)
        follow_readme(terminals[:3], printed, is_first_cluster=len(kept) == 1)
        follow_tutorial(laptop, terminals[0], terminals[1:])
        keep_cluster(terminals[:1], kept)
        follow_game_day(terminals[0])

    for printed in kept:
        terminals[0].run(printed["Stop it"])
    wait_until(lambda: run("pgrep", "--runstates=R,S", "^member")[0] == 1, "no agent or service is left")
    for printed in kept:
        terminals[0].run(printed["Clean up"])


main()
