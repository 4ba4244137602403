#!/usr/bin/env python3
"""A thread loses its CPU inside the kernel while the topic grows. A splice on its own descriptor must get no zeros.

The tests of StarvedSplice need a kernel that preempts itself, such as one that was booted with preempt=full.
"""
import contextlib
import ctypes
import errno
import fcntl
import mmap
import multiprocessing
import os
import pathlib
import select
import signal
import sys
import termios
import time

from support.checks import PATIENCE_SECONDS, await_step
from support.plain_mount import MountTest, run_mount_tests

LINE = b"entry\n"
APPEND = os.O_WRONLY | os.O_APPEND
HOLD_SECONDS = 0.8  # the kernel interrupts a real-time thread after 0.95 s
IN_OPEN, IN_CLOSE_NOWRITE = 0x20, 0x10
EVENT_BYTES = 16
FORK = multiprocessing.get_context("fork")
CPUS = sorted(os.sched_getaffinity(0))


def state_of(process):
    return pathlib.Path(f"/proc/{process}/stat").read_text().rpartition(") ")[2][0]


def await_sleep(process):
    """Returns whether the process waits for its own request or for a page."""
    def find_place():
        function = pathlib.Path(f"/proc/{process}/wchan").read_text()
        return next((place for place in ("request_wait_answer", "folio_wait") if place in function), None)

    return await_step(find_place, "the process waits for the mount")


class Case(MountTest):
    """The daemon and the test run on the last CPU. The children compete for the first one."""

    def setUp(self):
        super().setUp()
        if len(CPUS) < 2:
            self.skipTest("cannot starve a thread with one CPU")
        os.sched_setaffinity(0, CPUS[-1:])
        self.mount()
        self.skip_without_page_cache()
        self.topic = self.mnt / "t"
        self.topic.write_bytes(LINE)
        self.is_released = self.enterContext(mmap.mmap(-1, 1))

    def open(self, flags=os.O_RDONLY):
        self.addCleanup(os.close, fd := os.open(self.topic, flags))
        return fd

    def pipe(self):
        for end in (ends := os.pipe()):
            self.addCleanup(os.close, end)
        return ends

    def splice(self, fd):
        output, sink = self.pipe()
        return os.read(output, os.sendfile(sink, fd, 0, 100))

    def skip_without_page_cache(self):
        """Only a splice through the page cache stops at the old size, unless an inotify event raises it first."""
        def stops_early(name):
            (self.mnt / name).write_bytes(LINE)
            with open(self.mnt / name, "rb") as reader:
                self.append_elsewhere(name.encode())
                return self.splice(reader.fileno()) == LINE

        if not any(stops_early(f"probe{number}") for number in range(10)):
            self.skipTest("cannot starve a splice, because it does not use the page cache here")

    def receive(self, channel):
        self.assertTrue(channel.poll(PATIENCE_SECONDS), "the child does not answer")
        return channel.recv()

    def start(self, step, flags=os.O_RDONLY):
        """A child opens the topic. After a message on the returned channel, it calls step(descriptor, its channel)."""
        def run():
            fd = os.open(self.topic, flags)
            os.sched_setaffinity(0, CPUS[:1])
            theirs.send(None)
            theirs.recv()
            step(fd, theirs)

        ours, theirs = FORK.Pipe()
        child = FORK.Process(target=run)
        child.start()
        self.addCleanup(child.join)
        self.addCleanup(child.kill)
        self.receive(ours)
        return child.pid, ours

    def start_holder(self, first_step, flags=os.O_RDONLY):
        """After its first step, this child sends a message and keeps the CPU until release(), or for a limited time."""
        def hold(fd, channel):
            first_step(fd)
            channel.send(None)
            end = time.monotonic() + HOLD_SECONDS
            while not self.is_released[0] and time.monotonic() < end:
                pass
            channel.recv()

        holder, channel = self.start(hold, flags)
        try:
            os.sched_setscheduler(holder, os.SCHED_FIFO, os.sched_param(1))
        except PermissionError:
            self.skipTest("cannot starve a thread without SCHED_FIFO")
        return holder, channel

    def release(self):
        self.is_released[0] = 1

    @contextlib.contextmanager
    def stopped_daemon(self):
        os.kill(daemon := self.daemon(), signal.SIGSTOP)
        try:
            await_step(lambda: all(state_of(thread) == "T" for thread in os.listdir(f"/proc/{daemon}/task")),
                       "the daemon stops")
            yield
        finally:
            os.kill(daemon, signal.SIGCONT)

    def append_elsewhere(self, name=b"t"):
        (self.mnt / ".batch").write_bytes(name + b"\t" + LINE + b"COMMIT\n")


class StarvedSplice(Case):
    """A splice takes the last page, and then looks at the size. Here it loses the CPU between those steps.

    After a new size, the splicing thread reads the last page itself, and unlocks it. That wakes the holder, which has
    been waiting for the same page.
    """

    def setUp(self):
        super().setUp()
        self.plain_reader = self.open()
        self.output, sink = self.pipe()
        other_sink = self.pipe()[1]
        self.reader = self.start(lambda fd, _: os.sendfile(sink, fd, 0, 100))
        self.holder = self.start_holder(lambda fd: os.sendfile(other_sink, fd, 0, 100))

    def expect_no_zeros(self, grow):
        self.append_elsewhere()
        os.fstat(self.plain_reader)
        with self.stopped_daemon():
            for (process, channel), place in (self.reader, "request_wait_answer"), (self.holder, "folio_wait"):
                channel.send(None)
                if await_sleep(process) != place:
                    self.skipTest("cannot starve a splice, because the kernel reads its page ahead")
        self.receive(self.holder[1])
        if select.select([self.output], [], [], 0)[0]:
            self.skipTest("cannot starve a splice, because this kernel does not preempt it")
        grow()
        self.release()
        self.assertTrue(select.select([self.output], [], [], PATIENCE_SECONDS)[0], "the splice does not end")
        self.assertIn(os.read(self.output, 100), (LINE * 2, LINE * 3))

    def test_beside_a_stat(self):
        def grow():
            self.append_elsewhere()
            self.assertEqual(self.topic.stat().st_size, len(LINE * 3))

        self.expect_no_zeros(grow)

    def test_beside_an_append_on_the_same_inode(self):
        writer = self.open(APPEND)
        self.expect_no_zeros(lambda: os.write(writer, LINE))


