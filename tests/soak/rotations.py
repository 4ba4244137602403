#!/usr/bin/env python3
"""Kills and rotations, as the user nobody and with the default settings.

Writers append numbered lines to three service logs, a queue and an ordinary file. Each round rotates one of them as
logrotate does with create, compress and delaycompress, and meanwhile kills a daemon or a command. Some commands stay down
until the topics that they were reading have been deleted.

In the end each log must have every acknowledged line once and in order. A line whose write failed may be missing.
Pipes, copies, followers and the results of workers must have exactly the lines of their log. Commands with effects outside
the log may repeat lines. The order must hold too, except for parallel workers, and for lines that reached a rotated file.

WALRUS and WALRUSFS name the programs. Without root, it runs as the caller. The files of a failure stay.
"""
# flake8: noqa: E402
import argparse
import collections
import contextlib
import ctypes
import errno
import gzip
import itertools
import os
import pathlib
import pwd
import random
import re
import shutil
import signal
import stat
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1]))
from support.checks import PATIENCE_SECONDS, expect, poll, wait_until
from support.programs import SEED, WALRUS, is_running, run

PR_SET_DUMPABLE = 4
CLONE_NEWNS = 0x20000
LOST_MOUNT = (errno.EIO, errno.ENOTCONN, errno.ECONNABORTED, errno.ENOENT)
ROTATIONS_KEPT = 3
REVIVALS_IN_A_ROW = 4  # the keeper pauses longer after each, and gives up after ten
MOUNTS = {"data": "mnt", "hub-data": "hub"}
FOLLOW = "--follow --served"
COMMANDS = {
    "pipe": f"pipe {FOLLOW} logs/web piped sed -n p",
    "parallel-pipe": f"pipe {FOLLOW} -j 3 --each-line logs/app parallel cat",
    "worker-1": f"consume {FOLLOW} -g results --output results --exec cat queues/jobs",
    "worker-2": f"consume {FOLLOW} -g results --output results -j 2 --batch 5 --exec cat queues/jobs",
    "mailer": f"consume {FOLLOW} -g mailers -j 2 --exec 'cat >>mailed' queues/jobs",
    "shipper": f"consume {FOLLOW} -g ship --batch 100 --exec 'cat >>shipped' logs/cron",
    "copy": "copy --follow --to hub-data --into topics logs",
    "copy-files": "copy --files --follow --to hub-data --into files plain",
}
# These save no position, so only their daemon is killed.
FOLLOWERS = {f"tail-{name}": rf"tail -f -n +1 --format '%s\n' logs/{name} >followed-{name}" for name in ("app", "web")}
Output = collections.namedtuple("Output", "path log is_ordered may_repeat", defaults=[True, False])
OUTPUTS = [
    Output("hub/files/access", "access"), *(Output(f"hub/topics/logs/{name}", name) for name in ("web", "app", "cron")),
    Output("mnt/piped", "web"), Output("mnt/parallel", "app"), Output("mnt/results", "jobs", is_ordered=False),
    Output("mailed", "jobs", is_ordered=False, may_repeat=True), Output("shipped", "cron", may_repeat=True),
    Output("followed-app", "app"), Output("followed-web", "web"),
]


def insist(step):
    """Repeats a step that a kill has interrupted, and returns its result."""
    def attempt():
        try:
            return [step()]
        except OSError as error:
            if error.errno not in LOST_MOUNT:
                raise
            errors.append(error)
            return None

    errors = []
    result = poll(attempt, PATIENCE_SECONDS)
    expect(result, f"a call keeps failing: {errors[-1:]}")
    return result[0]


def line_of(name, number):
    return f"{name} {number} {'x' * (number * 7 % 60)}.\n"


def numbers_in(path, name, text):
    numbers = []
    for line in text.splitlines(keepends=True):
        match = re.match(r"\w+ (\d+) ", line)
        expect(match and line == line_of(name, int(match[1])), f"{path} has a line that nobody wrote: {line!r}")
        numbers.append(int(match[1]))
    return numbers


