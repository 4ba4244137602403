"""A credential with --into changes nothing outside its directory, and one with only `write` cannot cost others entries.

`Operations` sends each change of guard_table.py. The other classes do what users do, through each way to a server.
"""
import contextlib
import json
import os
import pathlib
import struct
import subprocess
import sys
import unittest

from guard_rig import RemoteCaller, Scene, SocketCaller
from guard_table import ANY_RIGHT, HOUR_MS, ONE_ENTRY, WHAT_IT_CHANGES, Changes
from remote_rig import CHANGES, Tls, numbers, text
from support.checks import PATIENCE_SECONDS, wait_until
from support.nodes import Cluster
from support.programs import WALRUS, run_tests
from support.remote_mount import RemoteMount, credential, url_of
from test_guards import GUARDS, Requests

sys.path.append(str(pathlib.Path(__file__).parents[2] / "cluster/faults"))
from released import require_release  # noqa: E402

REFUSED, USAGE = 77, 64
CHANGE_GUARDS = [guard for guard in GUARDS if guard.kind in CHANGES and guard.rights]


class SplitScene(Scene):
    """All of it is in web1, except that the part named `moved` is in web10."""

    def __init__(self, server, moved=None, group_prefix="web1:"):
        super().__init__(server, "web1/", group_prefix)
        self.moved, self.parts = moved, set()
        self.outside = self.directory.replace("web1/", "web10/")
        self.owner.succeed("NAMESPACE_CREATE", name=self.outside)

    def path(self, leaf):
        self.parts.add(leaf)
        return f"{self.outside if leaf == self.moved else self.directory}/{leaf}"

    def state(self):
        return super().state() | {"outside": self.owner.succeed("LIST", name=self.outside).body}


class Operations(Requests):
    def setUp(self):
        super().setUp()
        self.start()
        self.server.walrus("topic", "create", "web1/first")
        self.server.walrus("topic", "create", "web10/first")
        self.confined = RemoteCaller(self.client(self.server, "web1", ANY_RIGHT, "--into=web1"))

    def scene(self, **options):
        scene = SplitScene(self.server, **options)
        self.addCleanup(scene.owner.close)
        return scene

    def test_every_change_has_a_rule(self):
        self.assertEqual(set(WHAT_IT_CHANGES), set(CHANGES), "add it to WHAT_IT_CHANGES in guard_table.py")

    def check_directory(self, guard):
        what, caller = WHAT_IT_CHANGES[guard.kind], self.confined
        if what == Changes.LOG:
            self.expect_refused(self.scene(), guard, caller, "a change of the log")
            return
        self.expect_admitted(inside := self.scene(), guard, caller, "all inside", code=guard.answer)
        if what == Changes.GROUP:
            self.expect_refused(self.scene(group_prefix="web10:"), guard, caller, "the group of another")
        elif what != Changes.NOTHING and guard.kind != "CURSOR_OPEN":  # which a reader needs, to peek
            self.assertTrue(inside.parts)
            for part in inside.parts:
                self.expect_refused(self.scene(moved=part), guard, caller, f"its {part} is outside")

    def test_each_part_of_a_change_must_be_in_the_directory(self):
        for guard in CHANGE_GUARDS:
            with self.subTest(str(guard)):
                self.check_directory(guard)

    def test_a_sender_uses_only_its_own_groups(self):
        """A worker's credential of the same name opens the cursor, so that each request meets the check itself."""
        worker, sender = self.credential("web1", "read,write"), self.credential("web1", "write")
        client = self.client(self.server, "web1", "read,write")
        caller = RemoteCaller(client)
        for guard in CHANGE_GUARDS:
            uses_group = WHAT_IT_CHANGES[guard.kind] in (Changes.CURSOR, Changes.GROUP)
            if not uses_group or "write" not in guard.rights or guard.needs_read_too:
                continue
            for prefix, code in ("web1:", "OK"), ("web10:", "PERMISSION"):
                with self.subTest(str(guard), group=prefix):
                    client.credential = worker
                    client.connect(self.server)
                    scene = self.scene(group_prefix=prefix)
                    self.server.walrus("group", "config", scene.group, "--owner=clients")
                    fields = scene.arguments(guard, caller)
                    client.credential = sender
                    client.connect(self.server)
                    self.assertEqual(caller.call(guard.kind, **fields).code, code)

    def test_names_that_only_look_inside(self):
        for name in "web10/x", "web1", "web1x", "web1/../web10/x", "web1//x", "/web1/x", "Web1/x", "x/web1/x", "":
            self.assertEqual(self.confined.call("TOPIC_CREATE", name=name, flags=5).code, "PERMISSION", name)
        self.assertEqual(self.server.walrus("topic", "ls").split(), ["web1/first", "web10/first"])

    def test_a_topic_that_has_moved_out_is_out_of_reach(self):
        scene = self.scene()
        scene.caller = self.confined
        topic, cursor = scene.topic, scene.cursor
        self.server.walrus("topic", "rename", scene.topic_name, "web10/moved")
        self.assertIn(self.confined.call("APPEND", topic=topic, flags=0, entries=[b"x"]).code,
                      ("PERMISSION", "DELETED"))
        self.assertEqual(self.confined.call("CURSOR_SET", cursor=cursor, start=2).code, "PERMISSION")
        self.assertEqual(self.server.walrus("consume", "-g", scene.group, "web10/moved"), "a\nb\nc\n")

    def test_dead_letters_stay_in_the_directory(self):
        scene, call = self.scene(), self.confined.call
        scene.caller = self.confined
        outside = numbers(HOUR_MS, 1) + text("web10/first")
        held = dict(cursor=scene.cursor, start=scene.job, count=1)
        take = dict(cursor=scene.cursor, flags=0, limits=ONE_ENTRY)
        replies = [call("REJECT", **held, queue=outside), call("DELAY", **held, queue=outside, delay=1),
                   call("CLAIM", **held, ms=0, queue=outside), call("TAKE_JOBS", **take, queue=outside),
                   call("GROUP_SET_QUEUE", name=scene.group, queue=outside)]
        self.server.walrus("group", "config", scene.group, "--max-deliveries=1", "--dead-letter=web10/first")
        replies += [call("REJECT", **held), call("TAKE_JOBS", **take), call("CURSOR_TAKE", **take, ms=0)]
        self.assertEqual([reply.code for reply in replies], ["PERMISSION"] * 8)
        self.assertEqual(self.server.walrus("cat", "web10/first"), "")

    def test_a_sender_sees_only_its_own_ledger(self):
        sender = RemoteCaller(self.client(self.server, "sender", "write", "--into=web1"))
        for moved, code in (None, "OK"), ("topic", "PERMISSION"):
            scene = self.scene(moved=moved)
            scene.caller = sender
            self.assertEqual(sender.call("COPY_PLACE", topic=scene.topic).code, code)


