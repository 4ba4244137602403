#!/usr/bin/env python3
"""Every kind of call on a remote mount whose server is dead, stopped or unreachable.

No test measures a time. A call answers "at once" if it ends while the server is away and the mount has no timeout.
"""
import contextlib
import ctypes
import errno
import json
import os
import pathlib
import re
import select
import signal
import socket
import subprocess
import threading
import time
import types
import unittest.mock
import urllib.error
import urllib.request

from sharded import await_status, convert, holders, name_on_each_shard
from support.checks import PATIENCE_SECONDS, wait_until
from support.programs import WALRUS, run, run_tests
from support.remote_mount import RemoteMount, credential, url_of
from test_remote import APPEND, Case, Served

CREATE = APPEND | os.O_CREAT
FAILOVER_SECONDS = 4


class Call:
    """A call in a process of its own. It may return False for a wrong result."""

    def __init__(self, case, function, *arguments):
        self.status = None
        self.pid = os.fork()
        if self.pid == 0:
            code = 255
            try:
                signal.signal(signal.SIGTERM, signal.SIG_DFL)
                code = 254 if function(*arguments) is False else 0
            except OSError as error:
                code = error.errno
            finally:
                os._exit(code)
        case.cluster.callback(self.send, signal.SIGKILL)

    def has_ended(self):
        if self.status is None and (ended := os.waitpid(self.pid, os.WNOHANG))[0]:
            self.status = os.waitstatus_to_exitcode(ended[1])
        return self.status is not None

    def send(self, number):
        if not self.has_ended():
            os.kill(self.pid, number)

    def await_block(self, count=8):
        """Returns once the call has waited long enough for the daemon to notice."""
        def is_blocked():
            text = pathlib.Path(f"/proc/{self.pid}/status").read_text()
            looks.append([line for line in text.splitlines() if line.startswith(("State", "voluntary"))])
            return self.has_ended() or ("running" not in looks[-1][0] and looks[-count:] == count * looks[-1:])
        looks = []
        wait_until(is_blocked, "the call waits")
        return self

    def outcome(self, what="the call"):
        wait_until(self.has_ended, f"{what} ends")
        if self.status < 0:
            return signal.Signals(-self.status).name
        return {0: "ok", 254: "a wrong result", **errno.errorcode}.get(self.status, "an exception")


class OnceTrue:
    """For Proxy.loses_replies: asks a function whenever a reply comes."""

    def __init__(self, function):
        self.function = function

    def __bool__(self):
        return self.function()


def create(path):
    os.close(os.open(path, CREATE))


def create_once(path):
    """os.open() would hide an EINTR."""
    if ctypes.CDLL(None, use_errno=True).open(bytes(path), CREATE | os.O_EXCL, 0o644) < 0:
        raise OSError(ctypes.get_errno(), "open")


def despite_timeouts(function, *arguments):
    """On a slow machine, a short remote_timeout also ends the calls that prepare a test."""
    def attempt():
        with contextlib.suppress(TimeoutError):
            return [function(*arguments)]
        return None
    return wait_until(attempt, "the server answers in time")[0]


def close_within_a_line(descriptor):
    os.write(descriptor, b"ha")
    os.close(os.dup(descriptor))
    os.write(descriptor, b"lf\n")


def poll_finds_data(descriptor):
    waiting = select.poll()
    waiting.register(descriptor, select.POLLIN)
    return bool(waiting.poll()) and os.read(descriptor, 100) == b"1\n"