class Log:
    """A name with its one writer and its rotations. `way` is how the writer appends: held, reopened or produce."""

    def __init__(self, path, way, pause, most_lines):
        self.path, self.way, self.pause, self.most_lines = pathlib.Path(path), way, pause, most_lines
        self.name = self.path.name
        self.count, self.unsure, self.failures = 0, set(), 0  # all other numbers below count were acknowledged
        self.descriptor = self.producer = None
        self.rotations = self.opened_after = 0
        self.starts = []  # self.count at the start of each rename
        self.parts = []  # the numbers in each topic or file that was compressed, oldest first
        self.has_broken_archive = False
        self.hurries, self.stops = threading.Event(), threading.Event()

    def close(self):
        descriptor, self.descriptor = self.descriptor, None
        if descriptor is not None:
            with contextlib.suppress(OSError):
                os.close(descriptor)

    def append(self, text):
        """True if the lines were acknowledged."""
        if self.way == "produce":
            with open("messages-produce", "a") as messages:
                self.producer = subprocess.Popen(["walrus", "-D", "data", "produce", self.path.relative_to("mnt")],
                                                 stdin=subprocess.PIPE, stderr=messages, text=True)
            self.producer.communicate(text)
            return self.producer.returncode == 0
        if self.descriptor is None:
            self.descriptor = insist(lambda: os.open(self.path, os.O_WRONLY | os.O_APPEND))
        try:
            return os.write(self.descriptor, text.encode()) == len(text)
        except OSError as error:
            if error.errno not in LOST_MOUNT:
                raise
            return False

    def write(self, choices):
        while not self.stops.is_set():
            # A service that holds its log open goes on in the rotated one for a few writes.
            if self.way != "held" or (self.opened_after != self.rotations and choices.random() < 0.3):
                self.close()
                self.opened_after = self.rotations
            numbers = range(self.count, self.count + choices.randint(1, self.most_lines))
            if not self.append("".join(line_of(self.name, number) for number in numbers)):
                self.unsure.update(numbers)
                self.failures += 1
                self.close()
            self.count = numbers.stop
            self.hurries.wait(self.pause)
            time.sleep(self.pause / 50)
        self.close()

    def await_write(self):
        count = self.count
        wait_until(lambda: self.count > count and self.opened_after == self.rotations, f"{self.name} is written")

    def rotated(self, suffix):
        return self.path.with_name(f"{self.name}.{suffix}")

    def exists(self, path):
        """Unlike Path.exists(), it fails while nothing is mounted."""
        return path.name in os.listdir(path.parent)

    def read(self, path):
        return numbers_in(path, self.name, insist(path.read_text))

    def compress(self):
        def write_archive():
            if self.exists(archive):
                self.has_broken_archive = True
                archive.unlink()
            with open(archive, "xb") as file:
                file.write(gzip.compress(source.read_bytes()))
                file.flush()
                # gzip and logrotate keep the time, by which a copy orders the files.
                status = source.stat()
                os.utime(file.fileno(), ns=(status.st_atime_ns, status.st_mtime_ns))
                os.fsync(file.fileno())

        source, archive = self.rotated(1), self.rotated("1.gz")
        self.parts.append(self.read(source))
        insist(write_archive)
        insist(lambda: self.exists(source) and source.unlink())

    def rename(self, old, new):
        insist(lambda: self.exists(old) and old.rename(new))

    def rotate(self):
        if self.rotations:
            self.compress()
        for number in range(ROTATIONS_KEPT, 0, -1):
            self.rename(self.rotated(f"{number}.gz"), self.rotated(f"{number + 1}.gz"))
        self.starts.append(self.count)
        # A producer may have created the name again before a second attempt.
        insist(lambda: self.exists(self.rotated(1)) or self.path.rename(self.rotated(1)))
        insist(lambda: os.close(os.open(self.path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644)))
        self.rotations += 1
        oldest = self.rotated(f"{ROTATIONS_KEPT + 1}.gz")
        insist(lambda: self.exists(oldest) and oldest.unlink())

    def judge(self):
        """Returns the numbers of each part."""
        parts = self.parts + [self.read(path) for path in [self.rotated(1)] * bool(self.rotations) + [self.path]]
        found = list(itertools.chain(*parts))
        difference = difference_of(sorted(set(range(self.count)) - self.unsure.difference(found)), found)
        expect(not difference, f"{self.path} differs from what was acknowledged: {difference}")
        return parts


