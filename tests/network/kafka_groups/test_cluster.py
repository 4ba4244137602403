#!/usr/bin/env python3
"""One node of a cluster coordinates the groups, and another takes over when it falls silent."""
import contextlib
import errno
import os
import signal
import unittest

import group_rig as rig
from group_wire import Wire, subscription
from support.checks import wait_until
from support.nodes import Cluster
from support.programs import faketime_library, run_tests

try:
    import confluent_kafka
except ImportError:
    confluent_kafka = None

LEADER_NOT_AVAILABLE = 5
UNSTABLE_OFFSET_COMMIT = 88
OFFSET_STORED = -1000


class Case(unittest.TestCase):
    def start(self, *flags, count=3, has_clock=False):
        self.cluster = self.enterContext(Cluster("--election-timeout", "300ms", *flags))
        for node in self.cluster.prepare_peers(*range(1, count + 1)):
            if has_clock:
                node.set_clock(0)
            node.serve_kafka()
        self.nodes = self.cluster.found(count)
        self.nodes[0].walrus("topic", "create", "t", "--retention", "all")
        self.nodes[0].walrus("produce", "t", input="entry\n" * 20)

    def wire(self, node):
        return self.enterContext(contextlib.closing(Wire(node.kafka_port)))

    def coordinator(self, nodes):
        """Waits until the nodes agree on one of themselves."""
        wires = [self.wire(node) for node in nodes]

        def agreed():
            found = {(each["node"], each["port"]) for each in (wire.find() for wire in wires)}
            return next((node for node in nodes if found == {(node.id, node.kafka_port)}), None)
        return wait_until(agreed, "the nodes agree on a coordinator")

    def others(self, node):
        return [other for other in self.nodes if other is not node]

    def commit(self, wire, offset, **caller):
        """A loaded machine may time a commit out."""
        wait_until(lambda: wire.commit(("t", 0, offset, "text"), **caller) == [0], "the commit succeeds")

    def offsets(self, wire, *partitions):
        """The first answer that is no error. A coordinator refuses while the Raft leader changes."""
        return wait_until(lambda: isinstance(rows := wire.offsets("g", *partitions), list) and [rows], "an answer")[0]