def calls_that_need_a_node(case, mount, prefix):
    """Creates topics and opens files. Returns calls that all succeed together while the server is there."""
    def topic(name):
        (case.server.mount / f"{prefix}-{name}").write_text("1\n2\n")
        return mount / f"{prefix}-{name}"

    def view(name, directory):
        return mount / directory / topic(name).name

    def on_path(path, function):
        return lambda: function(path)

    def on_file(path, flags, function):
        return on_path(case.open(path, flags), function)

    def on_own_file(path, flags, function):
        """Before Linux 6.16, a shared descriptor would hide a close of a topic, and block one of .batch."""
        if closes_late:
            return lambda: function(os.open(path, flags))
        return on_file(path, flags, function)

    def reads(wanted):
        return lambda descriptor: os.read(descriptor, 100) == wanted

    def writes(text):
        return lambda descriptor: os.write(descriptor, text)

    def take_job():
        worker = case.open(view(f"ack-{time.monotonic_ns()}", ".work"), os.O_RDWR)
        os.read(worker, 100)
        return worker

    closes_late = "\nclose_waits=no\n" in (mount / ".walrus" / "options").read_text()
    folder = mount / f"{prefix}-folder"
    (case.server.mount / folder.name / "empty").mkdir(parents=True)
    job = despite_timeouts(take_job)
    return {
        "stat": on_path(topic("stat"), lambda path: path.stat().st_size == 4),
        "cat": on_path(topic("cat"), lambda path: path.read_text() == "1\n2\n"),
        "create": on_path(mount / f"{prefix}-new", create),
        "unlink": on_path(topic("unlink"), os.unlink),
        "chmod": on_path(topic("chmod"), lambda path: path.chmod(0o600)),
        "getxattr": on_path(topic("getxattr"), lambda path: bool(os.listxattr(path))),
        "mkdir": on_path(folder / "new", os.mkdir),
        "rmdir": on_path(folder / "empty", os.rmdir),
        "list the root": on_path(mount, lambda path: folder.name in os.listdir(path)),
        "list a view": on_path(mount / ".consume", lambda path: folder.name in os.listdir(path)),
        "readdir": on_file(mount, os.O_RDONLY, lambda descriptor: folder.name in os.listdir(descriptor)),
        "stats.json": on_path(mount / ".walrus" / "stats.json", lambda path: "topics" in path.read_text()),
        "fstat": on_file(topic("fstat"), os.O_RDONLY, lambda descriptor: os.fstat(descriptor).st_size == 4),
        "lseek": on_file(topic("lseek"), os.O_RDONLY, lambda descriptor: os.lseek(descriptor, 0, os.SEEK_END) == 4),
        "read": on_file(topic("read"), os.O_RDONLY, reads(b"1\n2\n")),
        "read at the end": on_file(topic("end"), os.O_RDONLY, lambda descriptor: os.pread(descriptor, 9, 4) == b""),
        "write": on_file(topic("write"), APPEND, writes(b"3\n")),
        "fsync": on_file(topic("fsync"), APPEND, os.fsync),
        "close": on_own_file(topic("close"), APPEND, close_within_a_line),
        "batch": on_own_file(mount / ".batch", os.O_WRONLY, writes(f"{topic('batch').name}\t3\nCOMMIT\n".encode())),
        "read without blocking": on_file(topic("nonblock"), os.O_RDONLY | os.O_NONBLOCK, reads(b"1\n2\n")),
        "drain": on_file(view("drain", ".drain"), os.O_RDONLY, reads(b"1\n")),
        "consume": on_file(view("consume", ".consume"), os.O_RDONLY, reads(b"1\n")),
        "poll": on_file(view("poll", ".consume"), os.O_RDONLY, poll_finds_data),
        "take": on_file(view("take", ".work"), os.O_RDWR, reads(b"1\n")),
        "ack": on_path(job, writes(b"ack\n")),
        "peek": on_file(view("peek", ".peek"), os.O_RDONLY, reads(b"1\n2\n")),
        "records": on_file(view("records", ".records"), os.O_RDONLY, lambda descriptor: bool(os.read(descriptor, 99))),
        "figures": on_file(view("figures", ".stat"), os.O_RDONLY, lambda descriptor: bool(os.read(descriptor, 99))),
        "cursor": on_file(view("cursor", ".cursor"), os.O_RDWR, writes(b"1\n")),
        "config": on_file(view("config", ".config"), os.O_RDWR, writes(b"retention=all\n")),
    }