def difference_of(wanted, found):
    if wanted == found:
        return None
    missing, extra = (collections.Counter(a) - collections.Counter(b) for a, b in ((wanted, found), (found, wanted)))
    if missing or extra:
        return (f"{missing.total()} lines are missing, such as {list(missing)[:5]}, "
                f"and {extra.total()} are extra, such as {list(extra)[:5]}")
    return next(f"line {b} came before line {a}" for a, b in zip(wanted, found, strict=True) if a != b)


def daemon_of(data):
    return int(wait_until(lambda: re.findall(r"\d+", pathlib.Path(data, "lock").read_text()), f"{data} is locked")[0])


def mount(data):
    run("walrusfs", data, MOUNTS[data])


def await_mount(data):
    insist(pathlib.Path(MOUNTS[data], ".walrus/version").read_text)


class Campaign(contextlib.ExitStack):
    def __init__(self):
        super().__init__()
        self.logs = {log.name: log for log in (
            Log("mnt/logs/web", "held", 0.05, 20), Log("mnt/logs/app", "reopened", 0.1, 20),
            Log("mnt/logs/cron", "produce", 0.3, 50), Log("mnt/queues/jobs", "reopened", 0.4, 2),
            Log("plain/access", "held", 0.1, 20))}
        self.processes, self.down_until, self.writers = {}, {}, []
        self.round, self.done, self.revivals = 0, collections.Counter(), collections.Counter()

    def set_up(self):
        for data, place in MOUNTS.items():
            os.mkdir(place)
            mount(data)
            self.callback(subprocess.run, ["fusermount3", "-u", "-z", "-q", place], stderr=subprocess.DEVNULL)
            self.callback(subprocess.run, ["walrus", "umount", place])
        for log in self.logs.values():
            log.path.parent.mkdir(exist_ok=True)
            log.path.touch()
        for words in (["results"], ["mailers"], ["--reader", "ship"]):
            run("walrus", "-D", "data", "group", "create", *words)
        self.callback(lambda: [self.kill(name) for name in list(self.processes)])
        for name in COMMANDS | FOLLOWERS:
            self.start(name)
        self.threads = self.enter_context(ThreadPoolExecutor(len(self.logs) + 1))
        self.writers = [self.threads.submit(log.write, random.Random(random.random())) for log in self.logs.values()]
        self.callback(self.stop_writers)
        # Each reader begins with the present topic, so nothing is rotated before all have begun.
        for output in OUTPUTS:
            wait_until(lambda: self.watch() or self.numbers_of(output), f"{output.path} has a line")

    def start(self, name):
        self.processes[name] = subprocess.Popen(f"exec walrus -D data {(COMMANDS | FOLLOWERS)[name]} 2>>messages-{name}",
                                                shell=True, stdin=subprocess.DEVNULL)

    def kill(self, name):
        process = self.processes.pop(name)
        process.kill()
        process.wait(PATIENCE_SECONDS)

    def stop_writers(self):
        for log in self.logs.values():
            log.stops.set()

    def watch(self):
        for name, process in self.processes.items():
            expect(process.poll() is None, f"{name} has exited with {process.returncode}")
        for writer in self.writers:
            if writer.done():
                writer.result()

    def numbers_of(self, output):
        path = pathlib.Path(output.path)
        text = path.read_text() if path.exists() else ""
        return numbers_in(path, output.log, text[:text.rfind("\n") + 1])

    # ---- faults ----

    def kill_command(self):
        name = random.choice(list(COMMANDS))
        if name in self.processes:
            self.kill(name)
            self.down_until[name] = self.round + random.choice((0, 0, 0, 1, 3, 12, 30))
        return name

    def kill_producer(self):
        self.logs["cron"].producer.kill()

    def kill_daemon(self):
        data = random.choice(["data", "data", "hub-data"])
        if self.revivals[data] == REVIVALS_IN_A_ROW:
            return self.kill_mount(data)
        self.revivals[data] += 1
        pid = daemon_of(data)
        os.kill(pid, signal.SIGKILL)
        wait_until(lambda: not is_running(pid), "the daemon is gone")
        await_mount(data)
        return data

    def kill_mount(self, data=None):
        """Kills the keeper too, and mounts again."""
        data = data or random.choice(list(MOUNTS))
        self.revivals[data] = 0
        daemon = daemon_of(data)
        keeper = keeper_of(data)
        for pid in keeper, daemon:
            os.kill(pid, signal.SIGKILL)
        wait_until(lambda: not is_running(keeper) and not is_running(daemon), "the daemon is gone")
        run("fusermount3", "-u", "-z", MOUNTS[data])
        mount(data)
        return f"{data} and its keeper"

    def may_rotate(self, log):
        """A deleted topic waits for its readers. An ordinary file cannot, so it stays until the copy has passed it."""
        gone = list(itertools.chain(*log.parts[:max(0, len(log.parts) + 2 - ROTATIONS_KEPT)]))  # after this rotation
        if log.name != "access" or not gone:
            return True
        last = run("walrus", "-D", "hub-data", "tail", "-n", "1", "files/access")
        return int(last.split()[1]) > gone[-1]

    def start_due(self):
        for name in [name for name, until in self.down_until.items() if until <= self.round]:
            del self.down_until[name]
            self.start(name)

    def strike(self, log, fault):
        log.await_write()
        rotates = self.may_rotate(log)
        for each in self.logs.values():
            each.hurries.set()
        rotation = self.threads.submit(log.rotate if rotates else lambda: None)
        time.sleep(random.random() ** 2 / 30)
        for each in self.logs.values():
            each.hurries.clear()
        victim = fault()
        with open("rounds", "a") as rounds:
            print(time.strftime("%T"), self.round, fault.__name__, victim, f"rotating {log.name} at {log.count}", file=rounds)
        rotation.result()
        self.done.update({fault.__name__: 1, "rotations": rotates})
        self.start_due()
        self.watch()
        self.round += 1

    def lose_files(self):
        """The control: files are removed before the copy has read them."""
        if "copy-files" in self.processes:
            self.kill("copy-files")
        self.down_until["copy-files"] = self.round
        for _ in range(ROTATIONS_KEPT + 3):
            self.logs["access"].await_write()
            self.logs["access"].rotate()

    # ---- the verdict ----

    def difference_in(self, output, parts, is_control):
        def has_all():
            self.watch()
            return awaited.issubset(self.numbers_of(output))

        wanted = list(itertools.chain(*parts))
        awaited = set(wanted[-1:] if is_control else wanted)
        poll(has_all, PATIENCE_SECONDS, longest_pause=2)
        found = self.numbers_of(output)
        if output.may_repeat:
            found = list(dict.fromkeys(found))
        if (difference := difference_of(wanted, sorted(found))) or not output.is_ordered:
            return difference
        # A line that reached a rotated topic keeps its order only within that topic.
        starts = [*self.logs[output.log].starts, float("inf")]
        timely = {number for part, start in zip(parts, starts, strict=True) for number in part if number < start}
        place = {number: index for index, number in enumerate(found)}
        for ordered in sorted(timely), *parts:
            if difference := difference_of(ordered, sorted(ordered, key=place.get)):
                return difference
        return None

    def judge(self, is_control):
        self.round = float("inf")
        self.start_due()
        for log in self.logs.values():
            log.await_write()
            log.await_write()
        self.stop_writers()
        for writer in self.writers:
            writer.result(PATIENCE_SECONDS)
        parts = {name: log.judge() for name, log in self.logs.items()}
        findings = [f"{output.path} differs: {difference}" for output in OUTPUTS
                    if (difference := self.difference_in(output, parts[output.log], is_control))]
        # A copy may send an archive that a kill has left unfinished.
        known = {name for name, log in self.logs.items() if log.has_broken_archive}
        findings += [f"the hub has the extra topic {path}" for path in pathlib.Path("hub").rglob("[a-z]*")
                     if path.is_file() and path.name not in self.logs and path.name.split(".")[0] not in known]
        kills = self.done["kill_daemon"] + self.done["kill_mount"] + self.done["kill_producer"]
        findings += [f"{log.failures} writes to {log.name} have failed, which {kills} kills do not explain"
                     for log in self.logs.values() if log.failures > kills]
        expect(not findings, "\n".join(findings))


