"""Runs commands, and fails a test whose command or expectation fails."""

import subprocess
import sys


def expect(condition, sentence):
    if not condition:
        sys.exit(f"FAILED: {sentence}")


def run(*command, **more):
    """Returns the exit code, and what the command has printed to both streams."""
    done = subprocess.run(
        [str(word) for word in command],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
        **more,
    )
    return done.returncode, done.stdout


def must(*command, **more):
    """Returns what the command has printed. The test fails unless the exit code is 0."""
    code, output = run(*command, **more)
    if code != 0:
        raise AssertionError(f"{' '.join(map(str, command))} ends with {code}:\n{output}")
    return output
