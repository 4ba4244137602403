"""Results reach a topic on another shard once and in order, whichever node is killed on their way."""
import unittest

from jobs import start_walrus
from letters import FLAGS, size_of
from sharded import await_sound, convert, holders, insist, name_on_each_shard, node_of, shard_in
from support.checks import await_step, wait_until
from support.nodes import Cluster
from support.programs import numbered, run_tests


class Results(unittest.TestCase):
    copies = 3

    @classmethod
    def start(cls, cluster):
        cls.cluster = cluster
        cls.nodes = cluster.found(3)
        convert(cluster, 3, "--copies", cls.copies)

    def prepare(self, stem, count):
        """Jobs on shard 2, and a target on shard 3."""
        names = name_on_each_shard(self.nodes[0], stem)
        self.source, self.target = names[2], names[3]
        self.jobs = numbered("job", count).splitlines(keepends=True)
        self.nodes[0].walrus("produce", self.source, input="".join(self.jobs))

    def work(self, node):
        """Each job has its own line as a result, and one that all jobs share."""
        with open(node.mount / ".work" / self.source, "r+b", buffering=0) as queue:
            for _ in self.jobs:
                job = queue.read(100).decode()
                queue.write(f"emit {self.target}\t{job}emit {self.target}\tsame\nack\n".encode())

    def expected(self, is_unique):
        return "".join(job + "same\n" * (number == 0 or not is_unique) for number, job in enumerate(self.jobs))

    def await_results(self, is_unique=False):
        """The result of a last job shows that no repeat is still to come."""
        await_sound(self.cluster)
        insist(self.nodes[0], "topic", "ls")  # it reaches every shard again
        insist(self.nodes[0], "produce", self.source, input="last\n")
        insist(self.nodes[0], "consume", "-g", "default", "--exec", "cat", "--output", self.target, self.source)
        for node in self.nodes:
            wait_until(lambda: insist(node, "cat", self.target).endswith("last\n"), "the results have arrived")
            self.assertEqual(insist(node, "cat", self.target), self.expected(is_unique) + "last\n")

    def kill_on_the_way(self, victim, is_unique):
        """Waits until the target has grown, so that the kill finds results on their way."""
        watcher = next(node for node in self.nodes if node is not victim)
        before = len(insist(watcher, "cat", self.target))
        await_step(lambda: before >= len(self.expected(is_unique)) or size_of(watcher.mount / self.target) > before,
                   "a result arrives")
        victim.kill()
        victim.start()


class ThreeCopies(Results):
    @classmethod
    def setUpClass(cls):
        cls.start(cls.enterClassContext(Cluster(*FLAGS)))

    def leader_of(self, shard):
        return node_of(self.cluster, shard_in(await_sound(self.cluster), shard)["leader"])

    def check_kills(self, stem, is_unique):
        self.prepare(stem, 200)
        if is_unique:
            self.nodes[0].walrus("topic", "config", self.target, "unique=1h")
        forwarder = self.leader_of(2)
        self.work(self.nodes[0])
        forwarder.kill()
        forwarder.start()
        for shard in 3, 2:
            self.kill_on_the_way(self.leader_of(shard), is_unique)
        self.await_results(is_unique)
        self.nodes[0].walrus("cluster", "verify")

    def test_kills(self):
        self.check_kills("plain", False)

    def test_kills_with_a_unique_target(self):
        self.check_kills("unique", True)

    def test_results_with_an_empty_id_arrive(self):
        """Their shard cannot refuse them, because it does not know that the target is unique."""
        node = self.nodes[0]
        self.prepare("empty", 3)
        node.walrus("topic", "config", self.target, "unique=1h")
        with open(node.mount / ".work" / self.source, "r+b", buffering=0) as queue:
            for _ in self.jobs:
                queue.write(f"@header\twalrus.id=\nemit {self.target}\t{queue.read(100).decode()}ack\n".encode())
        wait_until(lambda: insist(node, "cat", self.target) == "".join(self.jobs), "the results have arrived")

    def test_equal_results_meet_in_one_partition(self):
        node = self.nodes[0]
        self.prepare("spread", 30)
        node.walrus("topic", "create", "--partitions", 3, "--unique", "1h", "parts")
        node.walrus("produce", self.source, input="".join(self.jobs))
        node.walrus("consume", "-g", "default", "--batch", 7, "--exec", "cat", "--output", "parts", self.source)

        def repeats():
            return sum(int(line.split()[1]) for index in range(3) for each in self.nodes
                       for line in (each.mount / ".stat" / "parts" / str(index)).read_text().splitlines()
                       if line.startswith("repeats "))
        wait_until(lambda: repeats() == len(self.nodes) * len(self.jobs), "each node has left out every repeat")
        self.assertEqual(sorted(node.walrus("cat", "parts").splitlines(keepends=True)), sorted(self.jobs))


