#!/usr/bin/env python3
"""Dead letters, held jobs and open files, when a restore or a recovery sets a shard back to an earlier state."""
import errno
import os
import unittest

from jobs import start_walrus
from letters import reject
from restores import FLAGS, ThreeShards
from sharded import await_balanced, insist
from support.checks import wait_until
from support.nodes import Cluster
from support.programs import numbered, run_tests
from support.remote_mount import RemoteMount, url_of


class Restore(ThreeShards):
    check_ms = 600_000  # an idle transit topic stays

    def fail_jobs(self, prefix):
        source = self.anchors[2]
        jobs = numbered(prefix, 2)
        insist(self.node, "produce", source, input=jobs)
        reject(self.node, "g", source, 2)
        return jobs

    def await_letters(self, end):
        return wait_until(lambda: (letters := insist(self.node, "cat", self.anchors[3])).endswith(end) and letters,
                          "the letters have arrived")

    def test_no_new_letter_passes_for_a_forgotten_one(self):
        self.node.walrus("group", "create", "g", "--max-deliveries", 1, "--dead-letter", self.anchors[3])
        self.await_letters(jobs := self.fail_jobs("saved"))
        backup = self.back_up()
        self.await_letters(jobs := jobs + self.fail_jobs("forgotten"))
        self.lose_shard(backup / "shard-2")
        await_balanced(self.cluster)
        jobs += self.fail_jobs("new") + (last := self.fail_jobs("last"))
        self.assertEqual(self.await_letters(last), jobs)

    def test_nor_for_one_that_the_target_has_freed(self):
        self.node.walrus("group", "create", "g", "--max-deliveries", 1, "--dead-letter", self.anchors[3])
        self.await_letters(self.fail_jobs("saved"))
        backup = self.back_up()
        self.await_letters(self.fail_jobs("forgotten"))
        self.lose_shard(backup / "shard-2")
        await_balanced(self.cluster)
        insist(self.node, "trim", self.anchors[3], "end")
        jobs = self.fail_jobs("new") + (last := self.fail_jobs("last"))
        self.assertTrue(self.await_letters(last).endswith(jobs))

    def test_workers_outlast_it(self):
        topic, go = self.anchors[2], self.node.disk / "go"
        self.node.walrus("group", "create", "idle", "busy")
        self.node.walrus("produce", topic, input="before\n")
        backup = self.back_up()
        workers = [start_walrus(self.node, group, "consume", "-g", group, "--follow", "--exec", job, topic)
                   for group, job in (("idle", "cat"), ("busy", f"cat; until [ -e {go} ]; do sleep 0.1; done"))]
        for worker in workers:
            worker.await_text(worker.output, "before")
        self.holder.kill()
        go.touch()
        self.lose_shard(backup / "shard-2")
        await_balanced(self.cluster)
        insist(self.node, "produce", topic, input="after\n")
        for worker in workers:
            worker.await_text(worker.output, "after")

    def test_a_file_on_a_node_reaches_no_new_topic_of_its_name(self):
        backup = self.back_up()
        self.create_on(2, "young", "lost\n")
        kept, young = (os.open(self.node.mount / name, os.O_WRONLY | os.O_APPEND)
                       for name in (self.anchors[2], "young"))
        for descriptor in kept, young:
            self.cluster.callback(os.closerange, descriptor, descriptor + 1)
        self.lose_shard(backup / "shard-2")
        await_balanced(self.cluster)
        self.create_on(2, "young", "new\n")
        for drained in (), set(self.cluster.nodes) - {self.node}:  # then the node opens its own copy
            for node in drained:
                self.node.walrus("cluster", "drain", node.id)
            os.write(kept, b"kept\n")
            with self.assertRaises(OSError) as refusal:
                os.write(young, b"stray\n")
            self.assertEqual(refusal.exception.errno, errno.ESTALE)
        self.assertEqual(self.node.walrus("cat", "young"), "new\n")


class Recovery(unittest.TestCase):
    def test_a_job_returns_if_the_survivor_missed_its_return(self):
        def recover(survivor, _):
            survivor.start()
            insist(survivor, "cluster", "recover", "--yes")
        self.check_missed_return(recover)

    def test_so_it_does_after_a_start_with_the_flag(self):
        self.check_missed_return(lambda survivor, cluster_id: survivor.start("--recover", cluster_id))

    def check_missed_return(self, recover):
        with Cluster(*FLAGS, "--claim-timeout", "10m") as cluster:
            cluster.flags += ["--cluster-key", cluster.key()]
            *lost, survivor = cluster.found()
            remote = RemoteMount(cluster, url_of(*(node.port for node in cluster.nodes)))
            (remote.mount / "jobs").write_text("job\n")
            queue = cluster.enter_context(open(remote.mount / ".work" / "jobs", "r+b", buffering=0))
            self.assertEqual(queue.readline(), b"job\n")
            wait_until(lambda: (survivor.mount / ".peek" / "jobs").read_text() == "", "the survivor knows the holder")
            cluster_id = survivor.status()["cluster"]
            survivor.kill()
            queue.write(b"nack\n")
            for node in lost:
                node.kill()
            recover(survivor, cluster_id)
            self.assertEqual((remote.mount / "jobs").read_text(), "job\n")
            self.assertEqual(insist(survivor, "consume", "jobs"), "job\n")


if __name__ == "__main__":
    run_tests()
