#!/usr/bin/env python3
"""The retention total:SIZE on a cluster: the leader decides, and what cannot keep a total refuses it."""
import base64
import json
import os
import re
import signal
import subprocess
import unittest

from levels import switch, upgrade
from released import require_release
from sharded import FLAGS, convert, insist
from support.checks import wait_until
from support.nodes import Cluster
from support.programs import WALRUS, can_unshare, run, run_tests

MIB = 1 << 20


def flood(node, name, mib):
    with open(node.mount / name, "ab", buffering=0) as topic:
        for _ in range(4 * mib):
            topic.write(base64.encodebytes(os.urandom(3 * MIB // 16)))


def used_bytes(node, directory):
    found = re.search(rf'^walrus_budget_used_bytes{{directory="{directory}"}} (\d+)$', node.walrus("metrics"), re.M)
    return int(found[1]) if found else None


def first_of(node, name):
    return json.loads(node.walrus("topic", "info", "--json", name))["first_sequence"]


def set_total(node, directory):
    return node.attempt("topic", "config", directory + "/", "retention=total:4M")


class Totals(unittest.TestCase):
    def assert_keeps_total(self, writer, nodes):
        (writer.mount / "hub/quiet").write_text("1\n")
        flood(writer, "hub/flood", 12)
        for node in nodes:
            wait_until(lambda node=node: 2 * MIB < (used_bytes(node, "hub") or 0) < 5 * MIB, f"{node} meets the total")
            self.assertEqual((node.mount / "hub/quiet").read_text(), "1\n")
        insist(writer, "cluster", "verify")

    def test_replicas_that_pack_at_other_times_agree(self):
        with Cluster(*FLAGS) as cluster:
            one, two, three = nodes = cluster.prepare_peers(1, 2, 3)
            one.flags += ["-o", "compress_delay=0"]
            three.flags += ["-o", "compress_delay=1h"]
            cluster.found()
            (one.mount / "hub").mkdir()
            self.assertEqual(set_total(two, "hub").returncode, 0)
            for leader in (one, three):
                leader.lead()
                self.assert_keeps_total(two, nodes)
                self.assertIn("'hub' has reached its total of 4 MiB", (leader.mount / ".walrus/errors").read_text())
                (one.mount / "hub/quiet").unlink()
            switch(cluster, WALRUS)
            self.assert_keeps_total(one, nodes)

    def test_shards_have_totals_only_on_directories(self):
        with Cluster(*FLAGS) as cluster:
            one, *_ = nodes = cluster.prepare_peers(1, 2, 3)
            config = one.disk / "conf"
            config.write_text("retention = total:1G\n")
            one.flags += ["-o", f"config={config}"]
            cluster.found()
            wait_until(lambda: used_bytes(nodes[1], "") is not None, "the cluster has the total")
            self.assertIn("cannot have a total for the whole log", one.attempt("cluster", "shards", 2).stderr)
            config.write_text("")
            one.process.send_signal(signal.SIGHUP)
            wait_until(lambda: used_bytes(one, "") is None, "the total is gone")
            convert(cluster, 2)
            config.write_text("retention = total:1G\n")
            one.process.send_signal(signal.SIGHUP)
            wait_until(lambda: "cannot change retention: a cluster with shards" in one.messages(), "it is refused")
            (one.mount / "hub").mkdir()
            self.assertEqual(set_total(one, "hub").returncode, 0)
            self.assert_keeps_total(one, nodes)

    def test_it_needs_the_new_level(self):
        with Cluster(*FLAGS, program=require_release()) as cluster:
            one, *_ = cluster.found()
            (one.mount / "hub").mkdir()
            one.program = WALRUS  # only the command is new
            self.assertIn("older", set_total(one, "hub").stderr)
            switch(cluster, WALRUS)
            self.assertIn("cannot set a retention with total:SIZE before cluster level 9", set_total(one, "hub").stderr)
            self.assertIsNone(used_bytes(one, "hub"))
            upgrade(one)
            self.assertEqual(set_total(one, "hub").returncode, 0)

    @unittest.skipUnless(os.geteuid() == 0 and can_unshare("--mount"), "needs to mount file systems")
    def test_appends_go_on_on_a_small_disk(self):
        with Cluster("--election-timeout", "400ms", "--write-timeout", "60s", "-o", "retention=total:100M") as cluster:
            node, = cluster.prepare_peers(1)
            run("mount", "-t", "tmpfs", "-o", "size=200m", "none", node.disk)
            cluster.callback(subprocess.run, ["umount", "-l", node.disk])
            cluster.found()
            wait_until(lambda: used_bytes(node, "") is not None, "the cluster has the total")
            (node.mount / "quiet").write_text("1\n")
            flood(node, "flood", 300)
            self.assertGreater(first_of(node, "flood"), 0)
            self.assertGreater(used_bytes(node, ""), 45 * MIB)
            self.assertEqual((node.mount / "quiet").read_text(), "1\n")


if __name__ == "__main__":
    run_tests()
