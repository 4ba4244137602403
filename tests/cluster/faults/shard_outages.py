#!/usr/bin/env python3
"""Names and settings on a cluster with shards, and what remains when nodes are down, damaged or lost for good."""
import concurrent.futures
import contextlib
import errno
import functools
import json
import os
import shutil
import subprocess
import time
import unittest

from damage import copy_directory, damage_text
from sharded import (FLAGS, await_balanced, await_status, convert, current_places, folders_of, holders, insist,
                     name_on_each_shard, node_of, places, read_when_possible, shard_in)
from support.checks import PATIENCE_SECONDS, wait_until
from support.nodes import Client, Cluster
from support.programs import WALRUS, can_unshare, faketime_library, noise, numbered, run, run_tests
from support.remote_mount import credential, url_of

IMPATIENT = ["--election-timeout", "500ms", "--write-timeout", "3s"]
DAY_SECONDS = 86_400


def fill_each_shard(node, stem):
    """Returns the name of a topic on each shard. Its entries are numbered(NAME, 20)."""
    names = name_on_each_shard(node, stem)
    for name in names.values():
        node.walrus("produce", name, input=numbered(name, 20))
    return names


def over_network(cluster):
    """The options with which a command is a client of the nodes."""
    return "-D", url_of(*(node.port for node in cluster.nodes)), "--credential", credential(cluster)


def run_filter(log, words):
    """Returns the exit code and the messages."""
    done = subprocess.run([WALRUS, *map(str, log), *words], capture_output=True, text=True, timeout=PATIENCE_SECONDS)
    return done.returncode, done.stderr


def pipe_of(name):
    return "pipe", name, f"{name}-piped", "cat"


def worker_of(name):
    """Unlike a pipe, it keeps no record beside its input."""
    return "consume", "--output", f"{name}-piped2", "--exec", "cat", name


def replace_after_pipe(node, name, successor):
    """Renames a topic away with a line that its filters have not had. `successor` gets its name."""
    node.walrus(*pipe_of(name))
    node.walrus(*worker_of(name))
    node.walrus("produce", name, input="unread\n")
    node.walrus("topic", "rename", name, f"aside-{name}")
    node.walrus("topic", "rename", successor, name)