class OneCopy(Results):
    """Each shard is on another node, so the results cross the network, and a kill stops a whole shard."""
    copies = 1

    @classmethod
    def setUpClass(cls):
        cls.start(cls.enterClassContext(Cluster("--election-timeout", "500ms", "--write-timeout", "3s")))

    def holder_of(self, shard):
        return node_of(self.cluster, min(holders(await_sound(self.cluster), shard)))

    def test_one_job_with_many_results(self):
        self.prepare("many", 1)
        self.nodes[0].walrus("consume", "--output", self.target, self.source, "--", "seq", 100000)
        wait_until(lambda: insist(self.nodes[0], "cat", self.target), "the results have arrived")
        self.assertEqual(insist(self.nodes[0], "cat", self.target).split(), [str(n + 1) for n in range(100000)])

    def test_state_is_exact_across_shards(self):
        """No shard knows what the others have handed out, so the copies of the stage must keep apart by themselves."""
        node = self.nodes[0]
        node.walrus("topic", "create", "--partitions", 6, "uncounted")
        for index in range(6):
            insist(node, "produce", f"uncounted/{index}", input=numbered("job", 20))
        count = 'n=$(($(cat "$WALRUS_STATE") + $(wc -l))); sleep 0.02; echo $n | tee "$WALRUS_STATE"'
        copies = [start_walrus(each, "pipe", "pipe", "--state", "--batch", 4, "uncounted", "counts", "sh", "-c", count)
                  for each in self.nodes]
        for copy in copies:
            self.assertEqual(copy.process.wait(), 0, copy.messages())
        self.assertEqual(node.walrus("pipe", "--show-state", "uncounted", "counts"), "120\n")
        wait_until(lambda: len(insist(node, "cat", "counts").split()) == 30, "the results have arrived")
        self.assertEqual(sorted(map(int, insist(node, "cat", "counts").split())), list(range(4, 121, 4)))
        states = sorted((node.mount / name).read_text() for name in node.walrus("topic", "ls", "--all").split()
                        if name.startswith("pipe:uncounted:counts.state"))
        self.assertEqual(states, ["", "", "120\n"])
        node.walrus("pipe", "--reset-state", "uncounted", "counts")
        self.assertNotIn("counts.state", node.walrus("topic", "ls", "--all"))

    def test_target_is_down(self):
        """A worker that has opened its output goes on, and its results wait in transit."""
        self.prepare("down", 200)
        source, target = self.holder_of(2), self.holder_of(3)
        started, go = source.disk / "started", source.disk / "go"
        job = f"touch {started}; until [ -e {go} ]; do sleep 0.1; done; sed 'a same'"
        worker = start_walrus(source, "worker", "consume", "-g", "default", "--batch", 2, "--exec", job,
                              "--output", self.target, self.source)
        wait_until(started.exists, "the worker has a job")
        target.kill()
        go.touch()
        self.assertEqual(worker.process.wait(), 0, worker.messages())
        wait_until(lambda: f"to '{self.target}' (100 waiting, none is lost)" in source.messages(), "the node says so")
        self.assertIn(f"cannot forward results to '{self.target}'", source.messages())
        self.assertNotIn("dead letters", source.messages())
        source.kill()
        source.start()
        target.start()
        self.kill_on_the_way(source, False)
        self.await_results()


if __name__ == "__main__":
    run_tests()