@unittest.skipUnless(os.access("/dev/fuse", os.W_OK), "cannot mount here")
class Hub(unittest.TestCase):
    """The hub has the log of web10, and a pipe that has not seen its last line."""

    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.cluster.flags += ["--cluster-key", self.cluster.key()]
        self.server = self.start()
        self.url = url_of(self.server.port)
        self.server.walrus("produce", "web10/log", input="1\n")
        self.server.walrus("pipe", "web10/log", "alerts", "cat")
        self.server.walrus("produce", "web10/log", input="2\n")
        self.sender = credential(self.cluster, "web1", "write", "--into=web1")
        self.worker = credential(self.cluster, "app", "read,write", "--into=web1/")
        self.logs = self.cluster.root / "logs"
        self.logs.mkdir()
        (self.logs / "access").write_text("a\nb\n")

    def start(self):
        return self.cluster.prepare_single().start()

    def tearDown(self):
        self.server.walrus("pipe", "web10/log", "alerts", "cat")
        self.assertEqual(self.server.walrus("cat", "web10/log"), "1\n2\n")
        wait_until(lambda: self.server.walrus("cat", "alerts") == "1\n2\n", "the pipe has passed on both lines")

    def attempt(self, who, *words, input=""):
        words = [*words, "--to", self.url] if words[0] == "copy" else ["-D", self.url, *words]
        return subprocess.run([WALRUS, *words], input=input, text=True, capture_output=True,
                              env=os.environ | {"WALRUS_CREDENTIAL": str(who)}, timeout=PATIENCE_SECONDS)

    def succeed(self, who, *words, **options):
        done = self.attempt(who, *words, **options)
        self.assertEqual(done.returncode, 0, f"{words}: {done.stderr}")
        return done

    def refuse(self, who, *words, **options):
        done = self.attempt(who, *words, **options)
        self.assertEqual(done.returncode, REFUSED, f"{words}: {done.stderr}")
        return done.stderr

    def test_a_copy_goes_only_into_the_directory(self):
        self.assertEqual(self.succeed(self.sender, "copy", "--files", "--into=web1", self.logs).stderr.count("not"), 0)
        self.assertEqual(self.server.walrus("cat", "web1/access"), "a\nb\n")
        self.assertIn("retention=bytes:4096", self.server.walrus("topic", "config", "web1/copy:source.record"))
        for into in ["--into=web10"], ["--into=web"], []:
            self.assertIn("may write only in the directory 'web1'",
                          self.refuse(self.sender, "copy", "--files", *into, self.logs))
        self.refuse(self.sender, "produce", "web10/log", input="x\n")
        self.assertEqual(self.server.walrus("topic", "ls").split(), ["alerts", "web1/access", "web10/log"])

    def test_the_directories_above_are_created_but_stay_the_hubs(self):
        deep = credential(self.cluster, "deep", "write,admin", "--into=hosts/a b:ü%41")
        shown = json.loads(self.server.walrus("credential", "show", "--json", deep))
        self.assertEqual(shown["into"], "hosts/a b:ü%41")
        self.refuse(deep, "topic", "create", "--partitions=2", "hosts")
        self.succeed(deep, "copy", "--files", f"--into={shown['into']}", self.logs)
        self.succeed(deep, "topic", "config", shown["into"], "retention=age:1d")
        self.refuse(deep, "topic", "config", "hosts", "retention=age:1s")
        self.refuse(deep, "produce", "hosts/other", input="x\n")
        self.refuse(deep, "credential", "revoke", "web10")

    def test_a_sender_sets_nothing_that_costs_entries(self):
        for who in self.sender, credential(self.cluster, "plain", "write"):
            for setting in "retention=age:1s", "retention=consumed", "retention=all", "sync=none", "--queue":
                self.assertIn("has only the right 'write'", self.refuse(who, "topic", "create", "web1/new", setting))
            self.refuse(who, "topic", "create", "--partitions=2", f"web1/{who.stem}", "retention=bytes:1")
        self.succeed(self.sender, "topic", "create", "web1/new", "sync=each", "framing=write")
        self.succeed(self.sender, "topic", "create", "--partitions=2", "web1/parts")
        self.succeed(self.worker, "topic", "create", "web1/jobs", "retention=consumed")

    def test_a_sender_finishes_the_creation_of_partitions(self):
        (self.server.mount / "web1").mkdir()
        with contextlib.closing(SocketCaller(self.server)) as owner:
            owner.succeed("NAMESPACE_CREATE", name="web1/parts", partitions=2)
        self.server.walrus("topic", "create", "web1/parts/0", "retention=age:1d")
        self.refuse(self.sender, "topic", "create", "web1/parts/1", "retention=age:1s")
        self.succeed(self.sender, "produce", "web1/parts", input="x\n" * 2)
        self.assertIn("retention=age:1d", self.server.walrus("topic", "config", "web1/parts/1"))

    def test_a_sender_has_only_the_groups_with_its_name(self):
        self.succeed(credential(self.cluster, "other", "read,write"), "group", "create", "shared")
        self.server.walrus("group", "create", "web1:roots")
        before = self.server.walrus("group", "ls")
        named_pipe = credential(self.cluster, "pipe", "write")
        for who in self.sender, named_pipe, credential(self.cluster, "user", "write", "--uid=0"):
            self.refuse(who, "cursor", "set", "-g", "pipe:web10%2Flog:alerts", "web10/log", "end")
            self.refuse(who, "group", "create", "pipe:web10%2Flog:later", "--paused")
            self.refuse(who, "group", "pause", "shared")
            self.assertIn("does not belong to the credential", self.refuse(who, "group", "rm", "shared"))
        self.refuse(self.sender, "group", "create", "pipe:web1%2Fa:web1%2Fb")
        self.refuse(self.sender, "group", "rm", "web1:roots")
        self.assertEqual(self.server.walrus("group", "ls"), before)
        self.succeed(self.sender, "produce", "web1/jobs", input="x\n")
        self.succeed(self.sender, "group", "create", "web1:mine")
        self.succeed(self.sender, "cursor", "set", "-g", "web1:mine", "web1/jobs", "start")
        self.refuse(self.sender, "cursor", "set", "-g", "web1:mine", "web10/log", "end")
        self.succeed(self.sender, "group", "pause", "web1:mine")
        self.succeed(self.sender, "group", "rm", "web1:mine")

    def test_a_sender_with_a_uid_has_the_groups_of_its_user(self):
        user = credential(self.cluster, "user", "write", "--uid=4242")
        (self.server.mount / "shop").mkdir()
        os.chown(self.server.mount / "shop", 4242, 4242)
        self.server.mount.chmod(0o755)
        self.succeed(user, "produce", "shop/jobs", input="x\n")
        self.succeed(user, "group", "create", "any-name")
        self.succeed(user, "cursor", "set", "-g", "any-name", "shop/jobs", "start")
        self.refuse(user, "cursor", "set", "shop/jobs", "end")

    def test_workers_and_pipes_work_in_the_directory(self):
        self.server.walrus("topic", "create", "--queue", "web1/jobs", "max-deliveries=1")
        self.succeed(self.sender, "produce", "web1/jobs", input="bad\ngood\n")
        self.assertEqual(self.attempt(self.worker, "consume", "web1/jobs", "--exec", "grep good").stdout, "good\n")
        wait_until(lambda: self.server.attempt("cat", "web1/jobs.failed").stdout == "bad\n", "the letter arrives")
        self.succeed(self.worker, "job", "redrive", "--all", "web1/jobs.failed")
        self.succeed(self.sender, "produce", "web1/in", input="a\nb\n")
        done = self.succeed(self.worker, "pipe", "--state", "web1/in", "web1/out", "wc", "-l")
        self.assertEqual((done.stderr, self.server.walrus("cat", "web1/out")), ("", "2\n"))
        self.assertEqual(self.succeed(self.worker, "peek", "web10/log").stdout, "1\n2\n")
        self.refuse(self.worker, "consume", "web10/log")
        self.refuse(self.worker, "pipe", "web1/in", "web10/log", "cat")
        self.refuse(self.worker, "pipe", "web10/log", "web1/stolen", "cat")
        self.refuse(self.worker, "consume", "web1/in", "--dead-letter=web10/log", "--exec", "false")

    def test_a_remote_mount(self):
        mount = RemoteMount(self.cluster, self.url, credential_file=self.sender).mount
        (mount / "web1").mkdir()
        with open(mount / "web1/log", "a") as file:
            file.write("x\n")
        for name in "web10/log", "web10/new", "top":
            with self.assertRaises(PermissionError, msg=name), open(mount / name, "a") as file:
                file.write("x\n")
        self.assertEqual(self.server.walrus("cat", "web1/log"), "x\n")

    def test_the_tcp_protocol(self):
        tls = Tls(self.server.port, self.worker.read_text())
        self.addCleanup(tls.socket.close)

        def ask(request):
            tls.write(struct.pack("<I", len(request)) + request.encode())
            return tls.read(struct.unpack("<I", tls.read(4))[0]).decode()
        self.assertEqual([ask(request) for request in ("REGISTER web1/t", "PUT web1/t x", "GET web1/t")],
                         ["OK", "OK", "OK x"])
        for request in "REGISTER web10/t", "PUT web10/log x", "GET web10/log":
            self.assertIn("may write only in the directory 'web1'", ask(request))
        self.server.walrus("topic", "rename", "web1/t", "web1/t.old")
        self.assertRegex(ask("PUT web1/t y"), "^ERR")

    def test_a_directory_must_be_a_name(self):
        for words in (["write", "--into=../x"], ["write", "--into=/srv/x"], ["write", "--into="], ["read", "--into=x"],
                      ["write", "--into=" + "x" * 121], ["write", "--into=" + " " * 41]):
            done = self.server.attempt("credential", "create", "x", "--cluster-key", self.cluster.key(), "--rights",
                                       *words)
            self.assertEqual((done.returncode, done.stdout), (USAGE, ""), words)
        longest = credential(self.cluster, "n" * 64, ANY_RIGHT, "--into=" + "x" * 120, "--uid=4000000000",
                             "--gid=4000000000", "--expires=9999d")
        self.succeed(longest, "group", "ls")


class LastRelease(unittest.TestCase):
    def test_its_nodes_refuse_a_directory_and_the_client_finds_another(self):
        cluster = self.enterContext(Cluster(has_mounts=False, program=require_release()))
        cluster.flags += ["--cluster-key", cluster.key()]
        nodes = cluster.found(3)
        sender = credential(cluster, "web1", "write", "--into=web1")

        def produce(topic):
            return subprocess.run([WALRUS, "-D", url_of(*(node.port for node in nodes)), "--credential", sender,
                                   "produce", topic], input=b"x\n", capture_output=True).returncode
        self.assertNotEqual(produce("web10/log"), 0)
        self.assertIn("does not have the cluster key or a credential", nodes[0].messages_of_this_run())
        nodes[2].stop()
        nodes[2].program = WALRUS
        nodes[2].start()
        self.assertEqual([produce("web1/log"), produce("web10/log")], [0, REFUSED])
        self.assertEqual(nodes[0].walrus("topic", "ls"), "web1/log\n")


if __name__ == "__main__":
    run_tests(needs_fuse=False)
