#!/usr/bin/env python3
"""-o revive and `walrus restart` on a remote mount: the tests of a local one, and those of sessions and outages."""
import contextlib
import errno
import fcntl
import itertools
import os
import select
import signal
import socket
import struct
import subprocess
import sys
import threading

import revive
import revive_campaign
from support.checks import wait_until
from support.nodes import Cluster
from support.plain_mount import MountTest, run_mount_tests
from support.programs import WALRUS, is_running, reserve_port

sys.path.append(os.path.join(os.path.dirname(__file__), "../../network/gateway"))
import remote_rig  # noqa: E402

FRAME = struct.Struct("<QIIQ4072s")
DAEMON_IOCTL = 3 << 30 | FRAME.size << 16 | ord("w") << 8 | 0xa2
APPEND = os.O_WRONLY | os.O_APPEND
TLS_HANDSHAKE = 22  # the first byte of such a record


class Relay:
    """Passes connections on to a port, and can hold back what the open ones send, from a long message on."""

    def __init__(self, port):
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.refused_bytes = None  # a longer message ends its connection
        self.target, self.gate, self.held = port, threading.Event(), 0
        self.port, self.threads, self.gated = self.listener.getsockname()[1], [], []
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                client = self.listener.accept()[0]
                self.threads.append(threading.Thread(target=self.carry, args=(client,), daemon=True))
                self.threads[-1].start()

    def carry(self, client):
        with client, contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.target)) as server:
            late = b""
            with contextlib.suppress(ConnectionError):
                while data := (source := select.select([client, server], [], [])[0][0]).recv(1 << 20):
                    # From OpenSSL 3.5 on, the handshake is long too, because it has a post-quantum key.
                    if source is client and data[0] != TLS_HANDSHAKE and len(data) > (self.refused_bytes or len(data)):
                        return
                    if source is client and (late or len(data) > 8000) and threading.current_thread() in self.gated:
                        late += data
                        self.held = len(late)
                    else:
                        (server if source is client else client).sendall(data)
            if late:
                self.gate.wait()
                while select.select([server], [], [], 0)[0] and server.recv(1 << 20):
                    pass
                server.sendall(late)
                server.recv(1)  # the answer

    def hold(self):
        self.gated = list(self.threads)

    def release(self):
        self.gate.set()
        for thread in self.gated:
            thread.join()


class RemoteMount(MountTest):
    def setUp(self):
        super().setUp()
        self.known_daemon = 0
        self.servers = self.enterContext(Cluster(has_mounts=False))
        subprocess.run([WALRUS, "cluster", "key", "key"], cwd=self.work, check=True, stdout=subprocess.DEVNULL)
        self.write_credential("first")
        self.server = self.prepare("data").start()
        self.url = f"walrus://127.0.0.1:{self.server.port}"

    def write_credential(self, name):
        (self.work / "credential").touch(0o600)
        made = self.walrus("credential", "create", name, "--cluster-key", "key", "--rights", "read,write,admin")
        (self.work / "credential").write_text(made.stdout)

    def prepare(self, name, node_id=None):
        """With this claim timeout, only a successor can give a dead daemon's jobs back."""
        server = self.servers.prepare(node_id)
        server.data = self.work / name
        server.flags += ["--cluster-key", self.work / "key", "--claim-timeout=1h", "-o", "config=none,retention=all"]
        self.addCleanup(server.stop_if_running)
        return server

    def mount_command(self, *arguments):
        return ["./walrusfs", self.url, "mnt", "-o", "config=conf,transport=plain,credential=credential,local_locks",
                *arguments]

    def ask_daemon(self, message):
        with open(self.mnt / ".walrus/requests", "rb") as file:
            frame = bytearray(FRAME.pack(len(message), 0, 0, 0, message))
            fcntl.ioctl(file, DAEMON_IOCTL, frame)
        length, code, pid, _, text = FRAME.unpack(frame)
        return code, pid, text[:length].decode()

    def daemon(self):
        """Asks only for a new one, because a test may have stopped it."""
        if not is_running(self.known_daemon):
            self.known_daemon = self.ask_daemon(b"restart.status\0")[1]
        return self.known_daemon

    def restart(self):
        before, done = self.daemon(), self.walrus("restart", "mnt")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.known_daemon = 0
        self.assertNotEqual(self.daemon(), before)

    def stop_everything(self):
        for child in self.children:
            child.terminate()
        subprocess.run(["fusermount3", "-u", "-z", "-q", self.mnt], check=False, stderr=subprocess.DEVNULL)
        for child in self.children:
            with child:
                child.kill()


