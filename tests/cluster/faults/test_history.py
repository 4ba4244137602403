#!/usr/bin/env python3
"""The history checker accepts a correct history and finds each kind of fault."""
import unittest

from history import Delivery, Read, Scheduled, Turn, Write, check_history, check_turns, unfinished_jobs
from support.checks import Finding

EVENTS = [
    Write("lines", ["a"], 0, 1, True), Write("lines", ["b"], 2, 3, True), Write("lines", ["c"], 2, 9, False),
    Write("left", ["p", "q"], 0, 1, False), Write("right", ["p", "q"], 0, 1, False),
    Write("jobs", ["j"], 0, 1, True), Write("jobs", ["k"], 1, 2, True),
    Read("lines", 0, 2, 0xDDEAA107),
    Delivery("j", 2, 3, 0, 0, None), Delivery("j", 4, 5, 6, 7, True),
]
CONTENTS = {"lines": b"a\nb\n", "left": b"p\nq\n", "right": b"p\nq\n", "jobs": b"j\nk\n"}


class Checker(unittest.TestCase):
    def finds(self, message, events=(), waiting=("k",), **contents):
        with self.assertRaisesRegex(Finding, message):
            check_history(EVENTS + list(events), CONTENTS | contents, set(waiting))

    def test_a_correct_history_passes(self):
        check_history(EVENTS, CONTENTS, {"k"})
        check_history(EVENTS, CONTENTS | {"lines": b"a\nc\nb\n", "left": b"", "right": b""}, {"k"})

    def test_writes(self):
        self.finds("lost the acknowledged b", lines=b"a\n")
        self.finds("duplicates", lines=b"a\nb\nb\n")
        self.finds("nobody wrote", lines=b"a\nb\nz\n")
        self.finds("stands after it", lines=b"b\na\n")

    def test_batches(self):
        self.finds("not whole", left=b"p\n")
        self.finds("not whole", left=b"q\n")
        self.finds("only one of them", left=b"")

    def test_reads(self):
        self.finds("other bytes", [Read("lines", 2, 2, 0xDDEAA107)])
        self.finds("other bytes", [Read("lines", 4, 2, 0)])

    def test_deliveries(self):
        self.finds("two consumers", [Delivery("j", 3, 4, 4, 5, True)])
        self.finds("while it was held", [Delivery("j", 5.2, 5.5, 0, 0, None)])
        self.finds("waiting again", waiting=("j", "k"))
        self.finds("without an ack", waiting=())


class Turns(unittest.TestCase):
    JOBS = [Scheduled("a1", "a", None, 0, 100), Scheduled("b1", "b", 110, 0, 100), Scheduled("a2", "a", None, 0, 100),
            Scheduled("b2", "b", None, 0, 100), Scheduled("x", None, None, 0, 100), Scheduled("y", None, None, 0, 100)]
    DONE = Turn("a1", 1, 2, 3, 4, True)

    def finds(self, message, *turns):
        with self.assertRaisesRegex(Finding, message):
            check_turns(self.JOBS, turns)

    def test_a_correct_history_passes(self):
        check_turns(self.JOBS, [Turn("y", 0, 1, 0, 0, None), self.DONE._replace(acked=False),
                                Turn("a2", 1, 3.5, 0, 0, None), Turn("b1", 1, 10, 11, 12, True)])
        check_turns(self.JOBS, [Turn("b1", 1, 5, 0, 0, None)], clock_shifts=[(2, 3)])

    def test_order(self):
        self.finds("a2 started before a1", Turn("a2", 1, 2, 0, 0, None))
        self.finds("a2 started before a1", self.DONE, Turn("a2", 1, 2.5, 0, 0, None))
        self.finds("a2 started before a1", self.DONE._replace(acked=False), Turn("a2", 5, 6, 0, 0, None),
                   Turn("a1", 7, 8, 9, 10, True))
        self.finds("after its ack", self.DONE, Turn("a1", 5, 6, 0, 0, None))

    def test_due_times(self):
        self.finds("b1 started 1.000 s before it was due", Turn("b1", 1, 9, 0, 0, None))

    def test_what_must_be_deliverable(self):
        for clock, expected in (109, {"a2", "x", "y"}), (110, {"a2", "b1", "x", "y"}):
            left, may_start = unfinished_jobs(self.JOBS, [self.DONE], clock)
            self.assertEqual((left, {job.id for job in may_start}), (self.JOBS[1:], expected))


if __name__ == "__main__":
    unittest.main()
