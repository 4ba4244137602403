#!/usr/bin/env python3
"""Retention on one shard knows how the groups use the other shards."""
import contextlib
import json
import unittest

from group_wire import Wire
from sharded import (FLAGS, await_status, convert, current_places, fill, holders, insist, name_on_each_shard, node_of,
                     places)
from support.checks import wait_until
from support.nodes import Cluster
from support.programs import WALRUS, run, run_tests
from support.remote_mount import credential, url_of

FILL_BYTES = 3_000_000


class Groups(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cluster = cls.enterClassContext(Cluster(*FLAGS, "-o", "undo=0", WALRUS_MONITOR_CHECK_MS="100"))
        cluster.flags += ["--cluster-key", cluster.key()]
        for node in cluster.prepare_peers(1, 2, 3):
            node.serve_kafka()
        cls.cluster = cluster
        cls.node, *_ = cluster.found()
        # With one copy, no node sees two shards by itself.
        convert(cluster, 2, "--copies", 1)

    def first_of(self, topic):
        return json.loads(self.node.walrus("topic", "info", "--json", topic))["first_sequence"]

    def fill_and_consume(self, topic):
        self.node.walrus("topic", "config", topic, "--retention", "consumed")
        content = fill(self.node, topic, FILL_BYTES)
        self.node.walrus("cursor", "set", topic, "end")
        return content.decode()

    def await_freed(self, topic):
        wait_until(lambda: self.first_of(topic) > 0, f"{topic} is freed")

    def await_retention(self, stem):
        """Each shard frees a partition twice, so a whole round has passed on it."""
        for turn in range(2):
            self.node.walrus("topic", "create", "--partitions", 2, name := f"{stem}{turn}")
            for partition in (f"{name}/0", f"{name}/1"):
                self.fill_and_consume(partition)
            for partition in (f"{name}/0", f"{name}/1"):
                self.await_freed(partition)

    def test_a_group_holds_back_no_shard_after_its_first_use(self):
        used, other = name_on_each_shard(self.node, "plain").values()
        self.node.walrus("group", "create", "visitor")
        self.node.walrus("cursor", "set", "-g", "visitor", used, "begin")
        self.node.walrus("topic", "rm", used)  # the use still counts when its cursor is gone
        self.fill_and_consume(other)
        self.await_freed(other)

    def test_a_new_partition_on_another_shard_waits_for_the_group(self):
        self.node.walrus("topic", "create", "--partitions", 1, "orders")
        self.node.walrus("group", "create", "slow")
        for name in ("orders/0", *name_on_each_shard(self.node, "known").values()):
            self.node.walrus("cursor", "set", "-g", "slow", name, "begin")
        self.node.walrus("topic", "grow", "--partitions", 2, "orders")
        self.assertEqual({current_places(self.node)[name] for name in ("orders/0", "orders/1")}, {1, 2})
        content = self.fill_and_consume("orders/1")
        self.await_retention("clock")
        self.assertEqual(self.first_of("orders/1"), 0)
        self.assertTrue(self.node.walrus("consume", "-g", "slow", "orders") == content)
        self.await_freed("orders/1")

    def test_a_kafka_group_holds_back_the_partitions_on_other_shards(self):
        def on_coordinator(ask, expected):
            wait_until(lambda: any(ask(wire) == expected for wire in wires), "the coordinator agrees")

        wires = [self.enterContext(contextlib.closing(Wire(node.kafka_port))) for node in self.cluster.nodes]
        self.node.walrus("topic", "create", "--partitions", 2, "events")
        on_coordinator(lambda wire: wire.commit(("events", 0, 0, ""), group="kafka"), [0])
        self.fill_and_consume("events/1")
        self.await_retention("timer")
        self.assertEqual(self.first_of("events/1"), 0)
        on_coordinator(lambda wire: wire.delete("kafka"), 0)
        self.await_freed("events/1")

    def test_a_reader_finds_a_kafka_group_on_every_shard(self):
        used, other = name_on_each_shard(self.node, "seen").values()
        wires = [self.enterContext(contextlib.closing(Wire(node.kafka_port))) for node in self.cluster.nodes]
        wait_until(lambda: any(wire.commit((used, 0, 0, ""), group="far") == [0] for wire in wires), "it commits")
        reader = WALRUS, "-D", url_of(self.node.port), "--credential", credential(self.cluster, "reader", "read")
        self.assertEqual(run(*reader, "cursor", "get", "-g", "far", other), "0\n")
        wait_until(lambda: any(wire.delete("far") == 0 for wire in wires), "the group is deleted")


class Outage(unittest.TestCase):
    def test_a_group_on_an_unavailable_shard_holds_back_the_other_partitions(self):
        with Cluster("--election-timeout", "500ms", "--write-timeout", "2s", WALRUS_MONITOR_CHECK_MS="100") as cluster:
            first, *_ = cluster.found()
            status = convert(cluster, 2, "--copies", 1)
            insist(first, "topic", "create", "--partitions", 2, "--retention", "consumed", "t", done="exists")
            insist(first, "group", "create", "slow", done="exists")
            shards = places(await_status(first, lambda status: "t/0" in places(status), "both partitions are listed"))
            # The namespace is placed first, so it shares the shard of the second partition and stays available.
            kept, down = (node_of(cluster, *holders(status, shards[name])) for name in ("t/1", "t/0"))
            self.assertIsNot(kept, down)
            for name in "t/0", *name_on_each_shard(first, "known").values():
                insist(first, "cursor", "set", "-g", "slow", name, "begin")
            fill(kept, "t/1", FILL_BYTES)
            down.kill()
            insist(kept, "cursor", "set", "t/1", "end")

            def first_sequence():
                return json.loads(insist(kept, "topic", "info", "--json", "t/1"))["first_sequence"]

            wait_until(lambda: "cannot free the consumed entries of 't'" in kept.messages() or first_sequence() > 0,
                       "the leader has decided")
            self.assertEqual(first_sequence(), 0)


if __name__ == "__main__":
    run_tests()
