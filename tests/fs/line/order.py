#!/usr/bin/env python3
"""A closed line is stored once, before whatever is appended next: order.py STEPS kafka|no-kafka [CLASS...]

The model is a list of lines. Each step leaves a line without a newline in one of several ways, may kill or restart the
daemon, and then appends the next line through one of the ways in. Those are open already, so that no open(2) or new
connection does the waiting for them. After a crash that ends the mount, they are opened on the new one.
"""
import contextlib
import fcntl
import itertools
import os
import random
import signal
import struct
import subprocess
import sys
import time
import unittest

from support.checks import wait_until
from support.nodes import Client, Cluster
from support.plain_mount import MountTest, run_mount_tests
from support.programs import WALRUS, is_running
from support.remote_mount import RemoteMount, credential, url_of

sys.path.append(os.path.join(os.path.dirname(__file__), "../../equivalence"))
import kafka_calls  # noqa: E402

STEPS, HAS_KAFKA = int(sys.argv.pop(1)), sys.argv.pop(1) == "kafka"
SEED = int(os.environ.get("WALRUS_TEST_SEED", random.randrange(1 << 32)))
APPEND = os.O_WRONLY | os.O_APPEND | os.O_CREAT
MANY_FILES = 200  # more than the kernel lets a daemon release at once


def daemon_of(mount):
    """A remote mount has no lock file that names it."""
    frame = struct.Struct("<QIIQ4072s")
    message = bytearray(frame.pack(15, 0, 0, 0, b"restart.status\0"))
    with open(mount / ".walrus/requests", "rb") as file:
        fcntl.ioctl(file, 3 << 30 | frame.size << 16 | ord("w") << 8 | 0xa2, message)
    return frame.unpack(message)[2]


def write_all(descriptor, data):
    while data:
        data = data[os.write(descriptor, data):]


def spin(seconds, clock=time.process_time):
    end = clock() + seconds
    while clock() < end:
        pass


@contextlib.contextmanager
def child_that_runs(work):
    if (child := os.fork()) == 0:
        try:
            work()
            os._exit(0)
        finally:
            os._exit(1)
    yield
    assert os.waitpid(child, 0)[1] == 0


