#!/usr/bin/env python3
"""Counts the round trips of a remote mount, and checks that what it asks ahead never shows an outdated state."""
import concurrent.futures
import contextlib
import ctypes
import errno
import os
import random
import re
import select
import shutil
import subprocess
import sys
import threading
import time

from sharded import convert, insist
from support.checks import PATIENCE_SECONDS, wait_until
from support.programs import SEED, WALRUS, numbered, run, run_tests
from support.remote_mount import RemoteMount, credential, url_of
from test_remote import APPEND, Case, Replacing

LINES = b"".join(b"%d\n" % number for number in range(160_000))  # 1 MB
BLOCK = (b"x" * 9_999 + b"\n") * 100  # likewise
AHEAD_BYTES_MAX = 32 << 20
NOBODY = 65534
IN_MODIFY = 2
PR_SET_NAME = 15
ONE_WAY_SECONDS = 0.002  # so that a caller always has to wait for its reply


def figure(remote, name):
    text = (remote.mount / ".walrus" / "metrics").read_text()
    return int(re.search(rf"^walrus_remote_{name} (\d+)$", text, re.MULTILINE)[1])


def hear_pushes(remote):
    """The reply to a lookup comes after them."""
    (remote.mount / "missing").exists()


def read_rest(descriptor, size=4096):
    return b"".join(iter(lambda: os.read(descriptor, size), b""))


def ls_lists_attributes():
    """Since version 9.4, ls -l also asks for the list of each file's extended attributes."""
    version = re.search(r"(\d+)\.(\d+)", run("ls", "--version"))
    return (int(version[1]), int(version[2])) >= (9, 4)


@contextlib.contextmanager
def as_nobody():
    os.seteuid(NOBODY)
    try:
        yield
    finally:
        os.seteuid(0)


class Counting:
    """The same counts hold on every kind of log. They need `self.remote`, and `self.node` with a mount of its own."""

    spread = 0  # how much the cost of reading the count can vary

    @contextlib.contextmanager
    def at_most(self, limit):
        """Reading the count takes round trips too. Each second allows three more: one for the mount's root, and two
        because the window for reading ahead stops growing when a round trip takes half a second."""
        began = os.times().elapsed
        run("stat", "--cached=never", self.remote.mount)  # that second starts now
        counts = [figure(self.remote, "round_trips_total") for _ in range(3)]
        yield
        count = figure(self.remote, "round_trips_total") - counts[2] - min(counts[1] - counts[0], counts[2] - counts[1])
        print(f"{count} round trips", file=sys.stderr)
        self.assertLessEqual(count, limit + self.spread + 3 * int(os.times().elapsed - began))

    def check_listing(self, folder, count):
        names = sorted(f"t{number}" for number in range(count))
        self.node.walrus("topic", "create", *(os.path.join(folder, name) for name in names))
        path = self.remote.mount / folder
        with self.at_most(count + 20), os.scandir(path) as listing:
            sizes = {entry.name: entry.stat().st_size for entry in listing}
        self.assertEqual({name: sizes[name] for name in names}, dict.fromkeys(names, 0))
        for command in ([] if ls_lists_attributes() else ['ls -l "$0"', 'cd "$0" && ls -l']):
            with self.at_most(25):
                self.assertIn(" t0\n", run("sh", "-c", command, path))

    def check_lines(self):
        (self.node.mount / "lines").write_bytes(LINES)
        path = self.remote.mount / "lines"
        path.stat()
        with self.at_most(15):
            self.assertTrue(run("sed", "-n", "p", path).encode() == LINES)
        with self.at_most(15):
            run(sys.executable, "-c", "import sys; assert sum(1 for _ in open(sys.argv[1])) == 160000", path)
        with self.at_most(15):
            run("bash", "-c", 'for _ in $(seq 500); do read -r line; done <"$0"; [ "$line" = 499 ]', path)

    def check_cat(self, megabytes, limit):
        with open(self.node.mount / "large", "ab", buffering=0) as topic:
            for _ in range(megabytes):
                topic.write(BLOCK)
        path = self.remote.mount / "large"
        path.stat()
        with self.at_most(limit):
            self.assertEqual(run("sh", "-c", 'cat "$0" | wc -c', path), f"{megabytes * len(BLOCK)}\n")

    def check_jobs(self):
        (self.node.mount / "jobs").write_text(numbered("job", 100))
        self.node.walrus("group", "create", "limited", "--max-deliveries", "3", "--dead-letter", "dead")
        for group in "", "@limited":
            self.check_worker(self.open(self.remote.mount / ".work" / group / "jobs", os.O_RDWR))

    def check_worker(self, worker):
        os.read(worker, 100)
        os.write(worker, b"ack\n")
        with self.at_most(2 * 10):
            for number in range(1, 11):
                self.assertEqual(os.read(worker, 100), b"job-%03d\n" % number)
                os.write(worker, b"ack\n")


