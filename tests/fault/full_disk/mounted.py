"""The log as its users reach it through a mount: that of walrusfs, or of a cluster node.

library.py has the same calls. Each raises OSError if it fails.
"""
import contextlib
import ctypes
import errno
import json
import os
import subprocess

from disk import FULL
from shape import MIB
from support import real_disk
from support.checks import wait_until
from support.daemon import Daemon
from support.programs import WALRUS

READ_BYTES = 512 << 10  # more than any entry
PUNCH_HOLE = 3
EXIT_NOT_FOUND = 66

libc = ctypes.CDLL(None, use_errno=True)
libc.fallocate.argtypes = [ctypes.c_int, ctypes.c_int, ctypes.c_int64, ctypes.c_int64]


def errno_of(command):
    if command.returncode == EXIT_NOT_FOUND:
        return errno.ENOENT
    return next((number for number in FULL if os.strerror(number) in command.stderr), errno.EIO)


class Mount:
    def __init__(self, cluster, shape):
        self.shape = shape
        self.daemon = self.prepare(cluster)
        self.mount = self.daemon.mount
        self.idle, self.holders = {}, {}  # descriptors: by group and topic; and by group, topic and job

    def prepare(self, cluster):
        return Daemon(cluster, "walrusfs")

    def options(self, delay_ms):
        shape = self.shape
        return (f"config=none,no_busy_poll,sync={shape.sync},undo={shape.undo},"
                f"{real_disk.WAYS[shape.io]},free_bytes_min={shape.free_mib_min * MIB},"
                f"compress={'off' if shape.compress == 'off' else 'on'},compress_delay={delay_ms}ms")

    def spawn(self, data, options):
        self.daemon.spawn([os.environ["WALRUSFS"], data, self.mount, "-f", "-o", f"revive=no,{options}"])

    def start(self, data, delay_ms):
        self.spawn(data, self.options(delay_ms))
        wait_until(lambda: not self.daemon.is_running() or "serving" in self.daemon.messages_of_this_run(),
                   "the daemon serves", longest_pause=0.005)
        if not self.daemon.is_running():
            raise OSError(errno.EIO, "the daemon has exited")

    def stop(self):
        self.leave()
        self.daemon.stop()

    def clean_up(self):
        """Kills the daemon, if it still runs."""
        self.daemon.kill()
        for descriptor in [*sum(self.idle.values(), []), *self.holders.values()]:
            with contextlib.suppress(OSError):
                os.close(descriptor)
        self.idle, self.holders = {}, {}

    def command(self, *words):
        done = subprocess.run([WALRUS, "-D", self.mount, *map(str, words)], capture_output=True, text=True)
        if done.returncode != 0:
            raise OSError(errno_of(done), done.stderr.strip().partition("\n")[0])

    def write(self, name, data, flags=0):
        with open(os.open(self.mount / name, os.O_WRONLY | flags, 0o644), "wb", buffering=0) as file:
            if data and file.write(data) != len(data):
                raise OSError(errno.EIO, "a short write")

    def create_topic(self, topic, retention, partitions):
        if partitions:
            self.command("topic", "create", "--partitions", partitions, "--retention", retention, topic)
            return
        self.write(topic, b"", os.O_CREAT)
        if retention != "default":
            self.set_retention(topic, retention)

    def create_group(self, group, is_ordered, repeats_max):
        self.command("group", "create", "--ordered" if is_ordered else "--unordered", "--consistency",
                     f"at-least-once:{repeats_max}" if repeats_max else "strict", group)

    def append(self, topic, entries):
        if all(key is None for key, _ in entries):
            self.write(topic, b"".join(payload + b"\n" for _, payload in entries), os.O_APPEND)
            return
        lines = (b"@key\t%s\n%s\t%s\n" % (key, topic.encode(), payload) for key, payload in entries)
        self.write(".batch", b"".join(lines) + b"COMMIT\n")

    def bounds(self, topic):
        figures = dict(line.split(" ", 1) for line in (self.mount / ".stat" / topic).read_text().splitlines())
        return [int(figures[name]) for name in ("first_sequence", "next_sequence", "first_offset")]

    def read(self, topic):
        """The first and the next sequence, and the bytes between them. Retention may move the first meanwhile."""
        while True:
            first, end, offset = self.bounds(topic)
            with open(self.mount / ".absolute" / topic, "rb", buffering=0) as file:
                file.seek(offset)
                stream = b"".join(iter(lambda: file.read(MIB), b""))
            if self.bounds(topic)[0] == first:
                return first, end, stream

    def list_jobs(self, group, topic):
        lines = (self.mount / f".jobs/@{group}/{topic}").read_bytes().splitlines()
        return {json.loads(line)["sequence"] for line in lines}

    def descriptor(self, view, flags, group, topic):
        """Descriptors stay open, like those of a consumer that waits for more."""
        idle = self.idle.setdefault((group, topic), [])
        if not idle:
            idle.append(os.open(self.mount / f"{view}/@{group}/{topic}", flags))
        return idle[-1]

    def consume(self, group, topic):
        return os.read(self.descriptor(".drain", os.O_RDONLY, group, topic), READ_BYTES)[:-1]

    def take(self, group, topic):
        payload = os.read(self.descriptor(".work", os.O_RDWR, group, topic), READ_BYTES)[:-1]
        self.holders[group, topic, int(payload.split(b" ", 1)[0])] = self.idle[group, topic].pop()
        return payload

    def answer(self, group, topic, job, words):
        os.write(self.holders[group, topic, job], words)
        self.idle[group, topic].append(self.holders.pop((group, topic, job)))

    def acknowledge(self, group, topic, job):
        self.answer(group, topic, job, b"ack\n")

    def delay(self, group, topic, job):
        self.answer(group, topic, job, b"nack 1h\n")

    def leave(self, group=None, topic=None):
        """Ends the consumers of a group, of a topic, or all."""
        for key in [key for key in self.holders if group in (None, key[0]) and topic in (None, key[1])]:
            os.close(self.holders.pop(key))
        for key in [key for key in self.idle if group in (None, key[0]) and topic in (None, key[1])]:
            while self.idle[key]:
                os.close(self.idle[key].pop())

    def cancel(self, group, topic, jobs):
        self.command("job", "cancel", "-g", group, topic, *jobs)

    def skip(self, group, topic):
        self.write(f".cursor/@{group}/{topic}", b"end\n")

    def trim(self, topic, sequence):
        if (kept := self.bounds(topic)[1] - sequence) > 0:
            self.command("trim", topic, -kept)  # a sequence would be refused if retention has passed it
            return
        with open(self.mount / topic, "ab", buffering=0) as file:
            if libc.fallocate(file.fileno(), PUNCH_HOLE, 0, 1 << 40) != 0:
                raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))

    def delete_topic(self, topic, partitions):
        if partitions:
            self.command("topic", "rm", topic)
        else:
            (self.mount / topic).unlink()

    def delete_group(self, group):
        (self.mount / f".consume/@{group}").rmdir()

    def set_retention(self, topic, retention):
        self.write(f".config/{topic}", f"retention={retention}\n".encode())

    def set_unique(self, topic):
        self.write(f".config/{topic}", b"unique=1h\n")

    def compress(self):
        self.command("compress")


class NodeMount(Mount):
    """The first node of a cluster. Its peers run all the time."""

    def prepare(self, cluster):
        node, *self.peers = cluster.prepare_peers(*range(1, self.shape.peers + 2))
        cluster.flags += ["--election-timeout", "300ms", "--write-timeout", "60s"]
        cluster.environment["WALRUS_MONITOR_CHECK_MS"] = "100"
        return node

    def spawn(self, data, options):
        for peer in self.peers:
            if peer.process is None:
                peer.launch("-o", options)
        self.daemon.data = data
        self.daemon.launch("-o", options)

    def start(self, data, delay_ms):
        """Until its first write, a node can read from a copy that lacks the last seconds."""
        is_copy = self.daemon.process is not None and data != self.daemon.data
        super().start(data, delay_ms)
        if is_copy and not self.peers:
            self.daemon.walrus("cluster", "recover", "--yes")
        self.command("group", "resume", "default")
