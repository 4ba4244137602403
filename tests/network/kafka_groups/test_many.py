#!/usr/bin/env python3
"""The first commit of a group costs the same beside many other groups, up to the limit."""
import pathlib

import group_rig as rig
from group_rig import ServerCase
from support.programs import run_tests

GROUPS_MAX, BATCH = 16384, 128


class Many(ServerCase):
    def create(self, wire, first, end):
        """Returns the server's CPU time, which a loaded machine does not change."""
        def used_ns():
            threads = pathlib.Path(f"/proc/{self.server.process.pid}/task")
            return sum(int(path.read_text().split()[0]) for path in threads.glob("*/schedstat"))
        before_ns = used_ns()
        for start in range(first, end, BATCH):
            numbers = range(start, min(start + BATCH, end))
            for number in numbers:
                wire.start("OffsetCommit", group=f"g{number}", generation=-1,
                           topics=[dict(name="t", partitions=[dict(offset=1)])])
            self.assertEqual({wire.receive().topics[0].partitions[0].error for _ in numbers}, {0})
        return used_ns() - before_ns

    def test_up_to_the_limit(self):
        self.topic("t")
        wire = self.wire(2)
        self.create(wire, 1, 1000)
        early_ns = self.create(wire, 1000, 2000)
        self.create(wire, 2000, GROUPS_MAX - 1000)
        late_ns = self.create(wire, GROUPS_MAX - 1000, GROUPS_MAX)
        print(f"{early_ns // 1000} ns for a group at first, and {late_ns // 1000} ns at last")
        self.assertLessEqual(late_ns, 4 * early_ns)
        self.assertEqual(wire.commit(("t", 0, 1, ""), group="extra"), [rig.NO_ROOM])
        self.assertEqual(wire.delete("g1"), 0)
        self.assertEqual([wire.commit(("t", 0, 1, ""), group=name) for name in ("extra", "g1")], [[0], [rig.NO_ROOM]])


if __name__ == "__main__":
    run_tests()