class Slow(Replacing):
    def setUp(self):
        super().setUp()
        self.way.delay = max(self.way.delay, ONE_WAY_SECONDS)
        self.node = self.server
        self.own = self.server.mount
        self.remote = RemoteMount(self.cluster, self.url, *(["allow_other"] if os.geteuid() == 0 else []))
        self.remote.mount.stat()

    def start_reading(self, path, count=3):
        """Returns a descriptor for which the mount has read ahead, and what it has read."""
        reader = self.open(path, os.O_RDONLY)
        return reader, b"".join(os.read(reader, 4096) for _ in range(count))

    def require_other_users(self):
        if os.geteuid() != 0:
            self.skipTest("needs root")
        self.cluster.root.chmod(0o755)


class Counts(Counting, Slow):
    def test_listing(self):
        self.check_listing("", 30)
        self.check_listing("folder", 100)

    def test_reading(self):
        self.check_lines()
        self.check_cat(100, 40)

    def test_jobs(self):
        self.check_jobs()

    def test_a_batch_needs_one_for_each_topic(self):
        names = [f"t{number}" for number in range(10)]
        self.server.walrus("topic", "create", *names)
        batch = self.open(self.remote.mount / ".batch", APPEND)
        with self.at_most(10 * 15):
            for _ in range(10):
                os.write(batch, "".join(f"{name}\tx\n" for name in names).encode() + b"COMMIT\n")
        self.assertEqual((self.own / "t9").read_text(), "x\n" * 10)

    def test_jobs_of_another_user_under_a_limit(self):
        self.require_other_users()
        (self.own / "jobs").write_text(numbered("job", 20))
        (self.own / "jobs").chmod(0o666)
        self.server.walrus("group", "config", "default", "--max-deliveries", "3", "--dead-letter", "dead")
        with as_nobody():
            worker = self.open(self.remote.mount / ".work" / "jobs", os.O_RDWR)
        self.check_worker(worker)


class BusyTopic(Counting, Slow):
    """Each reply comes after the push of an append."""

    def check_stats(self, flags, round_trips):
        writer = self.open(self.own / "t", APPEND | os.O_CREAT)
        descriptor = self.open(self.remote.mount / "t", flags)
        with self.at_most(100 * round_trips + 20):
            for count in range(1, 101):
                os.write(writer, b"\n")
                self.assertEqual(os.stat(self.remote.mount / "t").st_size, count)
        return descriptor

    def test_a_busy_topic_costs_no_more(self):
        self.check_stats(APPEND, round_trips=1)

    def test_an_open_beside_a_reader_asks_for_no_byte(self):
        writer = self.open(self.own / "t", APPEND | os.O_CREAT)
        os.write(writer, b"\n")
        os.read(self.open(self.remote.mount / "t", os.O_RDONLY), 1)
        with self.at_most(100 * 2 + 20):
            for _ in range(100):
                os.write(writer, b"\n")
                os.close(os.open(self.remote.mount / "t", os.O_RDONLY))

    def test_a_reader_keeps_its_path_for_one_more_round_trip(self):
        """docs/internals/remote-client.md says why the lookup's answer cannot serve the GETATTR."""
        reader = self.check_stats(os.O_RDONLY, round_trips=2)
        self.assertEqual(os.readlink(f"/proc/self/fd/{reader}"), str(self.remote.mount / "t"))
        self.assertEqual(os.read(reader, 200), b"\n" * 100)


