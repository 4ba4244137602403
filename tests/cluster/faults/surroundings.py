#!/usr/bin/env python3
"""What surrounds a node goes wrong: its clock, its free space, its name server, or the other nodes."""
import contextlib
import errno
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import time
import unittest

from damage import await_sound
from sharded import convert, name_on_each_shard
from support.checks import wait_until
from support.nodes import Client, Cluster
from support.programs import can_unshare, faketime_library, noise, numbered, run, run_tests

FLAGS = ["--election-timeout", "300ms", "--write-timeout", "60s"]
DAY_SECONDS = 86_400


@unittest.skipUnless(faketime_library(), "needs faketime")
class Clocks(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(*FLAGS, WALRUS_MONITOR_CHECK_MS="100"))
        for node in cls.cluster.prepare_peers(1, 2, 3):
            node.set_clock(0)
        cls.one, cls.two, cls.wrong = cls.cluster.found()
        cls.one.walrus("topic", "create", "audit", "--retention", "age:1d")
        cls.one.walrus("produce", "audit", input=numbered("audit", 100))
        cls.one.walrus("group", "config", "default", "--job-timeout", "500ms")
        cls.one.walrus("group", "create", "patient")
        cls.one.walrus("group", "config", "patient", "--job-timeout", "1d")
        cls.one.walrus("produce", "held", input="held\n")
        cls.holder = cls.enterClassContext(open(cls.two.mount / ".consume" / "@patient" / "held", "r+b", buffering=0))
        cls.holder.read(100)

    def assert_right_time(self):
        self.wrong.walrus("produce", "jobs", input="job\n")
        stamp = json.loads(self.one.walrus("tail", "-n", 1, "--json", "jobs"))["time_ns"] / 1e9
        self.assertAlmostEqual(stamp, time.time(), delta=3600)
        with open(self.one.mount / ".consume" / "jobs", "r+b", buffering=0) as hung:
            self.assertEqual(hung.read(100), b"job\n")
            client = Client(self.two)
            wait_until(lambda: client.ask("GET jobs") == "OK job", "the job times out")
        self.assertEqual((self.two.mount / "audit").read_text(), numbered("audit", 100))
        self.assertEqual(self.one.attempt("consume", "-g", "patient", "held").stdout, "")

    def check(self, days, restart):
        self.cluster.mark(self._testMethodName)
        self.addCleanup(self.wrong.set_clock, 0)
        self.wrong.lead()
        if restart:
            self.wrong.stop()
        self.wrong.set_clock(days * DAY_SECONDS)
        if restart:
            self.wrong.start()
        self.assert_right_time()
        wait_until(lambda: abs(self.wrong.own_status()["clock_offset_ms"] / 1000 - days * DAY_SECONDS) < 3600,
                   "the status shows the wrong clock")
        wait_until(lambda: "clock" in self.wrong.messages_of_this_run(), "the node warns")
        wait_until(lambda: "cannot lead" in self.one.attempt("cluster", "transfer", self.wrong.id).stderr,
                   "the node is refused as a leader")
        self.wrong.set_clock(0)
        self.wrong.lead()
        self.assert_right_time()

    def test_the_leaders_clock_jumps_ahead(self):
        self.check(3, restart=False)

    def test_the_leaders_clock_jumps_back(self):
        self.check(-3, restart=False)

    def test_a_node_starts_with_its_clock_ahead(self):
        self.check(3, restart=True)

    def test_a_node_starts_with_its_clock_behind(self):
        self.check(-3, restart=True)


