#!/usr/bin/env python3
"""The setting `compress` on a cluster and its shards, and `walrus compress` on a node and from another machine."""
import contextlib
import json
import os
import unittest

from sharded import FLAGS, convert, name_on_each_shard
from support.checks import wait_until
from support.nodes import Cluster
from support.programs import WALRUS, numbered, run, run_tests
from support.remote_mount import RemoteMount, credential, url_of

LINES = numbered("GET /shop/item", 10000)
# For a test of which blocks the command packs.
IDLE_PACKER = {"WALRUS_COMPRESS_DELAY": "1h"}


def figures(node, topic):
    return json.loads(node.walrus("topic", "info", topic, "--json"))


def is_on(node):
    return json.loads(node.walrus("stat", "--json").splitlines()[0])["compress"]


def segment_bytes(node):
    """The space that the data of its segment files takes, without what is reserved ahead."""
    total = 0
    for path in node.data.glob("segment-*"):
        with contextlib.suppress(OSError), open(path, "rb") as file:  # ENXIO after the last data
            end = 0
            while True:
                start = os.lseek(file.fileno(), end, os.SEEK_DATA)
                end = os.lseek(file.fileno(), start, os.SEEK_HOLE)
                total += len(os.pread(file.fileno(), end - start, start).strip(b"\0"))
    return total


class Compress(unittest.TestCase):
    def test_a_new_cluster_and_its_shards_are_compressed(self):
        with Cluster(*FLAGS, **IDLE_PACKER) as cluster:
            cluster.flags += ["--cluster-key", cluster.key()]
            one, two, _ = cluster.found()
            self.assertTrue(is_on(two))
            convert(cluster, 2)
            topics = list(name_on_each_shard(one, "t").values())
            for topic in topics:
                one.walrus("produce", topic, input=LINES)
            wait_until(lambda: all(figures(one, topic)["pack_waiting_bytes"] > len(LINES) for topic in topics),
                       "each shard has the setting")

            self.assertIn("other nodes", one.attempt("compress", topics[1]).stderr)
            self.assertEqual([figures(one, topic)["packed_bytes"] > 0 for topic in topics], [False, True])
            one.walrus("compress")
            for topic in topics:
                self.assertLess(figures(one, topic)["disk_bytes"], len(LINES) // 2)
                self.assertEqual(figures(two, topic)["packed_bytes"], 0)
                self.assertEqual((one.mount / topic).read_text(), LINES)

            two.walrus("compress", "--off")
            wait_until(lambda: not is_on(one) and not any(figures(two, each)["pack_waiting_bytes"] for each in topics),
                       "the directory and each shard are turned off")

    def test_each_node_gets_its_space_back_and_a_new_node_needs_no_more(self):
        lines = numbered("GET /shop/item", 50000)
        with Cluster(*FLAGS, **IDLE_PACKER) as cluster:
            one, two = cluster.found(2)
            one.walrus("produce", "t", input=lines)
            wait_until(lambda: (two.mount / "t").stat().st_size == len(lines), "both nodes have the lines")
            self.assertGreater(min(map(segment_bytes, (one, two))), len(lines))

            # The command frees the space of its own node.
            one.walrus("compress")
            wait_until(lambda: segment_bytes(one) < len(lines) // 2, "the plain blocks are freed")
            self.assertGreater(segment_bytes(two), len(lines))
            two.walrus("compress")
            wait_until(lambda: segment_bytes(two) < len(lines) // 2, "the second node frees its plain blocks")

            # The new node packs what it copies, although the delay keeps its packer from beginning.
            three, = cluster.add(3)
            self.assertLess(segment_bytes(three), len(lines) // 2)
            self.assertLess(figures(three, "t")["disk_bytes"], 1.2 * figures(one, "t")["disk_bytes"])

            # A start rolls back to the image, which has the packs.
            for node in cluster.nodes:
                node.kill()
            cluster.start_all()
            for node in cluster.nodes:
                self.assertEqual((node.mount / "t").read_text(), lines)
                self.assertLess(segment_bytes(node), len(lines) // 2)

    def test_a_cluster_on_an_existing_log_keeps_its_setting_until_an_operator_changes_it(self):
        with Cluster(*FLAGS) as cluster:
            cluster.flags += ["--cluster-key", cluster.key()]
            node = cluster.prepare(1)
            node.walrus("produce", "t", input=LINES, env={"WALRUS_COMPRESS": "off"})
            node.start()
            self.assertFalse(is_on(node))

            def remotely(path, *words, accepted=(0,)):
                return run(WALRUS, "-D", url_of(node.port), "--credential", path, "compress", *words, accepted=accepted)
            admin, worker = credential(cluster), credential(cluster, "worker", "read,write")
            with open(RemoteMount(cluster, url_of(node.port)).mount / "t") as topic:
                self.assertEqual(topic.read(), LINES)
                remotely(worker, "--on", accepted=(77,))
                remotely(admin, accepted=(69,))
                done = json.loads(remotely(admin, "--on", "--json"))
                self.assertLess(done["disk_bytes"], len(LINES) // 2)
                self.assertEqual(int(run("du", "-B1", topic.name).split()[0]), done["disk_bytes"])
            remotely(worker, accepted=(77,))
            remotely(credential(cluster, "user", "read,write,admin", "--uid", "1001"), accepted=(77,))


if __name__ == "__main__":
    run_tests()