class Names(unittest.TestCase):
    """Each of three nodes has one of the three shards, so most calls go to another node."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(*FLAGS, WALRUS_MONITOR_CHECK_MS="100"))
        cls.cluster.flags += ["--cluster-key", cls.cluster.key()]
        cls.one, cls.two, cls.three = cls.cluster.found()
        cls.one.walrus("topic", "create", "first")
        convert(cls.cluster, 3, "--copies", 1)
        cls.names = fill_each_shard(cls.one, "t")

    def test_a_batch_across_shards_writes_nothing(self):
        left, right = self.names[2], self.names[3]
        for node in self.cluster.nodes:
            with self.assertRaises(OSError) as refusal, open(node.mount / ".batch", "wb", buffering=0) as file:
                file.write(f"{left}\tx\nunborn\tx\n{right}\tx\nCOMMIT\n".encode())
            self.assertEqual(refusal.exception.errno, errno.EXDEV)
            refusal = node.attempt("batch", input=f"{left}\tx\nunborn\tx\n{right}\tx\nCOMMIT\n")
            self.assertNotEqual(refusal.returncode, 0)
            self.assertIn("namespace", refusal.stderr)
        for name in (left, right):
            self.assertEqual(self.one.walrus("cat", name), numbered(name, 20))
        self.assertEqual(self.one.attempt("cat", "unborn").stdout, "")

    def test_a_topic_that_a_batch_creates_joins_the_others(self):
        for shard, name in name_on_each_shard(self.two, "old").items():
            (self.three.mount / ".batch").write_text(f"with-{name}\tx\n{name}\tx\nCOMMIT\n")
            self.two.walrus("batch", input=f"also-{name}\tx\n{name}\tx\nCOMMIT\n")
            where = current_places(self.one)
            self.assertEqual([where[f"with-{name}"], where[f"also-{name}"]], [shard] * 2)

    def test_undo_finds_its_shard(self):
        names = fill_each_shard(self.one, "undone")
        for name in names.values():
            (self.two.mount / name).unlink()
        self.end_an_assignment()
        self.assertLessEqual(set(names.values()), set(self.three.walrus("topic", "ls", "--deleted").split()))
        for shard, name in names.items():
            (self.one.mount / name).write_text("successor\n")
            self.three.walrus("topic", "restore", name, "--as", f"{name}-back")
            self.assertEqual((self.two.mount / f"{name}-back").read_text(), numbered(name, 20))
            where = current_places(self.one)
            self.assertEqual([where[name], where[f"{name}-back"]], [shard] * 2)

    def end_an_assignment(self):
        """Waits until a name that is gone for good comes back on another shard, so the reconcilers have run."""
        def has_moved():
            seen.add(current_places(self.one)[name])
            self.one.walrus("topic", "rm", name)
            self.one.walrus("topic", "purge", name)
            time.sleep(0.3 * len(tries))  # a creation would keep the assignment alive
            tries.append(self.two.walrus("topic", "create", f"{name}-{len(tries)}"))
            self.three.walrus("topic", "create", name)
            return len(seen) > 1

        name, seen, tries = f"wanderer-{self._testMethodName}", set(), []
        self.one.walrus("topic", "create", name)
        wait_until(has_moved, "the name is assigned anew")
        return name

    def test_a_name_comes_back_on_another_shard(self):
        name = self.end_an_assignment()
        for node in self.cluster.nodes:
            node.walrus("produce", name, input=f"{node.id}\n")
        self.assertEqual({(node.mount / name).read_text() for node in self.cluster.nodes}, {"1\n2\n3\n"})

    def test_a_pipe_on_the_network_says_once_where_its_lines_are(self):
        names, log = fill_each_shard(self.one, "left"), over_network(self.cluster)
        replace_after_pipe(self.one, names[2], names[3])
        code, messages = run_filter(log, pipe_of(names[2]))
        self.assertEqual(code, 65, messages)
        self.assertIn(f"renamed to 'aside-{names[2]}', which is no rotation: 1 unfinished entry", messages)
        self.assertEqual(run_filter(log, pipe_of(names[2])), (0, ""))
        self.assertEqual(self.one.walrus("cat", f"{names[2]}-piped"), numbered(names[2], 20) + numbered(names[3], 20))

    def test_one_of_several_creators_wins(self):
        def create(node):
            return node.attempt("topic", "create", "contested").returncode

        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            for turn in range(8):
                self.assertEqual(list(pool.map(create, 2 * self.cluster.nodes)).count(0), 1)
                self.assertIn("contested", current_places(self.one))
                self.two.walrus("topic", "rm", "contested")
                time.sleep(turn / 10)  # the reconciler retires the name at some point in this range

    def test_groups_and_retention_reach_every_shard(self):
        self.two.walrus("group", "create", "late")
        for name in fill_each_shard(self.one, "kept").values():
            self.assertEqual(self.three.walrus("consume", "-g", "late", "-n", 5, name), numbered(name, 5))
            self.assertEqual((self.one.mount / ".cursor" / "@late" / name).read_text(), "5\n")
            self.two.walrus("topic", "config", name, "--retention", "age:1ms")
            wait_until(lambda: not self.one.walrus("cat", name), f"{name} has expired")
        self.three.walrus("group", "rm", "late")
        for name in self.names.values():
            self.assertIn("late", self.one.attempt("consume", "-g", "late", name).stderr)

    def test_wrong_requests_change_nothing(self):
        for words, message in ((("shards", 2), "cannot be removed"), (("shards", 0), "positive"),
                               (("shards", 129), "1 to 128"), (("shards", "x"), "positive"),
                               (("shards", 5, "--copies", 4), "4 copies"), (("shards", 3, "--copies", 8), "at most"),
                               (("shards", 3, "--copies", 0), "positive"), (("drain", 9), "no node 9"),
                               (("drain", 9, "--cancel"), "no node 9"), (("remove", 9), "9"), (("transfer", 9), "9")):
            refusal = self.two.attempt("cluster", *words)
            self.assertNotEqual(refusal.returncode, 0, words)
            self.assertIn(message, refusal.stderr, words)
        status = await_balanced(self.cluster)
        self.assertEqual((len(status["shards"]), status["copies"]), (3, 1))
        for flags in (("--zone", "z" * 300), ("--zone", "two\nlines"), ("--move-rate", "fast"), ("--recover", "what")):
            self.assertIn(flags[0][2:].replace("-", "_"), self.cluster.prepare(4).refusal(*flags).replace("-", "_"))
        used = self.cluster.prepare(4)
        used.walrus("produce", "t", input="mine\n")
        self.assertIn("already holds a log", used.refusal())
        self.assertEqual(used.walrus("cat", "t"), "mine\n")
        self.assertIn("duplicate node id", self.cluster.prepare(1).refusal())


class EagerReconcilers(unittest.TestCase):
    def test_a_removed_partitioned_topic_stays_removed(self):
        """The reconcilers end the assignments of its partitions while its removal is under way."""
        with Cluster(*FLAGS, WALRUS_MONITOR_CHECK_MS="1") as cluster:
            one, two, three = cluster.found()
            convert(cluster, 3, "--copies", 1)
            for turn in range(20):
                one.walrus("topic", "create", "--partitions", 3, f"split-{turn}")
                wait_until(lambda: (three.mount / f"split-{turn}" / "2").exists(), "the partitions exist")
                two.walrus("topic", "rm", f"split-{turn}")
                one.walrus("topic", "create", f"split-{turn}")
                three.walrus("produce", f"split-{turn}", input="plain\n")
            for turn in range(20):
                self.assertEqual((two.mount / f"split-{turn}").read_text(), "plain\n")


class ShardDown(unittest.TestCase):
    """Of five nodes, two with the same shard are dead. The directory and another shard have their majorities."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(*IMPATIENT, WALRUS_MONITOR_CHECK_MS="200"))
        cls.cluster.flags += ["--cluster-key", cls.cluster.key()]
        cls.cluster.found(5)
        status = convert(cls.cluster, 2)
        names = fill_each_shard(cls.cluster.nodes[0], "t")
        cls.deleted = fill_each_shard(cls.cluster.nodes[0], "deleted")
        cls.nested = name_on_each_shard(cls.cluster.nodes[0], "space", "inner")[2]
        cls.up, cls.down = names[1], names[2]
        cls.network = over_network(cls.cluster)
        cls.prepare_pipes(cls.cluster.nodes[0])
        for name in cls.deleted.values():
            (cls.cluster.nodes[0].mount / name).unlink()
        insist(cls.cluster.nodes[0], "topic", "create", "orders", "--partitions", 2, done="exists")
        insist(cls.cluster.nodes[0], "group", "create", "doomed", done="exists")
        cls.dead = [node_of(cls.cluster, number) for number in holders(status, 2) - holders(status, 1)]
        cls.survivor = node_of(cls.cluster, *holders(status, 2) & holders(status, 1))
        cls.stranger = node_of(cls.cluster, min(holders(status, 1) - holders(status, 2)))
        cls.forms = {request: set(json.loads(Client(cls.stranger).ask(request)))
                     for request in ("METRICS", f"STATE {cls.down}")}
        for node in cls.dead:
            node.kill()
        await_status(cls.stranger, lambda status: [s["health"] for s in status["shards"]] == ["ok", "unavailable"],
                     "the status shows the outage")

    @classmethod
    def prepare_pipes(cls, node):
        """Both names and the outputs that the outage needs are on shard 1. One name has unread lines on shard 2."""
        names, outputs = fill_each_shard(node, "left"), name_on_each_shard(node, "out")
        cls.replaced, cls.rotated = names[2], fill_each_shard(node, "turned")[1]
        node.walrus("topic", "rename", outputs[1], f"{cls.replaced}-piped2")
        replace_after_pipe(node, cls.replaced, names[1])
        node.walrus("topic", "rename", name_on_each_shard(node, "to")[1], f"{cls.rotated}-piped")
        node.walrus(*pipe_of(cls.rotated))
        node.walrus("topic", "rename", cls.rotated, f"{cls.rotated}.1")
        node.walrus("produce", cls.rotated, input="later\n")

    def in_parallel(self, check, cases):
        """Most of these wait for a timeout."""
        with concurrent.futures.ThreadPoolExecutor(len(cases)) as pool:
            list(pool.map(check, cases))

    def test_1_mounts_give_errors_or_the_entries(self):
        def check(case):
            node, look = case
            try:
                self.assertTrue(look(node.mount), f"node {node.id}, line {look.__code__.co_firstlineno}")
            except OSError as error:
                self.assertIn(error.errno, (errno.EIO, errno.ETIMEDOUT, errno.EEXIST), f"node {node.id}: {error}")

        content = numbered(self.down, 20)
        looks = (lambda mount: (mount / self.down).read_text() == content,
                 lambda mount: (mount / self.down).stat().st_size == len(content),
                 lambda mount: (mount / ".peek" / self.down).read_text() == content,
                 lambda mount: os.listdir(mount / self.nested) == ["inner"],
                 lambda mount: (mount / self.nested / "inner").stat(),
                 lambda mount: sorted(os.listdir(mount / "orders")) == ["0", "1"],
                 lambda mount: (mount / self.down).open("x") is None)
        self.in_parallel(check, [(node, look) for node in (self.stranger, self.survivor) for look in looks])
        for node in (self.stranger, self.survivor):
            self.assertLessEqual({self.up, self.down, self.nested, "orders"}, set(os.listdir(node.mount)))

    def test_2_commands_give_errors_or_the_entries(self):
        def check(case):
            node, (words, right) = case
            done = node.attempt(*words)
            self.assertNotRegex(done.stderr, "not exist|[Nn]o such|unknown|no deleted", (node.id, words))
            self.assertTrue(done.returncode > 1 and done.stderr or done.returncode == 0 and right in done.stdout,
                            (node.id, done))

        last = f"{self.down}-019"
        cases = ((("cat", self.down), last), (("tail", self.down), last), (("topic", "info", self.down), "20"),
                 (("topic", "ls"), self.down), (("topic", "ls", "-l"), self.down), (("stat",), self.down),
                 (("topic", "ls", self.nested), "inner"), (("topic", "ls", "orders"), "orders/0\norders/1"),
                 (("topic", "ls", "--deleted"), self.deleted[2]), (("group", "describe", "default"), self.down),
                 (("topic", "restore", self.deleted[2]), "never"), (("consume", "-g", "doomed", self.down), "never"))
        self.in_parallel(check, [(node, case) for node in (self.stranger, self.survivor) for case in cases])

    def test_3_the_port_gives_errors_and_keeps_its_forms(self):
        def check(case):
            node, request = case
            self.assertRegex(Client(node).ask(request), "^ERR (?!unknown topic)", (node.id, request))

        self.in_parallel(check, [(self.stranger, f"STATE {self.down}"), (self.stranger, f"PUT {self.nested}/inner x"),
                                 (self.survivor, f"PUT {self.nested}/inner x"), (self.stranger, f"GET {self.down}"),
                                 (self.survivor, f"GET {self.down}")])
        client = Client(self.stranger)
        self.assertEqual(set(json.loads(client.ask("METRICS"))), self.forms["METRICS"])
        self.assertEqual(set(json.loads(client.ask(f"STATE {self.up}"))), self.forms[f"STATE {self.down}"])
        self.assertEqual(self.forms[f"STATE {self.down}"], {"current_segment", "leader_node", "sealed_segments",
                                                            "last_sealed_entry_offset", "segment_leaders"})
        self.assertEqual(client.ask("STATE nothing"), "ERR unknown topic nothing")

    def check_new_readers(self, case):
        """A group without a cursor looks for renamed topics, and must do so without the other shard."""
        number, log = case
        name = f"new{number}"
        insist(self.stranger, "group", "create", name, done="exists")
        self.assertEqual(run(WALRUS, *log, "consume", "-g", name, "-n", 1, self.up), f"{self.up}-000\n")
        run(WALRUS, *log, "pipe", self.up, f"piped{number}", "cat")
        self.assertEqual(insist(self.stranger, "cat", f"piped{number}"), insist(self.stranger, "cat", self.up))

    def test_4_the_other_shard_works(self):
        insist(self.stranger, "produce", self.up, input="more\n")
        self.assertTrue(read_when_possible(self.survivor.mount / self.up).endswith(b"more\n"))
        for number in range(4):
            insist(self.survivor, "produce", f"new{number}", input="x\n")
        self.assertEqual({current_places(self.stranger)[f"new{number}"] for number in range(4)}, {1})
        insist(self.stranger, "topic", "config", "new0", "--retention", "age:1ms")
        wait_until(lambda: not insist(self.survivor, "cat", "new0"), "retention goes on")
        insist(self.stranger, "group", "create", "during", done="exists")
        self.assertIn("shard 2 is unavailable", self.stranger.attempt("group", "rm", "doomed").stderr)
        self.assertRegex(insist(self.survivor, "consume", "-g", "during", "-n", 1, self.up), rf"^{self.up}-00\d$")
        paths = self.stranger.data, self.stranger.mount, self.survivor.data, self.survivor.mount
        self.in_parallel(self.check_new_readers, list(enumerate([*(("-D", path) for path in paths), self.network])))
        insist(self.stranger, "topic", "restore", self.deleted[1], done="exists")
        self.assertEqual(self.survivor.walrus("cat", self.deleted[1]), numbered(self.deleted[1], 20))

    def test_4_a_filter_needs_the_other_shard_only_if_its_lines_may_be_there(self):
        self.assertEqual(run_filter(self.network, pipe_of(self.rotated))[0], 0)
        self.assertEqual(insist(self.stranger, "cat", f"{self.rotated}-piped"), numbered(self.rotated, 20) + "later\n")
        for log in self.network, ("-D", self.stranger.data):
            code, messages = run_filter([*log, "--remote-timeout", "5s"], worker_of(self.replaced))
            self.assertNotIn(code, (0, 65), messages)
            self.assertIn("shard 2 is unavailable", messages)

    def test_5_without_a_majority_of_the_directory_nothing_looks_missing(self):
        def check(name):
            try:
                self.assertTrue((self.stranger.mount / name).read_text().startswith(numbered(name, 20)))
            except OSError as error:
                self.assertIn(error.errno, (errno.EIO, errno.ETIMEDOUT), error)

        self.survivor.kill()
        self.dead.append(self.survivor)
        await_status(self.stranger, lambda status: not status["leader"], "the directory has no leader")
        self.in_parallel(check, (self.up, self.down))
        insist(self.stranger, "produce", self.up, input="without the directory\n")
        self.assertNotEqual(self.stranger.attempt("topic", "create", "unassigned").returncode, 0)

    def test_6_the_shard_comes_back_and_learns_what_it_has_missed(self):
        self.cluster.start_all(self.dead)
        await_balanced(self.cluster)
        self.assertRegex(insist(self.stranger, "consume", "-g", "during", "-n", 1, self.down), rf"^{self.down}-00\d$")
        for words in pipe_of(self.replaced), worker_of(self.replaced):
            code, messages = run_filter(self.network, words)
            self.assertEqual(code, 65, messages)
            self.assertIn(f"renamed to 'aside-{self.replaced}'", messages)
        insist(self.stranger, "group", "rm", "doomed", done="no group")
        insist(self.stranger, "topic", "restore", self.deleted[2], done="exists")
        self.assertEqual(self.dead[0].walrus("cat", self.deleted[2]), numbered(self.deleted[2], 20))


