#!/usr/bin/env python3
"""Upgrades a cluster of 0.2.1 node by node while clients run."""
import sys
import unittest

from damage import await_healed, await_sound, damage_text
from load import Load
from nodes import WALRUS, Client, Cluster, faketime_library, numbered, run_tests, wait_until
from released import released_walrus
from verdict import judge, settle

FLAGS = ["--election-timeout", "400ms", "--write-timeout", "60s", "--raft-log-bytes", "128K", "-o", "undo=0"]
SEGMENT_ENTRIES = 100


def replace(node, program):
    node.stop()
    node.program = program
    node.start()
    settle(node.cluster)


class Upgrade(unittest.TestCase):
    def catch_up(self, node, leader):
        """The node misses more than the Raft log holds, so it must copy from a peer."""
        node.stop()
        for _ in range(6):
            leader.walrus("produce", "churn", input=("z" * 30_000 + "\n") * 10)
        leader.lead()
        node.start()
        settle(node.cluster)
        self.assertRegex(node.messages_of_this_run(), "too far behind")

    def assert_refused(self, node, old):
        refusal = node.attempt("cluster", "upgrade")
        self.assertNotEqual(refusal.returncode, 0)
        self.assertIn(f"node {old.id}", refusal.stderr)
        self.assertEqual(node.status()["level"], 1)

    def test_node_by_node_under_load(self):
        with Cluster(*FLAGS, program=OLD, WALRUS_MAX_SEGMENT_ENTRIES=str(SEGMENT_ENTRIES)) as cluster:
            one, two, three = cluster.add(1, 2, 3)
            one.walrus("topic", "create", "probe")
            one.walrus("produce", "early", input=numbered("early", 20))
            load = Load(cluster)
            replace(two, WALRUS)
            self.catch_up(two, leader=one)
            replace(one, WALRUS)
            self.catch_up(three, leader=two)
            self.assert_refused(one, three)
            replace(one, OLD)  # going back works until the level changes
            replace(one, WALRUS)
            three.stop()
            self.assert_refused(two, three)
            three.program = WALRUS
            three.start()
            settle(cluster)
            self.assertEqual(three.status()["level"], 1)
            three.walrus("cluster", "upgrade")
            settle(cluster)
            self.assertEqual([node.status()["level"] for node in cluster.nodes], [3] * 3)
            one.walrus("cluster", "upgrade")
            self.catch_up(one, leader=three)
            # Entries from before the upgrade heal, too.
            two.stop()
            damage_text(two, "topic_data", "early-010")
            two.start("--scrub-interval", "100ms")
            await_healed(two)
            self.assertEqual((two.mount / "early").read_text(), numbered("early", 20))
            one.walrus("cluster", "verify")
            two.stop()
            two.program = OLD
            self.assertIn("newer version", two.refusal())
            two.program = WALRUS
            two.start()
            await_sound(*cluster.nodes)
            print(judge(cluster, load.finish(), SEGMENT_ENTRIES))

    @unittest.skipUnless(faketime_library(), "needs faketime")
    def test_jobs_time_out_again_in_a_cluster_whose_time_is_ahead(self):
        with Cluster(*FLAGS, program=OLD) as cluster:
            founder = cluster.prepare(1)
            founder.set_clock(400 * 86_400)
            founder.start()
            cluster.nodes.append(founder)
            founder.walrus("topic", "create", "probe")
            founder.walrus("group", "config", "default", "--job-timeout", "500ms")
            founder.set_clock(0)
            cluster.add(2, 3)
            for node in cluster.nodes:
                replace(node, WALRUS)
            founder.walrus("cluster", "upgrade")
            founder.walrus("produce", "jobs", input="job\n")
            with open(founder.mount / ".consume" / "jobs", "r+b", buffering=0) as hung:
                self.assertEqual(hung.read(100), b"job\n")
                client = Client(cluster.nodes[1])
                wait_until(lambda: client.ask("GET jobs") == "OK job", "the job times out")


if __name__ == "__main__":
    if not (OLD := released_walrus()):
        print("skipped: needs the git history, or WALRUS_TEST_RELEASED")
        sys.exit(77)
    run_tests()