@unittest.skipUnless(faketime_library(), "needs faketime")
class AllClocks(unittest.TestCase):
    """All clocks move together."""

    def found(self, *flags):
        self.cluster = self.enterContext(Cluster(*FLAGS, *flags, WALRUS_MONITOR_CHECK_MS="100"))
        for node in self.cluster.prepare_peers(1, 2, 3):
            node.set_clock(0)
        return self.cluster.found()

    def append_after_a_suspend(self, topics, offset_seconds, real_seconds=0):
        """The leader resumes first, and has the entries before it can ask a peer for the time."""
        leader = self.cluster.leader()
        clients = {topic: Client(leader) for topic in topics}
        for topic, client in clients.items():
            client.ask(f"STATE {topic}")
        for node in self.cluster.nodes:
            node.freeze()
        for node in self.cluster.nodes:
            node.set_clock(offset_seconds)
        time.sleep(real_seconds)
        earliest = time.time() + offset_seconds
        for topic, client in clients.items():
            client.submit(f"PUT {topic} new")
        for node in sorted(self.cluster.nodes, key=lambda node: node is not leader):
            node.process.send_signal(signal.SIGCONT)
        for topic, client in clients.items():
            self.assertEqual(client.reply(), "OK")
            entry = json.loads(leader.walrus("tail", "-n", 1, "--json", topic))
            self.assertGreater(entry["time_ns"] / 1e9, earliest - 1, topic)

    def await_time_set_back(self, node, offset_seconds):
        """The clocks move one by one, so the leader can have the old time until its peers report again."""
        def has_the_time():
            topic = f"probe{time.monotonic_ns()}"  # within one topic, the time never goes back
            node.walrus("produce", topic, input="probe\n")
            entry = json.loads(node.walrus("tail", "-n", 1, "--json", topic))
            return entry["time_ns"] / 1e9 < time.time() + offset_seconds + 1

        wait_until(has_the_time, "the cluster has the new time")

    def test_an_entry_after_a_suspend_is_new(self):
        one, *_ = self.found()
        for days in (2, 4, 6):
            one.walrus("topic", "create", f"t{days}", "--retention", "age:1d")
            self.append_after_a_suspend([f"t{days}"], days * DAY_SECONDS)
        wait_until(lambda: one.walrus("cat", "t2") + one.walrus("cat", "t4") == "", "the older entries expire")
        self.assertEqual(one.walrus("cat", "t6"), "new\n")
        for node in self.cluster.nodes:
            self.assertNotIn("this node's clock", node.messages())

    def test_an_entry_after_a_suspend_is_new_on_idle_shards(self):
        one, *_ = self.found()
        convert(self.cluster, 3)
        topics = name_on_each_shard(one, "t").values()
        time.sleep(2)  # the shards become idle, which nothing shows
        self.append_after_a_suspend(topics, 2 * DAY_SECONDS)

    def test_an_entry_is_new_if_the_monotonic_clock_went_on(self):
        one, *_ = self.found()
        one.walrus("topic", "create", "t")
        self.append_after_a_suspend(["t"], 0, real_seconds=9)

    def test_things_age_as_on_a_single_daemon_after_the_clocks_are_set_back(self):
        one, two, _ = self.found("-o", "undo=1s")
        single = self.enterContext(Cluster()).prepare_single("-o", "undo=1s")
        single.set_clock(0)
        single.start()
        for node in (single, one):
            node.walrus("topic", "create", "aged", "--retention", "age:1s")
            node.walrus("topic", "create", "kept", "--retention", "age:1h")
            for topic in ("aged", "kept", "deleted", "searched"):
                node.walrus("produce", topic, input="before\n")
        for node in (single, *self.cluster.nodes):
            node.set_clock(-2 * DAY_SECONDS)
        for node in (single, one):
            node.walrus("produce", "kept", input="after\n")
        self.await_time_set_back(one, -2 * DAY_SECONDS)
        yesterday = f"@{int(time.time()) - DAY_SECONDS}"
        for node in (single, one):
            node.walrus("produce", "searched", input="after\n")
        for node in (single, one, two):
            self.assertEqual(node.walrus("grep", "--until", yesterday, ".", "searched"), "after\n")
            self.assertEqual(node.walrus("grep", "--since", yesterday, ".", "searched"), "before\n")
        for node in (single, one):
            (node.mount / "deleted").unlink()
        for _ in range(2):
            began = time.monotonic()
            for node in (single, one):
                node.walrus("produce", "aged", input="after\n")
            for node in (two, single):
                wait_until(lambda: node.walrus("cat", "aged") == "", f"the entries expire on node {node.id}")
                self.assertGreater(time.monotonic() - began, 1)
        for node in (single, two):
            self.assertEqual(node.walrus("cat", "kept"), "before\nafter\n")
            wait_until(lambda: "deleted" not in node.walrus("topic", "ls", "--deleted"),
                       f"the undo time ends on node {node.id}")

    def test_a_job_times_out_in_an_idle_cluster_after_the_clocks_are_set_back(self):
        one, *_ = self.found()
        one.walrus("group", "config", "default", "--job-timeout", "15s")
        one.walrus("produce", "jobs", input="job\n")
        with open(one.mount / ".consume" / "jobs", "r+b", buffering=0) as hung:
            self.assertEqual(hung.read(100), b"job\n")
            taken_index = one.own_status()["last_index"]
            wait_until(lambda: one.own_status()["digest_index"] > taken_index, "the digest is the last Raft entry")
            for node in self.cluster.nodes:
                node.set_clock(-2 * DAY_SECONDS)
            wait_until(lambda: re.search(r'"taken": ?0', one.walrus("group", "describe", "--json", "default")),
                       "the job times out")