def on_nodes(count, *flags, shards=2, fakes_clocks=False):
    """Runs a test of Filled on a new cluster, which has a topic on each shard."""
    def decorate(test):
        @functools.wraps(test)
        def on_new_cluster(self):
            with Cluster(*FLAGS, *flags, WALRUS_MONITOR_CHECK_MS="200") as self.cluster:
                for node in self.cluster.prepare_peers(*range(1, count + 1)):
                    if fakes_clocks:
                        node.set_clock(0)
                nodes = self.cluster.found()
                if shards:
                    self.status = convert(self.cluster, shards)
                    self.names = fill_each_shard(nodes[0], "t")
                test(self, *nodes)
        return on_new_cluster
    return decorate


class Filled(unittest.TestCase):
    def holders(self, shard):
        return [node_of(self.cluster, number) for number in sorted(holders(self.status, shard))]

    def assert_whole(self):
        self.status = await_balanced(self.cluster)
        for node in self.cluster.nodes:
            for name in self.names.values():
                self.assertEqual(read_when_possible(node.mount / name).decode(), numbered(name, 20))


class Repairs(Filled):
    @on_nodes(4, "--scrub-interval", "300ms")
    def test_a_node_gets_back_what_it_has_lost(self, *_):
        node = next(node for node in self.holders(2) if node in self.holders(1))
        node.join = next(other for other in self.cluster.nodes if other is not node).address
        for lost in (".shard-2", ".shard-1", ".shard-0", ""):
            self.cluster.mark(f"losing '{lost}'")
            node.kill()
            shutil.rmtree(node.data / lost)
            node.start()
            self.assert_whole()
            self.assertEqual(folders_of(node), {1, 2})
        node.stop()
        damage_text(node, "topic_data", f"{self.names[2]}-010")  # a block of 4 KiB is never packed
        node.start()
        await_status(node, lambda status: any(copy["id"] == node.id and copy.get("repairs")
                                              for copy in shard_in(status, 2)["nodes"]), "the copy is repaired")
        self.assert_whole()
        node.stop()
        node.raft_port = self.cluster.reserve_port()
        other, *_ = (other for other in self.holders(2) if other is not node)
        other.walrus("cluster", "move", node.id, node.address)
        node.start()
        self.assert_whole()
        other.kill()
        for name in self.names.values():
            node.walrus("produce", name, input="the moved node counts\n")
        node.stop()
        self.assertIn(f"{self.names[2]}-010", run(WALRUS, "-D", node.data / ".shard-2" / "log", "cat", self.names[2]))


