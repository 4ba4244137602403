"""A cluster with shards is backed up at one moment, and restored onto other nodes."""
import contextlib
import json
import os
import shutil
import signal
import subprocess
import threading
import time
import unittest

import remote_rig
from letters import FLAGS, TRANSIT, reject, size_of
from sharded import await_balanced, await_sound, await_status, convert, fill, insist, name_on_each_shard, shard_in
from support.checks import wait_until
from support.nodes import Client, Cluster
from support.programs import WALRUS, numbered, run, run_tests

EXIT_DAMAGED = 65


def attempt(*words):
    return subprocess.run([str(word) for word in (WALRUS, *words)], capture_output=True, text=True, timeout=200)


def size_on_disk(path):
    try:
        return path.stat().st_blocks * 512
    except FileNotFoundError:
        return 0


def topics_in(backup, shard):
    return [json.loads(line)["topic"] for line in
            run(WALRUS, "-D", backup / f"shard-{shard}", "topic", "ls", "--json").splitlines()]


def count_in(backup, shard, topic):
    return run(WALRUS, "-D", backup / f"shard-{shard}", "cat", topic).count("\n")


@contextlib.contextmanager
def repeating(*steps):
    """Calls each step again and again, on a thread of its own."""
    def loop(step):
        try:
            while not stop.is_set():
                step()
        except Exception as error:
            errors.append(error)

    stop, errors = threading.Event(), []
    threads = [threading.Thread(target=loop, args=[step]) for step in steps]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        stop.set()
        for thread in threads:
            thread.join()
    if errors:
        raise errors[0]


