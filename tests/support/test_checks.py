"""The wait loop that all tests share. A loop that gave up silently would let many of them pass."""
import unittest
from unittest import mock

import checks


class Clock:
    """Stands in for the module `time`, so that no test waits."""

    def __init__(self):
        self.pauses = []

    def monotonic(self):
        return sum(self.pauses)

    def sleep(self, seconds):
        self.pauses.append(seconds)


class Waiting(unittest.TestCase):
    def setUp(self):
        self.clock = self.enterContext(mock.patch.object(checks, "time", Clock()))

    def test_it_returns_the_first_true_result(self):
        results = iter([None, 0, "first", "second"])
        self.assertEqual(checks.wait_until(lambda: next(results), "there is a result"), "first")
        self.assertEqual(len(self.clock.pauses), 2)

    def test_it_fails_only_after_the_whole_time(self):
        with self.assertRaisesRegex(checks.Finding, "gave up waiting until it rains"):
            checks.wait_until(lambda: False, "it rains")
        self.assertGreaterEqual(self.clock.monotonic(), checks.PATIENCE_SECONDS)
        self.assertEqual(max(self.clock.pauses), checks.LONGEST_PAUSE_SECONDS)

    def test_it_looks_once_more_at_the_end(self):
        self.assertTrue(checks.poll(lambda: self.clock.monotonic() >= 1, 1))

    def test_poll_returns_a_false_result_without_failing(self):
        self.assertEqual(checks.poll(list, 1), [])

    def test_the_pauses_for_a_short_step_do_not_grow(self):
        checks.await_step(lambda: len(self.clock.pauses) == 50, "the step comes")
        self.assertEqual(set(self.clock.pauses), {0.002})


if __name__ == "__main__":
    unittest.main()
