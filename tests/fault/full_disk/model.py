"""What the log must hold, and which jobs its groups must still have."""
import dataclasses
import itertools

from support.checks import expect


@dataclasses.dataclass
class Group:
    name: str
    works: bool  # it takes and acknowledges; otherwise it only reads
    is_ordered: bool = False
    repeats_max: int = 0  # the N of at-least-once:N, or 0 for strict


class Queue:
    """The jobs of one group in one topic."""

    def __init__(self, group, topic):
        self.group, self.topic = group, topic
        self.unfinished = dict.fromkeys(range(len(topic.entries)))  # a set that keeps its order
        self.held, self.delayed = set(), set()
        self.unsure = set()  # a kill has interrupted the call that finishes them
        self.has_cursor = False

    def __str__(self):
        return f"group {self.group.name} in {self.topic.name}"

    def position(self):
        """How far the cursor may have come."""
        jobs = (job for job in self.unfinished if job >= self.topic.freeable and job not in self.unsure)
        return next(jobs, len(self.topic.entries))

    def certain(self):
        """The unfinished jobs that retention cannot have freed."""
        may_free = self.topic.may_free()
        return (job for job in self.unfinished if job >= may_free)

    def has_ready(self):
        may_free, keys = self.topic.may_free(), set()
        for job in self.unfinished:
            key = self.topic.keys[job] if self.group.is_ordered else None
            if job >= may_free and job not in self.held and job not in self.delayed and key not in keys:
                return True
            if key is not None:
                keys.add(key)
        return False

    def delivered(self, payload):
        """Checks a delivery, and returns its job."""
        expect(payload, f"{self}: no job is delivered, although one is ready")
        job = int(payload.split(b" ", 1)[0])
        expect(self.topic.entries[job:job + 1] == [payload], f"{self}: job {job} has changed")
        expect(job in self.unfinished and job not in self.held, f"{self}: job {job} is delivered again")
        earlier = list(itertools.takewhile(lambda other: other < job, self.certain()))
        expect(self.group.works or not earlier, f"{self}: a read gives {job}, and skips {earlier[:5]}")
        key = self.topic.keys[job]
        if self.group.is_ordered and key is not None:
            expect(all(self.topic.keys[other] != key for other in earlier), f"{self}: job {job} overtakes its key")
        self.has_cursor = True
        return job

    def finish(self, jobs):
        for job in jobs:
            self.unfinished.pop(job, None)
            self.held.discard(job)
        self.unsure.clear()
        self.has_cursor = True

    def compare(self, listed, was_killed):
        """`listed` are the jobs that the log has. The model goes on with those."""
        lost = sorted(set(self.certain()) - listed - self.unsure)
        expect(not lost, f"{self}: {len(lost)} jobs are lost, such as {lost[:5]}")
        back = sorted(listed - self.unfinished.keys())
        allowed = self.group.repeats_max if was_killed else 0
        expect(len(back) <= allowed, f"{self}: {len(back)} finished jobs are back, such as {back[:5]}; "
               f"{allowed} may be")
        self.unfinished = dict.fromkeys(sorted(listed))
        self.unsure.clear()


class Topic:
    def __init__(self, name, retention, whole=None):
        self.name, self.retention = name, retention
        self.whole = whole or name  # the name of a partition's topic
        self.entries, self.keys = [], []  # a payload starts with its sequence
        self.unsure = []  # the keys and payloads of an append that a kill has interrupted
        self.queues = {}  # by the name of the group
        self.trimmed = self.freeable = 0

    def queue(self, group):
        if group.name not in self.queues:
            self.queues[group.name] = Queue(group, self)
        return self.queues[group.name]

    def add(self, entries):
        for key, payload in entries:
            for queue in self.queues.values():
                queue.unfinished[len(self.entries)] = None
            self.keys.append(key)
            self.entries.append(payload)

    def freeable_by_rule(self):
        rule, _, limit = self.retention.partition(":")
        if rule == "age":
            return len(self.entries) + len(self.unsure)
        if rule == "bytes":
            payloads = self.entries + [payload for _, payload in self.unsure]
            sizes = itertools.accumulate(len(payload) + 1 for payload in reversed(payloads))
            return sum(size >= int(limit) for size in sizes) - 1
        if rule == "all":
            return 0
        if positions := [queue.position() for queue in self.queues.values() if queue.has_cursor]:
            return min(positions)
        # A first call that a kill has interrupted may have created a cursor.
        return max((queue.position() for queue in self.queues.values()), default=0)

    def may_free(self):
        """No entry from this one on may be missing. Call it before a change that could lower it."""
        self.freeable = max(self.freeable, self.freeable_by_rule())
        return self.freeable

    def compare(self, first, end, stream):
        """The arguments are the sequences and the bytes that the log has."""
        if end == len(self.entries) + len(self.unsure):
            self.add(self.unsure)
        self.unsure = []
        expect(end == len(self.entries), f"{self.name} ends at {end}, but {len(self.entries)} entries were appended")
        expect(first >= self.trimmed, f"{self.name} starts at {first}, but was trimmed to {self.trimmed}")
        cursors = {name: queue.position() for name, queue in self.queues.items() if queue.has_cursor}
        expect(first <= self.may_free(), f"{self.name} starts at {first}, but must keep all from {self.freeable} on; "
               f"its retention is {self.retention}, and its cursors are {cursors}")
        expect(stream == b"\n".join([*self.entries[first:], b""]), f"the entries of {self.name} have changed")
