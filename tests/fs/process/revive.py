#!/usr/bin/env python3
"""-o revive: what open files keep across a kill, what they are told of, and how such a mount ends."""
import concurrent.futures
import errno
import fcntl
import os
import pathlib
import select
import signal
import socket
import subprocess

from support.checks import wait_until
from support.plain_mount import WALRUSFS, MountTest, run_mount_tests
from support.programs import is_running


class Revive(MountTest):
    consumer = ["head", "-n1", "mnt/.consume/t"]

    def start(self, options="", **more):
        self.start_empty(options, **more)
        (self.mnt / "t").touch()

    def start_empty(self, options, **more):
        self.messages = self.work / "messages"
        with open(self.messages, "wb") as messages:
            self.keeper = self.spawn(*self.mount_command("-f", "-o", "revive_reset=0,transport=auto," + options),
                                     stderr=messages, **more)
        self.await_message("serving")

    def await_message(self, text, count=1):
        wait_until(lambda: self.messages.read_text().count(text) >= count, f"the daemon says {text!r}")

    def open(self, name, flags):
        file = os.fdopen(os.open(self.mnt / name, flags), "rb", buffering=0)
        self.addCleanup(file.close)
        return file.fileno()

    def kill(self):
        os.kill(pid := self.daemon(), signal.SIGKILL)
        wait_until(lambda: not is_running(pid), "the daemon dies", longest_pause=0.01)

    def crash(self):
        before = self.messages.read_text().count("serving")
        self.kill()
        self.await_message("serving", before + 1)

    def fails(self, number, call, *arguments):
        with self.assertRaises(OSError) as caught:
            call(*arguments)
        self.assertEqual(errno.errorcode[caught.exception.errno], errno.errorcode[number])

    def blocked(self, *command):
        return self.await_block(self.spawn(*command, stdout=subprocess.PIPE))

    def await_block(self, child):
        seen = []

        def waits():
            seen.append(pathlib.Path(f"/proc/{child.pid}/syscall").read_text())
            return "request_wait" in pathlib.Path(f"/proc/{child.pid}/wchan").read_text() and seen[-9:] == seen[-1:] * 9
        wait_until(waits, f"{child.args} blocks")
        return child

    def is_mounted(self):
        return str(self.mnt) in pathlib.Path("/proc/self/mounts").read_text()

    def break_program(self):
        self.program.unlink()
        self.program.write_text("#!/bin/sh\necho 'walrusfs: broken' >&2\n")
        self.program.chmod(0o755)

    def test_a_line_goes_on_and_the_crash_is_reported(self):
        self.start()
        fd = self.open("t", os.O_WRONLY | os.O_APPEND)
        os.write(fd, b"one\ntw")
        self.crash()
        self.restart()
        os.write(fd, b"o\nthr")
        self.crash()
        os.write(fd, b"ee\n")
        self.assertEqual((self.mnt / "t").read_text(), "one\ntwo\nthree\n")
        self.assertIn("has revived the mount (revival 2)", (self.mnt / ".walrus/errors").read_text())
        self.assertIn("\nwalrus_revivals_total 2\n", (self.mnt / ".walrus/metrics").read_text())
        self.assertIn("transport_in_use=/dev/fuse (-o revive)", (self.mnt / ".walrus/options").read_text())
        self.assertEqual(self.messages.read_text().count("killed by signal 9"), 2)
        self.assertEqual(self.walrus("-D", "data", "cat", "t").stdout, "one\ntwo\nthree\n")

    def test_a_tail_goes_on_following_control_files(self):
        self.start()
        fd = self.open("t", os.O_WRONLY | os.O_APPEND | os.O_CREAT)
        views = (".follow", ".peek", ".consume")
        tails = []
        for view in views:
            tails.append(self.spawn("tail", "-f", "-s", "0.1", f"mnt/{view}/t", stdout=subprocess.PIPE,
                                    stderr=subprocess.STDOUT))
            wait_until(lambda: os.path.exists(f"/proc/{tails[-1].pid}/fd/3") and
                       "nanosleep" in pathlib.Path(f"/proc/{tails[-1].pid}/wchan").read_text(), "tail has begun")
        for line in b"before\n", b"after\n":
            os.write(fd, line)
            self.assertEqual([tail.stdout.readline() for tail in tails], [line] * len(views))
            for tail in tails:  # a request that the crash interrupts may fail
                tail.send_signal(signal.SIGSTOP)
                wait_until(lambda: "State:\tT" in pathlib.Path(f"/proc/{tail.pid}/status").read_text(), "tail stops")
            self.crash()
            for tail in tails:
                tail.send_signal(signal.SIGCONT)

    def test_a_line_outlasts_the_close_of_a_copy(self):
        self.start()
        fd = self.open("t", os.O_WRONLY | os.O_APPEND)
        os.write(fd, b"one")
        os.close(os.dup(fd))
        self.crash()
        os.write(fd, b"two\n")
        os.close(os.dup(fd))
        self.crash()
        os.write(fd, b"three\n")
        self.assertEqual((self.mnt / "t").read_text(), "onetwo\nthree\n")

    def test_a_long_line_is_dropped_whole_with_one_error(self):
        self.start()
        writes, syncs = (self.open("t", os.O_WRONLY | os.O_APPEND) for _ in range(2))
        for fd in writes, syncs:
            os.write(fd, b"x" * 100000)
        self.crash()
        self.crash()
        self.fails(errno.EIO, os.write, writes, b"middle")
        os.write(writes, b"end\nnext\n")
        self.fails(errno.EIO, os.fsync, syncs)
        os.write(syncs, b"end\nlast\n")
        self.assertEqual((self.mnt / "t").read_text(), "next\nlast\n")

    def test_fsync_does_not_end_a_dropped_line_where_it_ends_no_line(self):
        self.start()
        (self.mnt / ".config/t").write_text("unfinished=drop\n")
        fd = self.open("t", os.O_WRONLY | os.O_APPEND)
        os.write(fd, b"x" * 100000)
        self.crash()
        self.fails(errno.EIO, os.fsync, fd)
        os.write(fd, b"tail\nnext\n")
        self.assertEqual((self.mnt / "t").read_text(), "next\n")

    def test_no_other_log_is_served_in_place_of_a_moved_one(self):
        self.start("revive_limit=1000")
        pid = self.daemon()
        self.log.rename(self.work / "moved")
        os.kill(pid, signal.SIGKILL)
        self.await_message("was moved or replaced")
        self.assertFalse(self.log.exists())
        (self.work / "moved").rename(self.log)
        self.assertEqual(os.listdir(self.mnt), ["t"])

    def test_a_staged_batch_fails_until_abort(self):
        self.start()
        staged, idle = (self.open(".batch", os.O_RDWR) for _ in range(2))
        closed = os.open(self.mnt / ".batch", os.O_WRONLY)
        os.write(staged, b"t\tlost\n")
        os.write(closed, b"t\tlost\nCOMMIT")
        self.crash()
        self.fails(errno.EIO, os.close, closed)
        self.fails(errno.EIO, os.write, staged, b"ABORT\n")
        self.fails(errno.EIO, os.write, staged, b"t\thalf\nCOMMIT\n")
        self.assertIn(b"ERR 5 the daemon crashed", os.read(staged, 4096))
        os.write(staged, b"ABORT\n")
        for fd in staged, idle:
            os.write(fd, b"t\twhole\nCOMMIT\n")
        self.assertEqual((self.mnt / "t").read_text(), "whole\nwhole\n")

    def test_a_held_job_is_given_back(self):
        self.start()
        (self.mnt / "jobs").write_text("first\nsecond\n")
        fd = self.open(".work/jobs", os.O_RDWR)
        self.assertEqual(os.read(fd, 100), b"first\n")
        self.crash()
        self.fails(errno.ERANGE, os.write, fd, b"ack\n")
        for job in b"first\n", b"second\n":
            self.assertEqual(os.read(fd, 100), job)
            os.write(fd, b"ack\n")

    def test_a_failed_write_drops_the_unfinished_command(self):
        self.start()
        (self.mnt / "t").write_text("job\n" * 20)
        fd = self.open(".jobs/t", os.O_WRONLY)
        listing = self.mnt / ".jobs/t"
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            os.write(fd, b"\ncancel 1")
            write = pool.submit(os.write, fd, b"0\n" + b"run 5\n" * 20000)
            wait_until(lambda: listing.read_text().count("\n") == 19, "the write begins", longest_pause=0.001)
            self.crash()
        if write.exception() is None:
            return  # it ended before the kill, so no write has failed
        self.fails(errno.EIO, write.result)
        self.assertRaises(OSError, os.write, fd, b"1\n")
        self.assertEqual(listing.read_text().count("\n"), 19)

    def test_readers_keep_their_place(self):
        self.start()
        (self.mnt / "jobs").write_text("first\nsecond\n")
        (self.mnt / "long").write_text("x" * 100000 + "\n")
        (self.mnt / "trimmed").write_text("a\nb\nc\n")
        small, large = self.open(".drain/jobs", os.O_RDONLY), self.open(".drain/long", os.O_RDONLY)
        overtaken = self.open("trimmed", os.O_RDONLY)
        self.assertEqual(self.walrus("-D", "data", "trim", "trimmed", "1").stderr, "")
        self.assertEqual([os.read(fd, 2) for fd in (small, large, overtaken)], [b"fi", b"xx", b"b\n"])
        self.crash()
        self.assertEqual([os.read(fd, 100) for fd in (small, small, overtaken)], [b"rst\n", b"second\n", b"c\n"])
        self.fails(errno.EIO, os.read, large, 100)

    def test_a_long_listing_fails_instead_of_ending_early(self):
        self.start("sync=none")
        for first in range(0, 300, 20):  # TSan ends a thread that holds more than 64 locks
            lines = "".join(f"{number:0200}\tx\n" for number in range(first, first + 20))
            (self.mnt / ".batch").write_text(lines + "COMMIT\n")
        with os.scandir(self.mnt) as names:
            next(names)
            self.crash()
            self.fails(errno.EIO, list, names)
        self.assertEqual(len(os.listdir(self.mnt)), 301)

    def test_waiting_callers_go_on_and_can_be_interrupted(self):
        self.start()
        locked = self.open("t", os.O_RDONLY)
        fcntl.flock(locked, fcntl.LOCK_EX)
        poller = select.epoll()
        self.addCleanup(poller.close)
        poller.register(self.open(".follow/t", os.O_RDONLY), select.EPOLLIN | select.EPOLLET)
        self.assertEqual(poller.poll(0), [])
        watcher = self.spawn("tail", "-f", "mnt/t", stdout=subprocess.PIPE)
        readers = [self.blocked("head", "-n1", "mnt/.follow/t"), self.blocked(*self.consumer)]
        doomed, locker = self.blocked("cat", "mnt/.follow/t"), self.blocked("flock", "mnt/t", "true")
        for _ in range(4):
            self.crash()
        os.kill(daemon := self.daemon(), signal.SIGSTOP)
        wait_until(lambda: "State:\tT" in pathlib.Path(f"/proc/{daemon}/status").read_text(), "the daemon stops")
        doomed.kill()
        self.crash()
        self.assertEqual(doomed.wait(90), -signal.SIGKILL)
        self.assertEqual((poller.poll(0), locker.poll()), ([], None))
        os.write(self.open("t", os.O_WRONLY | os.O_APPEND), b"news\n")
        self.assertEqual([child.stdout.readline() for child in (*readers, watcher)], [b"news\n"] * 3)
        self.assertEqual(len(poller.poll(90)), 1)
        fcntl.flock(locked, fcntl.LOCK_UN)
        self.assertEqual(locker.wait(90), 0)

    def test_the_mount_fails_after_the_limit(self):
        self.start("revive_limit=2,revive_reset=1h")
        self.crash()
        self.crash()
        self.kill()
        self.assertEqual(self.keeper.wait(90), 70)
        self.assertIn("giving up after 3 crashes in a row", self.messages.read_text())
        self.fails(errno.ENOTCONN, os.statvfs, self.mnt)
        self.mount("-o", "revive", stderr=subprocess.DEVNULL)
        self.kill()
        self.assertEqual(os.listdir(self.mnt), ["t"])

    def test_each_way_to_end_the_mount_works_with_and_without_a_daemon(self):
        """The log has no topic, so no inotify event is raised. unmount_during_event.sh tests that case."""
        ways = {"signal": lambda: self.keeper.terminate(),
                "force": lambda: self.assertEqual(self.walrus("umount", "--force", "mnt").returncode, 0),
                "unmount": lambda: subprocess.run(["fusermount3", "-u", self.mnt], check=True)}
        for name, end in ways.items():
            for has_daemon in True, False:
                with self.subTest(name, has_daemon=has_daemon):
                    self.program.unlink()
                    self.program.symlink_to(WALRUSFS)
                    self.start_empty("revive_limit=1000")
                    self.crash()
                    if not has_daemon:
                        self.break_program()
                        self.kill()
                        self.await_message("the new daemon failed: broken", 2)
                    end()
                    self.assertEqual(self.keeper.wait(90), 0)
                    self.assertFalse(self.is_mounted())

    def test_the_keeper_stays_the_main_process_for_systemd(self):
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
            manager.bind(str(self.work / "notify"))
            manager.settimeout(90)
            self.start(env={**os.environ, "NOTIFY_SOCKET": str(self.work / "notify")})
            self.crash()
            self.restart()
            told = sorted(manager.recv(4096).decode() for _ in range(4))
            self.assertEqual(told[0], "READY=1\n")
            for message in told[1:]:
                self.assertIn(f"READY=1\nMAINPID={self.keeper.pid}\n", message)

    def test_killing_the_foreground_process_kills_the_daemon(self):
        for prepare in (lambda: None), self.crash, self.restart:
            self.start_empty("")
            prepare()
            daemon = self.daemon()
            self.keeper.kill()
            wait_until(lambda pid=daemon: not is_running(pid), "the daemon dies")

    def test_refusals(self):
        for arguments, code, reason in [(["data", "mnt", "-o", "transport=uring"], 64, "transport=uring"),
                                        (["data", "--no-mount"], 64, "without a mount")]:
            done = subprocess.run([WALRUSFS, "-o", "config=none,revive", *arguments], cwd=self.work, text=True,
                                  capture_output=True, check=False)
            self.assertEqual(done.returncode, code, done.stderr)
            self.assertIn(reason, done.stderr)
        done = subprocess.run(["prlimit", "--fsize=1000000000", *self.mount_command("-o", "revive")], cwd=self.work,
                              text=True, capture_output=True, check=False)
        self.assertEqual(done.returncode, 64, done.stderr)
        self.assertIn("under a file size limit", done.stderr)

    def test_auto_goes_on_where_it_cannot_revive(self):
        with subprocess.Popen([WALRUSFS, "-f", "-o", "config=none,revive=auto", "other", "--no-mount"], cwd=self.work,
                              text=True, stderr=subprocess.PIPE) as daemon:
            try:
                self.assertIn("serving", daemon.stderr.readline())
            finally:
                daemon.terminate()


if __name__ == "__main__":
    run_mount_tests()
