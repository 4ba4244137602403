"""Cluster nodes as real processes, for tests. WALRUS names the program.

A node runs on loopback, or in a network namespace of its own with its data on a loop-mounted file system.
If WALRUS_TEST_KEEP names a directory, a cluster that fails leaves its nodes' messages and its clients' events there.
WALRUS_TEST_PATIENCE sets how many seconds a test waits for a condition.
"""
import contextlib
import fcntl
import functools
import glob
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import time
import unittest
import urllib.error
import urllib.request

PATIENCE_SECONDS = int(os.environ.get("WALRUS_TEST_PATIENCE", 90))
WALRUS = os.environ.get("WALRUS", "walrus")
SHUTDOWN_IOCTL = 0x8004587D
WITHOUT_LOG_FLUSH = 2
CRASHES = (signal.SIGABRT, signal.SIGBUS, signal.SIGFPE, signal.SIGILL, signal.SIGSEGV, signal.SIGSYS)
SANITIZER_REPORT = re.compile(r"((WARNING|ERROR): \w+Sanitizer|runtime error:)(?s:.*)")


class Finding(Exception):
    """walrus broke a promise."""


def expect(holds, otherwise):
    if not holds:
        raise Finding(otherwise)


def run(*command, accepted=(0,), **options):
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, timeout=PATIENCE_SECONDS,
                          **options)
    if done.returncode not in accepted:
        raise RuntimeError(f"{' '.join(map(str, command))}: {done.stderr.strip()}")
    return done.stdout


def wait_until(condition, what):
    end = time.monotonic() + PATIENCE_SECONDS
    pause = 0.02
    while not (result := condition()):
        expect(time.monotonic() < end, f"gave up waiting until {what}")
        time.sleep(pause)
        pause = min(1.3 * pause, 0.15)  # most conditions start a process
    return result


def can_unshare(kind):
    return subprocess.run(["unshare", kind, "true"], stderr=subprocess.DEVNULL).returncode == 0


@functools.cache
def faketime_library():
    """The path of libfaketime for programs with threads, or None. It would hide timed waits from TSan."""
    if "visible_close" in os.environ.get("LD_PRELOAD", ""):
        return None
    patterns = (f"/usr/{folder}/faketime/libfaketimeMT.so.1" for folder in ("lib/*", "lib*", "local/lib"))
    return next((path for pattern in patterns for path in glob.glob(pattern)), None)


def run_tests():
    """The main function of a file of unit tests that mount."""
    if not os.access("/dev/fuse", os.W_OK):
        print(f"skipped: {WALRUS} cannot mount here")
        sys.exit(77)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the clusters are cleaned up
    result = unittest.main(warnings="ignore", exit=False).result
    sys.exit(1 if not result.wasSuccessful() else 77 if result.skipped else 0)


def numbered(prefix, count):
    return "".join(f"{prefix}-{number:03}\n" for number in range(count))


class Client:
    """A client of the TCP protocol."""

    def __init__(self, node):
        self.socket = socket.create_connection(("127.0.0.1", node.port), timeout=PATIENCE_SECONDS)
        self.replies = self.socket.makefile("rb")

    def submit(self, *requests):
        self.socket.sendall(b"".join(struct.pack("<I", len(r.encode())) + r.encode() for r in requests))

    def reply(self):
        return self.replies.read(struct.unpack("<I", self.replies.read(4))[0]).decode()

    def send(self, *requests):
        self.submit(*requests)
        return [self.reply() for _ in requests]

    def ask(self, request):
        return self.send(request)[0]