class CachedPage(Case):
    """A splice that finds the last page in the cache sends no request, so a starved opener may hold that page."""

    def setUp(self):
        super().setUp()
        self.count = self.enterContext(mmap.mmap(-1, 8))
        self.reader = self.open()
        self.other_reader = self.start(self.keep_counting)[1]
        self.holder = self.start_holder(lambda _: None)[1]

    def keep_counting(self, *_):
        for count in range(1 << 62):
            self.count[:] = count.to_bytes(8, "little")

    def expect_a_wait(self, grow):
        self.assertEqual(self.splice(self.reader), LINE)
        self.other_reader.send(None)
        await_step(lambda: any(self.count[:]), "the other reader counts")
        self.holder.send(None)
        self.receive(self.holder)
        before = self.count[:]
        grow()
        self.assertNotEqual(self.count[:], before, "the size rose before the other reader had run")

    def test_a_stat_waits_even_after_a_restart(self):
        self.restart()
        self.expect_a_wait(lambda: (self.append_elsewhere(), os.fstat(self.reader)))

    def test_an_append_on_the_same_inode_waits(self):
        writer = self.open(APPEND)
        self.expect_a_wait(lambda: os.write(writer, LINE))


class Costs(Case):
    """Each look at a runnable thread is a wait. These threads sleep, so that the number of looks is certain."""

    def count_looks(self, step):
        """How often the daemon looks at a child that has called step(descriptor), when a spliced topic grows."""
        reader = self.open()
        child, channel = self.start(lambda fd, channel: (step(fd), channel.send(None), channel.recv()))
        channel.send(None)
        self.receive(channel)
        await_step(lambda: state_of(child) == "S", "the child sleeps")
        libc = ctypes.CDLL(None)
        status = self.enterContext(open(f"/proc/{child}/status", "rb"))  # keeps the inode for the watch
        events = self.enterContext(open(libc.inotify_init1(os.O_NONBLOCK), "rb", buffering=0))
        self.assertGreater(libc.inotify_add_watch(events.fileno(), status.name.encode(), IN_OPEN | IN_CLOSE_NOWRITE), 0)
        self.assertEqual(self.splice(reader), LINE)
        self.append_elsewhere()
        os.fstat(reader)
        return len(events.read() or b"") // (2 * EVENT_BYTES)

    def test_a_reader_that_only_calls_read_is_left_alone(self):
        self.assertEqual(self.count_looks(lambda fd: os.read(fd, 1)), 0)

    def test_a_thread_with_many_files_counts_once(self):
        looks = self.count_looks(lambda _: [os.open(self.topic, os.O_RDONLY) for _ in range(20)])
        self.assertIn(looks, (1, 2))  # the daemon's own inotify event may deliver a size too


class OtherThreads(Case):
    def test_a_starved_writer_of_an_unfinished_line(self):
        reader = self.open()
        self.splice_beside_a_starved_writer(os.O_RDONLY, lambda: reader)

    def test_a_write_from_before_the_first_reader(self):
        """The path in /proc leads to the writer's inode, as a bind mount of the file does."""
        self.topic = f"/proc/self/fd/{self.open(APPEND)}"
        self.splice_beside_a_starved_writer(os.O_PATH, self.open)

    def splice_beside_a_starved_writer(self, holder_flags, get_reader):
        """The kernel adds the write to the size only when the writer runs again. FIONREAD shows that size."""
        _, holder = self.start_holder(lambda _: None, holder_flags)
        writer, channel = self.start(lambda fd, channel: (channel.send(os.write(fd, LINE[:3])), channel.recv()), APPEND)
        with self.stopped_daemon():
            channel.send(None)
            await_sleep(writer)
            holder.send(None)
            self.receive(holder)
        await_step(lambda: state_of(writer) == "R" or channel.poll(), "the write is answered")
        time.sleep(0.05)  # longer than the daemon allows a writer without looking at it
        reader = get_reader()
        try:
            self.assertEqual(self.splice(reader), LINE)
            has_failed = False
        except OSError as error:
            self.assertEqual(error.errno, errno.EIO)
            has_failed = True
        self.release()
        self.receive(channel)
        size = int.from_bytes(fcntl.ioctl(reader, termios.FIONREAD, bytes(4)), sys.byteorder)
        self.assertEqual(self.splice(reader), LINE)
        self.assertTrue(has_failed or size == len(LINE), "the size rose past the page that the first splice got")

    def test_a_stopped_or_busy_reader_does_not_hold_up_a_stat(self):
        """A wait for either would last 5 s. Load can slow any call, so the fastest counts."""
        def spin(*_):
            while True:
                pass

        def is_quick():
            self.splice(reader)
            self.append_elsewhere()
            began = time.monotonic()
            os.fstat(reader)
            return time.monotonic() - began < 4

        reader = self.open()
        stopped, _ = self.start(spin)
        _, busy = self.start(spin)
        os.kill(stopped, signal.SIGSTOP)
        busy.send(None)
        self.assertTrue(any(is_quick() for _ in range(3)))


run_mount_tests()
