"""Dead letters reach a topic on another shard once and in order, whichever node is killed on their way."""
import os
import stat
import unittest

from sharded import await_sound, convert, holders, insist, name_on_each_shard, node_of, shard_in
from support.checks import await_step, wait_until
from support.nodes import Cluster
from support.programs import WALRUS, faketime_library, numbered, run, run_tests
from support.remote_mount import credential, url_of

FLAGS = ["--election-timeout", "500ms", "--write-timeout", "60s"]
TRANSIT = "walrus-transit-5d1c7e40"
DAY_SECONDS = 24 * 3600


def reject(node, group, topic, count):
    with open(node.mount / ".work" / f"@{group}" / topic, "r+b", buffering=0) as queue:
        for _ in range(count):
            queue.readline()
            queue.write(b"nack\n")


def size_of(path):
    try:
        return path.stat().st_size
    except OSError:
        return -1


class Letters(unittest.TestCase):
    copies = 3

    @classmethod
    def start(cls, cluster):
        cls.cluster = cluster
        cls.nodes = cluster.found(3)
        convert(cluster, 3, "--copies", cls.copies)

    def prepare(self, stem, target=None):
        """A source on shard 2, and a group whose dead-letter topic is on shard 3."""
        names = name_on_each_shard(self.nodes[0], stem)
        self.group, self.source, self.target = stem, names[2], target or names[3]
        self.nodes[0].walrus("group", "create", stem, "--max-deliveries", 1, "--dead-letter", self.target)

    def fail_jobs(self, count, *options, prefix="job"):
        jobs = numbered(prefix, count)
        self.nodes[0].walrus("produce", *options, self.source, input=jobs)
        reject(self.nodes[0], self.group, self.source, count)
        return jobs

    def await_letters(self, jobs):
        """A last letter shows that no repeat is still to come."""
        insist(self.nodes[0], "topic", "ls")  # it reaches every shard again
        jobs += self.fail_jobs(1, prefix="last")
        for node in self.nodes:
            wait_until(lambda: size_of(node.mount / self.target) >= len(jobs), "the letters have arrived")
            self.assertEqual(insist(node, "cat", self.target), jobs)

    def await_complaint(self, text):
        wait_until(lambda: any(f"cannot forward dead letters to '{self.target}'" in line and text in line
                               for node in self.nodes for line in node.messages().splitlines()), f"a node says {text}")

    def leader_of(self, shard):
        return node_of(self.cluster, shard_in(await_sound(self.cluster), shard)["leader"])

    def hold_back(self, stem, count):
        """Returns jobs that wait in transit, because their target is more open than their source."""
        self.prepare(stem)
        (self.nodes[0].mount / self.source).chmod(0o600)
        jobs = self.fail_jobs(count)
        self.await_complaint("admits users who may not read")
        return jobs

    def let_go(self):
        (self.nodes[0].mount / self.target).chmod(0o600)

    def await_progress(self, watcher, jobs):
        """Returns as soon as the target has grown, so that a kill finds letters on their way."""
        before = len(insist(watcher, "cat", self.target))
        await_step(lambda: before >= len(jobs) or size_of(watcher.mount / self.target) > before, "a letter arrives")