class Coordinator(Case):
    def test_a_failover(self):
        self.start("--write-timeout", "3s")
        old = self.coordinator(self.nodes)
        wire = self.wire(old)
        caller = wire.form("g", session=600_000)
        self.commit(wire, 5, **caller)
        for other in self.others(old):
            self.assertEqual(self.wire(other).join("g")["error"], rig.NOT_COORDINATOR)
            self.assertEqual(self.wire(other).offsets("g"), rig.NOT_COORDINATOR)
            for version, error, offset in ((1, rig.NOT_COORDINATOR, -1), (6, rig.NOT_COORDINATOR, -1),
                                           (7, UNSTABLE_OFFSET_COMMIT, OFFSET_STORED)):
                reply = self.wire(other).call("OffsetFetch", version, group="g", topics=[dict(name="t", indexes=[0])])
                partition = reply.topics[0].partitions[0]
                self.assertEqual((partition.error, partition.offset), (error, offset))
            self.assertEqual(self.wire(other).groups(), [])
            with self.assertRaises(OSError) as caught:
                os.open(other.mount / ".consume/@g/t", os.O_RDWR | os.O_NONBLOCK)
            self.assertEqual(caught.exception.errno, errno.EBUSY)
            other.lead()  # a new Raft leader is no reason to rebalance
            self.assertEqual(wire.ask("Heartbeat", **caller)["error"], 0)

        # The coordinator accepts a commit that reaches the others only after its successor has committed.
        old.lead()
        for other in self.others(old):
            other.process.kill()
            other.process.wait()
        wire.start("OffsetCommit", **caller, topics=[dict(name="t", partitions=[dict(index=0, offset=6)])])
        for other in self.others(old):
            other.kill()
        old.freeze()
        self.cluster.start_all(self.others(old))
        new = self.coordinator(self.others(old))
        second = self.wire(new)
        self.assertEqual(self.offsets(second, ("t", 0)), [("t", 0, 5, "text")])
        self.assertEqual(second.ask("Heartbeat", **caller)["error"], rig.UNKNOWN_MEMBER)
        member = second.form("g", session=600_000, rebalance=600_000)
        self.commit(second, 9, **member)
        old.process.send_signal(signal.SIGCONT)
        self.assertIn(wire.receive().topics[0].partitions[0].error, (rig.NOT_COORDINATOR, rig.TIMED_OUT))
        wait_until(lambda: old.attempt("produce", "t", input="after the commit\n").returncode == 0, "the node is back")
        self.assertIs(self.coordinator(self.nodes), new)
        self.assertEqual(self.offsets(second), [("t", 0, 9, "text")])

        waiting = self.wire(new)
        waiting.start_join("g")
        wait_until(lambda: len(second.group("g").members) == 2, "the second member waits")
        new.stop()
        last = self.coordinator(self.others(new))
        self.assertEqual(self.offsets(self.wire(last)), [("t", 0, 9, "text")])
        self.assertEqual([each.member for each in self.wire(last).group("g").members], [member["member"]])
        self.commit(self.wire(last), 10, **member)
        wait_until(lambda: last.attempt("trim", "t", 15).returncode == 0, "the trim succeeds")
        self.assertEqual(self.offsets(self.wire(last)), [("t", 0, 10, "text")])

        # Without a majority, the coordinator's copy may be out of date.
        next(node for node in self.others(new) if node is not last).kill()
        alone = self.wire(last)
        refusal = wait_until(lambda: isinstance(got := alone.offsets("g", ("t", 0)), int) and got, "a read fails")
        self.assertIn(refusal, (rig.LOADING, rig.NOT_COORDINATOR))
        self.assertIn(alone.commit(("t", 0, 1, ""), **member)[0],
                      (rig.TIMED_OUT, rig.NOT_AVAILABLE, rig.NOT_COORDINATOR))
        wait_until(lambda: alone.ask("Heartbeat", **caller).error == rig.NOT_COORDINATOR, "the node sends members away")
        last.stop()

    def stall_coordinator_of_consumer(self):
        """Returns a consumer whose group is at offset 5, and its stopped coordinator, which has a successor."""
        self.start()
        self.nodes[0].walrus("topic", "create", "empty")
        old = self.coordinator(self.nodes)
        self.commit(self.wire(old), 5, group="g")
        consumer = confluent_kafka.Consumer({"bootstrap.servers": f"127.0.0.1:{old.kafka_port}", "group.id": "g",
                                             "enable.auto.commit": False, "auto.offset.reset": "earliest",
                                             "log_level": 0})
        self.addCleanup(consumer.close)

        def knows_coordinator():
            with contextlib.suppress(confluent_kafka.KafkaException):
                return consumer.committed([confluent_kafka.TopicPartition("t", 0)], 5)[0].offset == 5
        wait_until(knows_coordinator, "the consumer has found the coordinator")
        old.freeze()
        self.coordinator(self.others(old))
        return consumer, old

    def first_offset(self, consumer):
        read = wait_until(lambda: [each for each in consumer.consume(1, 0.1) if not each.error()], "the consumer reads")
        return read[0].offset()

    @unittest.skipUnless(confluent_kafka, "needs python3-confluent-kafka")
    def test_librdkafka_gets_its_offset_after_asking_a_former_coordinator(self):
        consumer, old = self.stall_coordinator_of_consumer()
        old.process.send_signal(signal.SIGCONT)
        consumer.assign([confluent_kafka.TopicPartition("t", 0)])
        self.assertEqual(self.first_offset(consumer), 5)

    @unittest.skipUnless(confluent_kafka, "needs python3-confluent-kafka")
    def test_librdkafka_gets_its_offset_if_its_assignment_changes_before_a_refusal(self):
        consumer, old = self.stall_coordinator_of_consumer()
        consumer.incremental_assign([confluent_kafka.TopicPartition("t", 0)])
        consumer.incremental_assign([confluent_kafka.TopicPartition("empty", 0)])
        old.process.send_signal(signal.SIGCONT)
        self.assertEqual(self.first_offset(consumer), 5)

    def test_an_unavailable_shard_refuses_all_partitions_of_a_request(self):
        self.start("--write-timeout", "1s")
        first = self.nodes[0]
        first.walrus("cluster", "shards", 3, "--copies", 1)
        first.walrus("cluster", "balance", "--wait")
        first.walrus("topic", "create", "p", "--partitions", 3, "--retention", "all")
        offsets = [("p", index, 5, "") for index in range(3)]
        wait_until(lambda: self.wire(self.coordinator(self.nodes)).commit(*offsets, group="g") == [0] * 3, "a commit")

        def fetch(*indexes):
            def ask():
                with contextlib.closing(Wire(self.coordinator(survivors).kafka_port)) as wire:
                    reply = wire.call("OffsetFetch", 7, group="g", topics=[dict(name="p", indexes=list(indexes))])
                return reply.error != rig.NOT_COORDINATOR and reply
            reply = wait_until(ask, "a coordinator answers")
            return reply.error, [(each.index, each.offset, each.error) for each in reply.topics[0].partitions]

        def one_of_each():
            errors = {fetch(index)[0]: index for index in range(3)}
            return errors.keys() == {0, rig.LOADING} and (errors[0], errors[rig.LOADING])

        coordinator = self.coordinator(self.nodes)
        coordinator.lead()
        victim = self.others(coordinator)[-1]
        survivors = self.others(victim)
        victim.kill()
        indexes = wait_until(one_of_each, "one partition is available, and one is not")
        self.assertEqual(fetch(*indexes),
                         (rig.LOADING, [(index, OFFSET_STORED, UNSTABLE_OFFSET_COMMIT) for index in indexes]))

    def test_offsets_on_several_shards(self):
        self.start()
        first = self.nodes[0]
        first.walrus("cluster", "shards", 3)
        first.walrus("topic", "create", "p", "--partitions", 6, "--retention", "all")
        offsets = [("p", index, 100 + index, f"text {index}") for index in range(6)] + [("t", 0, 7, "")]
        named = [offset[:2] for offset in offsets]

        def ask(question, expected, nodes=self.nodes):
            """The conversion to shards may outlast a coordinator's lease."""
            wait_until(lambda: question(self.wire(self.coordinator(nodes))) == expected, f"the answer is {expected}")

        ask(lambda wire: wire.commit(*offsets, group="g"), [0] * 7)
        ask(lambda wire: wire.offsets("g"), offsets)
        ask(lambda wire: wire.groups().count("g"), 1)
        first.walrus("group", "create", "workers")
        first.walrus("produce", "p/5", input="put off\nfinished\n")
        with open(first.mount / ".work/@workers/p/5", "r+b", buffering=0) as worker:
            for answer in b"nack 1h\n", b"ack\n":
                worker.readline()
                worker.write(answer)
        ask(lambda wire: (wire.join("workers", protocols=subscription("p")).error,
                          any("job 0 of 'p/5' is unfinished" in node.messages() for node in self.nodes)),
            (rig.NOT_AVAILABLE, True))
        old = self.coordinator(self.nodes)
        member = self.wire(old).form("members", session=600_000)
        old.stop()
        rest = self.others(old)
        ask(lambda wire: wire.ask("Heartbeat", **member).error, 0, rest)
        ask(lambda wire: wire.offsets("g", *named, ("p", 6)), [*offsets, ("p", 6, -1, "")], rest)
        ask(lambda wire: wire.delete("g"), 0, rest)
        ask(lambda wire: wire.offsets("g"), [], rest)


