#!/usr/bin/env python3
"""What a cluster tells its clients."""
import contextlib
import unittest

import kafka_calls
import remote_rig
from sharded import FLAGS, convert, name_on_each_shard
from support.checks import await_step, expect
from support.nodes import Cluster
from support.programs import run_tests
from support.remote_mount import credential

JOINS = 20


class Clients(unittest.TestCase):
    def check_address_of_a_new_node(self):
        with Cluster(*FLAGS, has_mounts=False) as cluster:
            cluster.flags += ["--cluster-key", cluster.key()]
            first, = cluster.add(1)
            new = cluster.prepare(2)
            with contextlib.closing(remote_rig.Client(credential(cluster).read_text()).connect(first)) as client:
                new.launch()
                await_step(lambda: "serving" in new.messages(), "the new node serves")
                addresses = client.call(remote_rig.PING).body
            expect(b":%d\0" % new.port in addresses, "a client does not hear of a node that serves")

    def test_address_of_a_new_node(self):
        """A client needs the address if its own node fails. Each join races the new node's announcement."""
        for _ in range(JOINS):
            self.check_address_of_a_new_node()

    def test_kafka_group_on_another_shard(self):
        with Cluster(*FLAGS, has_mounts=False) as cluster:
            node, = cluster.prepare_peers(1)
            node.serve_kafka()
            cluster.found()
            convert(cluster, 2, "--copies", 1)
            used, unused = name_on_each_shard(node, "t").values()
            self.assertIsNone(kafka_calls.commit(node.kafka_port, used, 0, "readers", 0))
            self.assertIn("readers", node.walrus("group", "ls"))
            said = node.attempt("cursor", "rm", "-g", "readers", unused).stderr
            expect("has no cursor" in said, f"the refusal does not say that the cursor is missing: {said}")


if __name__ == "__main__":
    run_tests()