class ThreeCopies(Letters):
    @classmethod
    def setUpClass(cls):
        cls.start(cls.enterClassContext(Cluster(*FLAGS, WALRUS_MONITOR_CHECK_MS="200")))

    def test_metadata_and_hiding(self):
        self.prepare("meta")
        node = self.nodes[1]
        before = sorted(os.listdir(node.mount))
        self.await_letters(self.fail_jobs(7, "--entry-key", "k", "--header", "h=v"))
        letter = node.walrus("cat", "-f", r"%k %h\n", self.target).splitlines()[6]
        fields, _, appended = letter.partition(",walrus.appended=")
        self.assertTrue(appended.isdigit(), appended)
        self.assertEqual(fields,
                         f"k h=v,walrus.topic={self.source},walrus.group=meta,walrus.sequence=6,walrus.deliveries=1,"
                         "walrus.reason=max-deliveries,walrus.detail=the worker answered nack")
        self.assertEqual(sorted(os.listdir(node.mount)), before)
        self.assertIn("is reserved", node.attempt("topic", "create", f"{TRANSIT}/x").stderr)

    def test_a_redriven_job_keeps_its_group(self):
        self.prepare("back")
        node = self.nodes[0]
        node.walrus("group", "create", "bystander")
        job = self.fail_jobs(1)
        wait_until(lambda: size_of(node.mount / self.target) == len(job), "the letter has arrived")
        node.walrus("job", "redrive", self.target)
        wait_until(lambda: size_of(node.mount / self.source) == 2 * len(job), "the job is back")
        for group in "back", "bystander":
            self.assertEqual(node.walrus("consume", "-g", group, self.source), job)

    def test_the_letters_of_two_topics_alternate(self):
        self.prepare("mixed")
        node = self.nodes[0]
        sources = [self.source, name_on_each_shard(node, "near")[3]]
        jobs, size = dict.fromkeys(sources, ""), 0
        for turn in range(6):
            self.source = sources[turn % 2]
            jobs[self.source] += (job := self.fail_jobs(1, prefix=f"turn{turn}"))
            size += len(job)
            wait_until(lambda size=size: size_of(node.mount / self.target) == size, "the letter has arrived")
        self.nodes[1].walrus("job", "redrive", "--all", self.target)
        for source, own in jobs.items():
            wait_until(lambda path=node.mount / source, own=own: size_of(path) == 2 * len(own), "the jobs are back")
            self.assertEqual(node.walrus("consume", "-g", "mixed", source), own)

    def test_new_target_is_private(self):
        node = self.nodes[0]
        names = name_on_each_shard(node, "secret", "jobs")
        self.group, self.source, self.target = "secret", f"{names[2]}/jobs", "secret-failed/all"
        (node.mount / names[2]).chmod(0o750)
        (node.mount / self.source).chmod(0o664)
        node.walrus("group", "create", "secret", "--max-deliveries", 1, "--dead-letter", self.target)
        self.await_letters(self.fail_jobs(3))
        self.assertEqual(stat.S_IMODE((node.mount / self.target).stat().st_mode), 0o660)

    @unittest.skipUnless(os.geteuid() == 0, "chown needs root")
    def test_new_target_of_roots_group_suits_every_queue(self):
        node = self.nodes[0]
        names = name_on_each_shard(node, "user")
        self.group, self.target, jobs = "users", "users-failed/all", ""
        node.walrus("group", "create", "users", "--max-deliveries", 1, "--dead-letter", self.target)
        for uid, self.source in enumerate([names[2], names[3]], 1):
            os.chown(node.mount / self.source, uid, uid)
            (node.mount / self.source).chmod(0o600)
            jobs += self.fail_jobs(1, prefix=f"user{uid}")
            wait_until(lambda jobs=jobs: size_of(node.mount / self.target) == len(jobs), "the letter has arrived")
        status = (node.mount / self.target).stat()
        self.assertEqual((stat.S_IMODE(status.st_mode), status.st_uid), (0o600, 0))

    def test_same_shard_is_atomic(self):
        node = self.nodes[0]
        home = name_on_each_shard(node, "home", "jobs")[2]
        self.group, self.source, self.target = "home", f"{home}/jobs", f"{home}/failed"
        node.walrus("group", "create", "home", "--max-deliveries", 1, "--dead-letter", self.target)
        self.assertEqual(self.fail_jobs(3), (node.mount / self.target).read_text())

    def test_target_is_no_topic(self):
        node = self.nodes[0]
        self.prepare("wrong", "split")
        node.walrus("topic", "create", "--partitions", 2, "split")
        jobs = self.fail_jobs(3)
        self.await_complaint("3 waiting")
        for report in ("topic", "ls"), ("stat",), ("cluster", "status", "--json"), ("group", "describe", "wrong"):
            self.assertNotIn(TRANSIT, node.walrus(*report))
        self.assertNotIn(TRANSIT, os.listdir(node.mount))
        node.walrus("topic", "rm", "split")
        self.await_letters(jobs)

    def test_target_grows_while_letters_wait(self):
        node = self.nodes[0]
        jobs = self.hold_back("grown", 3)
        node.walrus("group", "config", self.group, "--dead-letter", f"{self.target}/0")
        wait_until(lambda: node.attempt("topic", "grow", "--partitions", 2, self.target).returncode == 0,
                   "the target's shard has the group's new setting")
        self.target += "/0"
        self.let_go()
        wait_until(lambda: insist(node, "cat", self.target) == jobs, "the letters have arrived")

    def test_kills_on_the_way(self):
        jobs = self.hold_back("killed", 400)
        victim = self.leader_of(2)
        victim.kill()
        victim.start()
        self.let_go()
        for shard in 2, 3, 2:
            victim = self.leader_of(shard)
            self.await_progress(next(node for node in self.nodes if node is not victim), jobs)
            victim.kill()
            victim.start()
        self.await_letters(jobs)
        await_sound(self.cluster)
        self.nodes[0].walrus("cluster", "verify")