class Spread(Counting, Case):
    def test_a_cluster_and_its_shards(self):
        self.begin()
        self.node, = self.cluster.found(1)
        self.remote = RemoteMount(self.cluster, url_of(self.node.port))
        self.check_all("before")
        shutil.rmtree(self.node.mount / "before")
        self.node.walrus("topic", "rm", "lines", "jobs")
        self.node.walrus("group", "rm", "limited")
        self.spread = 8  # the mount asks all shards for their figures, on several threads
        convert(self.cluster, 3, "--copies", 1)
        insist(self.node, "topic", "create", "first", done="exists")
        wait_until(lambda: "first" in os.listdir(self.remote.mount), "the mount reaches the shards")
        self.check_listing("", 30)
        self.check_all("after")

    def test_a_mount_that_starts_with_shards_hears_of_appends_to_each(self):
        self.begin()
        node, = self.cluster.found(1)
        convert(self.cluster, 3, "--copies", 1)
        insist(node, "topic", "create", "p", "--partitions", 3, done="exists")
        remote = RemoteMount(self.cluster, url_of(node.port))
        libc = ctypes.CDLL(None)
        for index in range(3):
            self.addCleanup(os.close, events := libc.inotify_init1(0))
            self.assertGreater(libc.inotify_add_watch(events, bytes(remote.mount / "p" / str(index)), IN_MODIFY), 0)
            node.walrus("produce", f"p/{index}", input="entry\n")
            self.assertTrue(select.select([events], [], [], PATIENCE_SECONDS)[0], f"no event for partition {index}")

    def check_all(self, folder):
        self.check_listing(folder, 30)
        self.check_lines()
        self.check_jobs()


class Listings(Slow):
    """A thread that stats what it has listed sees each change that was acknowledged before the call."""

    def walk(self, suffix=""):
        """Yields the paths of a listing, once the mount asks ahead for the next one."""
        self.server.walrus("topic", "create", *(f"d/t{number}{suffix}" for number in range(12)))
        listing = self.enterContext(os.scandir(self.remote.mount / "d"))
        for number, entry in enumerate(listing):
            if number < 3:
                entry.stat()
            else:
                yield entry.path, self.own / "d" / entry.name

    def test_appends_trims_and_deletions(self):
        walk = self.walk()
        path, own = next(walk)
        os.write(self.open(own, APPEND), b"one\n")
        self.assertEqual(os.stat(path).st_size, 4)
        path, own = next(walk)
        os.write(self.open(own, APPEND), b"one\ntwo\n")
        self.server.walrus("trim", f"d/{own.name}", "1")
        self.assertEqual(os.stat(path).st_size, 4)
        path, own = next(walk)
        own.unlink()
        self.assert_fails(errno.ENOENT, os.stat, path)
        path, own = next(walk)
        own.unlink()
        own.mkdir()
        self.assertTrue(os.path.isdir(path))
        path, own = next(walk)
        shutil.rmtree(self.own / "d")
        self.assert_fails(errno.ENOENT, os.stat, self.remote.mount / "d")
        self.assert_fails(errno.ENOENT, os.stat, path)

    def test_ls_shows_every_change_from_before_its_start(self):
        self.server.walrus("topic", "create", *(f"a/d/t{number}" for number in range(50)), "a/d/sub/t")
        changes = (lambda t: os.write(self.open(t, APPEND), b"one\ntwo\n"), lambda t: t.chmod(0o600),
                   lambda t: self.server.walrus("trim", f"a/d/{t.name}", "1"), lambda t: t.rename(t.with_name("new")))
        self.open(self.remote.mount / "a/d/t7", os.O_RDONLY)
        for change in changes:
            for name in "t7", "t40":
                change(self.own / "a/d" / name)
                shown = [run("ls", "-lsn", "--full-time", mount / "a/d") for mount in (self.remote.mount, self.own)]
                self.assertEqual(*shown)

    def test_a_slow_ls_gets_no_answer_from_before_a_new_mode_or_a_second_ago(self):
        def list_as_ls():
            ctypes.CDLL(None).prctl(PR_SET_NAME, b"ls")
            walk = self.walk()
            path, own = next(walk)
            own.chmod(0o600)
            hear_pushes(self.remote)
            self.assertEqual(os.stat(path).st_mode & 0o777, 0o600)
            path, own = next(walk)
            os.write(self.open(own, APPEND), b"one\n")
            time.sleep(1.01)
            self.assertEqual(os.stat(path).st_size, 4)

        with concurrent.futures.ThreadPoolExecutor() as pool:
            pool.submit(list_as_ls).result()

    def test_an_early_answer_serves_only_its_own_system_call(self):
        walk = self.walk()
        path, own = next(walk)
        folder = self.open(self.remote.mount / "d", os.O_PATH)
        for look in (lambda: os.stat(self.remote.mount / "d")), (lambda: os.fstat(folder)):
            writer = self.open(own, APPEND)
            look()  # asks for the next name too
            os.write(writer, b"one\n")
            self.assertEqual(os.stat(own.name, dir_fd=folder).st_size, 4)
            path, own = next(walk)

    def test_the_answer_to_a_lookup_does_not_serve_a_later_fstat(self):
        """The daemon gets the same two requests as for one stat(2) of the open topic."""
        writer = self.open(self.own / "t", APPEND | os.O_CREAT)
        reader = self.open(self.remote.mount / "t", os.O_RDONLY)
        self.way.delay = 0.02  # the push of an append arrives after the fstat has begun
        for count in range(1, 4):
            self.open(self.remote.mount / "t", os.O_PATH)
            os.write(writer, b"\n")
            self.assertEqual(os.fstat(reader).st_size, count)

    def test_an_early_answer_for_a_directory_is_not_kept_either(self):
        """No push corrects that one."""
        walk = self.walk("/t")
        path, own = next(walk)
        os.stat(self.remote.mount / "d")  # asks for the next name too
        own.chmod(0o711)
        self.assertEqual(os.stat(path).st_mode & 0o777, 0o711)

    def test_a_changed_mode(self):
        self.require_other_users()
        walk = self.walk()
        path, own = next(walk)
        with as_nobody():
            os.stat(path)
        path, own = next(walk)
        (self.own / "d").chmod(0o700)
        with as_nobody():
            self.assert_fails(errno.EACCES, os.stat, path)
        own.chmod(0o600)
        self.assertEqual(os.stat(path).st_mode & 0o777, 0o600)