def keeper_of(data):
    status = pathlib.Path(f"/proc/{daemon_of(data)}/status").read_text()
    parent = int(re.search(r"^PPid:\s*(\d+)", status, re.MULTILINE)[1])
    expect(pathlib.Path(f"/proc/{parent}/comm").read_text() == "walrus-keeper\n", f"the daemon of {data} has no keeper")
    return parent


def run_campaign(arguments):
    started = time.monotonic()
    with Campaign() as campaign:
        campaign.set_up()
        faults = [campaign.kill_command] * 8 + [campaign.kill_daemon] * 3 + [campaign.kill_mount, campaign.kill_producer]
        plan = itertools.chain.from_iterable(random.sample(faults, len(faults)) for _ in itertools.count())
        while campaign.round < arguments.rounds or time.monotonic() - started < 60 * arguments.minutes:
            campaign.strike(random.choice(list(campaign.logs.values())), next(plan))
            if campaign.round % 200 == 0:
                print(f"{campaign.round} rounds in {time.monotonic() - started:.0f} s", flush=True)
            time.sleep(random.uniform(0, 2 * arguments.pause))
        if arguments.control:
            campaign.lose_files()
        campaign.judge(arguments.control)
    logs = campaign.logs.values()
    print(f"{time.monotonic() - started:.0f} s as {pwd.getpwuid(os.getuid()).pw_name}:",
          *(f"{count} {name}," for name, count in sorted(campaign.done.items())),
          f"{sum(log.count for log in logs)} lines, {sum(log.failures for log in logs)} failed writes: no finding")