class Mistakes(Filled):
    @on_nodes(4, shards=0)
    def test_old_copies_of_a_data_directory_come_back(self, one, node, *_):
        """One is from before the conversion. The other has shards that have moved away since."""
        def save(name):
            node.stop()
            copy_directory(node.data, node.disk / name)
            node.start()

        def restore(name):
            node.kill()
            shutil.rmtree(node.data)
            (node.disk / name).rename(node.data)

        def follow_the_advice():
            restore("unsharded")
            node.launch()
            node.process.wait(PATIENCE_SECONDS)
            self.assertIn("empty its data directory", node.messages_of_this_run())
            shutil.rmtree(node.data)

        one.walrus("produce", "early", input=numbered("early", 20))
        save("unsharded")
        convert(self.cluster, 3)
        self.names = fill_each_shard(one, "t") | {0: "early"}
        save("full")
        node.kill()
        one.walrus("cluster", "drain", node.id)
        self.names |= {-shard: name for shard, name in fill_each_shard(one, "late").items()}
        for prepare in (lambda: None, lambda: restore("full"), follow_the_advice):
            prepare()
            node.start()
            self.assert_whole()
            self.assertEqual(folders_of(node), set())

    @on_nodes(4)
    def test_two_emptied_copies_do_not_outvote_the_third(self, *_):
        last, *emptied = self.holders(2)
        for node in (last, *emptied):
            node.kill()
        for node in emptied:
            shutil.rmtree(node.data / ".shard-2")
        self.cluster.start_all(emptied)
        status = await_status(emptied[0], lambda status: shard_in(status, 1)["leader"], "the first shard is back")
        self.assertEqual(shard_in(status, 2)["health"], "unavailable")
        last.start()
        status = await_status(last, lambda status: shard_in(status, 2).get("recover_node"), "a node is named")
        self.assertEqual(shard_in(status, 2)["recover_node"], last.id)
        last.stop()
        last.start("--recover", shard_in(status, 2)["group"])
        self.assert_whole()

    @on_nodes(3)
    def test_a_node_that_is_down_with_the_only_copy_is_not_removed(self, *_):
        self.status = convert(self.cluster, 2, "--copies", 1)
        node, = self.holders(2)
        other = next(other for other in self.cluster.nodes if other is not node)
        node.stop()
        await_status(other, lambda status: shard_in(status, 2)["health"] == "unavailable", "the shard is down")
        refusal = other.attempt("cluster", "remove", node.id)
        self.assertNotEqual(refusal.returncode, 0, refusal)
        self.assertIn("shard 2", refusal.stderr)
        node.start()
        self.assert_whole()
        node.kill()
        await_status(other, lambda status: shard_in(status, 2)["health"] == "unavailable", "the shard is down")
        insist(other, "cluster", "remove", node.id, "--force")
        await_status(other, lambda status: shard_in(status, 2)["health"] == "missing", "the shard is given up")
        self.assertIn(self.names[2], os.listdir(other.mount))
        self.assertEqual(other.walrus("cat", self.names[1]), numbered(self.names[1], 20))
        other.stop()
        log = other.data / ".shard-2" / "log"
        log.mkdir(parents=True)
        for verb in ("create", "rm"):
            run(WALRUS, "-D", log, "topic", verb, "scratch")
        other.start()
        await_status(other, lambda status: shard_in(status, 2)["health"] == "ok", "the shard begins empty")
        insist(other, "produce", self.names[2], input="anew\n")
        self.assertEqual(other.walrus("cat", self.names[2]), "anew\n")