class Order:
    """Needs `mnt` and `log_name`, which is for -D."""
    disturbances = [None]

    def crash(self):
        """Kills the daemon so that nobody revives the mount, and starts it again."""
        raise NotImplementedError

    # ---- the ways to leave a line; the next append happens at the yield ----

    def begin_line(self, line):
        write_all(descriptor := os.open(self.mnt / "t", APPEND), line)
        return descriptor

    def close(self, line):
        os.close(self.begin_line(line))
        yield

    def close_two_copies(self, line):
        os.close(os.dup(descriptor := self.begin_line(line[:2])))
        write_all(descriptor, line[2:])
        os.close(descriptor)
        yield

    def close_while_a_child_starts(self, line):
        def start_slowly():
            spin(0.01)
            os.execlp("true", "true")
        descriptor = self.begin_line(line)
        with child_that_runs(start_slowly):
            os.close(descriptor)
            yield

    def exit_with_many_files(self, line):
        """The line is in the middle, because the order in which an exit releases files is up to the kernel."""
        def write_files():
            for number in range(2 * MANY_FILES):
                if number == MANY_FILES:
                    self.begin_line(line)
                os.write(os.open(self.mnt / "other", APPEND), b"x")
        with child_that_runs(write_files):
            self.other_count += 2 * MANY_FILES
        yield

    # ---- the ways in; each returns a function that appends a line, and may return before it is stored ----

    def open(self, name, flags):
        self.connections.callback(os.close, descriptor := os.open(self.mnt / name, flags))
        return descriptor

    def by_open_file(self):
        descriptor = self.open("t", APPEND)
        return lambda line: os.write(descriptor, line + b"\n")

    def by_last_line(self):
        descriptor = os.open(self.mnt / "t", APPEND)
        return lambda line: (os.write(descriptor, line), os.close(descriptor))

    def by_new_file(self):
        return lambda line: os.close(self.begin_line(line + b"\n"))

    def by_batch(self):
        descriptor = self.open(".batch", os.O_WRONLY)
        return lambda line: os.write(descriptor, b"t\t" + line + b"\nCOMMIT\n")

    def by_emit(self):
        with open(self.mnt / "jobs", "a") as jobs:
            jobs.write("job\n")
        os.read(descriptor := os.open(self.mnt / ".work/jobs", os.O_RDWR), 100)
        return lambda line: (os.write(descriptor, b"emit t\t" + line + b"\nack\n"), os.close(descriptor))

    def start_produce(self, *log):
        process = subprocess.Popen([WALRUS, "-D", *log, "produce", "t"], stdin=subprocess.PIPE, bufsize=0)
        self.connections.enter_context(process)
        self.connections.callback(process.kill)
        self.append(lambda line: process.stdin.write(line + b"\n"))
        return lambda line: process.stdin.write(line + b"\n")

    def by_produce(self):
        return self.start_produce(self.log_name)

    def all_ways(self):
        return [self.by_open_file, self.by_last_line, self.by_new_file, self.by_batch, self.by_emit, self.by_produce]

    # ---- the model ----

    def new_line(self, length=0):
        self.lines.append(b"%d:" % len(self.lines) + b"x" * length)
        return self.lines[-1]

    def append(self, way):
        way(self.new_line())
        size = sum(len(line) + 1 for line in self.lines)
        wait_until(lambda: (self.mnt / "t").stat().st_size >= size, f"{self.step}: all lines are stored")

    def connect(self, way):
        if way not in self.ways or way in (self.by_last_line, self.by_emit):  # these two serve one line
            self.ways[way] = way()
        return self.ways[way]

    def disconnect(self):
        self.connections.close()
        self.ways.clear()

    def run_step(self, source, leave, way):
        disturb = source.choice(self.disturbances)
        if disturb == self.crash:
            self.disconnect()
        elif disturb:  # a job and a connection end with their daemon
            way = source.choice([self.by_open_file, self.by_last_line, self.by_new_file, self.by_batch])
        self.step = f"seed {SEED}: {leave.__name__}, {disturb and disturb.__name__}, {way.__name__}"
        append, known = disturb != self.crash and self.connect(way), len(self.lines)
        with contextlib.contextmanager(leave)(self.new_line(source.choice([1, 1, 1, 70_000, 1_500_000]))):
            if disturb:
                disturb()
            self.append(append or self.connect(way))
        if disturb:
            self.disconnect()
        with open(self.mnt / "t", "rb") as topic:
            topic.seek(sum(len(line) + 1 for line in self.lines[:known]))
            found = topic.read().splitlines()
        self.assertEqual([(line[:10], len(line)) for line in found],
                         [(line[:10], len(line)) for line in self.lines[known:]], self.step)

    def test_closed_lines_are_in_their_place(self):
        source = random.Random(SEED)
        self.lines, self.ways, self.other_count, self.step = [], {}, 0, "the start"
        self.connections = self.enterContext(contextlib.ExitStack())
        for name in "t", "other":
            (self.mnt / name).touch()
        closes = [self.close_while_a_child_starts, self.close, self.close_two_copies]
        common = itertools.product(closes, self.all_ways())
        steps = list(itertools.islice(itertools.cycle(common), STEPS))
        steps += [(self.exit_with_many_files, source.choice(self.all_ways())) for _ in range(STEPS // 30)]
        source.shuffle(steps)
        for leave, way in steps:
            self.run_step(source, leave, way)
        self.assertTrue((self.mnt / "t").read_bytes().splitlines() == self.lines, f"seed {SEED}")
        other = (self.mnt / "other").read_bytes()
        self.assertEqual((len(other), other.count(b"x\n")), (2 * self.other_count, self.other_count), f"seed {SEED}")

    def test_a_line_that_goes_on_holds_nobody_up(self):
        descriptor = self.begin_line(b"sta")
        self.addCleanup(os.close, descriptor)
        began = time.monotonic()
        for _ in range(30):
            os.close(os.dup(descriptor))
            os.close(self.begin_line(b"whole\n"))
        self.assertLess(time.monotonic() - began, 25, "each append has waited for the limit of a second")
        os.write(descriptor, b"rt\n")
        self.assertEqual((self.mnt / "t").read_bytes(), b"whole\n" * 30 + b"start\n")


class Revived(MountTest):
    def setUp(self):
        super().setUp()
        self.mount("-o", "revive,revive_reset=0,revive_limit=10000")
        self.log_name, self.disturbances = self.log, [None] * 6 + [self.kill] * 2 + [self.restart]

    def kill(self):
        os.kill(pid := self.daemon(), signal.SIGKILL)
        wait_until(lambda: not is_running(pid), "the daemon dies")


class Local(Order, Revived):
    pass


class Unrevived(Order, Revived):
    def setUp(self):
        MountTest.setUp(self)
        self.mount("-o", "revive=no")
        self.log_name, self.disturbances = self.log, [None] * 4 + [self.crash] * 2 + [self.restart]

    def crash(self):
        self.crash_for_good()
        self.mount("-o", "revive=no")


class WithoutKeeper(Order, Revived):
    def setUp(self):
        super().setUp()
        self.disturbances = [None, self.kill, self.crash]

    def crash(self):
        self.crash_for_good()
        self.mount("-o", "revive,revive_reset=0,revive_limit=10000")

    test_a_line_that_goes_on_holds_nobody_up = None


class LongLine(Revived):
    def test_a_line_of_many_commands_survives_each_kill(self):
        descriptor, parts = os.open(self.mnt / "t", APPEND), [bytes([65 + number]) * 700_000 for number in range(4)]
        for number, part in enumerate(parts):
            write_all(descriptor, part)
            if number != 2:  # what a close has promised must outlast the next write too
                os.close(os.dup(descriptor))
            if number == 1:
                self.restart()
            self.kill()
        write_all(descriptor, b"\n" + parts[0])
        os.close(os.dup(descriptor))
        self.kill()
        os.close(descriptor)
        self.assertTrue((self.mnt / "t").read_bytes() == b"".join(parts) + b"\n" + parts[0] + b"\n")


class SlowChild(Revived):
    """A child has the last descriptor of a closed line for longer than usual."""

    def leave(self, line):
        os.write(descriptor := os.open(self.mnt / "t", APPEND), line)
        return descriptor

    @contextlib.contextmanager
    def waiting_child(self, work):
        """The child sleeps until the end of the block. It then works, and starts a program."""
        def wait_and_start():
            os.read(reader, 1)
            work()
            os.execlp("true", "true")
        reader, writer = os.pipe()
        self.enterContext(child_that_runs(wait_and_start))
        try:
            yield
        finally:
            os.write(writer, b"go")
            os.close(reader)
            os.close(writer)

    def assert_line_stays_ahead(self, work, disturb=lambda: None):
        self.addCleanup(os.close, later := os.open(self.mnt / "t", APPEND))
        descriptor = self.leave(b"first")
        with self.waiting_child(work):
            os.close(descriptor)
            disturb()
        os.write(later, b"second\n")
        self.assertEqual((self.mnt / "t").read_bytes(), b"first\nsecond\n")

    def test_a_child_that_gets_on_only_after_a_second(self):
        self.assert_line_stays_ahead(lambda: spin(0.02), lambda: time.sleep(1.1))

    def test_a_child_of_a_large_process(self):
        memory = b"x" * (200 << 20)
        self.assert_line_stays_ahead(lambda: spin(0.06))  # as long as a busy machine may take to free the copy
        del memory

    def test_a_child_that_lacks_a_cpu(self):
        def run_behind_the_other():
            os.nice(19)
            # In a test that runs with `nice`, it gets half of the CPU, and must not work for longer than a child does.
            while time.monotonic() < end and time.process_time() < 0.04:
                pass
            os.closerange(3, 1024)  # on a busy machine, it would need many more seconds for an exec
        self.addCleanup(os.sched_setaffinity, 0, cpus := os.sched_getaffinity(0))
        os.sched_setaffinity(0, [min(cpus)])
        end = time.monotonic() + 1.3
        with child_that_runs(lambda: spin(end - time.monotonic(), time.monotonic)):
            self.assert_line_stays_ahead(run_behind_the_other)

    def test_a_successor_keeps_the_order_of_the_closes(self):
        expected = b""
        for disturb, order in itertools.product([self.kill, self.restart], [(2, 0, 1), (0, 2, 1)]):
            descriptors = [self.leave(b"%d" % number) for number in range(3)]
            with self.waiting_child(lambda: None):
                for number in order:
                    os.close(descriptors[number])
                    expected += b"%d\n" % number
                disturb()
            wait_until(lambda size=len(expected): (self.mnt / "t").stat().st_size == size, "all lines are stored")
            self.assertEqual((self.mnt / "t").read_bytes(), expected, disturb.__name__)


class Remote(Order, MountTest):
    def setUp(self):
        super().setUp()
        cluster = self.enterContext(Cluster(has_mounts=False))
        self.url = url_of(cluster.prepare_single("--cluster-key", cluster.key()).start().port)
        self.credential = credential(cluster)
        self.addCleanup(self.stop_everything)
        self.mount("-o", "revive,revive_reset=0,revive_limit=10000")
        self.log_name, self.disturbances = self.mnt, [None] * 5 + [self.kill]

    def mount_command(self, *arguments):
        return ["./walrusfs", self.url, "mnt", "-o", f"config=conf,credential={self.credential}", *arguments]

    def kill(self):
        os.kill(self.pid, signal.SIGKILL)
        wait_until(lambda: not is_running(self.pid), "the daemon dies")

    def run_step(self, *arguments):
        self.pid = daemon_of(self.mnt)
        super().run_step(*arguments)


class Ports(Order):
    def serve(self, cluster, node):
        if HAS_KAFKA:
            node.serve_kafka()
        self.cluster, self.node, self.mnt, self.log_name = cluster, node, node.mount, node.data
        self.disturbances = [None] * 5 + [self.crash]

    def crash(self):
        self.node.kill()
        self.node.start()

    def by_tcp(self):
        client = Client(self.node)
        self.connections.enter_context(client.socket)
        self.connections.enter_context(client.replies)
        return lambda line: self.assertEqual(client.ask(f"PUT t {line.decode()}"), "OK")

    def by_kafka(self):
        return lambda line: kafka_calls.produce(self.node.kafka_port, "t", 0, line.decode())

    def by_remote_produce(self):
        return self.start_produce(url_of(self.node.port), "--credential", credential(self.cluster))

    def by_remote_mount(self):
        remote = RemoteMount(self.cluster, url_of(self.node.port), name=f"remote-{len(self.lines)}")
        self.connections.callback(remote.kill)
        descriptor = os.open(remote.mount / "t", APPEND)
        self.connections.callback(os.close, descriptor)
        return lambda line: os.write(descriptor, line + b"\n")

    def all_ways(self):
        ports = [self.by_tcp, self.by_remote_produce, self.by_remote_mount] + [self.by_kafka] * HAS_KAFKA
        return super().all_ways() + ports


class Server(Ports, unittest.TestCase):
    def setUp(self):
        cluster = self.enterContext(Cluster())
        self.serve(cluster, cluster.prepare_single("--cluster-key", cluster.key()))
        self.node.start()


class Node(Ports, unittest.TestCase):
    def setUp(self):
        cluster = self.enterContext(Cluster())
        cluster.flags += ["--cluster-key", cluster.key()]
        self.serve(cluster, cluster.prepare_peers(1)[0])
        cluster.found()


if __name__ == "__main__":
    print("seed", SEED, file=sys.stderr)
    run_mount_tests()
