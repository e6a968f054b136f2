"""The polling loop of all tests in Python."""

import time


def poll(condition, limit_s=30, pause_s=0.02):
    """Returns the first true result of `condition`, or its last result after `limit_s`. `pause_s` may be a function of
    the seconds waited so far."""
    begin = time.monotonic()
    while True:
        asked_at = time.monotonic()
        result = condition()
        now = time.monotonic()
        if result or now - begin > limit_s:
            return result
        # A condition that starts a process would keep a core busy, so the pause is as long as the condition took, up to
        # 0.2 s.
        time.sleep(pause_s(now - begin) if callable(pause_s) else max(pause_s, min(now - asked_at, 0.2)))


def wait_until(condition, what="the condition is true", limit_s=30, pause_s=0.02):
    """As poll(), but a timeout fails the test. `what` explains it, and may be a function that returns the text."""
    if result := poll(condition, limit_s, pause_s):
        return result
    raise AssertionError(f"not within {limit_s} s: {what() if callable(what) else what}")
