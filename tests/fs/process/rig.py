"""A scratch directory with a mount, for the tests of the daemon that are written in Python."""
import atexit
import contextlib
import http.client
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import unittest
from collections.abc import Callable
from typing import Any

WALRUS = os.path.abspath(os.environ["WALRUS"])
WALRUSFS = os.path.abspath(os.environ["WALRUSFS"])


def wait_for(condition: Callable[[], Any], what: str) -> Any:
    deadline = time.monotonic() + 90
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise AssertionError(f"gave up waiting for {what}")
        time.sleep(0.01)
    return result


def is_running(pid: int) -> bool:
    try:
        return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] != "Z"
    except OSError:
        return False


def free_port() -> int:
    """A bound socket keeps the port from everyone except a server that also asks to reuse it."""
    holder = socket.socket()
    atexit.register(holder.close)
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    return int(holder.getsockname()[1])


def request(port: int, path: str, method: str = "GET") -> tuple[int, str]:
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=90)) as connection:
        connection.request(method, path)
        answer = connection.getresponse()
        return answer.status, answer.read().decode()


class MountTest(unittest.TestCase):
    """The daemon is started through the link self.program, which a test may point elsewhere."""

    def setUp(self) -> None:
        self.work = pathlib.Path(tempfile.mkdtemp(prefix="walrusfs-test.")).resolve()
        self.addCleanup(shutil.rmtree, self.work)
        self.mnt, self.log, self.program = self.work / "mnt", self.work / "data", self.work / "walrusfs"
        self.mnt.mkdir()
        self.program.symlink_to(WALRUSFS)
        (self.work / "conf").touch()
        self.children: list[subprocess.Popen[bytes]] = []
        self.addCleanup(self.stop_everything)

    def stop_everything(self) -> None:
        if (self.log / "control.sock").exists() and is_running(pid := self.daemon()):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGTERM)
            wait_for(lambda: not is_running(pid), "the daemon to exit")
        subprocess.run(["fusermount3", "-u", "-z", "-q", self.mnt], check=False, stderr=subprocess.DEVNULL)
        for child in self.children:
            with child:
                child.kill()

    def spawn(self, *command: Any, **more: Any) -> "subprocess.Popen[bytes]":
        self.children.append(subprocess.Popen(command, cwd=self.work, **more))
        return self.children[-1]

    def mount_command(self, *arguments: str) -> list[str]:
        return ["./walrusfs", "data", "mnt", "-o", "config=conf,transport=plain", *arguments]

    def mount(self, *arguments: str, **more: Any) -> None:
        subprocess.run(self.mount_command(*arguments), cwd=self.work, check=True, **more)

    def daemon(self) -> int:
        return int(re.findall(r"\d+", (self.log / "lock").read_text())[0])

    def walrus(self, *arguments: str) -> "subprocess.CompletedProcess[str]":
        return subprocess.run([WALRUS, *arguments], cwd=self.work, capture_output=True, text=True, check=False)

    def restart(self) -> None:
        before = self.daemon()
        done = self.walrus("restart", "mnt")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertNotEqual(self.daemon(), before)


def main() -> None:
    if not os.access("/dev/fuse", os.W_OK) or not shutil.which("fusermount3"):
        print("skipped: no /dev/fuse or no fusermount3", file=sys.stderr)
        sys.exit(77)
    unittest.main(module="__main__")