class Backups(unittest.TestCase):
    """One cluster serves all tests."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(*FLAGS, WALRUS_MONITOR_CHECK_MS="200"))
        cls.cluster.flags += ["--cluster-key", cls.cluster.key()]
        cls.nodes = cls.cluster.found(3)
        cls.node = cls.nodes[0]
        convert(cls.cluster, 3)

    def back_up(self, name, *options):
        return json.loads(self.node.walrus("backup", "--json", *options, self.cluster.root / name))

    def test_one_moment(self):
        def put_round(client, topics):
            for topic in topics:
                self.assertEqual(client.ask(f"PUT {topic} x"), "OK")

        def do_job():
            os.write(output, queue.readline())
            queue.write(b"ack\n")

        rings = [name_on_each_shard(self.node, stem) for stem in ("up", "down")]
        orders = [1, 2, 3], [3, 2, 1]
        work = name_on_each_shard(self.node, "work")
        self.node.walrus("produce", work[2], input=numbered("job", 50_000))
        self.node.walrus("group", "create", "worker")
        queue = self.enterContext(open(self.nodes[1].mount / ".work/@worker" / work[2], "r+b", buffering=0))
        output = os.open(self.nodes[2].mount / work[3], os.O_WRONLY | os.O_APPEND | os.O_SYNC)
        self.addCleanup(os.close, output)
        writers = [lambda client=Client(node), topics=[ring[shard] for shard in order]: put_round(client, topics)
                   for node, ring, order in zip(self.nodes[1:], rings, orders)]
        backup, acknowledged = self.cluster.root / "moment", 0
        with repeating(do_job, *writers):
            for _ in range(5):
                wait_until(lambda: size_of(self.node.mount / work[3]) > (acknowledged + 2) * 10, "more jobs are done")
                self.back_up("moment")
                for ring, order in zip(rings, orders):
                    first, second, third = (count_in(backup, shard, ring[shard]) for shard in order)
                    self.assertTrue(first >= second >= third >= first - 1, (first, second, third))
                run(WALRUS, "-D", backup / "shard-2", "backup", copy := self.cluster.root / "peek")
                next_job = run(WALRUS, "-D", copy, "consume", "-n1", "-g", "worker", work[2])
                shutil.rmtree(copy)
                acknowledged = int(next_job.removeprefix("job-"))
                self.assertIn(count_in(backup, 3, work[3]) - acknowledged, (0, 1))

    def test_hold_ends_by_itself(self):
        def connect(rights):
            credential = run(WALRUS, "credential", "create", rights, "--rights", rights, "--cluster-key",
                             self.cluster.key())
            client = remote_rig.Client(credential)
            self.addCleanup(client.close)
            return client.connect(self.nodes[1])

        topic = name_on_each_shard(self.node, "held")[1]
        hold = remote_rig.REQUEST, remote_rig.text("point.hold") + remote_rig.numbers(1000)
        self.assertEqual(connect("read").call(*hold).code, "PERMISSION")
        holder, began = connect("admin"), time.monotonic()
        self.assertEqual(holder.call(*hold).code, "OK")
        self.node.walrus("produce", topic, input="late\n")
        self.assertGreater(time.monotonic() - began, 0.99)

    def test_later_backups_and_verify(self):
        self.node.walrus("compress", "--off")  # this test counts the bytes of plain blocks, and damages one
        self.addCleanup(self.node.walrus, "compress", "--on")
        topic = name_on_each_shard(self.node, "later")[3]
        content = fill(self.node, topic, 2_000_000)
        self.assertGreater(self.back_up("later")["copied_bytes"], len(content))
        content += fill(self.node, topic, 10_000)
        self.assertLess(self.back_up("later")["copied_bytes"], 500_000)
        folder = self.cluster.root / "later" / "shard-3"
        for path in folder.glob("segment-*"):
            with open(path, "r+b") as segment:
                if (at := segment.read(64 << 20).find(content[:100])) >= 0:
                    os.pwrite(segment.fileno(), b"damage", at)
        refused = attempt("cluster", "restore", "--verify", folder.parent, "-D", self.cluster.root / "from-damage")
        self.assertEqual(refused.returncode, EXIT_DAMAGED, refused.stderr)
        self.assertGreater(self.back_up("later", "--verify")["repaired_bytes"], 0)
        self.assertEqual(run(WALRUS, "-D", folder, "cat", topic).encode(), content)
        run(WALRUS, "-D", folder, "check")
        run(WALRUS, "cluster", "restore", folder.parent, "-D", self.cluster.root / "from-damage")

    def test_refusals(self):
        def refused(text, *words):
            done = attempt(*words)
            self.assertNotEqual(done.returncode, 0)
            self.assertIn(text, done.stderr)

        root = self.cluster.root
        self.back_up("monday")
        self.back_up("tuesday")
        restore = "cluster", "restore", root / "monday", "-D"
        refused("holds other data", *restore, self.node.data)
        refused("has no shard 4", *restore, root / "new", "--shards", "0,3-4")
        refused("invalid --shards", *restore, root / "new", "--shards", "1,,2")
        refused("no finished backup", "cluster", "restore", root / "monday" / "shard-1", "-D", root / "new")
        refused("holds other data", "-D", self.node.data, "backup", root / "monday" / "shard-1")
        shutil.rmtree(root / "monday" / "shard-2")
        refused("shard-2", *restore, root / "new")
        shutil.copytree(root / "tuesday" / "shard-2", root / "monday" / "shard-2")
        refused("from another backup", *restore, root / "new", "--shards", "0")
        index = root / "tuesday" / "backup.json"
        index.write_text(json.dumps(json.loads(index.read_text()) | {"finished": False}))
        refused("unfinished", "cluster", "restore", root / "tuesday", "-D", root / "new")
        self.assertFalse((root / "new").exists())

    def test_restore_onto_four_nodes(self):
        node, root = self.node, self.cluster.root
        names = name_on_each_shard(node, "kept")
        contents = {name: fill(node, name, 50_000) for name in names.values()}
        node.walrus("topic", "create", "--partitions", 3, "parts")
        node.walrus("produce", "--key-separator", ":", "parts", input="".join(f"{n}:{n}\n" for n in range(30)))
        node.walrus("group", "create", "reader")
        node.walrus("consume", "-g", "reader", "-n", 2, names[3])
        (node.mount / "gone").write_text("undo\n")
        (node.mount / "gone").unlink()
        for name in "old", "good":
            (root / name).write_text(run(WALRUS, "credential", "create", name, "--rights", "read",
                                         "--cluster-key", self.cluster.key()))
            (root / name).chmod(0o600)
        node.walrus("credential", "revoke", "old")
        # These letters wait, because their target is too open.
        stuck = name_on_each_shard(node, "stuck")
        node.walrus("group", "create", "failing", "--max-deliveries", 1, "--dead-letter", stuck[3])
        (node.mount / stuck[2]).chmod(0o600)
        node.walrus("produce", stuck[2], input=numbered("job", 3))
        reject(node, "failing", stuck[2], 3)
        run(WALRUS, "-D", f"walrus://127.0.0.1:{node.port}", "--credential", root / "good", "backup", root / "whole")
        self.assertTrue(any(topic.startswith(TRANSIT) for topic in topics_in(root / "whole", 2)))
        listing, parts = node.walrus("topic", "ls"), node.walrus("cat", "parts")

        with Cluster(*self.cluster.flags[:len(FLAGS)], "--cluster-key", self.cluster.key()) as new:
            for number, shards in (11, "0,2"), (12, "1"), (13, "3"), (14, None):
                new.nodes.append(new.prepare(number))
                if shards:
                    run(WALRUS, "cluster", "restore", root / "whole", "--shards", shards, "-D", new.nodes[-1].data)
                new.nodes[-1].start()
                if number == 11:
                    await_status(new.nodes[0], lambda now: shard_in(now, 3)["health"] == "missing", "3 is missing")
                    self.assertIn("not been restored", new.nodes[0].attempt("backup", root / "early").stderr)
            await_balanced(new)
            last = new.nodes[-1]
            self.assertEqual(sorted(insist(last, "topic", "ls").split()), sorted(listing.split()))
            self.assertEqual({name: (last.mount / name).read_bytes() for name in contents}, contents)
            self.assertEqual(last.walrus("cat", "parts"), parts)
            self.assertEqual(last.walrus("consume", "-g", "reader", names[3]).encode(),
                             contents[names[3]].split(b"\n", 2)[2])
            last.walrus("topic", "restore", "gone")
            self.assertEqual(last.walrus("cat", "gone"), "undo\n")
            name_on_each_shard(last, "fresh")
            remote = "-D", f"walrus://127.0.0.1:{last.port}", "topic", "ls", "--credential"
            self.assertEqual([attempt(*remote, root / name).returncode == 0 for name in ("good", "old")], [True, False])
            (last.mount / stuck[3]).chmod(0o600)
            wait_until(lambda: last.walrus("cat", stuck[3]) == numbered("job", 3), "the letters arrive")
            last.walrus("backup", root / "whole")

        (node.mount / stuck[3]).chmod(0o600)
        wait_until(lambda: self.back_up("tidy") and not any(TRANSIT in name for name in topics_in(root / "tidy", 2)),
                   "the transit topic is deleted")


class Faults(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster("--election-timeout", "500ms", "--write-timeout", "6s"))
        self.nodes = self.cluster.found(3)
        self.node = self.nodes[0]
        self.backup = self.cluster.root / "backup"

    def begin(self):
        """Returns a backup that is stopped in the middle of shard 2."""
        def copied():
            return sum(size_on_disk(path) for path in self.backup.glob("shard-2/*"))

        before = copied()
        process = subprocess.Popen([WALRUS, "-D", self.node.data, "backup", self.backup], stdout=subprocess.DEVNULL,
                                   stderr=subprocess.PIPE, text=True)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        while copied() < before + 15_000_000:
            self.assertIsNone(process.poll(), "the backup ended early")
        process.send_signal(signal.SIGSTOP)
        return process

    def restored(self, names):
        with contextlib.ExitStack() as stack:
            run(WALRUS, "cluster", "restore", self.backup, "-D", data := self.cluster.root / "restored")
            stack.callback(shutil.rmtree, data)
            return {shard: run(WALRUS, "-D", data / f".shard-{shard}/log", "cat", name).encode()
                    for shard, name in names.items()}

    def test_kills_during_the_copy(self):
        self.node.walrus("compress", "--off")  # begin() finds the middle of the copy by the size of plain blocks
        convert(self.cluster, 3)
        names = name_on_each_shard(self.node, "topic")
        before = {shard: fill(self.node, name, 10_000) for shard, name in names.items()}
        self.node.walrus("backup", self.backup)
        # The small shards have all their bytes long before the large one.
        now = {shard: before[shard] + fill(self.node, name, 30_000_000 if shard == 2 else 10_000)
               for shard, name in names.items()}

        process = self.begin()
        now[1] += fill(self.node, names[1], 10_000)
        self.assertIn("in use", self.node.attempt("backup", self.backup).stderr)
        process.kill()
        process.wait()
        self.assertTrue(self.restored(names) == before, "the previous backup is lost")
        for path in self.backup.glob("shard-*"):
            run(WALRUS, "-D", path, "check")

        shutil.rmtree(self.backup)
        self.nodes[1].kill()
        wait_until(lambda: self.node.attempt("backup", self.backup).returncode == 0, "two nodes are enough")
        self.nodes[1].start()
        await_sound(self.cluster)
        now[2] += fill(self.node, names[2], 30_000_000)
        process = self.begin()
        for node in self.nodes[1:]:
            node.kill()
            node.start()
            await_sound(self.cluster)
        process.send_signal(signal.SIGCONT)
        messages = process.communicate()[1]
        self.assertEqual(process.returncode, 0, messages)
        self.assertIn("begins again", messages)
        self.assertTrue(self.restored(names) == now, "the new backup differs")

    def test_shard_without_majority(self):
        status = convert(self.cluster, 3, "--copies", 1)
        names = name_on_each_shard(self.node, "topic")
        before = {shard: fill(self.node, name, 10_000) for shard, name in names.items()}
        self.node.walrus("backup", self.backup)
        shard = next(shard for shard in status["shards"] if shard["leader"] != self.node.id)
        self.nodes[shard["leader"] - 1].kill()
        failed = self.node.attempt("backup", self.backup)
        self.assertNotEqual(failed.returncode, 0)
        self.assertIn(f"shard {shard['id']} is unavailable", failed.stderr)
        self.assertEqual(self.restored(names), before)


if __name__ == "__main__":
    run_tests()
