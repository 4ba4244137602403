"""How a test demands a condition, at once or after a wait.

WALRUS_TEST_PATIENCE sets how many seconds a test waits for a condition.
"""
import os
import time

PATIENCE_SECONDS = int(os.environ.get("WALRUS_TEST_PATIENCE", 90))
FIRST_PAUSE_SECONDS, LONGEST_PAUSE_SECONDS = 0.02, 0.15


class Finding(Exception):
    """walrus broke a promise."""


def expect(holds, otherwise):
    if not holds:
        raise Finding(otherwise)


def poll(condition, seconds, pause=FIRST_PAUSE_SECONDS, longest_pause=LONGEST_PAUSE_SECONDS):
    """Calls condition() until its result is true or the time is over, and returns the last result.

    The pauses grow, because most conditions start a process. Lower longest_pause if the test must act soon after the
    condition holds, or if each call of the condition does a part of the work.
    """
    end = time.monotonic() + seconds
    pause = min(pause, longest_pause)
    while not (result := condition()) and time.monotonic() < end:
        time.sleep(pause)
        pause = min(1.3 * pause, longest_pause)
    return result


def wait_until(condition, what, **pauses):
    """Returns the first true result of condition(). `what` completes the sentence "gave up waiting until"."""
    result = poll(condition, PATIENCE_SECONDS, **pauses)
    expect(result, f"gave up waiting until {what}")
    return result


def await_step(has_come, what):
    """Like wait_until(), for a state that may last only milliseconds."""
    return wait_until(has_come, what, longest_pause=0.002)
