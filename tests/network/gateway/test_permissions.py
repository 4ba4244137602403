"""A credential may do what its user may do on a mount: by the topic as it is now, on any shard, and until its end."""
import json
import os
import signal
import struct
import subprocess

from remote_rig import WATCH, Case, Tls, numbers, operation, row, text
from support.checks import PATIENCE_SECONDS, wait_until
from support.programs import WALRUS, run_tests

USER = 1234
SET_ALL = 7
UID, GID = 3, 4  # in a reply with topic info


def owned(mode, uid, gid=None):
    return row(mode, uid, uid if gid is None else gid, 0, 0, 0, 0, 0)


class Commands(Case):
    def succeed(self, done):
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def as_user(self, server, *arguments, given=""):
        return subprocess.run([WALRUS, "-D", f"walrus://127.0.0.1:{server.port}", "--credential",
                               os.path.join(self.work, "user.credential"), *arguments],
                              capture_output=True, text=True, input=given, timeout=PATIENCE_SECONDS)


class Single(Commands):
    def setUp(self):
        super().setUp()
        self.server = self.single()
        self.root = self.client(self.server)
        self.user = self.client(self.server, "user", "read,write,admin", f"--uid={USER}")
        self.chmod("", 0o755)

    def chmod(self, name, mode):
        self.root.change("SET_ATTRIBUTES", name=name, id=0, flags=SET_ALL, settings=owned(mode, 0))

    def take(self, cursor):
        return self.user.attempt("CURSOR_TAKE", cursor=cursor, flags=0, ms=0, limits=row(0, 1)).code

    def test_a_handle_follows_its_topic(self):
        topic = self.root.create("t", settings=owned(0o644, 0))
        self.root.append(topic, b"x")
        self.assertEqual(self.user.call(WATCH, numbers(topic[0]) + text("t")).code, "OK")
        cursor = self.user.cursor(topic)
        self.root.change("TOPIC_UNLINK", name="t")
        self.root.create("t", settings=owned(0o666, 0))
        self.assertEqual(self.take(cursor), "PERMISSION")
        self.root.change("TOPIC_RESTORE", other="renamed", id=topic[0])
        self.assertEqual(self.user.attempt("APPEND", topic=topic, flags=0, entries=[b"y"]).code, "PERMISSION")
        self.assertEqual(self.user.stream(topic), b"x\n")
        self.chmod("renamed", 0o600)
        self.assertEqual(self.user.read("STREAM", topic=topic, start=0, count=9).code, "PERMISSION")
        self.chmod("renamed", 0o666)
        self.chmod("t", 0o600)
        self.user.append(topic, b"y")

    def test_a_sticky_directory_lets_a_user_delete_its_own_topic(self):
        self.chmod("", 0o1777)
        self.user.change("TOPIC_DELETE", name=self.user.create("own")[1])

    def test_a_directory_passes_its_group_on(self):
        self.root.change("NAMESPACE_CREATE", name="team", settings=owned(0o2777, 0, 77))
        info = self.user.read("TOPIC_INFO", topic=self.user.create("team/t"))
        self.assertEqual((info.number(UID), info.number(GID)), (USER, 77))

    def partitions(self, name, count):
        """The owner, group and setting `unfinished` of each."""
        infos = (self.succeed(self.server.attempt("topic", "info", "--json", f"{name}/{i}")) for i in range(count))
        return [(info["uid"], info["gid"], info["unfinished"]) for info in map(json.loads, infos)]

    def test_a_directory_passes_its_group_on_to_partitions(self):
        self.root.change("NAMESPACE_CREATE", name="team", settings=owned(0o2777, 0, 77))
        self.succeed(self.as_user(self.server, "topic", "create", "team/p", "--partitions=2"))
        self.assertEqual(self.partitions("team/p", 2), [(USER, 77, "append")] * 2)

    def test_added_partitions_follow_the_first(self):
        for name, mode, added in ("open", 0o666, (0, 77, "drop")), ("closed", 0o644, (USER, USER, "drop")):
            self.succeed(self.server.attempt("topic", "create", name, "--partitions=1"))
            self.succeed(self.server.attempt("topic", "config", name, "unfinished=drop"))
            for path, settings in (name, owned(0o755, USER)), (f"{name}/0", owned(mode, 0, 77)):
                self.root.change("SET_ATTRIBUTES", name=path, id=0, flags=SET_ALL, settings=settings)
            self.succeed(self.as_user(self.server, "topic", "grow", name, "--partitions=3"))
            self.assertEqual(self.partitions(name, 3), [(0, 77, "drop"), added, added])

    def test_a_grow_that_could_not_copy_the_settings_changes_nothing(self):
        self.root.create("t", settings=owned(0o444, USER))
        self.root.change("SET_ATTRIBUTES", name="", id=0, flags=SET_ALL, settings=owned(0o777, 0))
        self.succeed(self.server.attempt("topic", "config", "t", "unfinished=drop"))
        refused = self.as_user(self.server, "topic", "grow", "t", "--partitions=3")
        self.assertIn("needs write permission", refused.stderr)
        self.assertNotEqual(self.server.attempt("topic", "info", "t/0").returncode, 0)
        self.succeed(self.server.attempt("topic", "grow", "t", "--partitions=3"))

    def test_the_dead_letter_topic_of_the_group(self):
        jobs, failed = (self.root.create(name, settings=owned(mode, 0)) for name, mode in (("t", 0o666), ("f", 0o644)))
        self.root.append(jobs, b"x")
        self.succeed(self.server.attempt("group", "config", "default", "--max-deliveries=1", "--dead-letter=f"))
        cursor = self.user.cursor(jobs)
        self.assertEqual(self.user.take(cursor), 0)
        self.assertEqual(self.user.change("REJECT", cursor=cursor, start=0, count=1).number(), 1)
        self.assertEqual(self.user.attempt("APPEND", topic=failed, flags=0, entries=[b"y"]).code, "PERMISSION")
        self.assertEqual(self.root.stream(failed), b"x\n")

    def test_a_worker_goes_on_until_a_job_has_to_move(self):
        jobs, failed = (self.root.create(name, settings=owned(mode, 0)) for name, mode in (("t", 0o666), ("f", 0o644)))
        self.root.append(jobs, b"good", b"bad")
        worker = "consume", "--exec=grep good", "--max-deliveries=2", "--dead-letter=f", "t"
        for printed in "good\n", "":
            done = self.as_user(self.server, *worker)
            self.assertEqual((done.returncode, done.stdout), (os.EX_NOPERM, printed), done.stderr)
        self.assertEqual(self.root.stream(failed), b"")
        self.assertEqual(self.root.take(self.root.cursor(jobs)), 1)