class OneCopy(Letters):
    """Each shard is on another node, so the letters cross the network, and a kill stops a whole shard."""
    copies = 1

    @classmethod
    def setUpClass(cls):
        cluster = cls.enterClassContext(Cluster("--election-timeout", "500ms", "--write-timeout", "3s"))
        cluster.flags += ["--cluster-key", cluster.key()]
        cls.start(cluster)

    def holder_of(self, shard):
        return node_of(self.cluster, min(holders(await_sound(self.cluster), shard)))

    def test_target_is_down(self):
        self.prepare("down")
        source, target = self.holder_of(2), self.holder_of(3)
        jobs = numbered("job", 20)
        source.walrus("produce", self.source, input=jobs)
        target.kill()
        insist(source, "consume", "-g", self.group, "--exec", "false", "--dead-letter", self.target, self.source)
        self.await_complaint("none is lost")
        source.kill()
        source.start()
        target.start()
        await_sound(self.cluster)
        self.await_letters(jobs)

    def test_a_user_works_while_the_target_is_down(self):
        self.prepare("user")
        source, target = self.holder_of(2), self.holder_of(3)
        source.walrus("group", "config", self.group, "--max-deliveries", 2)
        for name in self.source, self.target:
            (source.mount / name).chmod(0o666)
        source.mount.chmod(0o755)
        source.walrus("produce", self.source, input="first\ngood\nbad\n")
        user = credential(self.cluster, "user", "read,write", "--uid=1234")
        worker = [WALRUS, "-D", url_of(source.port), "--credential", user, "consume", "-g", self.group,
                  "--exec", "grep good", self.source]
        target.kill()
        with open(source.mount / ".work" / f"@{self.group}" / self.source, "r+b", buffering=0) as queue:
            self.assertEqual(queue.read(100), b"first\n")
            queue.write(b"ack\n")
        self.assertEqual(run(*worker, accepted=[os.EX_IOERR]), "good\n")
        target.start()
        await_sound(self.cluster)
        wait_until(lambda: run(*worker, accepted=range(256)) or size_of(source.mount / self.target) > 0, "it has moved")
        self.assertEqual(source.walrus("cat", self.target), "bad\n")

    def test_kills_on_the_way(self):
        jobs = self.hold_back("killed", 300)
        source, target = self.holder_of(2), self.holder_of(3)
        self.let_go()
        for victim in source, target, source:
            self.await_progress(target, jobs)
            victim.kill()
            victim.start()
        await_sound(self.cluster)
        self.await_letters(jobs)

    def test_letters_are_freed_before_their_repeat(self):
        jobs = self.hold_back("freed", 300)
        source, target = self.holder_of(2), self.holder_of(3)
        self.let_go()
        freed = 0
        for _ in range(3):
            wait_until(lambda: freed == 300 or insist(target, "cat", self.target), "letters arrive")
            source.kill()
            arrived = insist(target, "cat", self.target)
            self.assertEqual(arrived, jobs[:len(arrived)])
            jobs, freed = jobs[len(arrived):], freed + arrived.count("\n")
            insist(target, "trim", self.target, freed)
            source.start()
        await_sound(self.cluster)
        self.await_letters(jobs)


class LongOutage(Letters):
    """The target has forgotten the producer when the source's shard comes back."""
    copies = 1
    holder_of = OneCopy.holder_of

    @unittest.skipUnless(faketime_library(), "needs libfaketime")
    def test_two_days(self):
        cluster = self.enterContext(Cluster(*FLAGS))
        for node in cluster.prepare_peers(1, 2, 3):
            node.set_clock(0)
        self.start(cluster)
        jobs = self.hold_back("late", 300)
        source, target = self.holder_of(2), self.holder_of(3)
        self.let_go()
        for days in 2, 4, 6:
            self.await_progress(target, jobs)
            source.kill()
            for node in self.nodes:
                node.set_clock(days * DAY_SECONDS)
            source.start()
        await_sound(self.cluster)
        self.await_letters(jobs)


if __name__ == "__main__":
    run_tests()