class Modes(Slow):
    """The kernel ignores an answer if the mount withdraws the same file's attributes while the answer is on its way."""

    def setUp(self):
        super().setUp()
        self.require_other_users()
        self.way.delay = 0.05

    def keep_doing(self, function, thread_count=1):
        def repeat():
            while not ended.wait(random.uniform(0.005, 0.03)):
                function()
                rounds.append(True)
        ended, rounds = threading.Event(), []
        for each in [self.pool.submit(repeat) for _ in range(thread_count)]:
            self.cluster.callback(each.result, PATIENCE_SECONDS)
        self.cluster.callback(ended.set)
        wait_until(lambda: len(rounds) >= 2 * thread_count, "the load has begun")

    def nobody_may_read(self, path):
        return subprocess.run(["test", "-r", path], user=NOBODY, group=NOBODY, check=False).returncode == 0

    def test_the_mount_point_while_names_change(self):
        self.keep_doing(lambda: ((self.own / "t").touch(), (self.own / "t").unlink()))
        fresh = RemoteMount(self.cluster, self.url, "allow_other", name="fresh")
        self.assertTrue(self.nobody_may_read(fresh.mount))
        self.own.chmod(0o700)
        wait_until(lambda: not self.nobody_may_read(fresh.mount), "the new mode applies")

    def test_a_cached_mount_point_is_still_withdrawn(self):
        for name in "a", "b", "c":
            before = [self.own.stat().st_mtime_ns for _ in range(2)]
            self.server.walrus("topic", "create", name)
            self.assertNotIn(self.own.stat().st_mtime_ns, before)

    def check_a_topic_that_others_keep_opening(self, modes_before):
        own, path = self.own / "t", self.remote.mount / "t"
        own.write_text("1\n")
        own.chmod(modes_before[0])
        reader = self.open(path, os.O_RDONLY)
        for mode in modes_before:
            own.chmod(mode)
            os.fstat(reader)
        self.keep_doing(lambda: os.close(os.open(f"/proc/self/fd/{reader}", os.O_RDONLY)), 6)
        for mode in 0o600, 0o644:
            own.chmod(mode)
            self.assertEqual(self.nobody_may_read(path), mode == 0o644)

    def test_a_new_mode_of_a_topic(self):
        self.check_a_topic_that_others_keep_opening([0o644])

    def test_a_mode_that_a_topic_had_before(self):
        self.check_a_topic_that_others_keep_opening([0o600, 0o644])


