#!/usr/bin/env python3
"""Runs clusters on loopback: the six scenarios of Distributed Walrus, changes of members, and refusals."""
import concurrent.futures
import itertools
import json
import os
import random
import signal
import socket
import subprocess
import time
import unittest

from load import Load
from support.checks import wait_until
from support.nodes import Client, Cluster
from support.programs import can_unshare, run_tests
from verdict import judge, settle

# Elections are quick. Writes get much time, so that a busy machine fails no test.
FLAGS = ["--election-timeout", "400ms", "--write-timeout", "60s"]
WITHOUT_ELECTIONS = ["--election-timeout", "10s", "--write-timeout", "60s"]


def drain(client, topic):
    replies = iter(lambda: client.ask(f"GET {topic}"), "EMPTY")
    return [reply.removeprefix("OK ") for reply in itertools.islice(replies, 10_000)]


class Reference(unittest.TestCase):
    """One cluster serves all six scenarios."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(*FLAGS, WALRUS_MAX_SEGMENT_ENTRIES="10"))
        cls.nodes = cls.cluster.add(1, 2, 3)

    def clients(self):
        return [Client(node) for node in self.nodes]

    def put(self, clients, topic, payloads):
        for client, payload in zip(itertools.cycle(clients), payloads):
            self.assertEqual(client.ask(f"PUT {topic} {payload}"), "OK")

    def test_1_smoke(self):
        def replicated():
            metrics = json.loads(Client(self.cluster.leader()).ask("METRICS"))
            indexes = [node["index"] for node in (metrics["replication"] or {}).values()]
            return metrics if indexes == [metrics["last_log_index"]] * 3 else None
        metrics = wait_until(replicated, "all nodes have the whole Raft log")
        self.assertEqual(metrics["membership_config"]["membership"]["configs"], [[1, 2, 3]])
        self.assertEqual(metrics["membership_config"]["membership"]["nodes"]["2"], {"addr": self.nodes[1].address})
        one, two, three = self.clients()
        self.assertEqual(two.ask("PUT smoke x"), "ERR unknown topic smoke")
        self.assertEqual([one.ask("REGISTER smoke"), two.ask("REGISTER smoke")], ["OK", "OK"])
        self.assertEqual(two.ask("PUT smoke hello  world"), "OK")
        self.assertEqual([three.ask("GET smoke"), one.ask("GET smoke")], ["OK hello  world", "EMPTY"])

    def test_2_rollover(self):
        clients, payloads = self.clients(), []
        clients[0].ask("REGISTER rollover")

        def all_have_led():
            more = [f"m{len(payloads) + i}" for i in range(7)]
            self.put(clients, "rollover", more)
            payloads.extend(more)
            return set(json.loads(clients[0].ask("STATE rollover"))["segment_leaders"].values()) == {1, 2, 3}
        wait_until(all_have_led, "every node has led a segment")
        sealed = len(payloads) // 10
        for client, node in zip(clients, self.nodes):
            state = json.loads(client.ask("STATE rollover"))
            self.assertEqual(state["sealed_segments"], {str(k): 10 for k in range(1, sealed + 1)})
            self.assertEqual((state["current_segment"], state["last_sealed_entry_offset"]), (sealed + 1, 10 * sealed))
            self.assertEqual((node.mount / "rollover").read_text().split(), payloads)
        self.assertEqual(drain(clients[2], "rollover"), payloads)

    def test_3_node_failure(self):
        payloads = [f"m{i}" for i in range(45)]
        Client(self.nodes[0]).ask("REGISTER failure")
        for turn, dead in enumerate(self.nodes):
            dead.lead()
            dead.kill()
            self.put([Client(node) for node in self.nodes if node is not dead], "failure", payloads[15 * turn:][:15])
            dead.start()
        self.assertEqual(drain(Client(self.nodes[2]), "failure"), payloads)

    def test_4_restart(self):
        payloads = [f"m{i}" for i in range(25)]
        Client(self.nodes[0]).ask("REGISTER restart")
        self.put(self.clients(), "restart", payloads)
        for turn in range(3):
            self.assertEqual(Client(self.nodes[turn]).ask("GET restart"), f"OK m{turn}")
            for node in self.nodes:
                node.stop() if turn == 1 else node.kill()
            for node in self.nodes:
                node.launch()
            for node in self.nodes:
                node.await_start()
        client = Client(self.nodes[1])
        self.assertEqual(json.loads(client.ask("STATE restart"))["sealed_segments"], {"1": 10, "2": 10})
        self.assertEqual(drain(client, "restart"), payloads[3:])

    def test_5_concurrent_writes(self):
        def write(number):
            return Client(self.nodes[number % 3]).send(*(f"PUT concurrent {number}-{i}" for i in range(40)))
        Client(self.nodes[0]).ask("REGISTER concurrent")
        with concurrent.futures.ThreadPoolExecutor(9) as pool:
            self.assertEqual(list(pool.map(write, range(9))), [["OK"] * 40] * 9)
            taken = list(pool.map(lambda client: drain(client, "concurrent"), self.clients()))
        self.assertCountEqual(sum(taken, []), [f"{number}-{i}" for number in range(9) for i in range(40)])
        stored = (self.nodes[1].mount / "concurrent").read_text().split()
        for number in range(9):
            self.assertEqual([m for m in stored if m.startswith(f"{number}-")], [f"{number}-{i}" for i in range(40)])

    def test_6_many_topics(self):
        clients = self.clients()
        for i in range(40):
            replies = clients[i % 3].send(f"REGISTER many{i}", f"PUT many{i} a{i}", f"PUT many{i} b{i}")
            self.assertEqual(replies, ["OK"] * 3)
        for i in range(40):
            self.assertEqual(drain(clients[(i + 1) % 3], f"many{i}"), [f"a{i}", f"b{i}"])


class Members(unittest.TestCase):
    def test_nodes_join_and_leave_under_load(self):
        with Cluster(*FLAGS, "--raft-log-bytes", "256K", WALRUS_MAX_SEGMENT_ENTRIES="100") as cluster:
            founder, = cluster.add(1)
            founder.walrus("topic", "create", "probe")
            load = Load(cluster)
            for node in cluster.add(2, 3, 4):
                load.add(node)
            for leaving in (cluster.leader(), None):
                leaving = leaving or cluster.nodes[0]
                cluster.nodes.remove(leaving)
                cluster.nodes[0].walrus("cluster", "remove", leaving.id)
                leaving.kill()
                settle(cluster)
            load.add(*cluster.add(leaving.id))
            print(judge(cluster, load.finish(), 100))

    def test_a_log_becomes_the_first_node_and_its_backup_founds_another_cluster(self):
        with Cluster(*FLAGS) as cluster, Cluster(*FLAGS) as other:
            first = cluster.prepare(1)
            first.walrus("produce", "shop/orders", input="a\nb\nc\n")
            first.walrus("consume", "-n", "1", "shop/orders")
            first.start()
            cluster.nodes.append(first)
            second, = cluster.add(2)
            self.assertEqual(Client(second).ask("GET shop/orders"), "OK b")
            restored = other.prepare(7)
            second.walrus("backup", restored.data)
            restored.start()
            self.assertEqual(drain(Client(restored), "shop/orders"), ["c"])
            second.stop()
            self.assertEqual(second.walrus("cat", "shop/orders"), "a\nb\nc\n")
            with self.assertRaisesRegex(RuntimeError, "replica"):
                second.walrus("produce", "shop/orders", input="d\n")

    def test_a_cluster_finds_the_answers_of_the_log_that_it_is_founded_on(self):
        with Cluster(*FLAGS) as cluster, Cluster(*FLAGS) as other:
            def call(node, job):
                node.walrus("produce", "--call", "calls", input=job + "\n")
                node.walrus("consume", "calls", "--exec", "tr a-z A-Z")

            first, restored = cluster.prepare(1), other.prepare(7)
            call(first, "single")
            first.walrus("backup", restored.data)
            first.start()
            cluster.nodes.append(first)
            second, = cluster.add(2)
            restored.start()
            for node in second, restored:
                call(node, "cluster")
                for sequence, answer in enumerate(("SINGLE\n", "CLUSTER\n")):
                    self.assertEqual(node.walrus("job", "wait", "--answer", "calls", sequence), answer)

    def test_open_files_outlast_a_catch_up(self):
        with Cluster(*FLAGS, "--raft-log-bytes", "16K", "--claim-timeout", "1h") as cluster:
            one, two, slow = cluster.add(1, 2, 3)
            one.walrus("produce", "t", input="first\nsecond\n")
            follower = subprocess.Popen(["head", "-n", "1", slow.mount / ".follow" / "t"], stdout=subprocess.PIPE)
            cluster.callback(follower.kill)
            with open(slow.mount / "t", "rb", buffering=0) as reader, \
                    open(slow.mount / ".consume" / "t", "r+b", buffering=0) as consumer:
                self.assertEqual((reader.read(3), consumer.read(100)), (b"fir", b"first\n"))
                one.lead()
                client = Client(one)
                slow.freeze()
                try:
                    # For one election timeout, the leader would offer a snapshot and then keep its Raft log.
                    time.sleep(1)
                    for _ in range(300):
                        self.assertEqual(client.ask("PUT t " + "x" * 60_000), "OK")
                finally:
                    slow.process.send_signal(signal.SIGCONT)  # closing a file on a stopped mount would hang
                slow.walrus("topic", "info", "t")  # waits until the node has caught up
                self.assertEqual(consumer.write(b"ack\n"), 4)
                self.assertIn("too far behind", slow.messages())
                self.assertEqual(b"fir" + reader.readall(), (two.mount / "t").read_bytes())
            self.assertEqual((two.mount / ".cursor" / "t").read_text(), "1\n")
            wait_until(lambda: client.ask("PUT t " + "x" * 60_000) and follower.poll() is not None, "head has a line")
            self.assertEqual(follower.stdout.read(), b"x" * 60_000 + b"\n")

    def test_a_survivor_founds_a_new_cluster(self):
        with Cluster(*FLAGS, "--raft-log-bytes", "4K") as cluster:
            lost, stays, survivor = cluster.add(1, 2, 3)
            stays.lead()
            client, payloads = Client(survivor), [f"m{i}" for i in range(200)]
            self.assertEqual({client.ask(r) for r in ["REGISTER t"] + [f"PUT t {p}" for p in payloads]}, {"OK"})
            old_id = survivor.status()["cluster"]
            for node in (survivor, stays, lost):
                node.kill()
            survivor.start("--recover", old_id)
            self.assertEqual(Client(survivor).send("PUT t last", "GET t"), ["OK", "OK m0"])
            stays.join = survivor.address
            stays.start()
            wait_until(lambda: "another cluster" in stays.messages_of_this_run(), "the node with old data warns")
            self.assertEqual(len(survivor.status()["nodes"]), 1)
            stays.kill()
            cluster.nodes = [survivor]
            fresh, = cluster.add(1)
            survivor.stop()
            survivor.start("--recover", old_id)
            self.assertEqual(drain(Client(fresh), "t"), payloads[1:] + ["last"])
            self.assertEqual(len(survivor.status()["nodes"]), 2)

    def test_a_node_starts_after_a_crash_in_a_truncation(self):
        with Cluster("--election-timeout", "400ms", "--write-timeout", "1s") as cluster:
            deposed, *others = cluster.add(1, 2, 3)
            raft = deposed.data / ".shard-1" / "raft"
            client = Client(deposed)
            wait_until(lambda: client.ask("REGISTER t") == "OK", "the topic exists")

            def has_uncommitted_entries():
                deposed.walrus("cluster", "transfer", 1, accepted=range(256))
                client.ask("STATE t")
                for node in others:
                    node.kill()
                client.ask("PUT t uncommitted")
                own = deposed.status()["nodes"][0]
                if json.loads(client.ask("METRICS"))["last_log_index"] > own["commit_index"]:
                    return True
                for node in others:
                    node.start()
            wait_until(has_uncommitted_entries, "the leader has entries that no other node has")
            deposed.stop()
            before = {path.name: path.read_bytes() for path in raft.glob("0*")}
            for node in others:
                node.launch()
            for node in others:
                node.await_start()
            wait_until(lambda: Client(others[0]).ask("PUT t kept") == "OK", "the others have a leader")
            deposed.start()
            wait_until(lambda: not all((raft / name).exists() for name in before), "the log is truncated")
            for node in cluster.nodes:  # so that no leader remembers what this node has acknowledged since
                node.kill()
            # The state between the truncation's two steps: the shorter copy exists, and so does the original.
            for path in [*raft.glob("open-*"), *raft.glob("snapshot-*")]:
                path.unlink()
            for path in raft.glob("0*"):
                if path.name[:16] not in {name[:16] for name in before}:
                    path.unlink()
            for name, content in before.items():
                (raft / name).write_bytes(content)
            for node in others:
                node.launch()
            deposed.start()
            # A stale node fails the lookup until it has a leader.
            wait_until(lambda: "kept" in deposed.attempt("cat", "t").stdout, "the node has caught up")
            self.assertNotIn("uncommitted", (deposed.mount / "t").read_text())

    def test_an_entry_larger_than_the_raft_log(self):
        with Cluster(*FLAGS, "--raft-log-bytes", "2M") as cluster:
            nodes = cluster.add(1, 2, 3)
            payload = random.Random(os.environ.get("WALRUS_TEST_SEED")).randbytes(6 << 20).hex()
            nodes[1].walrus("produce", "t", input=payload + "\n")
            for node in nodes:
                self.assertTrue((node.mount / "t").read_text() == payload + "\n")

    def test_segment_leaders_of_dead_letters_and_restored_topics(self):
        with Cluster(*WITHOUT_ELECTIONS, WALRUS_MAX_SEGMENT_ENTRIES="2") as cluster:
            one, two = cluster.add(1, 2)

            def first_leaders(topic):
                return [json.loads(Client(node).ask(f"STATE {topic}"))["segment_leaders"]["1"] for node in (one, two)]
            one.walrus("produce", "jobs", input="a\n")
            one.walrus("produce", "dead", input="first\n")
            one.walrus("cluster", "transfer", 2)
            one.walrus("consume", "-n", 1, "--exec", "false", "--max-deliveries", 1, "--dead-letter", "dead", "jobs")
            self.assertEqual(first_leaders("dead"), [2, 2])
            wait_until(lambda: cluster.leader() is one, "the seal moves the leadership")
            (two.mount / "dead").unlink()
            one.walrus("topic", "restore", "dead", "--as", "restored")
            self.assertEqual(first_leaders("restored"), [2, 2])

    def test_the_entries_of_a_dead_node_come_back(self):
        with Cluster(*FLAGS, "--claim-timeout", "500ms") as cluster:
            one, _, dying = cluster.add(1, 2, 3)
            one.walrus("produce", "t", input="job\n")
            holder = os.open(dying.mount / ".consume" / "t", os.O_RDWR)
            self.assertEqual(os.read(holder, 100), b"job\n")
            dying.kill()
            client = Client(one)
            wait_until(lambda: client.ask("GET t") == "OK job", "the entry is given back")


class Refusals(unittest.TestCase):
    def test_wrong_nodes_are_refused_by_name(self):
        with Cluster(*FLAGS) as cluster, Cluster(*FLAGS) as other:
            key = ["--cluster-key", cluster.key()]
            first = cluster.prepare(1)
            first.start(*key)
            cluster.nodes.append(first)
            self.assertIn("refused the cluster key", cluster.prepare(2).refusal("--cluster-key", cluster.key("wrong")))
            self.assertIn("requires a cluster key", cluster.prepare(2).refusal())
            self.assertIn("different cluster key", first.messages())
            self.assertIn("duplicate node id", cluster.prepare(1).refusal(*key))
            stranger, = other.add(2)
            self.assertIn("refused the cluster key", other.prepare(3).refusal(*key))
            stranger.stop()
            stranger.join = first.address
            stranger.start(*key)
            wait_until(lambda: "another cluster" in stranger.messages_of_this_run(), "the stranger warns")
            self.assertEqual(len(first.status()["nodes"]), 1)
            stranger.stop()
            stranger.id = 5
            self.assertIn("belongs to node 2", stranger.refusal(*key))
            used = cluster.prepare(3)
            used.walrus("produce", "t", input="mine\n")
            self.assertIn("already holds a log", used.refusal(*key))
            self.assertEqual(used.walrus("cat", "t"), "mine\n")
            for junk in (b"", b"\xff" * 64, b"GET / HTTP/1.0\r\n\r\n"):
                cluster.enter_context(socket.create_connection(("127.0.0.1", first.raft_port))).sendall(junk)
            second = cluster.prepare(2)
            second.start(*key)
            self.assertEqual(Client(second).ask("REGISTER t"), "OK")

    def test_an_open_port_needs_a_key(self):
        if not can_unshare("--net"):
            self.skipTest("needs a network namespace")
        with Cluster() as cluster:
            node = cluster.prepare(1)
            node.enter = cluster.private_loopback()
            for flag in ("--client-host", "--raft-host"):
                said = node.refusal(flag, "0.0.0.0", "--raft-advertise-host", "localhost")
                self.assertRegex(said, "--cluster-key.*--insecure")
            node.start("--client-host", "0.0.0.0", "--insecure")
            node.stop()


if __name__ == "__main__":
    run_tests()
