"""Credentials, rights, notifications and bad clients on the client port."""
import json
import os
import random
import socket
import struct
import subprocess
import time

from remote_rig import (CHANGES, CODES, HELLO, OPERATE, PING, PUSH_CHANGE, PUSH_END, PUSH_TOPIC, REQUEST, UNWATCH,
                        WATCH, Case, Client, Tls, numbers, operation, row, text)
from support.checks import wait_until
from support.programs import SEED, WALRUS, run_tests

NEXT_SEQUENCE = 15  # in a row of topic info, after its length


def owned(mode, uid):
    return row(mode, uid, uid, 0, 0, 0, 0, 0)


class Admission(Case):
    def cli(self, server, name, *arguments):
        options = ["--credential", os.path.join(self.work, name + ".credential")] if name else []
        done = subprocess.run([os.environ["WALRUS_CLI"], f"--addr=127.0.0.1:{server.port}", *options, *arguments],
                              capture_output=True, text=True)
        return done.stdout + done.stderr

    def test_the_commands(self):
        self.credential("app", "write,read", "--uid=7", "--expires=1h")
        path = os.path.join(self.work, "app.credential")
        self.assertEqual(os.stat(path).st_mode & 0o777, 0o600)
        shown = json.loads(subprocess.check_output([WALRUS, "credential", "show", "--json", path]))
        self.assertEqual({**shown, "expires_s": shown["expires_s"] > 0},
                         {"name": "app", "rights": "read,write", "into": None,
                          "uid": 7, "gid": None, "expires_s": True})
        for arguments in ["a:b", "--rights=read"], ["a", "--rights=all"], ["a"], ["a", "--rights=read", "--gid=1"]:
            done = subprocess.run([WALRUS, "credential", "create", "--cluster-key", self.key, *arguments],
                                  capture_output=True)
            self.assertEqual((done.returncode, done.stdout), (64, b""), arguments)
        self.assertEqual(subprocess.run([WALRUS, "credential", "show", self.key], capture_output=True).returncode, 64)
        os.chmod(path, 0o644)
        self.assertEqual(subprocess.run([WALRUS, "credential", "show", path], capture_output=True).returncode, 77)

    def test_rights(self):
        server = self.single()
        writer, reader = self.client(server, "writer", "write"), self.client(server, "reader", "read")
        topic = writer.create("t")
        writer.append(topic, b"x")
        self.assertEqual(reader.stream(topic), b"x\n")
        cursor = reader.cursor(topic)
        self.assertEqual(reader.read("CURSOR_PEEK", cursor=cursor, flags=0, limits=row(0, 1)).number(), 1)
        for reply in (reader.call(REQUEST, text("restart")),
                      writer.call(REQUEST, text("credential.revoke") + b"reader"),
                      writer.call(REQUEST, text("backup.begin"))):
            self.assertEqual(reply.code, "PERMISSION", reply)
        self.assertEqual(writer.attempt("CURSOR_SET", cursor=cursor, start=1).code, "DELETED")
        server.walrus("group", "create", "writer:own")
        own = writer.cursor(topic, "writer:own")
        self.assertEqual(writer.attempt("CURSOR_READ", cursor=own, flags=0, limits=row(0, 1)).code,
                         "PERMISSION")
        with self.assertRaises(ConnectionRefusedError):
            Tls(server.port, reader.credential.replace(":read:", ":read,write:"))
        writer.session = reader.session
        self.assertIn(b"may not use this session", writer.refusal(server))

    def test_an_admin_who_may_not_read_is_told_the_most_that_a_retention_frees(self):
        server = self.single()
        writer = self.client(server, "writer", "write")
        writer.append(writer.create("t"), b"x", b"y")
        self.credential("keeper", "admin")
        command = [WALRUS, "-D", f"walrus://127.0.0.1:{server.port}", "--credential", f"{self.work}/keeper.credential",
                   "topic", "config", "t"]
        notes = [subprocess.run([*command, f"retention=age:{age}"], capture_output=True, text=True, check=True).stderr
                 for age in ("1d", "1ms")]
        self.assertEqual(notes[0], "")
        self.assertIn("for 1 millisecond, so it frees up to 2 entries (4 bytes)", notes[1])

    def test_a_uid(self):
        server = self.single()
        root, user = self.client(server), self.client(server, "user", "read,write,admin", "--uid=1234")
        root.change("SET_ATTRIBUTES", name="", id=0, flags=7, settings=owned(0o755, 0))
        root.change("NAMESPACE_CREATE", name="home", settings=owned(0o700, 1234))
        root.change("NAMESPACE_CREATE", name="closed", settings=owned(0o700, 0))
        private, public, hidden = (root.create(name, settings=owned(mode, 0))
                                   for name, mode in (("private", 0o600), ("public", 0o644), ("closed/t", 0o666)))
        own = user.create("home/t", settings=owned(0o600, 0))
        self.assertEqual(user.read("TOPIC_INFO", topic=own).number(3), 1234)
        user.append(own, b"x")
        self.assertEqual(user.stream(public), b"")
        job = user.cursor(own)
        self.assertEqual(user.take(job), 0)
        for reply in (user.read("STREAM", topic=private, start=0, count=9), user.read("LIST", name="closed"),
                      user.read("STREAM", topic=hidden, start=0, count=9),
                      user.attempt("CURSOR_OPEN", topic=private, name="default"),
                      user.attempt("APPEND", topic=public, flags=0, entries=[b"y"]),
                      user.attempt("APPEND_TOPICS", flags=0, batch=[(own, b"y"), (public, b"y")]),
                      user.attempt("CURSOR_READ", cursor=user.cursor(public), flags=0, limits=row(0, 1)),
                      user.attempt("DEAD_LETTER", cursor=job, other="public", start=0),
                      user.attempt("TOPIC_CREATE", name="new", flags=1), user.attempt("TOPIC_DELETE", name="public"),
                      user.attempt("SET_ATTRIBUTES", name="public", id=0, flags=1, settings=owned(0o666, 0)),
                      user.attempt("SET_ATTRIBUTES", name="home/t", id=0, flags=2, settings=owned(0o600, 0)),
                      user.attempt("GROUP_DELETE", name="default"), user.call(REQUEST, text("backup.begin"))):
            self.assertEqual(reply.code, "PERMISSION", reply)
        self.assertIn("permission denied", self.cli(server, "user", "get", "private"))
        user.change("TOPIC_DELETE", name="home/t")

    def test_a_uid_owns_the_namespaces_that_its_topic_needs(self):
        server = self.single()
        root, user = self.client(server), self.client(server, "user", "read,write,admin", "--uid=1234")
        root.change("SET_ATTRIBUTES", name="", id=0, flags=7, settings=owned(0o1777, 0))
        user.change("TOPIC_CREATE", name="a/b/t", flags=5)
        self.assertEqual(self.cli(server, "user", "register", "c/d/t"), "")
        for name in "a/u", "a/b/u", "c/u", "c/d/u":
            user.create(name)
        self.assertEqual(user.attempt("TOPIC_CREATE", name="e/t", flags=1).code, "NOT_FOUND")
        self.assertEqual(user.attempt("TOPIC_CREATE", name="f/.t", flags=5).code, "INVALID")
        self.assertEqual([root.read("LOOKUP", name=name).code for name in "ef"], ["NOT_FOUND"] * 2)

    def test_revoking_and_expiring(self):
        server = self.single()
        brief = self.client(None, "brief", "read", "--expires=1s")
        expiry = time.time() + 1
        client, other = self.client(server, "app", "read,write"), self.client(server)
        topic = client.create("t")
        client.append(topic, b"x")
        self.assertEqual(client.take(client.cursor(topic)), 0)
        idle = Tls(server.port, client.credential)
        self.addCleanup(idle.socket.close)
        self.assertEqual(other.call(REQUEST, text("credential.revoke") + b"app").code, "OK")
        self.assertIn(b"was revoked", client.push(PUSH_END).body)
        self.assertEqual(other.take(other.cursor(topic)), 0)
        self.assertEqual(idle.socket.recv(1), b"")
        server.kill()
        self.assertIn(b"was revoked", client.refusal(server.start()))
        self.assertIn("was revoked", self.cli(server, "app", "put", "t", "y"))
        wait_until(lambda: time.time() > expiry + 1, "the second of the expiry has passed")
        self.assertIn(b"has expired", brief.refusal(server))

    def test_a_command_beyond_the_limit_on_connections(self):
        server = self.single("--claim-timeout=10m")
        credential = self.credential("app", "read")
        for _ in range(512):
            self.addCleanup(Client(credential).connect(server).close)
        path = os.path.join(self.work, "app.credential")

        def refused():
            done = subprocess.run([WALRUS, "-D", f"walrus://127.0.0.1:{server.port}", "--credential", path, "topic",
                                   "ls"], capture_output=True, text=True)
            return "512 connections already" in done.stderr and done
        self.assertEqual(wait_until(refused, "the server refuses a connection").returncode, 69)

    def test_the_text_protocol(self):
        server = self.single("--require-credential")
        self.credential("app", "write")
        self.credential("reader", "read")
        self.assertIn("admits only clients with a credential", self.cli(server, None, "register", "t"))
        self.assertIn("no right to create", self.cli(server, "reader", "register", "t"))
        self.assertEqual(self.cli(server, "app", "register", "t") + self.cli(server, "app", "put", "t", "x"), "")
        self.assertIn("no right to append", self.cli(server, "reader", "put", "t", "y"))
        self.assertIn("no right to consume", self.cli(server, "reader", "get", "t"))
        self.assertIn("--rights read,write", self.cli(server, "app", "get", "t"))
        self.credential("worker", "read,write")
        self.assertEqual(self.cli(server, "worker", "get", "t"), "x\n")

    def test_notifications(self):
        server = self.single()
        client, other = self.client(server, hear=3), self.client(server)
        topic = other.create("t")
        self.assertEqual(client.push(PUSH_CHANGE).number(), CHANGES["TOPIC_CREATE"])
        self.assertEqual(client.call(WATCH, numbers(topic[0]) + text("t")).number(NEXT_SEQUENCE), 0)
        self.assertEqual(other.append(topic, b"x").number(3 + NEXT_SEQUENCE), 1)
        wait_until(lambda: client.push(PUSH_TOPIC).number(NEXT_SEQUENCE) == 1, "the new end is pushed")
        self.assertEqual(client.push(PUSH_CHANGE).number(), CHANGES["APPEND"])
        other.change("TOPIC_DELETE", name="t")
        other.create("t")
        self.assertEqual(client.stream(topic), b"x\n")
        client.call(UNWATCH, numbers(topic[0]))
        self.assertEqual(client.read("TOPIC_INFO", topic=topic).code, "DELETED")

    def test_bad_clients_cost_others_nothing(self):
        server = self.single("--request-timeout=2s")
        good = self.client(server)
        topic = good.create("t")
        good.append(topic, bytes(1 << 20))
        slow, mute, huge, early, deaf = (self.client(server if i in (0, 2, 4) else None) for i in range(5))
        slow.link.write(struct.pack("<4I", 100, OPERATE, 0, 1) + b"half")
        mute.open(server)
        huge.link.write(struct.pack("<4I", 0xffffffff, OPERATE, 0, 1))
        early.open(server)
        early.send(PING)
        for _ in range(1000):
            deaf.send(OPERATE, operation(0, "STREAM", topic=topic, start=0, count=1 << 20))
        silent = socket.create_connection(("127.0.0.1", server.port))
        self.addCleanup(silent.close)
        silent.sendall(b"\x16\x03\x01")
        good.append(topic, b"y")
        self.assertIn(b"oversized", huge.push(PUSH_END).body)
        self.assertIn(b"must be HELLO", early.push(PUSH_END).body)
        for client in slow, mute:
            self.assertEqual(CODES[client.push(PUSH_END).number(1)], "TIMED_OUT")
        self.assertEqual(silent.recv(1), b"")
        with open(f"/proc/{server.process.pid}/status") as status:
            peak = next(int(line.split()[1]) for line in status if line.startswith("VmHWM"))
        self.assertLess(peak, 600 << 10)  # the replies to `deaf` would be 1,000 MiB
        self.assertEqual(good.call(99).code, "VERSION")
        self.assertEqual(good.call(PING).code, "OK")

    def test_altered_requests(self):
        server = self.single()
        client, chance = self.client(server), random.Random(SEED)
        topic = client.create("t")
        cursor = client.cursor(topic)
        for _ in range(200):
            request = bytearray(chance.choice([
                client.numbered("APPEND_TOPICS", flags=0, batch=[(topic, b"a"), (topic, b"bc")]),
                client.numbered("TAKE_JOBS", cursor=cursor, flags=0, limits=row(9, 9), queue=numbers(1, 1) + text("d")),
                operation(0, "ENTRIES", topic=topic, position=numbers(0, 0), limits=row(9, 9))]))
            request[chance.randrange(8, len(request))] = chance.choice([0, 1, 64, 255, chance.randrange(100)])
            if b"malformed" in client.call(OPERATE, bytes(request)).body:
                client.connect(server)
        client.open(server)
        self.assertIn(b"another version", client.call(HELLO, numbers(2)).body)
        client.open(server)
        self.assertIn(b"this client is too old", client.call(HELLO, numbers(1, client.session, 0, 0)).body)


if __name__ == "__main__":
    run_tests(needs_fuse=False)