class Outage(Served):
    server_flags = "--claim-timeout", "1h"  # no session expires, however long an outage takes

    def open(self, path, flags):
        return despite_timeouts(super().open, path, flags)

    def mount(self, name, *options):
        return RemoteMount(self.cluster, self.url, *options, name=name)

    def start_all(self, calls):
        return {name: Call(self, function) for name, function in calls.items()}

    def assert_outcomes(self, started, wanted):
        outcomes = {name: call.outcome(name) for name, call in started.items()}
        self.assertEqual({name: outcome for name, outcome in outcomes.items() if outcome != wanted}, {})

    def assert_ends(self, wanted, function, *arguments):
        self.assertEqual(Call(self, function, *arguments).outcome(), wanted)

    def assert_signal_ends(self, call):
        call.await_block().send(signal.SIGTERM)
        self.assertEqual(call.outcome(), "SIGTERM")


class EveryCall:
    """A subclass says how the server goes away and comes back."""

    def watched_mount(self):
        """A mount with a metrics port and a service manager."""
        self.http_port = self.cluster.reserve_port()
        self.manager = self.cluster.enter_context(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        self.manager.bind(str(self.cluster.root / "notify"))
        self.manager.settimeout(PATIENCE_SECONDS)
        with unittest.mock.patch.dict(os.environ, NOTIFY_SOCKET=self.manager.getsockname()):
            return self.mount("watched", f"metrics=127.0.0.1:{self.http_port}", "transport=plain")

    def await_status(self, text):
        while f"STATUS={text}" not in self.manager.recv(1000).decode():
            pass

    def http(self, path):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with opener.open(f"http://127.0.0.1:{self.http_port}{path}", timeout=PATIENCE_SECONDS) as reply:
                return reply.status, reply.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()

    def check_answers_without_a_node(self, remote, before):
        about = remote.mount / ".walrus"
        self.assert_outcomes(self.start_all({
            "stat": lambda: remote.mount.stat().st_mode == before.st_mode,
            "df": lambda: os.statvfs(remote.mount).f_blocks > 0,
            "list .walrus": lambda: "errors" in os.listdir(about),
            "errors": (about / "errors").read_text,
            "options": lambda: "\nsync=" in (about / "options").read_text(),
            "metrics": (about / "metrics").read_text}), "ok")
        for text in (about / "metrics").read_text(), self.http("/metrics")[1]:
            self.assertIn("\nwalrus_remote_connected 0\n", text)
            self.assertNotIn("walrus_topics", text)
        status, text = self.http("/healthz")
        self.assertEqual((status, "cannot reach any node" in text), (503, True))

    def check_restart_is_refused(self, remote):
        done = subprocess.run([WALRUS, "restart", "--timeout", "1d", remote.mount], capture_output=True, text=True,
                              timeout=PATIENCE_SECONDS, check=False)
        self.assertEqual((done.returncode, "cannot reach any node" in done.stderr), (69, True))

    def test_every_call(self):
        watched = self.watched_mount()
        patient, signalled, unmounted, ended = map(self.mount, ("patient", "signalled", "unmounted", "ended"))
        hasty = self.mount("hasty", "remote_timeout=1s")
        calls = [calls_that_need_a_node(self, each.mount, each.mount.name) for each in (patient, signalled, hasty)]
        self.open(ended.mount / ".consume" / "mnt-hasty-cat", os.O_RDONLY)
        watched.mount.chmod(0o751)
        before = watched.mount.stat()
        os.statvfs(watched.mount)  # a slow server may have missed the question at the start
        wait_until(lambda: self.http("/healthz") == (200, "ok\n"), "the mount is healthy")

        self.go_away()
        self.check_restart_is_refused(watched)
        self.check_answers_without_a_node(watched, before)
        waiting, doomed, timed = map(self.start_all, calls)
        self.assert_outcomes(timed, "ETIMEDOUT")
        self.assert_ends("ok", lambda: "no node has answered" in (hasty.mount / ".walrus" / "errors").read_text())
        for call in doomed.values():
            call.send(signal.SIGTERM)
        self.assert_outcomes(doomed, "SIGTERM")
        self.await_status("no node answers since 2")
        self.assertIn("no node answers since 2", watched.messages())
        run(WALRUS, "umount", unmounted.mount)
        self.assertEqual(unmounted.process.wait(PATIENCE_SECONDS), 0)
        ended.stop()
        self.assertEqual([name for name, call in waiting.items() if call.has_ended()], [])

        self.come_back()
        self.assert_outcomes(waiting, "ok")
        self.await_status("serving")
        self.assertIn("a node answers again", watched.messages())
        wait_until(lambda: "\nwalrus_remote_connected 1\n" in self.http("/metrics")[1], "the metrics say so")
        self.assertEqual([(watched.mount / f"mnt-patient-{name}").read_text() for name in ("write", "close", "batch")],
                         ["1\n2\n3\n", "1\n2\nhalf\n", "1\n2\n3\n"])


class Dead(EveryCall, Outage):
    def go_away(self):
        self.server.kill()

    def come_back(self):
        self.server.start()

    def start_all(self, calls):
        """A single server gives its jobs back when it restarts."""
        return super().start_all({name: call for name, call in calls.items() if name != "ack"})


class Stopped(EveryCall, Outage):
    def go_away(self):
        self.server.freeze()

    def come_back(self):
        self.server.process.send_signal(signal.SIGCONT)


class Unreachable(EveryCall, Outage):
    """Replies vanish, and so do attempts to connect: the kernel drops those while a listener's queue is full."""

    def go_away(self):
        listener, self.is_open = self.way.listener, threading.Event()
        self.cluster.callback(self.is_open.set)
        self.way.listener = types.SimpleNamespace(accept=lambda: self.is_open.wait() and listener.accept(),
                                                  shutdown=listener.shutdown, close=listener.close)
        self.way.loses_replies = True
        listener.listen(0)
        with contextlib.suppress(TimeoutError):
            while True:
                self.cluster.enter_context(socket.create_connection(("127.0.0.1", self.way.port), timeout=0.2))
        self.listener = listener

    def come_back(self):
        self.way.cut()
        self.listener.listen(64)
        self.is_open.set()


class Behind(Outage):
    """Calls that need a lock which another call holds, or what the mount remembers."""

    def lose_server(self, remote):
        """Afterwards the kernel has no attributes of the mount point cached."""
        self.server.kill()
        wait_until(lambda: "no node answers" in remote.messages(), "the mount notices")
        run("stat", "--cached=never", remote.mount)

    def test_timeouts_do_not_add_up(self):
        def in_threads(function):
            def fail(number):
                try:
                    function(number)
                except TimeoutError:
                    failed.append(number)
            failed = []
            threads = [threading.Thread(target=fail, args=[number]) for number in range(count)]
            for step in threading.Thread.start, threading.Thread.join:
                for thread in threads:
                    step(thread)
            return len(failed) == count

        count = PATIENCE_SECONDS + 10  # one after the other they would take too long
        remote = self.mount("remote", "remote_timeout=1s")
        (self.server.mount / "t").write_text("1\n")
        writer, reader, other = (self.open(remote.mount / "t", flags) for flags in (APPEND, os.O_RDONLY, os.O_RDONLY))
        takers = {view: [self.open(remote.mount / view / "t", os.O_RDONLY) for _ in range(count)]
                  for view in (".drain", ".consume")}
        self.server.kill()
        self.assert_outcomes(self.start_all({
            "creations": lambda: in_threads(lambda number: create(remote.mount / f"new-{number}")),
            "writes": lambda: in_threads(lambda _: os.write(writer, b"x\n")),
            "reads": lambda: in_threads(lambda _: os.read(reader, 1)),
            "reads at an offset": lambda: in_threads(lambda _: os.pread(other, 1, 0)),
            "drains": lambda: in_threads(lambda number: os.read(takers[".drain"][number], 9)),
            "parked reads": lambda: in_threads(lambda number: os.read(takers[".consume"][number], 9))}), "ok")

    def test_a_signal_ends_a_call_behind_another(self):
        remote = self.mount("remote")
        (remote.mount / "t").write_text("1\n2\n")
        reader, figures = (self.open(remote.mount / path, os.O_RDONLY) for path in ("t", ".stat/t"))
        drains = [self.open(remote.mount / ".drain" / "t", os.O_RDONLY) for _ in range(2)]
        worker = self.open(remote.mount / ".consume" / "t", os.O_RDWR | os.O_NONBLOCK)
        self.lose_server(remote)
        first = self.start_all({"read": lambda: os.pread(reader, 9, 0) == b"1\n2\n",
                                "figures": lambda: os.pread(figures, 9, 0),
                                "drain": lambda: os.read(drains[0], 9) == b"1\n",
                                "create": lambda: create(remote.mount / "first")})
        for call in first.values():
            call.await_block()
        for call in [Call(self, os.pread, reader, 9, 0), Call(self, os.pread, figures, 9, 0),
                     Call(self, os.read, drains[1], 9), Call(self, os.read, worker, 9),
                     Call(self, create, remote.mount / "second"), Call(self, os.stat, remote.mount / "third")]:
            self.assert_signal_ends(call)
        self.server.start()
        self.assert_outcomes(first, "ok")
        self.assertEqual(sorted(os.listdir(remote.mount)), ["first", "t"])

    def test_errors_can_be_read_behind_creations(self):
        remote = self.mount("remote")
        (remote.mount / "old").write_text("1\n")
        self.lose_server(remote)
        calls = {name: Call(self, create, remote.mount / name).await_block() for name in ("new", "old", "other")}
        missing = Call(self, os.stat, remote.mount / "missing")
        self.assert_ends("ok", (remote.mount / ".walrus" / "errors").read_text)
        self.assertFalse(any(call.has_ended() for call in [missing, *calls.values()]))
        self.server.start()
        self.assert_outcomes(calls, "ok")
        self.assertEqual(missing.outcome(), "ENOENT")

    def test_a_creation_that_was_sent_is_not_repeated(self):
        remote, created = self.mount("remote"), self.server.mount / "new"
        self.way.loses_replies = OnceTrue(created.exists)
        creation = Call(self, os.open, remote.mount / "new", CREATE | os.O_EXCL)
        wait_until(lambda: created.exists() and "lost" in remote.messages(), "the mount misses the reply")
        blocked = Call(self, os.stat, remote.mount / "missing").await_block(12)
        self.way.cut()
        self.assertEqual([creation.outcome(), blocked.outcome()], ["ok", "ENOENT"])

    def test_a_mkdir_that_blocks_nobody_waits(self):
        remote = self.mount("remote")
        metrics = self.open(remote.mount / ".walrus" / "metrics", os.O_RDONLY)
        self.lose_server(remote)
        making = Call(self, os.mkdir, remote.mount / "new")
        # This thread later sleeps in vfork(). After a stat() of its own, the mount could take it for a blocked caller.
        wait_until(lambda: self.pool.submit(remote.mount.stat).result() and
                   int(re.search(rb"\nwalrus_remote_silent_seconds (\d+)", os.pread(metrics, 9999, 0))[1]) > 4,
                   "the outage is longer than a failover")
        self.server.start()
        self.assertEqual(making.outcome(), "ok")

    def test_a_mkdir_that_blocks_others_fails_without_an_effect(self):
        remote = self.mount("remote")
        self.lose_server(remote)
        making = Call(self, os.mkdir, remote.mount / "new").await_block()
        wait_until(lambda: Call(self, os.stat, remote.mount / ".missing").outcome() == "ENOENT" and making.has_ended(),
                   "the mkdir gives way")
        self.assertEqual(making.outcome(), "ESTALE")
        self.server.start()
        self.assertEqual(os.listdir(remote.mount), [])

    def test_a_timeout_takes_no_working_directory_away(self):
        remote = self.mount("remote", "remote_timeout=1s")
        (self.server.mount / "shop" / "late").mkdir(parents=True)
        paths = [remote.mount / name for name in ("shop", "shop/late", ".work", ".work/shop")]
        directories = [self.open(path, os.O_PATH) for path in paths]
        self.server.kill()
        self.assert_outcomes(self.start_all({path: path.stat for path in paths}), "ETIMEDOUT")
        self.assertEqual([os.readlink(f"/proc/self/fd/{each}") for each in directories], list(map(str, paths)))
        self.server.start()
        self.assertEqual(despite_timeouts(os.listdir, paths[0]), ["late"])
        self.assertEqual(despite_timeouts(paths[0].stat).st_mode, (self.server.mount / "shop").stat().st_mode)

    def test_the_last_mode_is_repeated_and_what_was_read_ahead_is_not(self):
        own, remote = self.server.mount, self.mount("remote")
        (own / "long").write_text("line\n" * 20_000)
        own.chmod(0o711)
        wait_until(lambda: remote.mount.stat().st_mode & 0o777 == 0o711, "the mount has seen the mode")
        reader = self.open(remote.mount / "long", os.O_RDONLY)
        for _ in range(3):
            os.read(reader, 4000)
        self.lose_server(remote)
        self.assertEqual(remote.mount.stat().st_mode & 0o777, 0o711)
        self.assert_signal_ends(Call(self, os.read, reader, 4000))


class Distant(Outage):
    """The server answers, but each round trip takes as long as over a satellite."""

    def test_calls_that_queue_for_the_top_directory_succeed(self):
        remote = self.mount("remote")
        self.way.delay = 0.3
        calls = {f"t{number}": Call(self, create, remote.mount / f"t{number}").await_block(4) for number in range(5)}
        self.assert_outcomes(calls, "ok")

    def check_a_signal_after_the_change(self, function):
        """The change gets its reply, but the question for the new attributes does not. EINTR would deny the change."""
        def with_a_handler(path):
            signal.signal(signal.SIGALRM, lambda *_: None)
            function(path)

        def is_past_the_reply():
            if not seen and (self.server.mount / "new").exists():
                seen.append(time.monotonic())
            return bool(seen) and time.monotonic() > seen[0] + self.way.delay

        remote, seen = self.mount("remote"), []
        self.way.delay, self.way.loses_replies = 0.2, OnceTrue(is_past_the_reply)
        making = Call(self, with_a_handler, remote.mount / "new")
        wait_until(lambda: is_past_the_reply() and "lost" in remote.messages(), "the mount misses a reply")
        making.send(signal.SIGALRM)
        self.assertIn(making.outcome(), ["ETIMEDOUT", "ok"])

    def test_a_signal_after_a_mkdir(self):
        self.check_a_signal_after_the_change(os.mkdir)

    def test_a_signal_after_a_creation(self):
        self.check_a_signal_after_the_change(create_once)

    def test_an_outage_between_two_takes_leaves_the_worker_usable(self):
        """A new setting makes the mount release the job and take it again. The release gets no answer."""
        def attempt():
            name = f"t{time.monotonic_ns()}"
            self.server.walrus("group", "config", "default", "--job-timeout", "2h")
            (own / name).write_text("1\n2\n3\n4\n")
            worker = self.open(remote.mount / ".work" / name, os.O_RDWR)
            os.read(worker, 9)
            os.write(worker, b"ack\n")
            self.server.walrus("group", "config", "default", "--job-timeout", "1h")
            self.way.delay = 0.4
            taking = self.pool.submit(os.read, worker, 9)
            wait_until(lambda: taking.done() or (own / ".peek" / name).read_text()[0] == "3", "the node has the take")
            self.way.loses_replies = True
            taking.exception(PATIENCE_SECONDS)
            self.way.delay = 0
            self.way.cut()
            if not isinstance(taking.exception(), TimeoutError):
                raise TimeoutError("the outage came too late")
            self.assertIn(os.read(worker, 9), [b"2\n", b"3\n"])
            os.write(worker, b"ack\n")

        own, remote = self.server.mount, self.mount("remote", "remote_timeout=2s")
        despite_timeouts(attempt)


class Refused(Outage):
    def test_a_new_key_fails_calls_until_the_old_one_is_back(self):
        remote = self.mount("remote")
        (remote.mount / "t").write_text("1\n")
        writer = self.open(remote.mount / "t", APPEND)
        following = Call(self, os.read, self.open(remote.mount / ".follow" / "t", os.O_RDONLY), 9).await_block()
        self.server.stop()
        early = Call(self, os.stat, remote.mount / "t")
        old_flags, self.cluster.flags = self.cluster.flags, ["--cluster-key", self.cluster.key("new-key")]
        self.server.start()
        self.assertEqual([early.outcome(), following.outcome()], ["EACCES"] * 2)
        self.assert_fails(errno.EACCES, os.write, writer, b"refused\n")
        self.assert_ends("EACCES", os.listdir, remote.mount)
        self.assertIn("different cluster key", (remote.mount / ".walrus" / "errors").read_text())
        self.server.stop()
        wait_until(lambda: "cannot connect" in remote.messages().splitlines()[-1], "calls wait again")
        os.close(os.dup(writer))  # has nothing to send
        self.cluster.flags = old_flags
        self.server.start()
        wait_until(lambda: "a node answers again" in remote.messages(), "the mount is back")
        os.write(writer, b"2\n")
        self.assertEqual((remote.mount / "t").read_text(), "1\n2\n")

    def test_a_new_key_hides_no_change_and_ends_reading_ahead(self):
        own, remote = self.server.mount, self.mount("remote")
        (own / "long").write_text("line\n" * 20_000)
        writer, reader = self.open(remote.mount / "t", CREATE), self.open(remote.mount / "long", os.O_RDONLY)
        os.write(writer, b"1\n")
        for _ in range(3):
            os.read(reader, 4096)
        self.way.loses_replies = OnceTrue(lambda: (own / "t").stat().st_size > 2)
        sent = Call(self, os.write, writer, b"2\n")
        wait_until(lambda: (own / "t").stat().st_size > 2, "the node has the change")
        self.way.loses_replies = True
        self.server.stop()
        self.way.cut()
        self.cluster.flags = ["--cluster-key", self.cluster.key("new-key")]
        self.server.start()
        self.assertEqual(sent.outcome(), "ETIMEDOUT")
        self.assert_fails(errno.EACCES, os.read, reader, 4096)

    def test_one_stranger_among_the_addresses_fails_no_call(self):
        stranger = self.cluster.prepare_single("--cluster-key", self.cluster.key("other-key"))
        stranger.start()
        self.url = url_of(self.way.port, stranger.port, self.cluster.reserve_port())
        remote = self.mount("remote", "remote_timeout=3s")
        self.server.kill()
        self.assert_ends("ETIMEDOUT", create, remote.mount / "t")


class Results(Outage):
    """A worker holds job 1, and has written a result for it."""

    RESULT = b"emit out\tresult\n"

    def take(self, **options):
        own = self.server.mount
        (own / "in").write_text("1\n2\n")
        (own / "in").chmod(0o666)
        (own / "out").touch(0o644)
        self.remote = RemoteMount(self.cluster, self.url, **options)
        self.worker = self.open(self.remote.mount / ".work" / "in", os.O_RDWR)
        self.assertEqual(os.read(self.worker, 100), b"1\n")
        os.write(self.worker, self.RESULT)

    def results(self):
        return (self.server.mount / "out").read_text()

    def expect(self, results, jobs):
        rows = (self.server.mount / ".jobs" / "in").read_text().splitlines()
        self.assertEqual((self.results(), [json.loads(row)["sequence"] + 1 for row in rows]), (results, jobs))

    def check_job_is_lost(self):
        self.assert_fails(errno.ERANGE, os.write, self.worker, b"ack\n")
        self.expect("", [1, 2])
        self.assertEqual(os.read(self.worker, 100), b"1\n")

    def test_a_crash_before_the_ack_stores_nothing(self):
        self.take()
        self.server.kill()
        self.server.start()
        self.check_job_is_lost()
        os.write(self.worker, self.RESULT + b"ack\n")
        self.expect("result\n", [2])

    def test_a_crash_before_the_reply_stores_once(self):
        self.take()
        self.way.loses_replies = OnceTrue(lambda: self.results() != "")
        acking = self.pool.submit(os.write, self.worker, b"ack\n")
        wait_until(self.results, "the result is stored")
        self.way.loses_replies = True
        self.server.kill()
        self.way.cut()
        self.server.start()
        self.assertEqual(acking.result(PATIENCE_SECONDS), 4)
        self.expect("result\n", [2])

    def test_a_client_that_was_cut_off_stores_nothing(self):
        self.server.stop()
        self.server.start("--claim-timeout", "2s")
        self.take()
        self.remote.freeze()
        wait_until(lambda: (self.server.mount / ".peek" / "in").read_text() == "1\n2\n", "the job is back")
        self.remote.process.send_signal(signal.SIGCONT)
        self.check_job_is_lost()

    def test_a_refused_ack_keeps_the_job_and_its_result(self):
        self.take(credential_file=credential(self.cluster, "guest", "read,write", "--uid", "4711"))
        self.assert_fails(errno.EACCES, os.write, self.worker, b"ack\n")
        self.expect("", [1, 2])
        (self.server.mount / "out").chmod(0o666)
        os.write(self.worker, b"ack\n")
        self.expect("result\n", [2])


def write_with_alarms(descriptor):
    signal.signal(signal.SIGALRM, lambda *_: None)
    signal.setitimer(signal.ITIMER_REAL, 0.05, 0.05)
    return ctypes.CDLL(None).write(descriptor, b"1\n", 2) == 2  # os.write() would hide an EINTR


class Shards(Case):
    def judge_a_pause(self, process, silent_topic, healthy_topic):
        """No call fails in a pause, such as an election. Returns False if a slow machine has made it an outage."""
        writer = self.open(silent_topic, APPEND)
        began = time.monotonic()
        process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, process.pid, os.WSTOPPED)
        calls = [Call(self, write_with_alarms, writer), Call(self, os.mkdir, silent_topic).await_block(),
                 Call(self, create, healthy_topic).await_block(12)]
        process.send_signal(signal.SIGCONT)
        outcomes = [call.outcome() for call in calls]
        if is_short := time.monotonic() < began + FAILOVER_SECONDS:
            self.assertEqual(outcomes, ["ok", "EEXIST", "ok"])
        return is_short

    def test_a_silent_shard_holds_up_no_other(self):
        self.begin("--election-timeout", "500ms", "--write-timeout", "600s")
        nodes = self.cluster.found()
        convert(self.cluster, 3, "--copies", 1)
        names = name_on_each_shard(nodes[0], "t")
        status = await_status(nodes[0], lambda status: status["leader"], "there is a leader")
        place = {shard: next(node for node in nodes if node.id in holders(status, shard)) for shard in names}
        silent = next(shard for shard, node in place.items() if node.id != status["leader"])
        healthy = next(shard for shard, node in place.items() if node is not place[silent])
        mount = place[healthy].mount  # its calls to the silent shard wait for the write timeout
        wait_until(lambda: self.judge_a_pause(place[silent].process, mount / names[silent], mount / names[healthy]),
                   "a pause is shorter than an outage")
        place[silent].freeze()
        stuck = Call(self, create, mount / names[silent]).await_block(20)
        self.assertEqual(Call(self, lambda: (mount / names[healthy]).read_text() == "").outcome(), "ok")
        self.assertEqual(Call(self, create, mount / names[healthy]).outcome(), "ok")
        doomed = Call(self, os.stat, mount / names[silent]).await_block()
        doomed.send(signal.SIGTERM)
        self.assertEqual(doomed.outcome(), "SIGTERM")
        self.assertFalse(stuck.has_ended())
        place[silent].process.send_signal(signal.SIGCONT)
        self.assertEqual(stuck.outcome(), "ok")


if __name__ == "__main__":
    run_tests()