class Reads(Slow):
    def test_any_sizes_and_seeks_give_the_topic(self):
        choose = random.Random(SEED).choice
        self.way.delay = 0
        text = b"".join(b"%d%s\n" % (n, b"x" * choose([0] * 200 + [50] * 90 + [5000] * 9 + [300_000]))
                        for n in range(3000))
        (self.own / "t").write_bytes(text)
        reader = self.open(self.remote.mount / "t", os.O_RDONLY)
        offset = 0
        for _ in range(100):
            size = choose([1, 100, 4096, 70_000, 1 << 17, 1 << 19])
            for _ in range(choose([1, 2, 6])):
                self.assertTrue(os.pread(reader, size, offset) == text[offset:offset + size])
                offset = (offset + choose([size] * 20 + [size // 2, -size, 1_000_000])) % len(text)

    def test_the_end_has_what_was_acknowledged(self):
        (self.own / "t").write_bytes(LINES[:50_000] + b"\n")
        writer = self.open(self.own / "t", APPEND)
        reader, start = self.start_reading(self.remote.mount / "t")
        os.write(writer, b"one\n")
        self.assertTrue(start + os.read(reader, 100_000) == LINES[:50_000] + b"\none\n")
        os.write(writer, b"two\n")
        self.assertEqual(os.read(reader, 4096), b"two\n")

    def test_a_trim_overtakes_a_reader_as_on_the_server(self):
        """The entries have no delimiter, so only the node can tell where the reader's entry ends."""
        entries = [bytes([65 + n % 26]) * (1 + n * 37 % 900) for n in range(300)]
        for name, sequence, trimmer in (("some", 100, self.server.walrus), ("all", 300, self.server.walrus),
                                        ("own", 100, lambda *words: run(WALRUS, "-D", self.remote.mount, *words))):
            self.server.walrus("topic", "create", "--framing", "write", name)
            writer = self.open(self.own / name, APPEND)
            for entry in entries:
                os.write(writer, entry)
            readers = [self.start_reading(mount / name)[0] for mount in (self.remote.mount, self.own)]
            trimmer("trim", name, sequence)
            if name != "own":
                hear_pushes(self.remote)
            rest, expected = map(read_rest, readers)
            self.assertLess(len(expected), sum(map(len, entries[sequence:])) + 900)
            self.assertTrue(rest == expected)

    def test_a_deleted_topic_is_not_mixed_with_its_successor(self):
        (self.own / "t").write_bytes(LINES)
        reader, start = self.start_reading(self.remote.mount / "t")
        (self.own / "t").unlink()
        (self.own / "t").write_bytes(BLOCK)
        self.assertTrue((self.remote.mount / "t").read_bytes() == BLOCK)
        self.assertTrue(start + read_rest(reader) == LINES)

    def test_a_restored_log_shows_none_of_the_lost_bytes(self):
        kept = b"kept\n" * 4000
        (self.own / "t").write_bytes(kept)
        self.server.walrus("backup", self.cluster.root / "copy")
        # A reader goes on only if it has seen the topic end between its position and the first lost entry.
        reader = self.open(self.remote.mount / "t", os.O_RDONLY)
        os.write(self.open(self.own / "t", APPEND), b"lost\n" * 4000)
        (self.own / "gone").write_bytes(b"lost\n" * 8000)
        self.assertEqual(os.fstat(reader).st_size, 2 * len(kept))
        start = b"".join(os.read(reader, 4096) for _ in range(3))
        other, _ = self.start_reading(self.remote.mount / "gone")
        for name in "t", "gone":
            run(WALRUS, "-D", self.cluster.root / "copy", "produce", name, input="next\n" * 8000)
        self.come_back_with(self.cluster.root / "copy")
        os.stat(self.remote.mount / "t")
        self.assertTrue(start + read_rest(reader) == kept + b"next\n" * 8000)
        self.assertRaises(OSError, os.read, other, 4096)

    def test_a_repaired_topic_reads_as_on_the_server(self):
        self.server.walrus("compress", "--off")  # so that the entry can be found in the segment
        (self.own / "t").write_bytes(LINES[:30_000] + b"\n")
        self.server.walrus("produce", "t", input="doomed\n")
        os.write(writer := os.open(self.own / "t", APPEND), LINES[:30_000] + b"\n")
        os.close(writer)
        self.server.stop()
        with open(next(self.server.data.rglob("segment-*1")), "r+b") as segment:
            segment.seek(segment.read().index(b"doomed"))
            segment.write(b"broken")
        self.server.walrus("check", "--repair")
        self.server.start()
        for path in "t", ".absolute/t":
            expected = (self.own / path).read_bytes()
            self.assertNotIn(b"broken", expected)
            self.assertTrue(read_rest(self.open(self.remote.mount / path, os.O_RDONLY)) == expected)

    def test_the_memory_is_bounded(self):
        (self.own / "t").write_bytes(BLOCK * 3)
        self.way.delay = 0
        readers = [os.open(self.remote.mount / "t", os.O_RDONLY) for _ in range(45)]
        for reader in readers:
            self.assertTrue(os.read(reader, 400_000) + os.read(reader, 400_000) == BLOCK[:800_000])
        self.assertLessEqual(figure(self.remote, "read_ahead_bytes"), AHEAD_BYTES_MAX)
        self.assertTrue(read_rest(readers[-1], 400_000) == (BLOCK * 3)[800_000:])
        for reader in readers:
            os.close(reader)
        wait_until(lambda: figure(self.remote, "read_ahead_bytes") == 0, "the memory is free")

    def test_a_restore_into_a_private_directory_ends_the_reading(self):
        (self.own / "private").mkdir(0o700)
        (self.own / "t").write_bytes(LINES)
        limited = credential(self.cluster, "limited", "read", "--uid", NOBODY)
        remote = RemoteMount(self.cluster, self.url, name="limited", credential_file=limited)
        reader, start = self.start_reading(remote.mount / "t")
        (self.own / "t").unlink()
        hear_pushes(remote)
        self.assertTrue(os.read(reader, 4096) == LINES[len(start):][:4096])
        self.server.walrus("topic", "restore", "t", "--as", "private/t")
        hear_pushes(remote)
        self.assert_fails(errno.EACCES, os.read, reader, 4096)

    def test_each_event_that_could_refuse_a_read_withdraws_what_was_read_ahead(self):
        for name in "t", "other":
            (self.own / name).write_bytes(LINES)
        (self.own / "other").unlink()
        events = {"a restore of any topic": lambda: self.server.walrus("topic", "restore", "other"),
                  "a new mode of any name": lambda: (self.own / "other").chmod(0o600),
                  "a new owner": lambda: os.chown(self.own / "t", os.geteuid(), os.getegid()),
                  "a trim": lambda: self.server.walrus("trim", "t", 1),
                  "a new connection": self.way.cut}
        for event, cause in events.items():
            reader, start = self.start_reading(self.remote.mount / "t")
            self.assertGreater(figure(self.remote, "read_ahead_bytes"), 0, event)
            cause()
            hear_pushes(self.remote)
            self.assertEqual(figure(self.remote, "read_ahead_bytes"), 0, event)
            self.assertTrue(LINES.endswith(start + read_rest(reader, 1 << 20)), event)

    def test_a_changed_mode_and_a_revocation_end_the_reading(self):
        (self.own / "d").mkdir()
        (self.own / "d" / "t").write_bytes(LINES)
        limited = credential(self.cluster, "limited", "read", "--uid", NOBODY)
        remote = RemoteMount(self.cluster, self.url, name="limited", credential_file=limited)
        for path in self.own / "d", self.own / "d" / "t":
            reader, _ = self.start_reading(remote.mount / "d" / "t")
            mode = path.stat().st_mode
            path.chmod(0o700)
            hear_pushes(remote)
            self.assert_fails(errno.EACCES, os.read, reader, 4096)
            path.chmod(mode)
        reader, _ = self.start_reading(remote.mount / "d" / "t")
        self.server.walrus("credential", "revoke", "limited")
        wait_until(lambda: "revoked" in remote.messages(), "the node tells the mount")
        self.assert_fails(errno.EACCES, os.read, reader, 4096)


class Jobs(Slow):
    group = "default"

    def setUp(self):
        super().setUp()
        (self.own / "jobs").write_text(numbered("job", 3000))
        (self.own / "jobs").chmod(0o666)

    def worker(self):
        """It has done a job, so it takes the next one without reading the group's settings first."""
        worker = self.open(self.remote.mount / self.jobs_in(".work"), os.O_RDWR)
        os.read(worker, 100)
        os.write(worker, b"ack\n")
        return worker

    def jobs_in(self, view):
        return f"{view}/jobs" if self.group == "default" else f"{view}/@{self.group}/jobs"

    def next_job(self):
        return os.read(self.open(self.own / self.jobs_in(".peek"), os.O_RDONLY), 8)

    def test_no_job_is_taken_unasked(self):
        worker = self.worker()
        self.start_reading(self.remote.mount / "jobs")
        self.start_reading(self.remote.mount / ".peek" / "jobs")
        self.assertEqual(self.next_job(), b"job-001\n")
        self.assertEqual(os.read(worker, 100), b"job-001\n")
        self.assertEqual(self.next_job(), b"job-002\n")
        os.write(worker, b"ack\n")
        drain = self.open(self.remote.mount / ".drain" / "jobs", os.O_RDONLY)
        self.assertEqual([os.read(drain, 4096) for _ in range(3)], [b"job-002\n", b"job-003\n", b"job-004\n"])
        self.assertEqual(self.next_job(), b"job-005\n")

    def test_eight_workers_share_their_round_trips(self):
        """The node gets all eight takes, and then all eight answers, before any reply arrives."""
        def together(call, argument, has_arrived):
            self.way.loses_replies = True
            results = [self.pool.submit(call, worker, argument) for worker in workers]
            wait_until(has_arrived, "the node has all requests")
            self.way.cut()
            return sorted(result.result(PATIENCE_SECONDS) for result in results)

        workers = [self.worker() for _ in range(8)]
        jobs = together(os.read, 100, lambda: self.next_job() == b"job-016\n")
        self.assertEqual(jobs, [b"job-%03d\n" % number for number in range(8, 16)])
        together(os.write, b"ack\n", lambda: (self.own / ".cursor" / "jobs").read_text() == "16\n")

    def test_a_further_worker_finds_the_topic_as_it_is_now(self):
        """The mount has the topic open, so it answers the lookup from memory."""
        own, path = self.own / "jobs", self.remote.mount / ".work" / "jobs"
        self.worker()
        own.chmod(0o600)
        self.assertEqual(path.stat().st_mode & 0o777, 0o600)
        own.unlink()
        own.write_text("new\n")
        self.assertEqual(os.read(self.open(path, os.O_RDWR | os.O_CREAT), 100), b"new\n")
        own.unlink()
        self.assert_fails(errno.ENOENT, os.stat, path)

    def check_split(self, split):
        """The first worker keeps the topic open under its old name."""
        self.worker()
        split()
        worker = self.open(self.remote.mount / ".work" / "jobs" / "0", os.O_RDWR)
        self.assertEqual(os.read(worker, 100), b"job-001\n")

    def test_a_further_worker_finds_a_topic_that_this_mount_has_split(self):
        self.check_split(lambda: os.setxattr(self.remote.mount / "jobs", "user.walrus.partitions", b"2"))

    def test_a_further_worker_finds_a_topic_that_another_client_has_split(self):
        def split():
            os.setxattr(self.own / "jobs", "user.walrus.partitions", b"2")
            hear_pushes(self.remote)
        self.check_split(split)

    def test_a_reply_from_before_a_split_does_not_bring_the_name_back(self):
        """A push can overtake a reply only on a fast link. About one attempt in ten has the right timing."""
        remote = RemoteMount(self.cluster, url_of(self.server.port), name="near")
        for name in (f"race-{number}" for number in range(150)):
            (self.own / name).write_text("job\n")
            with open(remote.mount / ".work" / name, "r+b", buffering=0):
                looking = self.pool.submit(os.stat, remote.mount / name)
                time.sleep(random.random() * 0.0003)
                os.setxattr(self.own / name, "user.walrus.partitions", b"2")
                looking.exception()
                hear_pushes(remote)
                os.close(os.open(remote.mount / ".work" / name / "0", os.O_RDWR))

    def test_a_further_worker_finds_a_directory_in_the_place_of_a_restored_topic(self):
        worker = self.worker()
        (self.own / "jobs").unlink()
        self.node.walrus("topic", "restore", "jobs", "--as", "old")
        self.node.walrus("topic", "create", "jobs", "--partitions", 2)
        self.node.walrus("produce", "old", input="more\n")
        os.set_blocking(worker, False)  # it follows the name, and waits until that is a topic again
        with contextlib.suppress(OSError):
            os.read(worker, 100)
        hear_pushes(self.remote)
        self.open(self.remote.mount / ".work" / "jobs" / "0", os.O_RDWR)

    def test_the_next_take_follows_a_new_timeout(self):
        worker = self.worker()
        self.server.walrus("group", "config", "default", "--job-timeout", "200ms")
        self.assertEqual(os.read(worker, 100), b"job-001\n")
        wait_until(lambda: self.next_job() == b"job-001\n", "the job times out")

    def test_a_take_that_is_repeated_counts_as_one_delivery(self):
        worker = self.worker()
        self.server.walrus("group", "config", "default", "--max-deliveries", "1", "--dead-letter", "dead")
        self.assertEqual(os.read(worker, 100), b"job-001\n")

    def test_a_trim_is_reported_with_the_next_job(self):
        worker = self.worker()
        self.server.walrus("trim", "jobs", "5")
        self.assertEqual(os.read(worker, 100), b"job-005\n")
        self.assertIn("missed 4 entries", (self.remote.mount / ".walrus" / "errors").read_text())

    def check_limits(self, make_worker):
        def limit(count):
            self.server.walrus("group", "config", self.group, "--max-deliveries", count, "--dead-letter", "dead")

        def fail(count):
            for _ in range(count):
                other = os.open(self.own / self.jobs_in(".work"), os.O_RDWR)
                job = os.read(other, 100)
                os.close(other)
                wait_until(lambda: self.next_job() == job, "the job is back")

        def work():
            job = os.read(worker, 100)
            os.write(worker, b"ack\n")
            return job

        (self.own / "dead").touch()
        (self.own / "dead").chmod(0o666)
        worker = make_worker()
        limit(1)
        fail(1)
        self.assertEqual(work(), b"job-002\n")
        limit(3)
        fail(1)
        self.assertEqual(work(), b"job-003\n")
        fail(3)
        self.assertEqual(work(), b"job-005\n")
        self.assertEqual((self.own / "dead").read_text(), "job-001\njob-004\n")
        fail(3)
        return worker

    def test_the_next_take_follows_a_new_limit(self):
        self.check_limits(self.worker)

    def worker_that_loses_its_right(self):
        """Its next job has to move to a topic that it may not write."""
        def make_worker():
            with as_nobody():
                return self.worker()

        worker = self.check_limits(make_worker)
        (self.own / "dead").chmod(0o644)
        return worker

    def test_another_user_needs_no_right_for_the_target_of_roots_group(self):
        self.require_other_users()
        self.assertEqual(os.read(self.worker_that_loses_its_right(), 100), b"job-007\n")
        self.assertEqual((self.own / "dead").read_text(), "job-001\njob-004\njob-006\n")

    def test_another_user_needs_the_present_right_to_move_a_job(self):
        """The group is its own, and it could have chosen the target's name before root took that."""
        self.require_other_users()
        self.group = "crew"
        self.own.chmod(0o1777)
        os.chown(self.own / "jobs", NOBODY, NOBODY)
        self.server.walrus("group", "create", self.group)
        self.server.walrus("group", "config", self.group, "--owner", NOBODY)
        self.assert_fails(errno.EACCES, os.read, self.worker_that_loses_its_right(), 100)
        self.assertEqual(self.next_job(), b"job-006\n")


if __name__ == "__main__":
    run_tests()
