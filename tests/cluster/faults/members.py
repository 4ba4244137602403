#!/usr/bin/env python3
"""Changes of members that overlap on a follower, and a leader that is lost between them."""
import json
import signal
import unittest

from support.checks import wait_until
from support.nodes import Client, Cluster
from support.programs import run_tests


# The first leader keeps its office for so long without a majority, and sends an entry again only after half of that
# time. The follower must have restarted by then. The nodes that replace the leader are quick.
SLOW = ["--election-timeout", "24s"]
QUICK = ["--election-timeout", "400ms"]
FIVE_VOTERS = dict.fromkeys(range(1, 6), True)


def members(node):
    """Whether each one votes, by id, as the node itself sees them. Empty until it answers."""
    done = node.attempt("cluster", "status", "--json")
    return {member["id"]: member["voter"] for member in json.loads(done.stdout)["nodes"]} if done.stdout else {}


def last_index(node):
    return json.loads(Client(node).ask("METRICS"))["last_log_index"]


class Overlap(unittest.TestCase):
    def test_a_follower_that_drops_a_change_keeps_the_one_before(self):
        with Cluster("--write-timeout", "5s") as cluster:
            for number in range(1, 6):
                cluster.nodes.append(cluster.prepare(number))
                cluster.nodes[-1].start(*SLOW)
            cluster.await_voters()
            leader, follower, *others = cluster.nodes
            leader.walrus("produce", "t", input="before\n")

            # After its restart, the follower does not know that the last promotion is committed. It learns that from
            # the message that also brings the join of node 6, which no other node gets.
            for node in others:
                node.stop()
            wait_until(lambda: last_index(follower) == last_index(leader), "the follower has every entry")
            follower.stop()
            newcomer = cluster.prepare(6)
            cluster.nodes.append(newcomer)
            newcomer.launch(*SLOW, "--join", leader.address)
            wait_until(lambda: 6 in members(leader), "the leader has begun the join")
            newcomer.kill()
            cluster.nodes.remove(newcomer)
            follower.launch(*SLOW)
            wait_until(lambda: 6 in members(follower), "the follower has the join")
            leader.kill()

            follower.freeze()
            for node in others:
                node.launch(*QUICK)
            for node in others:
                node.await_start()
            wait_until(lambda: Client(others[0]).ask("PUT t after") == "OK", "the others have a leader")
            follower.process.send_signal(signal.SIGCONT)
            follower.await_start()
            wait_until(lambda: "after" in follower.attempt("cat", "t").stdout, "the follower has caught up")
            self.assertEqual(members(follower), FIVE_VOTERS)

            leader.start(*QUICK)
            wait_until(lambda: "after" in leader.attempt("cat", "t").stdout, "the lost leader has caught up")
            for node in cluster.nodes:
                self.assertEqual(members(node), FIVE_VOTERS)


class Removal(unittest.TestCase):
    def test_a_new_leader_does_not_take_a_dead_node_for_a_live_one(self):
        with Cluster("--election-timeout", "2s", "--write-timeout", "10s") as cluster:
            one, two, dead = cluster.found(3)
            one.lead()
            dead.kill()
            two.lead()
            self.assertIn("no live majority", two.attempt("cluster", "remove", one.id).stderr)
            self.assertEqual(len(two.status()["nodes"]), 3)


if __name__ == "__main__":
    run_tests()
