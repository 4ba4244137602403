#!/usr/bin/env python3
"""-o revive: kills at random moments under load. WALRUS_TEST_KILLS sets their number."""
import collections
import contextlib
import errno
import fcntl
import multiprocessing
import os
import pathlib
import pickle
import random
import select
import signal
import subprocess
import sys
import time

from support.checks import wait_until
from support.plain_mount import MountTest, run_mount_tests
from support.programs import WALRUS

KILLS = int(os.environ.get("WALRUS_TEST_KILLS", "60"))
SEED = int(os.environ.get("WALRUS_TEST_SEED", random.randrange(1 << 32)))
forks = multiprocessing.get_context("fork")
enough = forks.RawValue("i", 0)
lock_holder = forks.RawValue("i", 0)


def tried(call, *arguments, allowed=(errno.EIO,)):
    """The call's result, or None if it failed as a crash permits."""
    try:
        result = call(*arguments)
        return True if result is None else result
    except OSError as error:
        if error.errno not in allowed:
            raise
        return None


def opened(path, flags):
    while (fd := tried(os.open, path, flags)) is None:
        pass
    return fd


def numbers(pause=0.0005, may_end=lambda: True):
    number = 0
    while not (enough.value and may_end()):
        yield number
        number += 1
        time.sleep(pause)


def line_of(name, number):
    return f"{name} {number} {'x' * (90000 if name == 'long' else number % 50)}.\n".encode()


def write_lines(mnt, topic, name):
    """Returns the numbers of the lines whose every call succeeded."""
    flags = os.O_WRONLY | os.O_APPEND | (os.O_DSYNC if name == "synced" else 0)
    fd, stored = opened(mnt / topic, flags), []
    for number in numbers({"long": 0.05, "job": 0.004}.get(name, 0.0005), lambda: stored):
        line = line_of(name, number)
        if name == "closed":
            own = opened(mnt / topic, flags)
            results = [tried(os.write, own, line[:-1]), tried(os.close, own)]
        else:
            parts = [line[:-3], line[-3:]] if name in ("halves", "long") else [line]
            results = [tried(os.write, fd, part) for part in parts]
        if None not in results:
            stored.append(number)
    return stored


def write_batches(mnt):
    fd, stored = opened(mnt / ".batch", os.O_WRONLY), []
    for number in numbers():
        parts = [b"a\t%d\nb\t%d\n" % (number, number), b"a\t%d\n" % number, b"COMMIT\n"]
        if None not in [tried(os.write, fd, part) for part in (parts if number % 2 else [b"".join(parts)])]:
            stored.append(number)
        else:
            while tried(os.write, fd, b"ABORT\n") is None:
                pass
    return stored


def follow(fd, polls):
    got, poller = bytearray(), select.epoll()
    if polls:
        poller.register(fd, select.EPOLLIN | select.EPOLLET)
    while not got.endswith(b"end\n"):
        try:
            got += tried(os.read, fd, 4093) or b""
        except BlockingIOError:
            poller.poll()
    return bytes(got)


def work(mnt, view):
    """Returns (job, outcome) for each delivery. Each worker takes one of the last entries, which say "end"."""
    fd, outcomes = opened(mnt / view / "jobs", os.O_RDWR), []
    while True:
        if (job := tried(os.read, fd, 4096)) is None:
            continue
        try:
            os.write(fd, b"ack\n")
            outcomes.append((job, "done"))
        except OSError as error:
            outcomes.append((job, {errno.ERANGE: "refused", errno.EIO: "unknown"}[error.errno]))
        if job == b"end\n":
            return outcomes


def work_in_batches(mnt):
    """Returns the jobs that it has seen. It has a group of its own, so it ends when that has nothing left."""
    fd, seen = opened(mnt / ".work/@batches/jobs", os.O_RDWR | os.O_NONBLOCK), set()
    while tried(os.write, fd, b"ack-on-read\nbatch 5\n") is None:
        pass
    while True:
        try:
            seen.update((tried(os.read, fd, 65536) or b"").splitlines(True))
        except BlockingIOError:
            if b"end\n" in seen:
                return seen
            select.select([fd], [], [])


def consume(mnt):
    fd, got = opened(mnt / ".consume/@plain/jobs", os.O_RDONLY), []
    while got[-1:] != [b"end\n"]:
        got.append(tried(os.read, fd, 4096))
    return got


def lock(mnt):
    fd = opened(mnt / "t", os.O_RDONLY)
    for _ in numbers():
        if tried(fcntl.flock, fd, fcntl.LOCK_EX):
            lock_holder.value = os.getpid()
            time.sleep(0.01)
            assert lock_holder.value == os.getpid(), "two processes held the lock"
        while tried(fcntl.flock, fd, fcntl.LOCK_UN) is None:
            pass


def use_names(mnt):
    os.chdir(mnt / "directory")
    for number in numbers(0.005):
        if tried(os.mkdir, str(number)):
            assert str(number) in (tried(os.listdir, ".") or [str(number)])
            tried(os.rmdir, str(number))


