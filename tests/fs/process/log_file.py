#!/usr/bin/env python3
"""-o log_file: a daemon in its sandbox opens the file again at SIGHUP, and leaves no process behind."""
import contextlib
import os
import pathlib
import signal
import subprocess
import unittest

from support.checks import wait_until
from support.plain_mount import WALRUSFS, MountTest, run_mount_tests
from support.programs import WALRUS, is_running


def holders(path):
    """The processes that have the file open."""
    found = set()
    for process in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if any(os.readlink(process / "fd" / fd) == str(path) for fd in "012"):
                found.add(int(process.name))
    return found


class LogFile(MountTest):
    def setUp(self):
        super().setUp()
        (self.work / "logs").mkdir()
        self.path = self.work / "logs/messages"
        self.option = f"log_file={self.path}"

    def rotate(self):
        old = self.path.rename(self.work / "logs/messages.1")
        before = old.read_text()
        os.kill(self.daemon(), signal.SIGHUP)
        wait_until(lambda: self.path.exists() and "changed now" in self.path.read_text(), "the new file has a message")
        self.assertEqual(old.read_text(), before)
        wait_until(lambda: not holders(old), "the old file is closed")

    def test_in_the_background_and_across_a_restart(self):
        self.mount("-o", self.option)
        wait_until(lambda: self.daemon() in holders(self.path), "the daemon uses the file")
        self.rotate()
        self.restart()
        wait_until(lambda: self.daemon() in holders(self.path), "the successor uses the file")
        self.rotate()
        processes = holders(self.path)
        self.assertEqual(self.walrus("umount", "mnt").returncode, 0)
        wait_until(lambda: not any(map(is_running, processes)), "all processes exit")

    @unittest.skipIf(os.environ.get("WALRUS_HAS_NETWORK") == "0", "this build has no walrus serve")
    def test_walrus_serve_with_a_relative_path(self):
        self.spawn(WALRUS, "serve", "-D", "data", "--port", "0", "--log-file", "logs/messages", "-o", "config=none")
        wait_until(lambda: self.path.exists() and "serving" in self.path.read_text(), "the server starts")
        self.rotate()

    def test_a_failure_keeps_the_old_file(self):
        self.mount("-o", self.option)
        wait_until(lambda: self.daemon() in holders(self.path), "the daemon uses the file")
        old = self.path.parent.rename(self.work / "moved") / "messages"
        os.kill(self.daemon(), signal.SIGHUP)
        wait_until(lambda: "changed now" in old.read_text(), "the daemon reloads")
        self.assertIn(f"cannot reopen the log file '{self.path}': No such file", old.read_text())

    def test_a_killed_daemon_leaves_no_process(self):
        subprocess.run([WALRUSFS, "--no-mount", self.log, "-o", f"config=none,{self.option}"], check=True)
        wait_until(lambda: len(holders(self.path)) == 2, "the daemon and walrus-log use the file")
        os.kill(self.daemon(), signal.SIGKILL)
        wait_until(lambda: not holders(self.path), "walrus-log exits")

    def test_bad_paths_mount_nothing(self):
        for path, code, message in (("messages", 64, "must start with /"), (self.work / "no/file", 74, "No such file")):
            done = subprocess.run(self.mount_command("-o", f"log_file={path}"), cwd=self.work, capture_output=True,
                                  text=True, check=False)
            self.assertEqual(done.returncode, code)
            self.assertIn(message, done.stderr)
            self.assertFalse(self.mnt.is_mount())


run_mount_tests()
