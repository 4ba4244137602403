"""A user manages groups, pipes and dead letters for its own topics only, through a mount or a credential."""
import os
import shutil
import subprocess
import unittest

from support.checks import wait_until
from support.nodes import Cluster
from support.programs import WALRUS, run_tests

ANN, BOB, STRANGER = 4242, 4243, 4244
REFUSED = 77


class OwnGroups:
    """Ann has the directory shop, and Bob the directory bank. A subclass says how their commands reach the log."""

    def prepare(self, server):
        self.server = server
        for name, uid in ("shop", ANN), ("bank", BOB):
            (server.mount / name).mkdir()
            os.chown(server.mount / name, uid, uid)
        server.mount.chmod(0o755)
        self.succeed(BOB, "produce", "bank/bills", input="bill\n")

    def attempt(self, uid, *words, input=""):
        return subprocess.run([*self.command(uid), *words], input=input, text=True, capture_output=True, cwd="/")

    def succeed(self, uid, *words, **options):
        done = self.attempt(uid, *words, **options)
        self.assertEqual(done.returncode, 0, f"{words}: {done.stderr}")
        return done.stdout

    def refuse(self, uid, *words):
        done = self.attempt(uid, *words)
        self.assertEqual(done.returncode, REFUSED, f"{words}: {done.stderr}")
        return done.stderr

    def test_a_queue_with_dead_letters(self):
        self.succeed(ANN, "produce", "shop/mail", input="bad\ngood\n")
        self.succeed(ANN, "group", "create", "mailers", "--max-deliveries=1", "--dead-letter=shop/failed")
        self.succeed(ANN, "group", "pause", "mailers")
        self.assertIn("is paused", self.attempt(ANN, "consume", "-g", "mailers", "shop/mail").stderr)
        self.succeed(ANN, "group", "resume", "mailers")
        worker = self.attempt(ANN, "consume", "-g", "mailers", "shop/mail", "--exec", "grep good")
        self.assertEqual((worker.stdout, self.succeed(ANN, "cat", "shop/failed")), ("good\n", "bad\n"), worker.stderr)
        self.assertRegex(self.server.walrus("group", "ls"), f"mailers .* owner={ANN}")
        self.succeed(ANN, "group", "rm", "mailers")

    def test_a_pipe(self):
        self.succeed(ANN, "produce", "shop/web", input="INFO a\nERROR b\n")
        self.succeed(ANN, "pipe", "shop/web", "shop/errors", "grep", "ERROR")
        self.assertEqual(self.succeed(ANN, "cat", "shop/errors"), "ERROR b\n")
        self.assertRegex(self.server.walrus("group", "ls"), "pipe:shop%2Fweb.* max-running=1")

    def test_a_redo_either_works_or_leaves_the_pipe_as_it_was(self):
        self.succeed(ANN, "produce", "shop/in", input="1\n")
        self.succeed(ANN, "pipe", "shop/in", "shop/out", "sed", "s/^/a/")
        redo = self.attempt(ANN, "pipe", "--redo", "shop/in", "shop/out", "sed", "s/^/a/")
        self.assertIn(redo.returncode, (0, REFUSED), redo.stderr)
        self.succeed(ANN, "produce", "shop/in", input="2\n")
        self.succeed(ANN, "pipe", "shop/in", "shop/out", "sed", "s/^/a/")
        self.assertEqual(self.succeed(ANN, "cat", "shop/out"), "a1\na2\n")

    def test_a_pipe_keeps_its_state_beside_its_output(self):
        words = ["pipe", "--state", "shop/web", "shop/count", "--", "sh", "-c",
                 "cat >>$WALRUS_STATE; wc -l <$WALRUS_STATE"]
        for _ in range(2):
            self.succeed(ANN, "produce", "shop/web", input="line\n")
            done = self.attempt(ANN, *words)
            self.assertEqual((done.returncode, done.stderr), (0, ""))
        self.assertEqual(self.succeed(ANN, "cat", "shop/count"), "1\n2\n")
        self.assertEqual(self.succeed(ANN, "pipe", "--show-state", "shop/web", "shop/count"), "line\nline\n")

    def test_a_name_chosen_early_gives_no_right_to_the_topic_of_another_user(self):
        (shared := self.server.mount / "shared").mkdir()
        shared.chmod(0o1777)
        self.succeed(ANN, "group", "create", "early", "--max-deliveries=1", "--dead-letter=shared/bob/log")
        (shared / "bob").mkdir()
        os.chown(shared / "bob", BOB, BOB)
        self.succeed(BOB, "produce", "shared/bob/log", input="own\n")
        self.succeed(ANN, "produce", "shop/jobs", input="foreign\n")
        self.refuse(ANN, "consume", "-g", "early", "shop/jobs", "--exec", "false")
        self.assertEqual(self.succeed(BOB, "cat", "shared/bob/log"), "own\n")

    def test_a_group_that_root_hands_over_keeps_its_dead_letter_topic(self):
        self.succeed(ANN, "produce", "shop/orders", input="bad\n")
        self.server.walrus("group", "create", "packers", "--max-deliveries=1", "--dead-letter=failed")
        self.server.walrus("group", "config", "packers", f"--owner={ANN}")
        self.attempt(ANN, "consume", "-g", "packers", "shop/orders", "--exec", "false")
        wait_until(lambda: self.server.attempt("cat", "failed").stdout == "bad\n", "the letter arrives")

    def test_a_dead_letter_topic_of_root_needs_no_rights(self):
        self.succeed(ANN, "produce", "shop/orders", input="bad\ngood\n")
        self.server.walrus("group", "create", "packers", "--max-deliveries=1", "--dead-letter=shop-failed")
        worker = self.attempt(ANN, "consume", "-g", "packers", "shop/orders", "--exec", "grep good")
        self.assertEqual(worker.stdout, "good\n", worker.stderr)
        wait_until(lambda: self.server.attempt("cat", "shop-failed").stdout == "bad\n", "the letter arrives")

    def test_the_queues_of_others_are_out_of_reach(self):
        self.succeed(BOB, "group", "create", "billing")
        self.server.walrus("group", "create", "audit")
        self.succeed(ANN, "group", "create", "mine")
        before = self.server.walrus("group", "ls")
        for group in "billing", "audit", "default":
            self.refuse(ANN, "group", "pause", group)
            self.refuse(ANN, "group", "config", group, "--dead-letter=shop/stolen")
            self.refuse(ANN, "group", "rm", group)
        for setting in "--owner=none", f"--owner={BOB}", "--dead-letter=bank/bills", "--dead-letter=bank/new":
            self.refuse(ANN, "group", "config", "mine", setting)
        self.refuse(STRANGER, "group", "create", "squatter")
        self.assertEqual(self.server.walrus("group", "ls"), before)
        self.assertIn(f"belongs to user {ANN}", self.refuse(BOB, "consume", "-g", "mine", "bank/bills"))
        self.refuse(ANN, "cursor", "set", "-g", "mine", "bank/bills", "start")
        self.assertEqual(self.succeed(BOB, "consume", "-g", "billing", "bank/bills"), "bill\n")