@unittest.skipUnless(os.geteuid() == 0 and can_unshare("--mount"), "needs to mount file systems")
class Space(unittest.TestCase):
    def append_until_refused(self, node, topic):
        count = 0
        with self.assertRaises(OSError) as refusal, open(node.mount / topic, "ab", buffering=0) as file:
            for count in range(1000):
                file.write(noise(250_000))
        self.assertEqual(refusal.exception.errno, errno.ENOSPC)
        return count

    def shrink_disk(self, node, size):
        run("mount", "-t", "tmpfs", "-o", f"size={size}", "none", node.disk)
        node.cluster.callback(subprocess.run, ["umount", "-l", node.disk])

    def test_one_full_node_shows_nothing_old_and_returns_after_a_trim(self):
        with Cluster("--election-timeout", "300ms", "--write-timeout", "3s", "-o", "retention=all,undo=0") as cluster:
            one, _, small = cluster.prepare_peers(1, 2, 3)
            self.shrink_disk(small, "48m")
            cluster.found()
            wait_until(lambda: one.attempt("produce", "t", input="old\n").returncode == 0, "the cluster takes writes")
            for _ in range(14):
                one.attempt("produce", "big", input=b"".join(noise(400_000) for _ in range(10)).decode("latin-1"),
                            encoding="latin-1")
            wait_until(lambda: small.own_status()["health"] == "full", "the status shows the full disk")
            wait_until(lambda: one.attempt("produce", "t", input="new\n").returncode == 0, "the others go on")
            look = small.attempt("cat", "t")
            self.assertTrue(look.returncode != 0 or "new" in look.stdout, look)
            wait_until(lambda: one.attempt("trim", "big", "end").returncode == 0, "a trim succeeds")
            await_sound(small)
            self.assertIn("new", small.walrus("cat", "t"))

    def test_full_disks_refuse_appends_and_nothing_else(self):
        with Cluster(*FLAGS, "-o", "retention=all,undo=0") as cluster:
            for node in cluster.prepare_peers(1, 2, 3):
                self.shrink_disk(node, "128m")
            one, two, three = cluster.found()
            one.walrus("produce", "jobs", input=numbered("job", 20))
            one.walrus("produce", "unwanted", input="x\n")
            count = self.append_until_refused(two, "big")
            self.assertGreater(count * 250_000, 32 << 20, "the reserve takes most of the disk")
            for node in cluster.nodes:
                node.kill()
            cluster.start_all()
            self.append_until_refused(three, "big")
            self.assertGreaterEqual((one.mount / "big").read_bytes().count(b"\n"), count)
            self.assertEqual(two.walrus("consume", "-n", 10, "jobs"), numbered("job", 10))
            # Another program takes the last byte everywhere.
            for node in cluster.nodes:
                run("fallocate", "-l", shutil.disk_usage(node.disk).free, node.disk / "filler", accepted=(0, 1))
            self.assertEqual(three.walrus("consume", "jobs").count("\n"), 10)
            (two.mount / "unwanted").unlink()
            one.walrus("trim", "big", "end")
            wait_until(lambda: two.attempt("produce", "big", input="room\n").returncode == 0, "appends resume")
            for node in cluster.nodes:
                wait_until(lambda: (node.mount / "big").read_text() == "room\n", f"node {node.id} has the entry")


