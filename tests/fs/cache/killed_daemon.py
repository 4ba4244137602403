#!/usr/bin/env python3
"""A daemon is killed while it drops a cached page that the kernel is still reading. Nobody may hang."""
import contextlib
import os
import pathlib
import signal
import subprocess
import sys

from support.checks import wait_until
from support.plain_mount import MountTest, run_mount_tests
from support.programs import WALRUS

HELD_REPLY = os.path.abspath(sys.argv.pop(1))
WORD = "this-page-is-late"
LINE = WORD + "\n"


def waits_for_page(process):
    """True also if a child does, except the one that raises inotify events, which is a caller like any other."""
    children = subprocess.run(["pgrep", "-P", str(process)], capture_output=True, text=True, check=False).stdout
    places = []
    for member in [process, *children.split()]:
        with contextlib.suppress(OSError):
            if pathlib.Path(f"/proc/{member}/comm").read_text() != "walrus-notify\n":
                places += [path.read_text() for path in pathlib.Path(f"/proc/{member}/task").glob("*/wchan")]
    return any("folio" in place or "page" in place for place in places)


class KilledDaemon(MountTest):
    def append(self, line):
        subprocess.run([WALRUS, "produce", "-D", self.log, "t"], input=line, text=True, check=True)

    def abort(self, callers):
        if any(caller.poll() is None for caller in callers):
            subprocess.run(["umount", "-f", self.mnt], check=False, capture_output=True)

    def kill_during_a_fault(self, *options, stops_keeper=False):
        """Returns the output of a reader that has a page fault, and of a caller that seeks to the end meanwhile."""
        if os.geteuid() != 0:
            self.skipTest("only root can end a mount that hangs")
        held = self.log / ".held"
        self.mount(*options, env=os.environ | {"LD_PRELOAD": HELD_REPLY, "HELD_REPLY": WORD, "HELD_REPLY_ONCE": "1",
                                               "HELD_REPLY_FILE": str(held)})
        self.append(LINE)
        descriptor = os.open(self.mnt / "t", os.O_RDONLY)
        callers = []
        self.addCleanup(self.abort, callers)

        def call(expression):
            script = f"import mmap, os; print({expression}, flush=True)"
            callers.append(self.spawn(sys.executable, "-c", script, stdin=descriptor, stdout=subprocess.PIPE))

        call("mmap.mmap(0, 0, mmap.MAP_PRIVATE, mmap.PROT_READ)[:4].decode()")
        wait_until(held.exists, "the daemon holds the page back")
        self.append("more\n")
        call("os.lseek(0, 0, os.SEEK_END)")
        os.close(descriptor)
        wait_until(lambda: waits_for_page(self.daemon()), "the daemon waits for the page")
        daemon = self.daemon()
        if stops_keeper:  # the daemon cannot finish that stop, because it waits for the page
            os.kill(int(subprocess.check_output(["ps", "-o", "ppid=", str(daemon)])), signal.SIGTERM)
        os.kill(daemon, signal.SIGKILL)
        wait_until(lambda: all(caller.poll() is not None for caller in callers), "the callers get their answers")
        return [caller.stdout.read().decode().strip() for caller in callers]

    def test_a_revived_mount_goes_on(self):
        self.assertEqual(self.kill_during_a_fault("-o", "revive"), [WORD[:4], str(len(LINE + "more\n"))])
        self.assertEqual((self.mnt / "t").read_text(), LINE + "more\n")

    def test_a_keeper_that_stops_fails_the_callers(self):
        self.assertEqual(self.kill_during_a_fault("-o", "revive", stops_keeper=True), ["", ""])

    def test_another_mount_fails_its_callers(self):
        self.assertEqual(self.kill_during_a_fault("-o", "revive=no"), ["", ""])


if __name__ == "__main__":
    run_mount_tests()
