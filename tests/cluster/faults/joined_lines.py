#!/usr/bin/env python3
"""Lines that were written together reach each kind of consumer once and in order, whatever happens to the cluster."""
import subprocess
import unittest

from levels import switch, upgrade
from released import require_release
from sharded import FLAGS, convert, insist, name_on_each_shard
from support.checks import PATIENCE_SECONDS, wait_until
from support.nodes import Cluster
from support.programs import WALRUS, run, run_tests
from support.remote_mount import credential, url_of


def lines(first, count):
    """Some are empty, and some are too long for a run."""
    return "".join(f"{number}{'x' * 1500 * (number % 997 == 0)}\n" * (number % 101 != 0) or "\n"
                   for number in range(first, first + count))


class JoinedLines(unittest.TestCase):
    def prepare(self, node, source="in", target="out"):
        self.source, self.target, self.text, self.read_bytes = source, target, "", 0
        for topic in source, target:
            insist(node, "topic", "create", "--retention", "all", topic, done="exists")
        for group in "printing", "draining":
            insist(node, "group", "create", group, done="exists")

    def write(self, node, count=20_000):
        self.text += (more := lines(self.text.count("\n"), count))
        with open(node.mount / self.source, "a") as topic:
            topic.write(more)

    def assert_same(self, found, wanted):
        """assertEqual() would take minutes to show the difference."""
        self.assertTrue(found == wanted, f"{len(found)} bytes differ from the {len(wanted)} that were written")

    def assert_delivers(self, node, program=WALRUS):
        """The first command stops in the middle of a run."""
        def walrus(*words):
            return run(program, "-D", node.data, *words)
        new, self.read_bytes = self.text[self.read_bytes:], len(self.text)
        consume = "consume", "-g", "printing", self.source
        self.assert_same(walrus(*consume, "-n", 1234) + walrus(*consume), new)
        self.assert_same(run("cat", node.mount / ".drain/@draining" / self.source), new)
        walrus("pipe", self.source, self.target, "cat")

    def pipe_over_network(self, node):
        self.write(node, 5000)
        run(WALRUS, "-D", url_of(node.port), "--credential", credential(node.cluster), "pipe", self.source, self.target,
            "cat")

    def assert_agree(self, nodes):
        for node in nodes:
            wait_until(lambda node=node: len(insist(node, "cat", self.target)) >= len(self.text), f"{node} is current")
            self.assert_same(insist(node, "cat", self.target), self.text)
            last = insist(node, "cat", "-f", r"%o\n", self.target).split()[-1]
            self.assertEqual(int(last) + 1, self.text.count("\n"))
        insist(nodes[0], "cluster", "verify")

    def test_a_lost_leader_repeats_and_loses_no_line(self):
        with Cluster(*FLAGS, "--raft-log-bytes", "128K") as cluster:
            one, two, three = nodes = cluster.prepare_peers(1, 2, 3)
            one.flags += ["-o", "compress_delay=0"]
            three.flags += ["-o", "compress_delay=1h"]
            cluster.found()
            self.prepare(one)
            for leader, follower in (one, two), (three, one):
                self.write(leader, 300_000)
                leader.lead()
                size = (follower.mount / self.target).stat().st_size
                walrus = [WALRUS, "-D", follower.data]
                with (subprocess.Popen([*walrus, "pipe", self.source, self.target, "cat"]) as pipe,
                      subprocess.Popen([*walrus, "consume", "-g", "printing", self.source], text=True,
                                       stdout=subprocess.PIPE) as consume):
                    wait_until(lambda: (follower.mount / self.target).stat().st_size > size, "the pipe has begun")
                    leader.kill()
                    self.assert_same(consume.communicate(timeout=PATIENCE_SECONDS)[0], self.text[size:])
                    self.assertEqual([consume.returncode, pipe.wait(PATIENCE_SECONDS)], [0, 0])
                leader.start()  # it has missed more than the Raft log keeps
                self.assert_agree(nodes)

    def test_an_upgrade_node_by_node(self):
        old = require_release()
        with Cluster(*FLAGS, program=old) as cluster:
            cluster.flags += ["--cluster-key", cluster.key()]
            nodes = cluster.found()
            self.prepare(nodes[0])
            for index, node in enumerate(nodes):
                switch(cluster, WALRUS, node)
                cluster.await_voters()
                for user, program in (node, WALRUS), (nodes[index - 1], WALRUS), (node, old):
                    self.write(user, 5000)
                    self.assert_delivers(user, program)
                self.pipe_over_network(nodes[1])
                self.assert_agree(nodes)
            upgrade(nodes[0])
            self.pipe_over_network(nodes[1])
            for program in WALRUS, old:
                self.write(nodes[1])
                self.assert_delivers(nodes[2], program)
            self.assert_agree(nodes)

    def test_results_for_another_shard(self):
        """Each shard lacks one node, which reaches it over the network."""
        with Cluster(*FLAGS) as cluster:
            nodes = cluster.found(4)
            convert(cluster, 2)
            self.prepare(nodes[0], *name_on_each_shard(nodes[0], "t").values())
            for node in nodes:
                self.write(node)
                self.assert_delivers(node)
            self.assert_agree(nodes)


if __name__ == "__main__":
    run_tests()
