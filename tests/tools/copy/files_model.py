#!/usr/bin/env python3
"""walrus copy --files --follow against a model: random writes, rotations of each kind, stalls, and kills of both ends.

The model is the list of the lines that were written. WALRUS_TEST_STEPS sets the length of the run.
"""

import datetime
import os
import random
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from pathlib import Path

WALRUS = os.environ["WALRUS"]
SEED = int(os.environ.get("WALRUS_TEST_SEED", "1"))
STEPS = int(os.environ.get("WALRUS_TEST_STEPS", "400"))
KINDS = ("rename", "late", "gzip", "delaycompress", "copytruncate", "holes", "dated", "olddir", "link")


class Log:
    """A program's log, which is always rotated in the same way."""

    def __init__(self, kind, chance):
        self.kind, self.chance = kind, chance
        self.path = Path(f"var/{kind}.log")
        self.written = b""
        self.rest = b""  # of a line that is half written
        self.rotations = 0
        if kind == "link":
            self.point()
        self.fd = self.open()
        self.write(b"started\n")

    def open(self):
        return os.open(self.path, os.O_WRONLY | os.O_CREAT | (0 if self.kind == "holes" else os.O_APPEND), 0o644)

    def date(self):
        return datetime.date(2026, 1, 1) + datetime.timedelta(self.rotations)

    def point(self):
        Path(f"var/link-{self.date()}.log").touch()
        os.symlink(f"link-{self.date()}.log", "link")
        os.rename("link", self.path)

    def write(self, data):
        os.write(self.fd, data)
        self.written += data

    def append(self, is_whole=False):
        count = self.chance.choice((1, 1, 3, 50, 3000))
        equal = b"GET / 200\n" * self.chance.randrange(count)
        data = self.rest + b"line %d\n" % len(self.written) + equal + b"\n" * self.chance.randrange(2)
        cut = len(data) if is_whole or self.chance.random() < 0.7 else self.chance.randrange(len(data))
        self.write(data[:cut])
        self.rest = data[cut:]

    def shift(self, directory="var"):
        for number in range(self.rotations, 0, -1):
            for ending in ("", ".gz"):
                old = Path(f"{directory}/{self.path.name}.{number}{ending}")
                if old.exists():
                    old.rename(f"{directory}/{self.path.name}.{number + 1}{ending}")
        return f"{directory}/{self.path.name}.1"

    def rotate(self):
        self.append(is_whole=True)
        self.rotations += 1
        if self.kind in ("copytruncate", "holes"):
            shutil.copyfile(self.path, self.shift())
            os.truncate(self.path, 0)
        else:
            self.replace()
        # The times of files tell their order, and their clock may tick only every few milliseconds.
        time.sleep(0.011)
        self.write(b"started\n")

    def replace(self):
        if self.kind == "link":
            self.point()
        else:
            dated = f"var/dated-{self.date()}.log"
            rotated = dated if self.kind == "dated" else self.shift("var/old" if self.kind == "olddir" else "var")
            self.path.rename(rotated)
        new = self.open()
        if self.kind == "late":
            time.sleep(self.chance.choice((0, 0.02)))
            self.append(is_whole=True)
        os.close(self.fd)
        self.fd = new
        if self.kind in ("gzip", "dated"):
            subprocess.run(["gzip", rotated], check=True)
        elif self.kind == "delaycompress" and self.rotations > 1:
            subprocess.run(["gzip", f"{self.path}.2"], check=True)


def wait_until(condition, describe):
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline, describe()
        time.sleep(0.05)


def run(chance, processes):
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port = probe.getsockname()[1]
    url = f"walrus://127.0.0.1:{port}"
    subprocess.run([WALRUS, "cluster", "key", "key"], check=True, capture_output=True)
    for right in ("read", "write"):
        with open(os.open(right, os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="ascii") as credential:
            subprocess.run([WALRUS, "credential", "create", right, "--cluster-key", "key", "--rights", right],
                           check=True, stdout=credential)
    argument = chance.choice(("var", "var/*.log"))
    commands = {"hub": ["serve", "-D", "hub", "--cluster-key", "key", "--port", str(port)],
                "copy": ["copy", "--files", "--follow", "--to", url, "--credential", "write", "--into", "web1",
                         argument]}

    def toggle(name):
        if name in processes:
            assert processes[name].poll() is None, f"the {name} has exited: {Path(name + '.said').read_text('utf-8')}"
            processes[name].kill()
            processes.pop(name).wait()
            return
        with open(name + ".said", "ab") as said:
            processes[name] = subprocess.Popen([WALRUS, *commands[name]], stderr=said)

    def stall(log):
        """The copier misses several rotations, and still has the files open that it knew before them."""
        copier = processes["copy"]
        copier.send_signal(signal.SIGSTOP)
        for _ in range(chance.choice((2, 3, 12))):
            log.rotate()
        copier.send_signal(signal.SIGCONT)

    def on_hub(*words):
        return subprocess.run([WALRUS, "-D", url, "--credential", "read", *words], capture_output=True,
                              check=False).stdout

    def settle():
        for name in commands.keys() - processes.keys():
            toggle(name)
        for log in logs:
            whole = log.written[:log.written.rindex(b"\n") + 1]

            def arrived(log=log, whole=whole):
                got = on_hub("cat", f"web1/{log.path.name}")
                same = len(os.path.commonprefix([got, whole]))
                near = slice(max(same - 20, 0), same + 40)
                assert same == len(got), (f"{log.kind} has {got[near]} for {whole[near]}: "
                                          + Path("copy.said").read_text("utf-8"))
                return got == whole

            wait_until(arrived, lambda log=log: f"{log.kind} has not arrived: {Path('copy.said').read_text('utf-8')}")

    os.makedirs("var/old")
    logs = [Log(kind, chance) for kind in KINDS]
    settle()
    for _ in range(STEPS):
        step = chance.random()
        if step < 0.6:
            chance.choice(logs).append()
        elif step < 0.64 and "copy" in processes:
            stall(chance.choice(logs))
        elif step < 0.83:
            chance.choice(logs).rotate()
        elif step < 0.93:
            time.sleep(chance.choice((0.005, 0.05)))
        elif step < 0.99:
            toggle("copy" if step < 0.98 else "hub")
        else:
            settle()
    settle()
    topics = set(on_hub("topic", "ls").decode().split())
    assert topics == {f"web1/{log.path.name}" for log in logs}, topics
    assert "missed" not in Path("copy.said").read_text("utf-8"), Path("copy.said").read_text("utf-8")
    print(sum(log.rotations for log in logs), "rotations,", sum(log.written.count(b"\n") for log in logs), "lines")


def main():
    print("seed", SEED, flush=True)
    os.environ.pop("WALRUS_DATA_DIR", None)
    processes = {}
    with tempfile.TemporaryDirectory() as work:
        os.chdir(work)
        try:
            run(random.Random(SEED), processes)
        finally:
            for process in processes.values():
                process.kill()
                process.wait()


if __name__ == "__main__":
    main()
