"""Makes the calls of a trial, keeps the model up to date, and restarts the log after a kill."""
import collections
import contextlib
import errno
import functools
import pathlib
import threading
import time
from random import Random

from disk import FULL
from library import Library
from model import Topic
from mounted import Mount, NodeMount
from shape import MIB
from support.checks import PATIENCE_SECONDS, Finding
from support.daemon import Daemon

LATE_MS = 3600 * 1000
STACK_SAMPLES, STACK_PAUSE_SECONDS = 5, 0.01  # several samples tell a loop from a wait


class Killed(Exception):
    """A call has met the kill that the trial had asked for."""


@functools.cache
def noise():
    """Packing cannot shrink any part of it."""
    return Random(0).randbytes(3 * MIB).replace(b"\n", b" ")


@functools.cache
def text():
    """Packing shrinks it to less than an eighth."""
    dice = Random(0)
    return b"".join(b'10.0.0.%d "GET /shop/items/%d HTTP/1.1" 200 "Mozilla/5.0 (X11; Linux x86_64)" '
                    % (dice.randrange(4), dice.randrange(300)) for _ in range(40000))


def kernel_stacks(pid):
    """One line for each thread."""
    for task in pathlib.Path(f"/proc/{pid}/task").glob("*"):
        with contextlib.suppress(OSError):
            frames = (line.split()[1].partition("+")[0] for line in (task / "stack").read_text().splitlines())
            yield f"{(task / 'comm').read_text().strip()} ({task.name}): {' '.join(frames) or 'running'}"


def front_of(cluster, shape):
    if shape.through == "library":
        return Library(Daemon(cluster, "library", has_mount=False), shape)
    return {"mount": Mount, "node": NodeMount}[shape.through](cluster, shape)