class Outages(unittest.TestCase):
    def test_a_consumer_waits_for_a_majority(self):
        with Cluster("--election-timeout", "200ms", "--write-timeout", "500ms") as cluster:
            one, *others = cluster.found()
            wait_until(lambda: one.attempt("topic", "create", "jobs").returncode == 0, "the topic exists")

            def follow(name):
                with open(cluster.root / name, "w") as output:
                    process = subprocess.Popen([one.program, "-D", one.data, "consume", "--follow", "--served", "jobs"],
                                               stdout=output)
                cluster.callback(process.wait)
                cluster.callback(process.kill)
                return process

            def is_consumed(job):
                self.assertEqual([process.poll() for process in consumers], [None] * len(consumers))
                one.attempt("produce", "jobs", input=f"{job}\n")
                return any(job in path.read_text() for path in cluster.root.glob("consumed-*"))
            consumers = [follow("consumed-before")]
            wait_until(lambda: is_consumed("first"), "the consumer runs")
            for node in others:
                node.kill()
            consumers.append(follow("consumed-during"))
            for _ in range(4):
                self.assertFalse(is_consumed("unsure"))
            cluster.start_all(others)
            wait_until(lambda: is_consumed("second"), "a consumer goes on")

    def test_monitoring_does_not_wait_for_a_majority(self):
        with Cluster("--election-timeout", "300ms", "--write-timeout", "1h") as cluster:
            one, *others = cluster.prepare_peers(1, 2, 3)
            one.serve_metrics()
            cluster.found()
            one.walrus("produce", "t", input="x\n")
            for node in others:
                node.freeze()
            self.assertIn('topic="t"', one.http("/metrics", timeout=20)[1])
            wait_until(lambda: one.http("/healthz", timeout=20)[0] == 503, "the node reports the outage")
            self.assertEqual(one.http("/metrics", timeout=20)[0], 200)

    @unittest.skipUnless(can_unshare("--net") and can_unshare("--mount"), "needs namespaces")
    def test_a_silent_name_server_stops_no_cluster(self):
        """Each node has an /etc/hosts of its own. A name that is not there waits minutes for a silent server."""
        with Cluster(*FLAGS) as cluster:
            enter = cluster.private_loopback()
            silent = subprocess.Popen([*enter, sys.executable, "-c", "import socket, signal; "
                                       "s = socket.socket(type=socket.SOCK_DGRAM); s.bind(('127.0.0.1', 53)); "
                                       "print(flush=True); signal.pause()"], stdout=subprocess.PIPE)
            cluster.callback(silent.wait)
            cluster.callback(silent.kill)
            silent.stdout.readline()
            (cluster.root / "resolv.conf").write_text("nameserver 127.0.0.1\noptions timeout:30 attempts:5\n")
            (cluster.root / "nsswitch.conf").write_text("hosts: files dns\n")
            one, two, three = cluster.nodes = [cluster.prepare(number) for number in (1, 2, 3)]
            for node in cluster.nodes:
                (node.disk / "hosts").write_text("127.0.0.1 node1.test node2.test node3.test\n")
                files = (node.disk / "hosts", cluster.root / "resolv.conf", cluster.root / "nsswitch.conf")
                binds = "".join(f"mount --bind '{path}' /etc/{path.name} && " for path in files)
                node.enter = [*enter, "unshare", "--mount", "sh", "-c", binds + 'exec "$@"', "sh"]
                node.flags += ["--raft-advertise-host", f"node{node.id}.test"]
                cluster.flags += ["--initial-peer", f"node{node.id}.test:{node.raft_port}"]
            cluster.found()
            for node in (three, two, one):  # so that every node has called every other
                node.lead()
                node.status()
            for node in (one, two):
                (node.disk / "hosts").write_text("")
            three.kill()
            three.start()
            two.kill()
            one.walrus("produce", "t", input="written\n")
            self.assertEqual(three.walrus("cat", "t"), "written\n")
            self.assertNotEqual(one.status()["nodes"][2]["role"], "unreachable")


class Looking(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(*FLAGS))
        cls.one, cls.two, cls.three = cls.cluster.found()

    def test_looking_adds_no_raft_entry(self):
        (self.one.mount / ".batch").write_text("".join(f"many{i}\tx\n" for i in range(100)) + "COMMIT\n")
        await_sound(*self.cluster.nodes)
        before = self.one.own_status()["last_index"]
        for node in self.cluster.nodes:
            self.assertEqual(run("ls", "-l", node.mount).count(" many"), 100)
            self.assertEqual([(node.mount / f"many{i}").read_text() for i in range(20)], ["x\n"] * 20)
            node.walrus("topic", "ls")
        self.assertLess(self.one.own_status()["last_index"] - before, 10)  # a digest or an election may come between

    def test_a_look_sees_every_write_that_has_returned(self):
        for number in range(60):
            writer, reader = self.cluster.nodes[number % 3], self.cluster.nodes[(number + 1 + number // 30) % 3]
            name = f"fresh{number}"
            self.assertFalse((reader.mount / name).exists())
            (writer.mount / name).open("a").close()
            self.assertIn(name, os.listdir(reader.mount))
            with open(writer.mount / name, "a") as file:
                file.write("x\n")
            self.assertEqual((reader.mount / name).read_text(), "x\n")

    def test_a_deposed_leader_answers_no_look_from_its_own_copy(self):
        self.one.lead()
        deposed, writer = Client(self.one), Client(self.two)
        self.assertEqual(deposed.ask("STATE unseen"), "ERR unknown topic unseen")
        self.one.freeze()
        with contextlib.ExitStack() as stack:
            stack.callback(self.one.process.send_signal, signal.SIGCONT)
            self.assertEqual(writer.ask("REGISTER unseen"), "OK")
            deposed.submit("STATE unseen")  # the node finds this request before it hears of the new term
        self.assertIn("current_segment", deposed.reply())


if __name__ == "__main__":
    run_tests()