class MissedTopics(Case):
    """librdkafka 2.14 assigns nothing of a topic that Metadata calls unavailable, and does not join again."""

    def setUp(self):
        self.start("--write-timeout", "3s", count=5)
        first = self.nodes[0]
        first.walrus("cluster", "shards", 3, "--copies", 1)
        first.walrus("cluster", "balance", "--wait")
        for number in range(6):
            first.walrus("topic", "create", f"t{number}")
        self.node = self.coordinator(self.nodes)
        self.node.lead()
        status = first.status()
        holders = {shard["id"]: shard["nodes"][0]["id"] for shard in status["shards"]}
        topics = {holders[topic["shard"]]: topic["topic"] for topic in status["topics"]}
        (self.holder, self.topic), self.elsewhere, *_ = ((node, topics[node.id]) for node in self.others(self.node)
                                                         if node.id in topics)

        self.options = dict(session=600_000, rebalance=600_000, protocols=subscription(self.topic))
        self.client = self.wire(self.node)
        self.complete = self.client.form("complete", **self.options)
        self.partial = self.form_without_topic("partial", self.holder, self.topic)

    def form_without_topic(self, group, holder, topic):
        joined = self.client.join(group, **self.options | {"protocols": subscription(topic)})
        caller = dict(group=group, generation=joined.generation, member=joined.member)
        holder.kill()
        wait_until(lambda: self.client.describe(topic).error == LEADER_NOT_AVAILABLE, "the topic is unavailable")
        self.assertEqual(self.client.ask("SyncGroup", **caller, assignments=[]).error, 0)
        return caller

    def bring_back(self, holder, caller):
        holder.start()
        wait_until(lambda: self.client.ask("Heartbeat", **caller).error == rig.REBALANCING, "a rebalance begins")

    def test_the_group_rebalances_when_the_topic_is_back(self):
        # The coordinator checks the missed topics in their order, so the return of a later one shows a whole round.
        self.bring_back(self.elsewhere[0], self.form_without_topic("later", *self.elsewhere))
        self.assertEqual(self.client.ask("Heartbeat", **self.partial).error, 0, "it rebalances too early")
        self.bring_back(self.holder, self.partial)
        self.assertEqual(self.client.ask("Heartbeat", **self.complete).error, 0)

        again = self.client.form("partial", member=self.partial["member"], **self.options)
        self.assertEqual(self.heartbeats_after_a_handover(again), [0])

    def test_the_group_rebalances_on_the_next_coordinator(self):
        self.assertEqual(self.heartbeats_after_a_handover(self.partial, self.complete), [rig.REBALANCING, 0])

    def heartbeats_after_a_handover(self, *callers):
        self.node.stop()
        wire = self.wire(self.coordinator([node for node in self.nodes if node.is_running()]))
        wait_until(lambda: wire.ask("Heartbeat", **callers[0]).error != rig.NOT_COORDINATOR, "a successor answers")
        return [wire.ask("Heartbeat", **caller).error for caller in callers]


class Clock(Case):
    @unittest.skipUnless(faketime_library(), "needs libfaketime")
    def test_members_do_not_outlast_their_reservation(self):
        self.start(count=1, has_clock=True)
        node = self.coordinator(self.nodes)
        caller = self.wire(node).form("g", session=600_000)
        node.stop()
        node.set_clock(40)
        node.start()
        self.assertEqual(self.wire(self.coordinator(self.nodes)).ask("Heartbeat", **caller).error, rig.UNKNOWN_MEMBER)


if __name__ == "__main__":
    run_tests()
