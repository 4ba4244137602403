#!/usr/bin/env python3
"""A topic whose partitions are on several shards comes back from undo with all of them."""
import json
import stat
import unittest

from sharded import FLAGS, convert, current_places, fill
from support.checks import wait_until
from support.nodes import Cluster
from support.programs import run, run_tests


class Partitions(unittest.TestCase):
    def test_one_is_purged(self):
        cluster = self.enterContext(Cluster(*FLAGS, "-o", "undo_bytes=2M", WALRUS_MONITOR_CHECK_MS="100"))
        cluster.flags += ["--cluster-key", cluster.key()]
        node, *_ = cluster.found()
        convert(cluster, 3)
        for name in (f"t{number}" for number in range(100)):  # a shard that answers late gets no partition
            node.walrus("topic", "create", "--partitions", 3, name)
            places = current_places(node)
            if len({places[f"{name}/{index}"] for index in range(3)}) == 3:
                break
        else:
            self.fail(f"no topic is on all shards: {places}")
        for index in (0, 1):
            node.walrus("produce", f"{name}/{index}", input=f"in {index}\n")
        fill(node, f"{name}/2", 6_000_000)
        node.walrus("topic", "rm", name)
        node.walrus("topic", "restore", name)
        self.assertGreater((node.mount / name / "2").stat().st_size, 2 << 20, "undo_bytes counts only on a low disk")
        run("rm", "-r", node.mount / name)
        node.walrus("topic", "purge", f"{name}/2")

        def kept_entries():
            lines = node.walrus("topic", "ls", "--deleted", "--json").splitlines()
            return sum(json.loads(line)["entries"] for line in lines)

        wait_until(lambda: kept_entries() == 2, "the large partition is freed")
        self.assertIn("several shards", node.attempt("topic", "restore", name, "--as", "space/t").stderr)
        self.assertFalse((node.mount / "space").exists())
        node.walrus("topic", "restore", name)
        self.assertEqual({path.name: path.read_text() for path in (node.mount / name).iterdir()},
                         {"0": "in 0\n", "1": "in 1\n", "2": ""})

        # The shards of the highest partitions may free theirs first.
        run("rm", "-r", node.mount / name)
        node.walrus("topic", "purge", f"{name}/1", f"{name}/2")
        self.assertIn("no longer kept 2", node.attempt("topic", "restore", name).stderr)
        self.assertEqual({path.name: path.read_text() for path in (node.mount / name).iterdir()},
                         {"0": "in 0\n", "1": "", "2": ""})
        self.assertFalse((node.mount / name).stat().st_mode & stat.S_ISUID, "the restore has left its mark")


if __name__ == "__main__":
    run_tests()
