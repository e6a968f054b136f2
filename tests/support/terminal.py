"""An interactive bash on a pseudo-terminal. It keeps its variables and jobs, and Ctrl-C works as for a person."""

import os
import pty
import re
import termios
import threading

from tests.support.waits import wait_until

PROMPT = re.compile(r"<exit (\d+)>\n")
LIMIT_S = 200


class Terminal:
    def __init__(self, wrapper=()):
        """`wrapper` has the words before `bash`, such as those that change the user."""
        self.screen = b""
        self.begin = 0  # where the output of the last command begins
        shell = [*map(str, wrapper), "env", "PS1=<exit $?>\n", "PS2=", "bash", "--norc", "--noediting", "-i"]
        self.pid, self.keyboard = pty.fork()
        if self.pid == 0:
            settings = termios.tcgetattr(0)
            settings[3] &= ~termios.ECHO
            termios.tcsetattr(0, termios.TCSANOW, settings)
            termios.tcsetwinsize(0, (50, 120))
            os.execvp(shell[0], shell)
        threading.Thread(target=self.read, daemon=True).start()
        self.wait_for_prompt()

    def read(self):
        try:
            while text := os.read(self.keyboard, 65536):
                self.screen += text
        except OSError:  # The shell has ended.
            pass

    def output(self):
        """What has appeared since the last command was typed, without colours and erased text."""
        text = self.screen[self.begin :].decode(errors="replace")
        return re.sub(r"(?m)^.*\x1b\[K|\r|\x1b\[[\d;]*m", "", text)

    def start(self, line):
        """Types a command, and doesn't wait for its end."""
        print(f"$ {line}", flush=True)
        self.begin = len(self.screen)
        os.write(self.keyboard, f"{line}\n".encode())

    def wait_for_prompt(self, limit_s=LIMIT_S):
        """Returns the exit code of the last command."""
        return int(
            wait_until(lambda: PROMPT.search(self.output()), lambda: f"a prompt in\n{self.output()}", limit_s)[1]
        )

    def run(self, line, code=0, limit_s=LIMIT_S):
        """Types a command, and returns its output. The test fails unless it ends with this exit code."""
        self.start(line)
        ended_with = self.wait_for_prompt(limit_s)
        output = PROMPT.sub("", self.output())
        print(output, end="", flush=True)
        assert ended_with == code, f"`{line}` ends with {ended_with}, not {code}"
        return output

    def wait_for(self, what, is_shown):
        """Waits until `is_shown` accepts the output of the command that runs. Fails as soon as that command ends."""
        wait_until(
            lambda: is_shown(self.output()) or PROMPT.search(self.output()),
            lambda: f"{what} in\n{self.output()}",
            LIMIT_S,
        )
        assert is_shown(self.output()), f"the command has ended without {what}:\n{self.output()}"

    def press_ctrl_c(self):
        """Returns what the command prints while it ends."""
        self.begin = len(self.screen)
        os.write(self.keyboard, b"\x03")
        self.wait_for_prompt()
        return PROMPT.sub("", self.output())
