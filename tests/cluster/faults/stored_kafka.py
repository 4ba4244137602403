#!/usr/bin/env python3
"""Kafka's clients find their offsets and producers in the logs, clusters and backups that version 0.2.2 wrote.

A log forgets producers after a day, so the nodes' clocks are set back to the time of the fixture.
"""
import tarfile
import time
import unittest

from nodes import Cluster, faketime_library, run, run_tests
from stored import FIXTURES, FLAGS, LOG_FIXTURES, kafka_state, open_kafka_ports, prepare, require_namespaces, unpack

LOGS = [LOG_FIXTURES / f"0.2.2-{name}.tar.gz" for name in ("kafka", "kafka-backup")]


def prepare_in_the_past(cluster):
    """All fixtures of the version were written within a few minutes."""
    with tarfile.open(LOGS[0]) as archive:
        written = archive.next().mtime
    nodes = prepare(cluster)
    open_kafka_ports(nodes)
    for node in nodes:
        node.set_clock(written + 600 - int(time.time()))
    return nodes


@unittest.skipUnless(faketime_library(), "needs libfaketime")
class StoredKafka(unittest.TestCase):
    def test_logs(self):
        for archive in LOGS:
            with self.subTest(archive.name), Cluster(*FLAGS) as cluster:
                del prepare_in_the_past(cluster)[1:]
                node = cluster.nodes[0]
                node.data.mkdir()
                run("tar", "--no-same-owner", "--strip-components=1", "-xzf", archive, "-C", node.data)
                node.start()
                kafka_state(node, "check")

    def test_clusters(self):
        for name in "0.2.2", "0.2.2-backup", "0.2.2-shards", "0.2.2-shards-backup":
            with self.subTest(name), Cluster(*FLAGS) as cluster:
                prepare_in_the_past(cluster)
                kafka_state(unpack(cluster, FIXTURES / f"{name}.tar.zst")[2], "check")


if __name__ == "__main__":
    require_namespaces()
    run_tests()