class Recovery(Filled):
    @on_nodes(5)
    def test_one_shard_is_recovered_and_its_old_majority_returns(self, *_):
        lost = [node for node in self.holders(2) if node not in self.holders(1)]
        survivor, = (node for node in self.holders(2) if node not in lost)
        group, name = shard_in(self.status, 2)["group"], self.names[2]
        survivor.stop()
        self.assertIn("still has a leader", survivor.refusal("--recover", group))
        insist(lost[0], "produce", name, input="only on the old majority\n")
        for node in lost:
            node.kill()
        survivor.start()
        status = await_status(survivor, lambda status: shard_in(status, 2).get("recover_node"), "a node is named")
        self.assertEqual(shard_in(status, 2)["recover_node"], survivor.id)
        self.assertIn("walrus cluster recover", survivor.attempt("cluster", "status").stdout)
        survivor.stop()
        survivor.start("--recover", group)
        await_status(survivor, lambda status: shard_in(status, 2)["health"] == "ok", "the shard has three copies")
        survivor.walrus("produce", name, input="after the recovery\n")
        self.cluster.start_all(lost)
        for node in lost:
            node.walrus("produce", name, input=f"through {node.id}\n")
        await_balanced(self.cluster)
        survivor.stop()
        survivor.start("--recover", group)  # the flag was left in a unit file
        await_balanced(self.cluster)
        for node in self.cluster.nodes:
            self.assertEqual(node.walrus("cat", name), numbered(name, 20) + "after the recovery\n" +
                             "".join(f"through {node.id}\n" for node in lost))
        for node in lost:
            self.assertTrue(run("grep", "-rl", "only on the old majority", node.data / f".shard-2.{group}"))

    @on_nodes(4)
    def test_the_directory_is_recovered_from_a_node_that_lacks_names(self, survivor, *others):
        survivor.stop()
        insist(others[0], "group", "create", "late")
        late = fill_each_shard(others[0], "late")
        self.names |= {-shard: name for shard, name in late.items()}
        for name in late.values():
            others[0].walrus("consume", "-g", "late", "-n", 5, name)
        for node in others:
            node.kill()
            shutil.rmtree(node.data / ".shard-0")
            node.join = survivor.address
        survivor.start("--recover", self.status["directory"])
        self.cluster.start_all(others)
        await_status(survivor, lambda status: set(late.values()) <= set(places(status)), "the shards are back")
        wait_until(lambda: all(survivor.attempt("cat", name).stdout for name in late.values()), "the names are back")
        self.assert_whole()
        self.assertEqual(self.status["cluster"], survivor.status()["cluster"])
        for name in late.values():
            self.assertEqual(insist(survivor, "consume", "-g", "late", "-n", 1, name), f"{name}-005\n")
        self.names = fill_each_shard(others[0], "after")
        self.assert_whole()