@unittest.skipUnless(os.access("/dev/fuse", os.W_OK) and os.geteuid() == 0, "needs a mount and root")
class Mount(OwnGroups, unittest.TestCase):
    def setUp(self):
        cluster = self.enterContext(Cluster())
        cluster.root.chmod(0o755)
        self.program = shutil.copy(WALRUS, cluster.root)
        self.prepare(cluster.prepare_single("-o", "allow_other").start())

    def command(self, uid):
        return ["setpriv", f"--reuid={uid}", f"--regid={uid}", "--clear-groups", self.program, "-D", self.server.mount]

    def test_the_owner_survives_a_kill(self):
        self.succeed(ANN, "group", "create", "kept", "--consistency=at-least-once:5")
        self.server.kill()
        self.server.start()
        self.succeed(ANN, "group", "pause", "kept")
        self.refuse(BOB, "group", "resume", "kept")

    def test_only_the_owner_configures_a_directory(self):
        self.succeed(ANN, "topic", "config", "shop", "retention=age:7d")
        self.refuse(ANN, "topic", "config", "bank", "retention=age:1s")
        (self.server.mount / "shop/audit").mkdir()
        self.assertIn("another user", self.refuse(ANN, "topic", "config", "shop", "retention=age:1s"))
        self.assertEqual(self.succeed(ANN, "topic", "config", "shop"), "directory=shop\nretention=age:7d\n")


@unittest.skipUnless(os.access("/dev/fuse", os.W_OK) and os.geteuid() == 0, "needs a mount and root")
class Credentials(OwnGroups, unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.key = self.cluster.key()
        self.prepare(self.start())

    def start(self):
        return self.cluster.prepare_single("--cluster-key", self.key).start()

    def command(self, uid):
        path = self.cluster.root / f"{uid}.credential"
        if not path.exists():
            path.touch(0o600)
            path.write_text(subprocess.check_output(
                [WALRUS, "credential", "create", f"user{uid}", "--cluster-key", self.key, "--rights=read,write",
                 *([f"--uid={uid}", f"--gid={uid}"] if uid else [])], text=True))
        return [WALRUS, "-D", f"walrus://127.0.0.1:{self.server.port}", "--credential", path]

    def test_without_a_uid_all_topics_are_its_own_but_not_the_groups_of_root(self):
        self.server.walrus("group", "create", "roots")
        self.succeed(None, "group", "create", "shared", "--backoff=1s")
        self.assertEqual(self.succeed(None, "consume", "-g", "shared", "bank/bills"), "bill\n")
        self.assertRegex(self.server.walrus("group", "ls"), "shared .* owner=clients")
        self.refuse(ANN, "group", "pause", "shared")
        self.refuse(None, "group", "config", "shared", "--owner=none")
        self.refuse(None, "group", "pause", "roots")
        self.refuse(None, "group", "rm", "roots")
        self.succeed(None, "group", "rm", "shared")


if __name__ == "__main__":
    run_tests(needs_fuse=False)
