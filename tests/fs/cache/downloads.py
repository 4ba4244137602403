#!/usr/bin/env python3
"""Downloads with sendfile(2) get no zeros and reach the size, while the topic grows and others ask for its size.

The first read through the cache of an inode is the hardest, so each download opens the topic again.
"""
import concurrent.futures
import fcntl
import functools
import mmap
import multiprocessing
import os
import signal
import tempfile
import time

from support.checks import PATIENCE_SECONDS, await_step
from support.plain_mount import MountTest, run_mount_tests

LINE = b"entry\n"
TAIL_BYTES = 1000 * len(LINE)
DOWNLOADS = int(os.environ.get("WALRUS_TEST_EPISODES", "4")) * 500
FORK = multiprocessing.get_context("fork")


def append_elsewhere(mount):
    """Unlike an open for writing, this leaves the name with its readers' inode."""
    (mount / ".batch").write_bytes(b"t\t" + LINE + b"COMMIT\n")


class Downloads(MountTest):
    def repeat(self, step):
        """Returns a child that repeats the step until the test ends."""
        def run():
            while not is_over.value:
                step()

        is_over = FORK.RawValue("b")
        child = FORK.Process(target=run)
        child.start()
        self.addCleanup(child.join, PATIENCE_SECONDS)
        self.addCleanup(setattr, is_over, "value", 1)
        return child

    def download(self, path, sink):
        with open(path, "rb", buffering=0) as topic:
            size = os.fstat(topic.fileno()).st_size
            at = start = max(size - TAIL_BYTES, 0)
            sink.seek(0)
            while at < size and (step := os.sendfile(sink.fileno(), topic.fileno(), at, size + TAIL_BYTES - at)):
                at += step
        self.assertGreaterEqual(at, size)
        self.assertEqual(os.pread(sink.fileno(), at - start, 0), (LINE * 2001)[:at - start])

    def splice_beside_a_plain_reader(self, path, sink):
        """As busybox's cat does beside tail -f. It does not ask for the size."""
        with open(path, "rb", buffering=0) as follower:
            follower.read(1)
            time.sleep(0.0003)
            start = max(self.stored_bytes.value - TAIL_BYTES, 0)
            topic = os.open(path, os.O_RDONLY)
            sink.seek(0)
            count = os.sendfile(sink.fileno(), topic, start, 2 * TAIL_BYTES)
            os.close(topic)
        self.spliced_bytes += count
        self.assertEqual(os.pread(sink.fileno(), count, 0), (LINE * 2001)[:count])

    def splice_alone(self, path, sink):
        """Without an fstat, the splice must reach the appends that were acknowledged before the open."""
        size = self.stored_bytes.value
        at = start = max(size - TAIL_BYTES, 0)
        topic = os.open(path, os.O_RDONLY)
        sink.seek(0)
        while at < size and (step := os.sendfile(sink.fileno(), topic, at, size - at)):
            at += step
        os.close(topic)
        self.assertEqual(os.pread(sink.fileno(), at - start, 0), (LINE * 1000)[:size - start])

    def new_sink(self):
        return self.enterContext(tempfile.TemporaryFile(buffering=0))

    def beside(self, download, steps, niceness=0):
        """Each of the steps is repeated by a child of its own."""
        def append():
            self.stored_bytes.value += writer.write(LINE)

        self.mount()
        path = self.mnt / "t"
        writer = self.enterContext(open(path, "ab", buffering=0))
        self.stored_bytes = FORK.RawValue("q")
        append()
        children = [self.repeat(step) for step in [append, *steps]]
        for child in children[1:]:
            os.setpriority(os.PRIO_PROCESS, child.pid, min(os.nice(0) + niceness, 19))
        sink = self.new_sink()
        for _ in range(DOWNLOADS):
            download(path, sink)
        self.assertTrue(all(child.is_alive() for child in children))

    def beside_stats(self, download, niceness=0):
        """Each stat must also show the appends that were acknowledged before it."""
        def stat(name):
            stored_bytes = self.stored_bytes.value
            self.assertGreaterEqual((self.mnt / name).stat().st_size, stored_bytes)

        self.beside(download, [functools.partial(stat, name) for name in ["t"] * 4 + [".absolute/t"] * 2], niceness)

    def test_beside_stats(self):
        self.beside_stats(self.download)

    def test_beside_stats_that_wait_for_a_cpu(self):
        self.beside_stats(self.download, niceness=10)

    def test_alone_without_fstat(self):
        self.beside_stats(self.splice_alone, niceness=10)

    def test_two_without_fstat(self):
        self.beside(self.splice_alone, [functools.partial(self.splice_alone, self.mnt / "t", self.new_sink())])

    def test_without_fstat(self):
        self.spliced_bytes = 0
        self.beside_stats(self.splice_beside_a_plain_reader, niceness=10)
        self.assertGreater(self.spliced_bytes, DOWNLOADS * len(LINE))