class Node:
    def __init__(self, cluster, number, name):
        self.cluster, self.id = cluster, number
        self.disk = cluster.root / f"disk-{name}"
        self.data = self.disk / "data"
        self.mount = cluster.root / f"mnt-{name}"
        self.log = cluster.root / f"log-{name}"
        self.clock = cluster.root / f"clock-{name}"
        self.program, self.environment, self.flags = cluster.program, {}, []
        self.host, self.enter = "127.0.0.1", []
        self.port, self.raft_port = cluster.reserve_port(), cluster.reserve_port()
        self.join = self.http_port = None
        self.process = None
        self.disk.mkdir()
        self.mount.mkdir()

    @property
    def address(self):
        return f"{self.host}:{self.raft_port}"

    def messages(self):
        return self.log.read_text(errors="replace")

    def is_running(self):
        return self.process is not None and self.process.poll() is None

    def launch(self, *flags):
        """A node without an id is a single server."""
        member = ["--node-id", self.id, "--raft-host", self.host, "--raft-port", self.raft_port] if self.id else []
        command = [*self.enter, self.program, "serve", *member, "-D", self.data, "--mount", self.mount,
                   "--port", self.port, *self.cluster.flags, *self.flags, *flags]
        command += ["--join", self.join] if self.join else []
        with open(self.log, "a") as log:
            self.log_start = log.tell()
            self.process = subprocess.Popen([str(word) for word in command], stderr=log, stdin=subprocess.DEVNULL,
                                            env=os.environ | self.cluster.environment | self.environment)

    def messages_of_this_run(self):
        with open(self.log, errors="replace") as log:
            log.seek(self.log_start)
            return log.read()

    def await_mount(self):
        wait_until(lambda: not self.is_running() or "serving" in self.messages_of_this_run(), f"node {self.id} serves")
        expect(self.is_running(), f"node {self.id} did not start: {self.messages_of_this_run()}")

    def start(self, *flags):
        self.launch(*flags)
        self.await_mount()

    def refusal(self, *flags):
        """Starts the node, which must exit with an error, and returns what it said."""
        self.launch(*flags)
        wait_until(lambda: not self.is_running() or "serving" in self.messages_of_this_run(), "the node decides")
        expect(self.process.poll() not in (None, 0), f"node {self.id} was not refused: {self.messages_of_this_run()}")
        return self.messages_of_this_run()

    def kill(self):
        if self.process is not None:
            self.process.kill()
            if -self.process.wait() in CRASHES:
                self.cluster.crashes[self.process.pid] = (f"node {self.id} has crashed with {self.process.returncode}: "
                                                          f"{self.messages_of_this_run()[-2000:]}")
            self.remove_clock_memory()
        subprocess.run(["fusermount3", "-uzq", self.mount], stderr=subprocess.DEVNULL)

    def stop(self):
        self.process.send_signal(signal.SIGTERM)
        code = self.process.wait(PATIENCE_SECONDS)
        self.remove_clock_memory()
        expect(code == 0, f"node {self.id} exited with {code}: {self.messages_of_this_run()[-2000:]}")

    def walrus(self, *words, **options):
        return run(self.program, "-D", self.data, *words, **options)

    def status(self):
        return json.loads(self.walrus("cluster", "status", "--json"))

    def own_status(self):
        return next(member for member in self.status()["nodes"] if member["id"] == self.id)

    def serve_metrics(self):
        """Call this before the node starts."""
        self.http_port = self.cluster.reserve_port()
        self.flags += ["-o", f"metrics=127.0.0.1:{self.http_port}"]

    def http(self, path, timeout=PATIENCE_SECONDS):
        """Returns the status and the body."""
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with opener.open(f"http://127.0.0.1:{self.http_port}{path}", timeout=timeout) as reply:
                return reply.status, reply.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()

    def attempt(self, *words, **options):
        """Like walrus(), but returns the finished process, whatever its exit code."""
        return subprocess.run([str(word) for word in (self.program, "-D", self.data, *words)], capture_output=True,
                              text=True, timeout=PATIENCE_SECONDS, **options)

    def lead(self):
        wait_until(lambda: self.attempt("cluster", "transfer", self.id).returncode == 0, f"node {self.id} leads")

    def set_clock(self, offset_seconds):
        """Moves the node's wall clock, also while it runs. The first call must come before the node starts."""
        self.environment |= {
            "LD_PRELOAD": faketime_library(), "FAKETIME_TIMESTAMP_FILE": str(self.clock), "FAKETIME_NO_CACHE": "1",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1", "FAKETIME_FORCE_MONOTONIC_FIX": "0", "NO_FAKE_STAT": "1"}
        new = self.clock.with_suffix(".new")
        new.write_text(f"{offset_seconds:+}\n")
        new.replace(self.clock)

    def remove_clock_memory(self):
        """libfaketime leaves these behind in a process that is killed or sandboxed."""
        for name in ("faketime_shm", "sem.faketime_sem") if self.clock.exists() else ():
            pathlib.Path(f"/dev/shm/{name}_{self.process.pid}").unlink(missing_ok=True)

    def mount_disk(self):
        run("mount", "-o", "loop,errors=remount-ro,noinit_itable", f"{self.disk}.img", self.disk)

    def cut_power(self):
        """Drops everything that the file system has not synced. restore_power() must follow."""
        directory = os.open(self.disk, os.O_RDONLY)
        fcntl.ioctl(directory, SHUTDOWN_IOCTL, struct.pack("I", WITHOUT_LOG_FLUSH))
        os.close(directory)

    def restore_power(self):
        self.kill()
        wait_until(lambda: subprocess.run(["umount", self.disk], stderr=subprocess.DEVNULL).returncode == 0,
                   "the disk is free")
        wait_until(lambda: not run("losetup", "-j", f"{self.disk}.img"), "the loop device is detached")
        self.mount_disk()

    def block(self, *others):
        """Drops the connections that the others open to this node. Those in the other direction go on."""
        rules = "".join(f"ip saddr {other.host} tcp dport {self.raft_port} drop; " for other in others)
        run(*self.enter, "nft", "-f", "-", input="flush ruleset\ntable ip partition { chain input { "
            f"type filter hook input priority 0; {rules}}}; }}\n")


class Cluster(contextlib.ExitStack):
    """Leaves no process, mount or file behind. With `isolated` it needs root, and peers use TLS."""

    def __init__(self, *flags, isolated=False, program=WALRUS, **environment):
        super().__init__()
        self.program = program
        self.root = pathlib.Path(tempfile.mkdtemp(prefix="walrus-cluster-"))
        self.callback(shutil.rmtree, self.root)
        self.flags, self.environment, self.isolated = list(flags), environment, isolated
        self.nodes = []
        self.names = 0
        self.switch = None
        self.crashes = {}  # by process id; of nodes that were dead already when a test killed them
        self.clock_shifts = []  # when each change of all clocks began and ended

    def __exit__(self, kind, error, trace):
        for node in self.nodes if error else []:
            print(f"-- node {node.id}:", *node.messages().splitlines()[-25:], sep="\n")
            print(*sorted(path.name for path in node.data.glob(".shard-1/raft/*")))
        if error and (keep := os.environ.get("WALRUS_TEST_KEEP")):
            os.makedirs(kept := os.path.join(keep, self.root.name))
            print(f"the messages are in {kept}")
            for log in [*self.root.glob("log-*"), *self.root.glob("events-*")]:
                shutil.copy(log, kept)
        reports = [match[0][:8000] for log in self.root.glob("log-*")
                   if (match := SANITIZER_REPORT.search(log.read_text(errors="replace")))]
        suppressed = super().__exit__(kind, error, trace)
        # A cluster outlives the node that a sanitizer stops, so a scenario may not notice.
        expect(not reports, "\n".join(["a sanitizer reported:", *reports]))
        expect(not self.crashes, "\n".join(self.crashes.values()))
        return suppressed

    def reserve_port(self):
        """A bound socket keeps the port from everyone except a server that also asks to reuse it."""
        holder = self.enter_context(socket.socket())
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        return holder.getsockname()[1]

    def key(self, name="key"):
        if not (self.root / name).exists():
            run(WALRUS, "cluster", "key", self.root / name)
        return self.root / name

    def namespace(self):
        """Returns the process that keeps a new network namespace, and the words that enter it."""
        keeper = subprocess.Popen(["unshare", "--net", "sh", "-c", "echo; read -r _"], stdin=subprocess.PIPE,
                                  stdout=subprocess.PIPE)
        self.callback(keeper.wait)
        self.callback(keeper.kill)
        expect(keeper.stdout.readline(), "cannot create a network namespace")
        return keeper, ["nsenter", f"--net=/proc/{keeper.pid}/ns/net"]

    def private_loopback(self):
        """The words that enter a new network namespace, which has only a loopback device."""
        enter = self.namespace()[1]
        run(*enter, "ip", "link", "set", "lo", "up")
        return enter

    def isolate(self, node):
        if self.switch is None:
            self.switch = self.namespace()[1]
            run(*self.switch, "ip", "link", "add", "switch", "up", "type", "bridge")
            self.flags += ["--cluster-key", self.key()]
        keeper, node.enter = self.namespace()
        node.host, port = f"10.77.0.{self.names}", f"port{self.names}"
        run(*self.switch, "ip", "link", "add", port, "up", "master", "switch", "type", "veth", "peer", "name", "eth0",
            "netns", keeper.pid)
        run(*node.enter, "ip", "-batch", "-",
            input=f"link set lo up\naddress add {node.host}/24 dev eth0\nlink set eth0 up\n")
        with open(f"{node.disk}.img", "w") as image:
            image.truncate(1 << 30)
        run("mkfs.ext4", "-q", "-F", "-b", "4096", "-m", "0", "-E", "nodiscard", f"{node.disk}.img")
        node.mount_disk()
        self.callback(subprocess.run, ["umount", "-l", node.disk])

    def prepare(self, number):
        """A node that is not started and not counted as a member yet."""
        self.names += 1
        node = Node(self, number, self.names)
        node.join = self.nodes[0].address if self.nodes else None
        if self.isolated:
            self.isolate(node)
        self.callback(node.kill)
        return node

    def add(self, *numbers):
        for number in numbers:
            self.nodes.append(self.prepare(number))
            self.nodes[-1].start()
        self.await_voters()
        return self.nodes[-len(numbers):]

    def prepare_peers(self, *numbers):
        """Members that all get the same list of peers. start_all() starts them."""
        self.nodes = [self.prepare(number) for number in numbers]
        self.flags += [word for node in self.nodes for word in ("--initial-peer", node.address)]
        return list(self.nodes)

    def start_all(self, nodes=None):
        nodes = self.nodes if nodes is None else nodes
        for node in nodes:
            node.launch()
        for node in nodes:
            node.await_mount()

    def found(self, count=3):
        """Starts the members of prepare_peers(), or else new ones, and returns them once they all vote."""
        if not self.nodes:
            self.prepare_peers(*range(1, count + 1))
        self.start_all()
        self.await_voters()
        return list(self.nodes)

    def mark(self, text):
        """Adds a line to the messages of every node, for whoever reads them after a failure."""
        for node in self.nodes:
            with open(node.log, "a") as log:
                print(f"==== {text}", file=log)

    def await_voters(self):
        def all_vote():
            members = self.nodes[-1].status()["nodes"]
            return len(members) == len(self.nodes) and all(m["voter"] and m["role"] != "learner" and
                                                           m.get("votes", True) for m in members)
        wait_until(all_vote, "every node votes")

    def leader(self):
        def known():
            leader = next(node for node in self.nodes if node.is_running()).status()["leader"]
            return next((node for node in self.nodes if node.id == leader and node.is_running()), None)
        return wait_until(known, "there is a leader")
