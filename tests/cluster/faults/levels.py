#!/usr/bin/env python3
"""The directory and the shards keep one level, in clusters that the last release has founded."""
import json
import shutil
import unittest

from released import require_release
from sharded import (FLAGS, await_balanced, await_sound, await_status, convert, holders, insist, name_on_each_shard,
                     node_of, shard_in, shards_on)
from support.nodes import NEWEST_LEVEL, OLDEST_LEVEL, Cluster
from support.programs import WALRUS, numbered, run_tests


def levels_in(status):
    """Those of the directory and the shards."""
    return [status["level"], *(shard["level"] for shard in status["shards"])]


def switch(cluster, program, *nodes):
    """Restarts the nodes, or all, at once."""
    nodes = nodes or cluster.nodes
    for node in nodes:
        node.stop()
        node.program = program
    cluster.start_all(nodes)


def upgrade(node):
    return json.loads(insist(node, "cluster", "upgrade", "--json"))


class Levels(unittest.TestCase):
    def setUp(self):
        self.old = require_release()

    def found_at_old_level(self, cluster, *conversion):
        cluster.found()
        switch(cluster, WALRUS)
        self.assertEqual(set(levels_in(convert(cluster, *conversion))), {OLDEST_LEVEL})
        return cluster.nodes

    def test_a_mixed_cluster_gets_shards_at_its_level(self):
        with Cluster(*FLAGS, program=self.old) as cluster:
            one, two, three = cluster.found()
            switch(cluster, WALRUS, one, two)
            self.assertEqual(levels_in(convert(cluster, 2)), [OLDEST_LEVEL] * 3)
            self.assertEqual(levels_in(convert(cluster, 4)), [OLDEST_LEVEL] * 5)
            names = name_on_each_shard(three, "mixed").values()
            for name in names:
                one.walrus("produce", name, input=numbered(name, 3))
            self.assertEqual(len(shards_on(await_balanced(cluster), three)), 4)
            insist(one, "cluster", "verify")
            self.assertIn(f"node 3 supports only level {OLDEST_LEVEL}", one.attempt("cluster", "upgrade").stderr)
            self.assertNotIn("upgrade", one.walrus("cluster", "status"))

            switch(cluster, WALRUS, three)
            await_sound(cluster)
            self.assertIn("Run 'walrus cluster upgrade'", one.walrus("cluster", "status"))
            self.assertEqual(upgrade(two),
                             {"previous_level": OLDEST_LEVEL, "level": NEWEST_LEVEL, "shards_behind": []})
            self.assertEqual(levels_in(one.status()), [NEWEST_LEVEL] * 5)
            self.assertNotIn("level", one.walrus("cluster", "status"))
            self.assertEqual(levels_in(convert(cluster, 5)), [NEWEST_LEVEL] * 6)
            self.assertEqual([three.walrus("cat", name) for name in names], [numbered(name, 3) for name in names])

    def test_a_shard_without_a_majority_follows_later(self):
        with Cluster(*FLAGS, program=self.old) as cluster:
            self.found_at_old_level(cluster, 3, "--copies", 2)
            status = await_balanced(cluster)
            lost, survivor = (node_of(cluster, number) for number in holders(status, 2))
            behind = sorted(shards_on(status, lost))
            lost.kill()
            cluster.nodes.remove(lost)
            await_status(survivor, lambda now: now["leader"] not in (None, lost.id) and
                         all(shard_in(now, number)["leader"] is None for number in behind), "the shards are down")
            insist(survivor, "cluster", "remove", "--force", lost.id)
            self.assertEqual(upgrade(survivor),
                             {"previous_level": OLDEST_LEVEL, "level": NEWEST_LEVEL, "shards_behind": behind})
            self.assertIn("shard 2 is not there yet", survivor.walrus("cluster", "upgrade"))
            self.assertIn(f"Shard 2 is still at level {OLDEST_LEVEL}", survivor.attempt("cluster", "status").stdout)
            survivor.stop()
            survivor.start("--recover", shard_in(status, 2)["group"])
            await_status(survivor, lambda now: now["shards"] and shard_in(now, 2)["level"] == NEWEST_LEVEL,
                         "shard 2 follows")

    def test_the_directory_follows_a_shard(self):
        with Cluster(*FLAGS, program=self.old) as cluster:
            nodes = self.found_at_old_level(cluster, 2)
            for node in nodes:
                node.stop()
                shutil.copytree(node.data / ".shard-0", node.disk / "earlier")
            cluster.start_all()
            await_sound(cluster)
            self.assertEqual(upgrade(nodes[0])["shards_behind"], [])
            for node in nodes:
                node.stop()
                shutil.rmtree(node.data / ".shard-0")
                (node.disk / "earlier").rename(node.data / ".shard-0")
            cluster.start_all()
            await_status(nodes[0], lambda now: levels_in(now) == [NEWEST_LEVEL] * 3, "the directory follows")

    def test_a_restored_shard_starts_at_the_level_of_the_directory(self):
        with Cluster(*FLAGS, program=self.old) as cluster:
            self.found_at_old_level(cluster, 3, "--copies", 1)
            lost = node_of(cluster, *holders(await_balanced(cluster), 2))
            name = name_on_each_shard(lost, "kept")[2]
            lost.walrus("produce", name, input="entry\n")
            lost.walrus("backup", cluster.root / "backup")
            lost.kill()
            cluster.nodes.remove(lost)
            host, other = cluster.nodes
            await_status(host, lambda now: shard_in(now, 2)["health"] == "unavailable", "shard 2 is down")
            insist(host, "cluster", "remove", "--force", lost.id)
            await_status(host, lambda now: shard_in(now, 2)["health"] == "missing", "shard 2 is missing")
            host.stop()
            shutil.copytree(cluster.root / "backup" / "shard-2", host.data / ".shard-2" / "log")
            host.start()
            self.assertEqual(insist(other, "cat", name), "entry\n")
            self.assertEqual(shard_in(host.status(), 2)["level"], OLDEST_LEVEL)

    def test_the_old_version_refuses_a_node_without_its_peers(self):
        """It cannot apply its Raft log alone, so it must find the level in the image."""
        with Cluster(*FLAGS, program=self.old) as cluster:
            node = cluster.found()[0]
            switch(cluster, WALRUS)
            upgrade(node)
            node.walrus("topic", "create", "later")
            for each in cluster.nodes:
                each.stop()
            node.program = self.old
            self.assertIn("needs a newer version of walrus", node.refusal())


if __name__ == "__main__":
    run_tests()
