#!/usr/bin/env python3
"""The checker of the Kafka clients accepts a correct history and finds each kind of fault."""
import unittest

from kafka_history import Commit, Fetched, Produced, Seen, check_kafka_history
from support.checks import Finding

EVENTS = [
    Produced("a-0", 0, 0, None), Produced("a-1", 0, 1, None),
    Seen(0, -1, 0, 1), Fetched("a-0", 0, 0, 1), Commit(0, 1, 3, True), Seen(0, -1, 2, 4),
    Fetched("a-1", 0, 1, 1), Commit(0, 2, 5, False), Fetched("a-1", 0, 1, 6), Seen(0, 1, 6, 7), Seen(0, 2, 8, 9),
]


class Checker(unittest.TestCase):
    def finds(self, message, *events, names=("a-0", "a-1")):
        with self.assertRaisesRegex(Finding, message):
            check_kafka_history([*EVENTS, *events], [list(names)])

    def test_a_correct_history_passes(self):
        check_kafka_history(EVENTS, [["a-0", "a-1"]])

    def test_producers(self):
        self.finds("given up", Produced("a-2", 0, None, "fatal"))
        self.finds("lost the acknowledged a-1", names=["a-0"])
        self.finds("duplicates", names=["a-0", "a-1", "a-1"])
        self.finds("not at 0", names=["a-1", "a-0"])
        self.finds("nobody wrote", names=["a-0", "a-1", "b-0"])
        self.finds("out of order", Produced("b-1", 0, 2, None), Produced("b-0", 0, 3, None),
                   names=["a-0", "a-1", "b-1", "b-0"])

    def test_consumers(self):
        self.finds("another entry", Fetched("a-0", 0, 1, 1))
        self.finds("skipped", Produced("a-2", 0, 2, None), names=["a-0", "a-1", "a-2"])

    def test_offsets(self):
        self.finds("nobody committed", Seen(0, 3, 10, 11))
        self.finds("moved back", Seen(0, -1, 4, 5))
        self.finds("moved back", Seen(0, 1, 10, 11))
        self.finds("moved back", Fetched("a-0", 0, 0, 4))


if __name__ == "__main__":
    unittest.main()
