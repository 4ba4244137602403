#!/usr/bin/env python3
"""A replica that loads its image gives each cursor handle its own topic, whatever has that topic's name by then."""
import json
import os
import unittest

from support.nodes import Cluster
from support.plain_mount import run_mount_tests
from support.programs import run


class Images(unittest.TestCase):
    def test_a_worker_stays_in_a_deleted_topic_whose_last_name_is_taken(self):
        def finish(count):
            jobs = b""
            for _ in range(count):
                jobs += os.read(worker, 100)
                os.write(worker, b"ack\n")
            return jobs

        def cursors(node):
            node.walrus("cat", "-n", 1, "filler")  # waits until the node has applied everything
            rows = map(json.loads, node.walrus("group", "describe", "--json", "g").splitlines())
            return {row["topic"]: row["cursor"] for row in rows}

        cluster = self.enterContext(Cluster("--write-timeout", "60s"))
        leader, other, restarted = cluster.found()
        mnt = other.mount
        leader.walrus("group", "create", "g")
        for text in "a\nb\nc\n", "d\ne\nf\ng\n":
            (mnt / "t").write_text(text)
            run("mv", mnt / "t", mnt / "t.1")
        (mnt / "t").touch()
        self.addCleanup(os.close, worker := os.open(mnt / ".work/@g/t", os.O_RDWR))
        self.assertEqual(finish(1), b"a\n")
        (mnt / "filler").write_text(("x" * 1000 + "\n") * 1200)  # after 1 MiB, a stop stores an image
        cursors(restarted)
        restarted.stop()
        restarted.start()
        self.assertEqual(finish(2), b"b\nc\n")
        self.assertEqual(cursors(restarted), cursors(leader))
        self.assertEqual(finish(1), b"d\n")
        self.assertEqual([cursors(leader), cursors(restarted)], [{"t.1": 1}] * 2)


if __name__ == "__main__":
    run_mount_tests()
