#!/usr/bin/env python3
"""A slow node may delay a request. It must not repeat work, lose a result or give a wrong answer."""
import unittest

from sharded import convert
from support.checks import expect
from support.nodes import Cluster
from support.programs import run_tests
from threads import paused


class SlowNodes(unittest.TestCase):
    def test_drain_beside_a_new_node(self):
        with Cluster("--election-timeout", "10s", "--write-timeout", "10s", has_mounts=False) as cluster:
            first, = cluster.add(1)
            convert(cluster, 1, "--copies", 1)
            with paused(first, "walrus-balancer"):
                cluster.add(2)
                said = first.attempt("cluster", "drain", first.id).stderr
            expect("add a node" not in said, f"a drain overlooks a new node: {said}")


if __name__ == "__main__":
    run_tests()