class Remote(RemoteMount, revive.Revive):
    test_no_other_log_is_served_in_place_of_a_moved_one = test_refusals = None
    test_auto_goes_on_where_it_cannot_revive = None
    # A plain consuming read asks the server after each revival, and fails if the next kill comes before the answer.
    consumer = ["sh", "-c", "exec head -n1 0<>mnt/.work/t 2>/dev/null"]

    def crash_without_server(self):
        pid, before = self.daemon(), self.messages.read_text().count("waiting for a node before")
        self.server.stop()
        self.addCleanup(lambda: self.server.is_running() or self.server.start())  # a close needs it
        os.kill(pid, signal.SIGKILL)
        self.await_message("waiting for a node before", before + 1)

    def writer(self, fd, text):
        script = f"import os, signal; signal.signal(signal.SIGINT, lambda *_: None); print(); os.write({fd}, {text!r})"
        child = self.spawn(sys.executable, "-uc", script, stdout=subprocess.PIPE, stderr=subprocess.PIPE, pass_fds=[fd])
        child.stdout.readline()
        return self.await_block(child)

    def test_a_late_append_of_the_dead_daemon_is_not_applied(self):
        relay = Relay(self.server.port)
        self.addCleanup(relay.listener.close)
        self.url = f"walrus://127.0.0.1:{relay.port}"
        self.start()
        fd, pid = self.open("t", APPEND), self.daemon()
        os.write(fd, b"first\n")
        relay.hold()
        killer = threading.Thread(target=lambda: (wait_until(lambda: relay.held > 30000, "the append is sent"),
                                                  os.kill(pid, signal.SIGKILL)))
        killer.start()
        self.fails(errno.EIO, os.write, fd, b"x" * 30000 + b"\n")
        killer.join()
        os.write(fd, b"second\n")
        relay.release()
        os.write(fd, b"third\n")
        self.assertEqual((self.mnt / "t").read_text()[:100], "first\nsecond\nthird\n")

    def test_equal_last_lines_are_not_taken_for_each_other(self):
        """An exit releases its files in another order than it closes them. The first append is lost with the daemon."""
        relay = Relay(self.server.port)
        self.addCleanup(relay.listener.close)
        self.url = f"walrus://127.0.0.1:{relay.port}"
        self.start()
        pid, line = self.daemon(), "x" * 30000
        relay.hold()
        subprocess.run(["bash", "-c", 'for _ in 1 2 3; do exec {file}>>t; printf %s "$0" >&$file; done', line],
                       cwd=self.mnt, check=True)
        wait_until(lambda: relay.held > len(line), "an append is sent")
        os.kill(pid, signal.SIGKILL)
        wait_until(lambda: not is_running(pid), "the daemon dies")
        self.assertEqual([len(entry) for entry in (self.mnt / "t").read_text().split()], [len(line)] * 3)
        relay.release()

    def test_an_equal_line_of_another_writer_is_not_taken_for_a_last_line(self):
        relay = Relay(self.server.port)
        self.addCleanup(relay.listener.close)
        self.url = f"walrus://127.0.0.1:{relay.port}"
        self.start()
        pid, line = self.daemon(), "x" * 30000
        relay.hold()
        subprocess.run(["bash", "-c", 'printf %s "$0" >>t', line], cwd=self.mnt, check=True)
        wait_until(lambda: relay.held > len(line), "the append is sent")
        self.server.walrus("produce", "t", input=line + "\n")
        os.kill(pid, signal.SIGKILL)
        wait_until(lambda: not is_running(pid), "the daemon dies")
        self.assertEqual([len(entry) for entry in (self.mnt / "t").read_text().split()], [len(line)] * 2)
        relay.release()

    def test_losing_the_node_during_a_revival_is_no_crash(self):
        relay = Relay(self.server.port)
        self.addCleanup(relay.listener.close)
        self.url = f"walrus://127.0.0.1:{relay.port}"
        self.start("revive_limit=1,remote_timeout=2s")
        name = "/".join(["n" * 200] * 4)
        os.makedirs((self.mnt / name).parent)
        fd = self.open(name, APPEND | os.O_CREAT)
        relay.refused_bytes = 800  # only a request that names the topic is so long
        self.kill()
        self.await_message("the new daemon failed")
        relay.refused_bytes = None
        self.await_message("has revived")
        os.write(fd, b"goes on\n")

    def test_only_the_last_close_after_the_crash_ends_the_line(self):
        self.start()
        with open(self.mnt / "t", "ab", buffering=0) as file:
            file.write(b"unfinished")
            self.crash()
            os.close(os.dup(file.fileno()))
            self.assertEqual((self.mnt / "t").read_text(), "")
        self.assertEqual((self.mnt / "t").read_text(), "unfinished\n")

    def test_callers_wait_for_a_node_and_signals_end_their_wait(self):
        self.start("revive_limit=1")
        patient, impatient = self.open("t", APPEND), self.open("t", APPEND)
        os.write(patient, b"wh")
        os.write(impatient, b"cut ")
        follower, doomed = self.blocked("head", "-n1", "mnt/.follow/t"), self.blocked("cat", "mnt/.follow/t")
        self.crash_without_server()
        doomed.kill()
        self.assertEqual(doomed.wait(90), -signal.SIGKILL)
        interrupted = self.writer(impatient, b"in the middle ")
        interrupted.send_signal(signal.SIGINT)
        while b"TimeoutError" not in (line := interrupted.stderr.readline()):
            self.assertTrue(line)
        waiting = self.writer(patient, b"ole\n")
        self.server.start()
        self.assertEqual((waiting.wait(90), interrupted.wait(90)), (0, 1))
        os.write(impatient, b"of the line\nnext\n")
        self.assertEqual(follower.stdout.readline(), b"whole\n")
        self.assertEqual((self.mnt / "t").read_text(), "whole\nnext\n")

    def test_the_mount_point_answers_while_the_new_daemon_waits(self):
        self.start()
        self.mnt.chmod(0o751)
        self.crash_without_server()
        shown = subprocess.run(["timeout", "60", "stat", "--cached=never", "-c", "%F %a", self.mnt],
                               stdout=subprocess.PIPE, check=False)
        self.assertEqual(shown.stdout, b"directory 751\n")

    def test_timeouts_do_not_add_up_while_the_new_daemon_waits(self):
        self.start("remote_timeout=1s")
        self.mnt.stat()
        self.crash_without_server()
        script = """import concurrent.futures as futures
calls = [futures.ThreadPoolExecutor().submit(open, f"mnt/new-{number}", "a") for number in range(100)]
assert all(isinstance(call.exception(), TimeoutError) for call in calls)"""
        self.assertEqual(self.spawn(sys.executable, "-c", script).wait(90), 0)

    def test_a_timeout_takes_no_working_directory_away_while_the_new_daemon_waits(self):
        self.start("remote_timeout=1s")
        (self.mnt / "shop/late").mkdir(parents=True)
        (self.mnt / ".work/@g").mkdir()
        paths = [self.mnt / name for name in ("shop", "shop/late", ".work", ".work/@g", ".work/@g/shop")]
        directories = [os.open(path, os.O_PATH) for path in paths]
        for each in directories:
            self.addCleanup(os.close, each)
        self.mnt.stat()  # or each path fails at the mount point
        self.crash_without_server()
        for path in reversed(paths):
            self.fails(errno.ETIMEDOUT, os.stat, path)
        # Not every kernel drops a name after a failed lookup. These calls show that the lookups succeed.
        for name in "shop", ".work":
            os.close(os.open(self.mnt / name, os.O_PATH))
        self.fails(errno.ETIMEDOUT, os.open, self.mnt / "missing", os.O_PATH)
        self.assertEqual([os.readlink(f"/proc/self/fd/{each}") for each in directories], list(map(str, paths)))
        self.end_outage()
        self.assertEqual(os.listdir(f"/proc/self/fd/{directories[0]}"), ["late"])

    def test_remote_timeout_holds_while_the_new_daemon_waits(self):
        self.start("remote_timeout=1s")
        fd, batch = self.open("t", APPEND), self.open(".batch", os.O_WRONLY)
        follower = self.blocked("head", "-n1", "mnt/.follow/t")
        self.crash_without_server()
        self.fails(errno.ETIMEDOUT, os.write, fd, b"again\n")
        self.fails(errno.ETIMEDOUT, os.write, batch, b"t\tfirst half\n")
        revive_campaign.Campaign.kill_daemons(self, self.keeper.pid)
        self.fails(errno.ETIMEDOUT, os.statvfs, self.mnt)
        self.server.start()
        self.await_message("has revived")
        self.fails(errno.EIO, os.write, batch, b"t\tsecond half\nCOMMIT\n")
        os.write(fd, b"again\n")
        self.assertEqual(follower.stdout.readline(), b"again\n")
        self.assertEqual((self.mnt / "t").read_text(), "again\n")

    def test_a_close_that_times_out_while_the_new_daemon_waits_drops_its_line(self):
        self.start("remote_timeout=1s")
        script = r"import os; os.write(1, b'kept'); os.write(2, b'\n'); os.read(0, 1)"
        with open(self.mnt / "t", "ab", buffering=0) as file, open(self.mnt / "u", "ab", buffering=0) as shared:
            file.write(b"failed")
            holder = self.spawn("sleep", "600", stdout=file)  # makes the last close
            exiting = self.spawn(sys.executable, "-c", script, stdin=subprocess.PIPE, stdout=shared,
                                 stderr=subprocess.PIPE)
            exiting.stderr.readline()
            self.crash_without_server()
            exiting.stdin.close()
            self.fails(errno.ETIMEDOUT, file.close)
            exiting.wait(90)
            for _ in range(100):  # one of them gets the lock owner of that process, and each closes the files
                self.spawn("sleep", "600")
            self.server.start()
            self.await_message("has revived")
            with open(self.mnt / "t", "ab") as other:
                other.write(b"later\n")
        holder.terminate()
        holder.wait(90)
        self.await_message("t: dropped an unfinished last line of 6 bytes, whose close had failed")
        # Nobody hears of the failed close of a process that exits, so its line stays.
        wait_until(lambda: (self.mnt / "u").read_text() == "kept\n", "the last close appends the line")
        self.assertEqual((self.mnt / "t").read_text(), "later\n")

    def test_the_writers_latest_close_decides_about_its_line(self):
        self.start("remote_timeout=1s")
        with open(self.mnt / "t", "ab", buffering=0) as once, open(self.mnt / "t", "ab", buffering=0) as twice:
            once.write(b"failed")
            twice.write(b"closed again")
            self.crash_without_server()
            self.fails(errno.ETIMEDOUT, once.close)
            self.fails(errno.ETIMEDOUT, os.close, os.dup(twice.fileno()))
            self.end_outage()
            self.await_message("t: dropped an unfinished last line of 6 bytes, whose close had failed")
        self.assertEqual((self.mnt / "t").read_text(), "closed again\n")

    def share_file(self, text="b'left'"):
        """Returns a file and a process that has written to it. That process runs one line of input and exits."""
        self.start("remote_timeout=3s,close_waits")
        shared = self.open("t", APPEND)
        script = f"import os; os.write({shared}, {text}); print(flush=True); exec(input())"
        writer = self.spawn(sys.executable, "-c", script, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                            stderr=subprocess.STDOUT, pass_fds=[shared])
        writer.stdout.readline()
        return shared, writer

    def leave_line(self, begin_outage, **options):
        """Returns a file in which a process has left a line. That process exits after begin_outage()."""
        shared, writer = self.share_file(**options)
        begin_outage()
        writer.communicate(b"\n", 90)
        return shared

    def end_outage(self):
        self.server.start()
        wait_until(lambda: self.spawn("mkdir", "-p", "mnt/d", stderr=subprocess.DEVNULL).wait() == 0, "the mount works")

    def refuse_after_a_left_line(self):
        shared = self.leave_line(self.server.stop)
        self.fails(errno.ETIMEDOUT, os.write, shared, b"refused ")
        self.end_outage()
        return shared

    def test_a_line_that_is_left_while_the_new_daemon_waits_is_continued(self):
        shared = self.leave_line(self.crash_without_server)
        self.end_outage()
        os.write(shared, b" over\n")
        self.assertEqual((self.mnt / "t").read_text(), "left over\n")

    def test_a_write_that_fails_while_the_new_daemon_waits_drops_only_the_line_that_it_continues(self):
        shared, writer = self.share_file(r"b'whole\nleft'")
        other = self.open("t", APPEND)
        os.write(other, b"oth")
        self.crash_without_server()
        writer.communicate(b"\n", 90)
        self.fails(errno.ETIMEDOUT, os.write, shared, b"refused ")
        self.end_outage()
        os.write(shared, b"line\nnext\n")
        os.write(other, b"er\n")
        self.assertEqual((self.mnt / "t").read_text(), "whole\nnext\nother\n")

    def test_an_earlier_writer_does_not_end_a_line_that_is_refused_while_the_new_daemon_waits(self):
        shared, writer = self.share_file(r"b'whole\n'")
        self.crash_without_server()
        self.fails(errno.ETIMEDOUT, os.write, shared, b"refused ")
        writer.communicate(b"\n", 90)
        self.end_outage()
        os.write(shared, b"line\nnext\n")
        self.assertEqual((self.mnt / "t").read_text(), "whole\nnext\n")

    def test_a_refused_line_ends_with_its_writer_while_the_new_daemon_waits(self):
        shared, _ = self.share_file(r"b'whole\n'")
        self.crash_without_server()
        self.assertEqual(self.spawn("printf", "refused", stdout=shared, stderr=subprocess.DEVNULL).wait(90), 1)
        self.end_outage()
        os.write(shared, b"next\n")
        self.assertEqual((self.mnt / "t").read_text(), "whole\nnext\n")

    def test_a_repeated_write_does_not_continue_the_refused_line_of_a_dead_writer(self):
        shared, writer = self.share_file()
        self.server.stop()
        writer.stdin.write(b"import atexit; atexit.register(input, 'ended\\n'); os.write(%d, b'!\\nmore')\n" % shared)
        writer.stdin.flush()
        self.assertIn(b"TimeoutError", b"".join(itertools.takewhile(b"ended\n".__ne__, writer.stdout)))
        self.end_outage()
        self.crash_without_server()
        writer.communicate(b"\n", 90)
        self.fails(errno.ETIMEDOUT, os.write, shared, b"again\n")
        self.end_outage()
        os.write(shared, b"again\n")
        self.assertEqual((self.mnt / "t").read_text(), "again\n")

    def test_the_next_writer_is_told_that_it_continues_a_dead_writers_lost_line(self):
        shared = self.leave_line(self.crash_without_server, text="b'x' * 300_000")
        self.end_outage()
        self.fails(errno.EIO, os.write, shared, b"end\n")
        os.write(shared, b"end\nnext\n")
        self.assertEqual((self.mnt / "t").read_text(), "next\n")

    def test_a_close_that_fails_while_the_new_daemon_waits_does_not_end_a_refused_line(self):
        shared = self.refuse_after_a_left_line()
        self.crash_without_server()
        self.fails(errno.ETIMEDOUT, os.close, os.dup(shared))
        self.end_outage()
        os.write(shared, b"line\nnext\n")
        self.assertEqual((self.mnt / "t").read_text(), "next\n")

    def test_a_refused_line_stays_refused_in_a_new_daemon(self):
        shared = self.refuse_after_a_left_line()
        self.restart()
        self.crash()
        os.write(shared, b"line\nnext\n")
        self.assertEqual((self.mnt / "t").read_text(), "next\n")

    def test_a_repeat_continues_a_refused_line_in_a_new_daemon(self):
        shared = self.refuse_after_a_left_line()
        self.restart()
        self.crash()
        os.write(shared, b"refused line\nnext\n")
        self.assertEqual((self.mnt / "t").read_text(), "leftrefused line\nnext\n")

    def test_the_close_of_a_copy_does_not_end_a_refused_line_for_a_new_daemon(self):
        shared = self.refuse_after_a_left_line()
        os.close(os.dup(shared))
        self.crash()
        os.write(shared, b"line\nnext\n")
        self.assertEqual((self.mnt / "t").read_text(), "next\n")

    def test_each_way_to_end_the_mount_works_while_no_node_answers(self):
        for command in [None, [WALRUS, "umount", "--force", self.mnt], ["fusermount3", "-u", self.mnt]]:
            with self.subTest(command):
                self.start()
                self.crash_without_server()
                if command:
                    subprocess.run(command, check=True, stderr=subprocess.DEVNULL)
                else:
                    self.keeper.terminate()
                self.assertEqual(self.keeper.wait(90), 0)
                self.assertFalse(self.is_mounted())
                self.server.start()

    def test_a_new_credential_is_used_and_a_revoked_one_ends_the_mount(self):
        self.start("revive_limit=1")
        self.write_credential("second")
        self.crash()
        pid = self.daemon()
        self.assertEqual(self.walrus("-D", "data", "credential", "revoke", "second").returncode, 0)
        os.kill(pid, signal.SIGKILL)
        self.assertEqual(self.keeper.wait(90), 70)
        self.assertIn("the new daemon failed: the credential 'second' was revoked", self.messages.read_text())

    def replace_log(self, name):
        """Returns the directory that the server had."""
        self.server.stop()
        before, self.server.data = self.server.data, self.work / name
        self.server.start()
        return before

    def test_a_revived_daemon_waits_for_its_own_log(self):
        self.start()
        fd, pid = self.open("t", APPEND), self.daemon()
        own = self.replace_log("foreign")
        os.kill(pid, signal.SIGKILL)
        self.await_message("before the mount goes on: this address now serves another log")
        self.replace_log(own)
        os.write(fd, b"own\n")
        self.assertEqual(self.server.attempt("cat", "t").stdout, "own\n")

    def test_a_restart_does_not_go_over_to_another_log(self):
        foreign = self.prepare("foreign").start()
        foreign.stop()
        self.url = f"walrus://127.0.0.1:{foreign.port},127.0.0.1:{self.server.port}"
        self.start("revive=no,transport=plain")
        foreign.start()
        self.restart()
        (self.mnt / "u").write_text("own\n")
        self.assertEqual(self.server.attempt("cat", "u").stdout, "own\n")

    def start_on_cluster(self):
        nodes = remote_rig.start_cluster([self.prepare(f"node{number}", number) for number in (1, 2, 3)])
        self.url = f"walrus://127.0.0.1:{nodes[0].port}"
        self.start()
        return nodes

    def test_jobs_go_back_on_every_shard(self):
        done = self.start_on_cluster()[0].attempt("cluster", "shards", "3")
        self.assertEqual(done.returncode, 0, done.stderr)
        for number in range(6):
            (self.mnt / str(number)).write_text("job\n")
        files = [self.open(f".work/{number}", os.O_RDWR) for number in range(6)]
        self.assertEqual([os.read(fd, 100) for fd in files], [b"job\n"] * 6)
        self.crash()
        for fd in files:
            self.fails(errno.ERANGE, os.write, fd, b"ack\n")
            self.assertEqual(os.read(fd, 100), b"job\n")

    def test_the_new_daemon_knows_the_other_nodes(self):
        nodes = self.start_on_cluster()
        (self.mnt / "jobs").write_text("job\n")
        fd = self.open(".work/jobs", os.O_RDWR)
        self.assertEqual(os.read(fd, 100), b"job\n")
        nodes[0].kill()
        self.crash()
        self.fails(errno.ERANGE, os.write, fd, b"ack\n")
        self.assertEqual(os.read(fd, 100), b"job\n")

    def test_a_restart_keeps_lines_batches_and_jobs(self):
        self.start("revive=no,transport=plain")
        (self.mnt / "jobs").write_text("first\nsecond\n")
        line, batch, job = self.open("t", APPEND), self.open(".batch", os.O_WRONLY), self.open(".work/jobs", os.O_RDWR)
        follower = self.blocked("head", "-n1", "mnt/.follow/t")
        os.write(line, b"x" * 100000)
        os.write(batch, b"t\tstaged\n")
        self.assertEqual(os.read(job, 100), b"first\n")
        self.restart()
        for fd, text in (batch, b"COMMIT\n"), (line, b"\n"), (job, b"ack\n"):
            os.write(fd, text)
        self.assertEqual([os.read(job, 100), follower.stdout.readline()], [b"second\n", b"staged\n"])
        self.assertEqual((self.mnt / "t").read_text(), "staged\n" + "x" * 100000 + "\n")

    def restart_fails(self):
        done = self.walrus("restart", "mnt")
        self.assertEqual(done.returncode, 69, done.stderr)
        return done.stderr

    def test_the_old_daemon_goes_on_after_a_failed_restart(self):
        self.start()
        (self.mnt / "jobs").write_text("first\n")
        job, pid = self.open(".work/jobs", os.O_RDWR), self.daemon()
        self.assertEqual(os.read(job, 100), b"first\n")
        self.write_credential("revoked")
        self.walrus("-D", "data", "credential", "revoke", "revoked")
        self.assertIn("was revoked (the old daemon is still serving)", self.restart_fails())
        os.write(job, b"ack\n")
        self.assertEqual(self.ask_daemon(b"restart.status\0")[1], pid)

    def test_a_restart_is_refused_without_a_node_and_so_are_malformed_requests(self):
        self.start()
        self.assertIn("malformed", self.ask_daemon(b"restart")[2])
        self.assertIn("does not know", self.ask_daemon(b"backup.begin\0")[2])
        self.server.stop()
        self.await_message("lost 127.0.0.1")
        self.assertIn("cannot reach any node", self.restart_fails())

    def test_another_user_may_not_restart(self):
        if os.geteuid() != 0:
            self.skipTest("needs root")
        self.start("allow_other")
        self.work.chmod(0o755)
        os.seteuid(65534)
        try:
            answer = self.ask_daemon(b"restart\0")
        finally:
            os.seteuid(0)
        self.assertIn("only root and the user of the daemon", answer[2])

    def test_a_file_whose_topic_is_now_forbidden_fails_alone(self):
        made = self.walrus("credential", "create", "user", "--cluster-key", "key", "--rights", "read,write,admin",
                           "--uid", str(os.geteuid() or 1000))
        self.start()
        self.mnt.chmod(0o777)
        (self.work / "credential").write_text(made.stdout)
        forbidden, allowed = self.open(".work/t", os.O_RDWR), self.open("u", APPEND | os.O_CREAT)
        (self.mnt / "t").chmod(0)
        (self.mnt / "u").chmod(0o666)
        self.crash()
        self.fails(errno.EIO, os.read, forbidden, 100)
        os.write(allowed, b"goes on\n")

    def test_a_server_refuses_revive_and_restart(self):
        for flags in [], ["--node-id=1", f"--raft-port={reserve_port()}"]:
            serve = ["serve", "-D", f"other{len(flags)}", "--port=0", "--mount", "mnt", *flags, "-o"]
            done = self.walrus(*serve, "config=none,revive")
            self.assertEqual(done.returncode, 64, done.stderr)
            self.assertIn("cannot take its connections over", done.stderr)
            server = self.spawn(WALRUS, *serve, "config=none,revive=auto", stderr=subprocess.PIPE)
            while b"serving" not in (line := server.stderr.readline()):
                self.assertTrue(line)
                self.assertNotIn(b"revive", line)  # auto is the default, so it needs no remark
            self.assertIn("cannot be handed over", self.restart_fails())
            server.terminate()
            self.assertEqual(server.wait(90), 0)


class RemoteCampaign(RemoteMount, revive_campaign.Campaign):
    pass


if __name__ == "__main__":
    run_mount_tests()