class Campaign(MountTest):
    def start(self, name, function, *arguments):
        def run():
            (self.work / name).write_bytes(pickle.dumps(function(*arguments)))
        self.callers[name] = caller = forks.Process(target=run, name=name, daemon=True)
        caller.start()

    def result(self, name):
        wait_until(lambda: self.callers[name].exitcode is not None, f"{name} finishes")
        self.assertEqual(self.callers[name].exitcode, 0, name)
        return pickle.loads((self.work / name).read_bytes())

    def kill_daemons(self, keeper):
        """Also those that are still starting."""
        for pid in pathlib.Path(f"/proc/{keeper}/task/{keeper}/children").read_text().split():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                if pathlib.Path(f"/proc/{pid}/comm").read_text() == "walrusfs\n":
                    os.kill(int(pid), signal.SIGKILL)

    def kill_often(self, keeper):
        print("seed", SEED, file=sys.stderr)
        random.seed(SEED)
        for _ in range(KILLS):
            time.sleep(random.uniform(0, 0.06))
            restart = None
            if random.random() < 0.1:
                restart = self.spawn(WALRUS, "restart", "mnt", stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
                time.sleep(random.uniform(0, 0.15))
            self.kill_daemons(keeper)
            if random.random() < 0.2:
                time.sleep(random.uniform(0, 0.05))
                self.kill_daemons(keeper)
            wait_until(lambda: tried(os.statvfs, self.mnt), "the mount answers", longest_pause=0.01)
            if restart is not None:
                restart.wait()

    def check_lines(self, text, names):
        found = collections.defaultdict(list)
        for line in text.splitlines(True):
            if line != b"end\n":
                self.assertEqual(len(line.split()), 3, f"a line is cut: {line[:80]}")
                name, number = line.decode().split()[:2]
                self.assertEqual(line, line_of(name, int(number)))
                found[name].append(int(number))
        for name in names:
            self.assertTrue(found[name] == sorted(set(found[name])), f"{name}: a line is doubled or out of order")
            self.assertTrue(self.result(name), name)
            self.assertEqual(set(self.result(name)) - set(found[name]), set(), f"{name}: lines are lost")

    def check_batches(self):
        a, b = ([int(word) for word in (self.mnt / name).read_text().split()] for name in "ab")
        self.assertTrue(b == sorted(set(b)), "a batch is doubled")
        self.assertTrue(a == sorted(b + b), "a batch is partial")
        self.assertEqual(set(self.result("batches")) - set(b), set())

    def check_jobs(self, workers):
        jobs = (self.mnt / "jobs").read_bytes()
        self.check_lines(jobs, ["job"])
        jobs = [job for job in jobs.splitlines(True) if job != b"end\n"]
        outcomes = collections.Counter(outcome for name in workers for outcome in self.result(name))
        for job in jobs:
            self.assertLessEqual(outcomes[job, "done"], 1, job)
            self.assertGreater(outcomes[job, "done"] + outcomes[job, "unknown"], 0, job)
        self.assertEqual(self.result("batch worker"), {*jobs, b"end\n"}, "a read has acknowledged an unseen job")
        got = self.result("consumer")[:-1]
        taken = [job for job in got if job is not None]
        known = set(taken)
        self.assertTrue(taken == [job for job in jobs if job in known], "an entry was consumed twice")
        self.assertLessEqual(len(jobs) - len(taken), got.count(None), "an entry was consumed without a word")
        print("deliveries:", dict(collections.Counter(outcome for _, outcome in outcomes.elements())), file=sys.stderr)

    def test_nothing_is_lost_or_doubled_and_nobody_hangs(self):
        self.callers, mnt = {}, self.mnt
        with open(self.work / "messages", "wb") as messages:
            keeper = self.spawn(*self.mount_command("-f", "-o", "revive,revive_reset=0,revive_limit=100,retention=all"),
                                stderr=messages)
        wait_until(lambda: b"serving" in (self.work / "messages").read_bytes(), "the mount serves")
        for name in ["t", "a", "b", "jobs"]:
            (mnt / name).touch()
        for name in ["directory", ".consume/@plain", ".consume/@batches"]:
            (mnt / name).mkdir()
        for name, flags in [("follower", 0), ("poller", os.O_NONBLOCK)]:
            fd = os.open(mnt / ".follow/t", os.O_RDONLY | flags)
            self.start(name, follow, fd, flags != 0)
            os.close(fd)
        writers, workers = ["whole", "halves", "closed", "synced", "long"], [".work", ".consume"]
        for name in writers:
            self.start(name, write_lines, mnt, "t", name)
        for view in workers:
            self.start(view, work, mnt, view)
        self.start("job", write_lines, mnt, "jobs", "job")
        others = {"batches": write_batches, "lock 1": lock, "lock 2": lock, "names": use_names}
        for name, function in {"consumer": consume, "batch worker": work_in_batches, **others}.items():
            self.start(name, function, mnt)

        self.kill_often(keeper.pid)
        enough.value = 1
        for name in [*writers, "job", *others]:
            self.result(name)
        for topic, count in [("t", 1), ("jobs", len(workers))]:
            with open(mnt / topic, "ab") as file:
                file.write(b"end\n" * count)
        text = (mnt / "t").read_bytes()
        self.check_lines(text, writers)
        for name in ["follower", "poller"]:
            self.assertTrue(self.result(name) == text, f"the {name} saw something else")
        self.check_batches()
        self.check_jobs(workers)

        said = (self.work / "messages").read_text()
        self.assertEqual({line.split()[-1] for line in said.splitlines() if "by signal" in line}, {"9"})
        self.assertNotIn("Sanitizer", said)
        wait_until(lambda: "walrus_open_files 1\n" in (mnt / ".walrus/metrics").read_text(), "all files are closed")
        print(f"{said.count('has revived')} revivals, {text.count(10)} lines", file=sys.stderr)
        keeper.terminate()
        self.assertEqual(keeper.wait(), 0)


if __name__ == "__main__":
    run_mount_tests()