class User:
    def __init__(self, cluster, shape, data):
        self.front, self.data = front_of(cluster, shape), data
        self.delay_ms = 0 if shape.compress == "at_once" else LATE_MS
        self.topics, self.groups = {}, {}  # by name
        self.source_offset = 0
        self.is_unique = shape.ids > 0
        self.history = collections.deque(maxlen=12)
        self.killer = self.called_at = None
        self.is_killed = self.has_hung = False
        self.stacks = []  # of the log's threads when a call has hung
        self.interrupted = None  # a change that must be repeated after a kill
        self.before_call = lambda: None
        self.during_start = contextlib.nullcontext()
        self.ending = threading.Event()
        threading.Thread(target=self.watch).start()
        cluster.callback(self.end)

    def end(self):
        self.ending.set()
        if self.killer:
            self.killer.join()
        self.front.clean_up()

    def watch(self):
        """No signal frees a caller whose request the daemon has taken, but the daemon's death does."""
        while not self.ending.wait(1):
            if (called_at := self.called_at) and time.monotonic() > called_at + PATIENCE_SECONDS:
                for _ in range(STACK_SAMPLES):
                    self.stacks += kernel_stacks(self.front.daemon.process.pid)
                    time.sleep(STACK_PAUSE_SECONDS)
                self.has_hung = True
                self.front.daemon.process.kill()

    def call(self, name, *arguments, may_fail=()):
        """A failure is a finding, unless its errno is in `may_fail`."""
        what = " ".join([name, *(str(word)[:60] for word in arguments if not isinstance(word, list))])
        self.history.append(what)
        self.called_at = time.monotonic()
        try:
            return getattr(self.front, name)(*arguments)
        except OSError as error:
            self.history[-1] += f": {error.strerror}"
            if self.has_hung:
                raise Finding(f"{what} hangs") from None
            if self.is_killed:
                raise Killed from None
            if error.errno not in may_fail:
                raise Finding(f"{what} fails: {error.strerror}") from None
            raise
        finally:
            self.called_at = None

    def change(self, name, *arguments, may_fail=()):
        self.before_call()
        return self.call(name, *arguments, may_fail=may_fail)

    def change_for_good(self, name, *arguments):
        """The model may assume the result at once, because a call that a kill interrupts is repeated."""
        self.interrupted = (name, *arguments)
        self.change(name, *arguments)
        self.interrupted = None

    def queues(self):
        return [queue for topic in self.topics.values() for queue in topic.queues.values()]

    def partitions_of(self, topic):
        """All those of its topic, or only itself."""
        return [other for other in self.topics.values() if other.whole == topic.whole]

    # ---- the log's process ----

    def start(self):
        was_killed, self.is_killed = self.is_killed, False
        self.before_call()
        with self.during_start:
            self.call("start", self.data, self.delay_ms)
        if self.interrupted:
            with contextlib.suppress(FileNotFoundError):
                self.change(*self.interrupted, may_fail=[errno.ENOENT])
            self.interrupted = None
        for queue in self.queues():
            queue.held.clear()
        self.compare(was_killed)

    def stop(self):
        self.change("stop")

    def kill_in(self, seconds):
        def kill():
            self.is_killed = True
            self.front.daemon.process.kill()
        self.killer = threading.Timer(seconds, kill)
        self.killer.start()

    def await_kill(self):
        self.killer.join()
        self.history.append("(killed)")
        self.front.clean_up()

    def compare(self, was_killed=False):
        for topic in self.topics.values():
            freeable = topic.freeable
            first, end, stream = self.call("read", topic.name)
            topic.compare(first, end, stream)
            for queue in topic.queues.values():
                queue.compare(self.call("list_jobs", queue.group.name, topic.name), was_killed)
            topic.freeable = max(freeable, first)  # the comparison has allowed for calls that may not have happened

    # ---- calls that need space ----

    def create_topic(self, name, retention, partitions=0):
        self.change("create_topic", name, retention, partitions)
        names = [f"{name}/{number}" for number in range(partitions)] or [name]
        self.topics |= {part: Topic(part, retention, name) for part in names}
        for part in names if self.is_unique else ():
            self.change("set_unique", part)
        return self.topics[names[0]]

    def create_group(self, group):
        self.change("create_group", group.name, group.is_ordered, group.repeats_max)
        self.groups[group.name] = group
        return group

    def append(self, topic, sizes, source=text, keys=None):
        """One batch. Returns False if the disk was full."""
        for number, size in enumerate(sizes):
            self.source_offset = (self.source_offset + size) % (2 * MIB)
            body = source()[self.source_offset:self.source_offset + size]
            topic.unsure.append((keys and keys[number], b"%d %s" % (len(topic.entries) + number, body)))
        try:
            self.change("append", topic.name, topic.unsure, may_fail=FULL)
        except OSError:
            topic.unsure = []
            return False
        topic.add(topic.unsure)
        topic.unsure = []
        return True

    # ---- calls that free space, and so must never fail ----

    def consume(self, queue):
        """The queue must have a ready job, as for take()."""
        next_certain = next(queue.certain())
        queue.unsure = {job for job in queue.unfinished if job <= next_certain}
        payload = self.change("consume", queue.group.name, queue.topic.name)
        queue.unsure.clear()
        job = queue.delivered(payload)
        queue.finish([other for other in queue.unfinished if other <= job])

    def take(self, queue):
        job = queue.delivered(self.change("take", queue.group.name, queue.topic.name))
        queue.held.add(job)
        return job

    def acknowledge(self, queue, job):
        queue.unsure = {job}
        self.change("acknowledge", queue.group.name, queue.topic.name, job)
        queue.finish([job])

    def delay(self, queue, job):
        queue.delayed.add(job)
        self.change("delay", queue.group.name, queue.topic.name, job)
        queue.held.remove(job)

    def leave(self, queue):
        self.change("leave", queue.group.name, queue.topic.name)
        queue.held.clear()

    def cancel(self, queue, jobs):
        queue.unsure = set(jobs)
        self.change("cancel", queue.group.name, queue.topic.name, jobs)
        queue.finish(jobs)

    def skip(self, queue):
        self.leave(queue)
        queue.unsure = set(queue.unfinished)
        self.change("skip", queue.group.name, queue.topic.name)
        queue.finish(list(queue.unfinished))

    def trim(self, topic, sequence):
        topic.trimmed, topic.freeable = max(topic.trimmed, sequence), max(topic.freeable, sequence)
        self.change_for_good("trim", topic.name, sequence)

    def set_retention(self, topic, retention):
        topic.may_free()
        topic.retention = retention
        self.change_for_good("set_retention", topic.name, retention)

    def delete_topic(self, topic):
        """A partition goes with its whole topic."""
        names = [part.name for part in self.partitions_of(topic)]
        for name in names:
            self.change("leave", None, name)
        for name in names:
            del self.topics[name]
        self.change_for_good("delete_topic", topic.whole, 0 if topic.whole == topic.name else len(names))

    def delete_group(self, group):
        self.change("leave", group.name, None)
        for topic in self.topics.values():
            topic.may_free()
            topic.queues.pop(group.name, None)
        del self.groups[group.name]
        self.change_for_good("delete_group", group.name)