@unittest.skipUnless(faketime_library(), "needs faketime")
class Clocks(Filled):
    @on_nodes(4, fakes_clocks=True)
    def test_a_wrong_clock_expires_nothing_and_dates_no_new_shard(self, one, _two, _three, wrong):
        for name in self.names.values():
            one.walrus("topic", "config", name, "--retention", "age:1d")
        wrong.lead()
        wrong.set_clock(400 * DAY_SECONDS)
        one.attempt("cluster", "shards", 6, "--timeout", "1ms")
        await_balanced(self.cluster)
        for name in fill_each_shard(wrong, "new").values():
            stamp = json.loads(one.walrus("tail", "-n", 1, "--json", name))["time_ns"] / 1e9
            self.assertAlmostEqual(stamp, time.time(), delta=3600, msg=name)
        one.walrus("cluster", "drain", one.id)
        self.assert_whole()


@unittest.skipUnless(os.geteuid() == 0 and can_unshare("--mount"), "needs to mount file systems")
class Space(unittest.TestCase):
    @contextlib.contextmanager
    def small_disks(self, count, size):
        with Cluster(*FLAGS, "--raft-log-bytes", "256K", "-o", "retention=all,undo=0") as cluster:
            for node in cluster.prepare_peers(*range(1, count + 1)):
                run("mount", "-t", "tmpfs", "-o", f"size={size}", "none", node.disk)
                cluster.callback(subprocess.run, ["umount", "-l", node.disk])
            cluster.found()
            yield cluster

    def test_the_cluster_stores_twice_what_one_node_holds(self):
        with self.small_disks(6, "128m") as cluster:
            one = cluster.nodes[0]
            alone = self.fill_until_refused(one, ["alone"])["alone"]
            one.walrus("topic", "rm", "alone")
            convert(cluster, 3, "--copies", 2)
            stored = self.fill_until_refused(one, name_on_each_shard(one, "t").values())
            print(f"one node holds {alone:,} entries, and the cluster {sum(stored.values()):,}")
            self.assertGreaterEqual(sum(stored.values()), 2 * alone)
            for name, count in stored.items():
                self.assertEqual(read_when_possible(cluster.nodes[-1].mount / name).count(b"\n"), count)

    def test_a_new_node_helps_a_full_cluster(self):
        with self.small_disks(3, "64m") as cluster:
            one = cluster.nodes[0]
            convert(cluster, 3, "--copies", 1)
            stored = self.fill_until_refused(one, name_on_each_shard(one, "t").values())
            new = cluster.prepare(4)
            new.start()
            cluster.nodes.append(new)
            await_balanced(cluster)
            one.walrus("cluster", "drain", 2)
            one.walrus("cluster", "shards", 4)
            one.walrus("produce", "new", input="x" * 100_000 + "\n")
            for name, count in stored.items():
                self.assertEqual(read_when_possible(new.mount / name).count(b"\n"), count)

    def fill_until_refused(self, node, names):
        counts = dict.fromkeys(names, 0)
        for name in counts:
            with self.assertRaises(OSError) as refusal, open(node.mount / name, "ab", buffering=0) as file:
                for counts[name] in range(2000):
                    file.write(noise(100_000))
            self.assertEqual(refusal.exception.errno, errno.ENOSPC)
        return counts


if __name__ == "__main__":
    run_tests()