def open_fuse_to_all():
    """Prepares a mount namespace of the campaign's own, if the system does not let users mount."""
    if os.stat("/dev/fuse").st_mode & stat.S_IWOTH and os.path.exists("/etc/mtab"):
        return
    if ctypes.CDLL(None).unshare(CLONE_NEWNS) == 0:
        run("mount", "--make-rprivate", "/")
        run("sh", pathlib.Path(__file__).parent / "../support/let_users_mount.sh")


def become_nobody(work):
    user = pwd.getpwnam("nobody")
    for directory in work, work / "bin":
        os.chown(directory, user.pw_uid, user.pw_gid)
    os.setgroups([])
    os.setgid(user.pw_gid)
    os.setuid(user.pw_uid)
    ctypes.CDLL(None).prctl(PR_SET_DUMPABLE, 1)  # as if that user had started this program


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--minutes", type=float, default=30, help="run at least so long (default: %(default)s)")
    parser.add_argument("--rounds", type=int, default=40, help="run at least so many (default: %(default)s)")
    parser.add_argument("--pause", type=float, default=1, help="mean seconds between rounds (default: %(default)s)")
    parser.add_argument("--control", action="store_true", help="remove files before their copy, which must be a finding")
    parser.add_argument("--seed", type=int, default=SEED)
    arguments = parser.parse_args()
    print(f"--seed {arguments.seed}", flush=True)
    random.seed(arguments.seed)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the mounts are cleaned up
    work = pathlib.Path(tempfile.mkdtemp(prefix="walrus-rotations."))
    # The user nobody may be unable to reach the build directory.
    os.umask(0o022)
    (work / "bin").mkdir()
    shutil.copy(shutil.which(WALRUS), work / "bin/walrus")
    shutil.copy(shutil.which(os.environ.get("WALRUSFS", "walrusfs")), work / "bin/walrusfs")
    if os.getuid() == 0 and os.path.exists("/dev/fuse"):
        open_fuse_to_all()
    os.chdir(work)
    os.environ.clear()
    os.environ.update(PATH=f"{work}/bin:/usr/bin:/bin", HOME=str(work), TMPDIR=str(work))
    if os.getuid() == 0:
        become_nobody(work)
    if not os.access("/dev/fuse", os.W_OK) or not shutil.which("fusermount3"):
        shutil.rmtree(work, ignore_errors=True)
        print("skipped: needs fusermount3, and a /dev/fuse that every user may open")
        return 77
    is_kept = False
    try:
        run_campaign(arguments)
    except BaseException:
        for path in [*sorted(work.glob("messages-*")), *work.glob("rounds")]:
            print(f"== {path.name}", *path.read_text(errors="replace").splitlines()[-6:], sep="\n", flush=True)
        is_kept = not arguments.control
        raise
    finally:
        if is_kept:
            print(f"the files stay in {work}", flush=True)
        else:
            shutil.rmtree(work)
    return 0


if __name__ == "__main__":
    sys.exit(main())