class Cluster(Commands):
    def test_dead_letters_on_other_shards(self):
        node = self.cluster()[0]
        root = self.client(node)
        root.change("SET_ATTRIBUTES", name="", id=0, flags=SET_ALL, settings=owned(0o1777, 0))
        root.change("NAMESPACE_CREATE", name="system", settings=owned(0o755, 0))
        root.create("system/t", settings=owned(0o644, 0))
        root.change("NAMESPACE_CREATE", name="own", settings=owned(0o755, USER))
        root.create("own/failed", settings=owned(0o600, USER))
        self.succeed(node.attempt("cluster", "shards", "2"))
        self.credential("user", "read,write", f"--uid={USER}")

        def fail_job(target):
            """On a busy machine the first shard can be without a leader, and nobody can check the target then."""
            def verdict():
                done = self.as_user(node, "consume", "-n1", "--exec=false", "--dead-letter", target, "work/jobs")
                return None if f"topic '{target}' is unavailable" in done.stderr else done
            return wait_until(verdict, f"the shard of {target} answers")

        wait_until(lambda: self.as_user(node, "topic", "create", "work/jobs").returncode == 0, "the topic exists")
        lookup = root.insist(node, operation(0, "LOOKUP", name="work"))
        self.assertEqual(lookup.code, "NOT_FOUND", "it must not be on the first shard")
        self.succeed(self.as_user(node, "produce", "work/jobs", given="x\n"))
        for target in "system/t", "system/new":
            self.assertIn("permission denied", fail_job(target).stderr)
        self.succeed(fail_job("own/failed"))
        wait_until(lambda: node.attempt("cat", "own/failed").stdout == "x\n", "the letter arrives")
        self.assertEqual(self.succeed(node.attempt("cat", "system/t")), "")

    def test_a_starting_node_knows_the_revocations(self):
        first, second, third = self.cluster("--require-credential")
        revoked, valid = self.credential("old", "read,write"), self.credential("new", "read,write")
        self.succeed(first.attempt("produce", "t", input="x\n"))
        third.stop()
        self.succeed(first.attempt("credential", "revoke", "old"))

        def put(credential, entry):
            link, request = Tls(third.port, credential), b"PUT t " + entry
            self.addCleanup(link.socket.close)
            link.write(struct.pack("<I", len(request)) + request)
            return link

        def reply(link):
            return link.read(struct.unpack("<I", link.read(4))[0])

        for node in first, second:
            node.freeze()
            self.addCleanup(node.process.send_signal, signal.SIGCONT)
        third.launch()
        wait_until(lambda: "listening for clients" in third.messages_of_this_run(), "the node listens")
        late = put(revoked, b"late")
        for node in first, second:
            node.process.send_signal(signal.SIGCONT)
        self.assertTrue(reply(late).startswith(b"ERR "))
        wait_until(lambda: reply(put(valid, b"y")) == b"OK", "the node serves a valid credential")
        self.assertIn(b"was revoked", reply(put(revoked, b"later")))
        self.assertNotIn("late", self.succeed(third.attempt("cat", "t")))


if __name__ == "__main__":
    run_tests(needs_fuse=False)
