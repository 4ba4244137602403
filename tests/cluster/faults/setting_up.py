#!/usr/bin/env python3
"""An operator founds, moves, removes and recovers nodes, and makes mistakes on the way."""
import shutil
import signal
import struct
import unittest

from damage import await_sound, damage_text
from sharded import convert
from support.checks import PATIENCE_SECONDS, wait_until
from support.nodes import Client, Cluster
from support.programs import can_unshare, numbered, run_tests

FLAGS = ["--election-timeout", "300ms", "--write-timeout", "60s"]


class OneCluster(unittest.TestCase):
    """All nodes have the same flags and the same list of peers, and none has the id 1."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(*FLAGS))
        cls.cluster.prepare_peers(6, 4, 5)
        cls.nodes = sorted(cls.cluster.found(), key=lambda node: node.id)
        cls.id = cls.nodes[0].status()["cluster"]
        cls.nodes[0].walrus("produce", "t", input="old\n")

    def assert_one_cluster(self):
        for node in self.cluster.nodes:
            self.assertEqual((node.status()["cluster"], node.walrus("cat", "t")), (self.id, "old\n"))
        await_sound(*self.cluster.nodes)

    def test_1_an_emptied_founder_waits_for_its_peers(self):
        founder, *others = self.nodes
        for node in self.nodes:
            node.kill()
        shutil.rmtree(founder.data)
        founder.launch()
        wait_until(lambda: founder.messages_of_this_run().count("\n") > 0, "the node says what it waits for")
        self.assertNotIn("serving", founder.messages_of_this_run())
        self.cluster.start_all(others)
        founder.await_start()
        self.assert_one_cluster()

    def test_2_an_empty_node_1_joins(self):
        first = self.cluster.prepare(1)
        first.join = None
        first.start("--initial-peer", first.address)
        self.cluster.nodes.append(first)
        self.cluster.await_voters()
        self.assert_one_cluster()

    def test_3_a_removed_node_exits_and_stays_out(self):
        removed = self.cluster.nodes.pop()
        self.nodes[0].walrus("cluster", "remove", removed.id)
        for _ in range(2):
            self.assertEqual(removed.process.wait(PATIENCE_SECONDS), 0)
            self.assertIn("was removed from the cluster", removed.messages_of_this_run())
            removed.launch()
        self.assertEqual(len(self.nodes[0].status()["nodes"]), 3)

    def test_4_a_seed_of_another_cluster_is_a_warning(self):
        with Cluster(*FLAGS) as other:
            stranger, = other.add(9)
            node = self.nodes[1]
            node.stop()
            node.start("--initial-peer", stranger.address)
            wait_until(lambda: "another cluster" in node.messages_of_this_run(), "the node warns")
            self.assert_one_cluster()
            self.assertEqual(len(stranger.status()["nodes"]), 1)

    def test_5_a_cluster_that_works_is_not_recovered(self):
        leader, node, _ = self.nodes
        leader.lead()
        node.stop()
        self.assertIn("still has a leader", node.refusal("--recover", self.id))
        node.start()
        self.assert_one_cluster()

    def test_6_a_node_moves_to_another_address(self):
        asked, _, node = self.nodes
        for wrong in ("nonsense", "127.0.0.1:0", "0.0.0.0:6000", asked.address):
            self.assertNotEqual(asked.attempt("cluster", "move", node.id, wrong).returncode, 0, wrong)
        node.stop()
        node.raft_port = self.cluster.reserve_port()
        asked.walrus("cluster", "move", node.id, node.address)
        node.start()
        self.assert_one_cluster()
        asked.kill()
        node.walrus("produce", "moved", input="the moved node counts\n")
        self.assertEqual(node.own_status()["address"], node.address)


class Founding(unittest.TestCase):
    """An empty node must not found a cluster beside one that it was told of."""

    def setUp(self):
        self.cluster = self.enterContext(Cluster(*FLAGS))

    def prepare(self, number, *peers):
        node = self.cluster.prepare(number)
        node.join, node.flags = None, [word for peer in peers for word in ("--initial-peer", peer.address)]
        return node

    def assert_one_cluster(self, *nodes):
        for node in nodes:
            node.await_start()
        self.assertEqual(len({node.status()["cluster"] for node in nodes}), 1)

    def test_a_node_that_joins_itself_founds_nothing(self):
        node = self.prepare(1)
        node.launch("--join", node.address)
        wait_until(lambda: "own address" in node.messages() or "serving" in node.messages(), "the node decides")
        self.assertNotIn("serving", node.messages())
        node.kill()
        node.start()
        node.stop()
        node.start("--join", node.address)  # a member stays one

    def test_a_founder_that_has_stored_only_its_first_term_begins_again(self):
        founder = self.prepare(1)
        term_file = founder.data / ".shard-1" / "raft" / "metadata1"
        term_file.parent.mkdir(parents=True)
        term_file.symlink_to("missing/file")  # so the first start ends just before the Raft log begins
        founder.refusal()
        term_file.unlink()
        term_file.write_bytes(struct.pack("<4Q", 1, 1, 1, 0))  # the format, the version, the term and the vote
        self.cluster.nodes.append(founder.start())
        founder.walrus("produce", "t", input="first\n")
        joined, = self.cluster.add(2)
        joined.walrus("produce", "t", input="second\n")
        self.assertEqual(joined.walrus("cat", "t"), "first\nsecond\n")

    def test_a_peer_that_is_about_to_found_is_not_empty(self):
        alone = self.prepare(2)
        first = self.prepare(1, alone)
        first.launch()
        alone.launch("--election-timeout", "2s")
        self.assert_one_cluster(first, alone)

    def test_two_empty_nodes_with_one_id_do_not_both_found(self):
        twins = [self.prepare(1), self.prepare(1)]
        for node in twins:
            node.launch(*[word for twin in twins for word in ("--initial-peer", twin.address)])
        wait_until(lambda: any(not node.is_running() or "serving" in node.messages() for node in twins),
                   "a node decides")
        self.assertIn("duplicate node id", "".join(node.messages() for node in twins))

    def test_a_majority_suffices_beside_an_absent_peer_but_not_a_slow_one(self):
        slow = self.prepare(3)
        slow.start()
        slow.freeze()
        firsts, seconds = [], []
        for third in (slow, self.prepare(3)):
            seconds.append(self.prepare(2))
            firsts.append(self.prepare(1, seconds[-1], third))
            seconds[-1].launch("--join", firsts[-1].address)
        firsts[0].launch()
        wait_until(lambda: "waiting for" in firsts[0].messages(), "a call to the slow peer has timed out")
        firsts[1].launch()
        self.assert_one_cluster(firsts[1], seconds[1])
        slow.process.send_signal(signal.SIGCONT)
        self.assert_one_cluster(firsts[0], seconds[0], slow)

    def test_a_backup_is_not_restored_beside_its_cluster(self):
        live, *_ = self.cluster.add(1, 2, 3)
        convert(self.cluster, 2, "--copies", 1)
        live.walrus("backup", self.cluster.root / "backup")
        for number in (2, 4):
            node = self.prepare(number, live)
            node.walrus("cluster", "restore", self.cluster.root / "backup")
            self.assertIn("belongs to a running cluster", node.refusal())
        live.stop()
        node.start()


class Mistakes(unittest.TestCase):
    def test_a_node_that_lacks_its_promotion_votes(self):
        with Cluster(*FLAGS) as cluster:
            one, two = cluster.add(1, 2)
            one.walrus("produce", "t", input="kept\n")
            for node in (one, two):
                node.kill()
            damage_text(two, "open_segment", two.address + "\0\1")  # a member's address, and the role "voter"
            cluster.start_all()
            await_sound(one, two)
            self.assertEqual(two.walrus("cat", "t"), "kept\n")

    def test_a_founder_with_its_first_raft_log_does_not_lead_alone(self):
        with Cluster(*FLAGS) as cluster:
            one, = cluster.add(1)
            raft, copy = one.data / ".shard-1" / "raft", one.disk / "copy"
            one.stop()
            shutil.copytree(raft, copy)
            one.start()
            cluster.add(2, 3)
            await_sound(*cluster.nodes)
            one.stop()
            shutil.rmtree(raft)
            shutil.copytree(copy, raft)
            cluster.nodes[1].walrus("produce", "t", input="kept\n")
            one.start()
            await_sound(*cluster.nodes)
            self.assertEqual(one.walrus("cat", "t"), "kept\n")

    def test_an_old_copy_of_the_only_member_asks_the_peers_of_its_flags(self):
        with Cluster(*FLAGS) as cluster:
            one, = cluster.add(1)
            copy = one.disk / "copy"
            one.stop()
            shutil.copytree(one.data, copy)
            one.start()
            cluster.add(2, 3)
            await_sound(*cluster.nodes)
            one.stop()
            shutil.rmtree(one.data)
            shutil.copytree(copy, one.data)
            cluster.nodes[1].walrus("produce", "t", input="kept\n")
            one.start("--join", cluster.nodes[1].address)
            one.walrus("produce", "t", input="next\n")
            await_sound(*cluster.nodes)
            self.assertEqual(cluster.nodes[2].walrus("cat", "t"), "kept\nnext\n")

    def test_an_address_is_checked_before_it_is_stored(self):
        with Cluster(*FLAGS) as cluster:
            node = cluster.prepare(1)
            for host in ("http://localhost", "", "[::]", "0.0.0.0", "two words", "localhost:1"):
                node.refusal("--raft-advertise-host", host)
                self.assertEqual(node.process.returncode, 64, host)
            node.start()
            self.assertEqual(node.own_status()["address"], node.address)

    @unittest.skipUnless(can_unshare("--mount"), "needs a mount namespace")
    def test_a_name_that_only_this_machine_reaches_gets_a_warning(self):
        with Cluster(*FLAGS, has_mounts=False) as cluster:
            node = cluster.prepare(1)
            hosts = node.disk / "hosts"
            hosts.write_text("127.0.0.1 localhost own-name\n")
            node.enter = ["unshare", "--mount", "sh", "-c", f"mount --bind '{hosts}' /etc/hosts && exec \"$@\"", "sh"]
            for flags, warning in ((["--raft-host", "localhost", "--client-host", "127.0.0.1"], None),
                                   (["--raft-host", "own-name"], f"own-name:{node.raft_port} resolves to the loopback"),
                                   (["--client-host", "own-name"], "resolves to the loopback"),
                                   (["--raft-advertise-host", "own-name"], "listens only on the loopback")):
                node.start(*flags)
                node.stop()
                self.assertEqual(node.messages_of_this_run().count("loopback"), 1 if warning else 0, flags)
                self.assertIn(warning or "", node.messages_of_this_run())

    def test_cluster_flags_without_a_node_id_get_a_warning(self):
        with Cluster(has_mounts=False) as cluster:
            node = cluster.prepare_single()
            node.launch("--join", node.address)
            wait_until(lambda: "--node-id" in node.messages(), "the daemon warns")

    def test_the_status_names_the_survivor_with_the_longest_log(self):
        with Cluster("--election-timeout", "300ms", "--write-timeout", "3s") as cluster:
            one, _, _, short, long = cluster.found(5)
            one.lead()
            client = Client(one)
            wait_until(lambda: client.ask("REGISTER orders") == "OK", "the topic exists")
            await_sound(*cluster.nodes)
            short.kill()
            orders = [order for order in numbered("order", 30).split() if client.ask(f"PUT orders {order}") == "OK"]
            await_sound(long)
            for node in cluster.nodes:
                node.kill()
            cluster.start_all([short, long])
            status = short.status()
            logs = [(node["last_term"], node["last_index"]) for node in status["nodes"][3:]]
            self.assertLess(logs[0], logs[1])
            self.assertEqual(status["recover_node"], long.id)
            self.assertIn("walrus cluster recover", short.walrus("cluster", "status"))
            short.kill()
            long.kill()
            long.start("--recover", status["cluster"])
            wait_until(lambda: long.attempt("produce", "orders", input="new\n").returncode == 0, "the survivor leads")
            self.assertLessEqual(set(orders), set(long.walrus("cat", "orders").split()))
            self.assertGreater(len(orders), 20)


if __name__ == "__main__":
    run_tests()
