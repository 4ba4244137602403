#!/usr/bin/env python3
"""A topic whose partitions are on several shards comes back from undo with all of them."""
import json
import unittest

from sharded import FLAGS, convert, current_places, fill
from support.checks import wait_until
from support.nodes import Cluster
from support.programs import run, run_tests


class Partitions(unittest.TestCase):
    def test_one_is_too_large_for_undo(self):
        cluster = self.enterContext(Cluster(*FLAGS, "-o", "undo_bytes=2M", WALRUS_MONITOR_CHECK_MS="100"))
        cluster.flags += ["--cluster-key", cluster.key()]
        node, *_ = cluster.found()
        convert(cluster, 3)

        def create_on_all_shards():
            """A shard that is slow to answer gets no partition."""
            node.attempt("topic", "rm", "t")
            node.walrus("topic", "create", "--partitions", 3, "t")
            return len(set(current_places(node).values())) == 3

        wait_until(create_on_all_shards, "each shard has a partition")
        for partition in ("t/0", "t/1"):
            node.walrus("produce", partition, input=f"in {partition}\n")
        fill(node, "t/2", 6_000_000)
        run("rm", "-r", node.mount / "t")

        def kept_entries():
            lines = node.walrus("topic", "ls", "--deleted", "--json").splitlines()
            return sum(json.loads(line)["entries"] for line in lines)

        wait_until(lambda: kept_entries() == 2, "the large partition is freed")
        self.assertIn("several shards", node.attempt("topic", "restore", "t", "--as", "space/t").stderr)
        self.assertFalse((node.mount / "space").exists())
        node.walrus("topic", "restore", "t")
        self.assertEqual({path.name: path.read_text() for path in (node.mount / "t").iterdir()},
                         {"0": "in t/0\n", "1": "in t/1\n", "2": ""})


if __name__ == "__main__":
    run_tests()