class Opens(MountTest):
    def test_an_open_brings_a_size_that_the_kernel_has_ignored(self):
        """A lease stops the opener after its lookup. The daemon withdraws the next answer, as it has a new reader."""
        self.mount()
        path = self.mnt / "t"
        path.write_bytes(LINE)
        opener = self.enterContext(concurrent.futures.ThreadPoolExecutor(1))
        holder = self.enterContext(open(os.open(path, os.O_RDONLY), "rb", buffering=0))
        self.addCleanup(signal.signal, signal.SIGIO, signal.signal(signal.SIGIO, signal.SIG_IGN))
        fcntl.fcntl(holder, fcntl.F_SETLEASE, fcntl.F_WRLCK)
        opened = opener.submit(os.open, path, os.O_RDONLY)
        await_step(lambda: fcntl.fcntl(holder, fcntl.F_GETLEASE) != fcntl.F_WRLCK, "the opener waits for the lease")
        append_elsewhere(self.mnt)
        os.close(os.open(path, os.O_PATH))
        fcntl.fcntl(holder, fcntl.F_SETLEASE, fcntl.F_UNLCK)
        self.addCleanup(os.close, topic := opened.result())
        sink = self.enterContext(tempfile.TemporaryFile(buffering=0))
        self.assertEqual(os.sendfile(sink.fileno(), topic, 0, 100), 2 * len(LINE))

    def test_a_last_byte_that_begins_a_page(self):
        """The daemon stores that byte in the cache to raise the size, and the kernel then does not read its page."""
        self.mount()
        for framing, end in ("line", b"\n"), ("nul", b"\0"), ("write", b"y"):
            with self.subTest(framing), tempfile.TemporaryFile(buffering=0) as sink:
                path, entry = self.mnt / framing, b"x" * mmap.PAGESIZE + end
                path.touch()
                (self.mnt / ".config" / framing).write_text(f"framing={framing}\n")
                absolute = self.mnt / ".absolute" / framing  # the writer does not share that inode
                with open(absolute, "rb") as reader, open(absolute, "rb"), open(path, "ab", buffering=0) as writer:
                    writer.write(entry)
                    self.assertEqual(os.fstat(reader.fileno()).st_size, len(entry))
                    os.sendfile(sink.fileno(), reader.fileno(), mmap.PAGESIZE, 10)
                self.assertEqual(os.pread(sink.fileno(), 10, 0), end)


class Waits(MountTest):
    """No call waits for the daemon's limit of 5 s."""

    def setUp(self):
        super().setUp()
        self.mount()
        self.path = self.mnt / "t"
        self.path.write_bytes(LINE)
        began = time.monotonic()
        self.addCleanup(lambda: self.assertLess(time.monotonic() - began, 4))

    def fstat_after(self, question):
        """Another thread gets a size while no reader may splice. It then sleeps, and so makes no further request."""
        self.enterContext(open(self.path, "rb", buffering=0)).read(1)
        append_elsewhere(self.mnt)
        self.enterContext(concurrent.futures.ThreadPoolExecutor(1)).submit(question).result()
        reader = self.enterContext(open(os.open(self.path, os.O_RDONLY), "rb", buffering=0))
        append_elsewhere(self.mnt)
        self.assertEqual(os.fstat(reader.fileno()).st_size, 3 * len(LINE))

    def test_a_new_reader_after_a_lookup(self):
        self.fstat_after(lambda: os.close(os.open(self.path, os.O_PATH)))

    def test_a_new_reader_after_a_stat(self):
        self.fstat_after(self.path.stat)

    def test_the_first_reader_after_an_answered_write(self):
        writer = self.enterContext(open(self.path, "ab", buffering=0))
        writer.write(LINE[:3])
        reader = self.enterContext(open(f"/proc/self/fd/{writer.fileno()}", "rb", buffering=0))
        sink = self.enterContext(tempfile.TemporaryFile(buffering=0))
        self.assertEqual(os.sendfile(sink.fileno(), reader.fileno(), 0, 100), len(LINE))


run_mount_tests()
