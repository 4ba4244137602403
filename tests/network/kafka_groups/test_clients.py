#!/usr/bin/env python3
"""Groups of real clients: kcat, librdkafka's Python binding and kafka-python."""
import json
import shutil
import sys

from group_rig import ServerCase
from support.checks import PATIENCE_SECONDS, wait_until
from support.programs import run, run_tests

try:
    import confluent_kafka
    import kafka
except ImportError:
    confluent_kafka = kafka = None


class Member:
    """A consumer of librdkafka that notes what it owns, loses and reads."""

    def __init__(self, case, group, topic, **settings):
        self.owned, self.revoked, self.values = set(), [], []
        self.consumer = confluent_kafka.Consumer({
            "bootstrap.servers": case.address, "group.id": group, "auto.offset.reset": "earliest", "log_level": 0,
            "heartbeat.interval.ms": 50, "fetch.wait.max.ms": 50, "reconnect.backoff.max.ms": 200,
            **{name.replace("_", "."): value for name, value in settings.items()}})
        self.consumer.subscribe([topic], on_assign=self.assign, on_revoke=self.revoke)
        case.addCleanup(self.close)

    def assign(self, _, partitions):
        self.owned |= {each.partition for each in partitions}

    def revoke(self, _, partitions):
        self.revoked += [each.partition for each in partitions]
        self.owned -= set(self.revoked[len(self.revoked) - len(partitions):])

    def poll(self):
        while (message := self.consumer.poll(0)) is not None:
            if not message.error():
                self.values.append(message.value().decode())

    def close(self):
        if self.consumer is not None:
            self.consumer.close()
        self.consumer = None


def poll_until(members, condition, what):
    wait_until(lambda: [member.poll() for member in members] and condition(), what)


def values_of(topic, partitions, entries):
    return sorted(f"{topic}/{index}-{number}" for index in range(partitions) for number in range(entries))


class Clients(ServerCase):
    def test_kcat_and_the_mount_continue_each_other(self):
        def kcat(count):
            return run("kcat", "-b", self.address, "-X", "auto.offset.reset=earliest", "-q", "-c", count,
                       "-G", "billing", "orders").split()

        self.topic("orders")
        self.assertEqual(kcat(3), ["orders-0", "orders-1", "orders-2"])
        described = json.loads(self.server.walrus("group", "describe", "billing", "--json"))
        self.assertEqual((described["topic"], described["lag"]), ("orders", 7))
        self.assertEqual(len((self.server.mount / ".drain/@billing/orders").read_text().split()), 7)
        self.append("orders", [10])
        self.assertEqual(kcat(1), ["orders-10"])

    def rebalance(self, strategy):
        """Returns what the first member had to give up for the second."""
        self.topic(strategy, partitions=4)
        first = Member(self, strategy, strategy, partition_assignment_strategy=strategy)
        poll_until([first], lambda: len(first.values) == 40, "one member has read everything")
        second = Member(self, strategy, strategy, partition_assignment_strategy=strategy)
        poll_until([first, second], lambda: len(first.owned) == len(second.owned) == 2, "the members share")
        self.assertEqual(first.owned | second.owned, {0, 1, 2, 3})
        revoked = sorted(first.revoked)
        for index in range(4):
            self.append(f"{strategy}/{index}", [10])
        poll_until([first, second], lambda: len(first.values + second.values) >= 44, "both have read")
        first.close()
        poll_until([second], lambda: len(second.owned) == 4, "the second member has taken over")
        for index in range(4):
            self.append(f"{strategy}/{index}", [11])
        poll_until([second], lambda: sum(value.endswith("-11") for value in second.values) == 4, "it has read the rest")
        second.close()
        self.assertEqual(sorted(first.values + second.values), values_of(strategy, 4, 12))
        self.assertEqual([self.cursor(strategy, f"{strategy}/{index}") for index in range(4)], [12] * 4)
        return revoked

    def test_an_eager_rebalance(self):
        self.assertEqual(self.rebalance("range"), [0, 1, 2, 3])

    def test_a_cooperative_rebalance(self):
        self.assertEqual(len(self.rebalance("cooperative-sticky")), 2)

    def test_a_static_member_restarts_unnoticed(self):
        self.topic("static", partitions=2)
        first, second = (Member(self, "static", "static", group_instance_id=name) for name in "ab")
        poll_until([first, second], lambda: len(first.owned) == len(second.owned) == 1, "the members share")
        owned, revoked = set(first.owned), list(second.revoked)
        first.close()
        again = Member(self, "static", "static", group_instance_id="a")
        poll_until([again, second], lambda: again.owned, "the member is back")
        self.assertEqual((again.owned, second.revoked), (owned, revoked))

    def test_a_member_goes_on_after_a_crash_of_the_server(self):
        self.topic("crash", partitions=2)
        member = Member(self, "crash", "crash", enable_auto_commit=False)
        poll_until([member], lambda: len(member.values) == 20, "the member has read everything")
        member.consumer.commit(asynchronous=False)
        self.server.kill()
        self.server.start()
        poll_until([member], lambda: member.revoked and len(member.owned) == 2, "the member has joined again")
        for index in range(2):
            self.append(f"crash/{index}", [10])
        poll_until([member], lambda: sum(value.endswith("-10") for value in member.values) == 2, "it has read the rest")
        self.assertEqual(sorted(member.values), values_of("crash", 2, 11))

    def test_a_clean_restart_repeats_nothing(self):
        self.topic("restart", partitions=2)
        member = Member(self, "restart", "restart", enable_auto_commit=False)
        poll_until([member], lambda: len(member.values) == 20, "the member has read everything")
        self.server.stop()
        self.server.start()
        for index in range(2):
            self.append(f"restart/{index}", [10])
        poll_until([member], lambda: sum(value.endswith("-10") for value in member.values) == 2, "it has read the rest")
        member.consumer.commit(asynchronous=False)
        self.assertEqual((sorted(member.values), member.revoked), (values_of("restart", 2, 11), []))

    def test_a_transactional_producer_fails_at_once(self):
        producer = confluent_kafka.Producer({"bootstrap.servers": self.address, "transactional.id": "t"})
        with self.assertRaises(confluent_kafka.KafkaException) as caught:
            producer.init_transactions(PATIENCE_SECONDS)
        self.assertTrue(caught.exception.args[0].fatal())
        self.assertIn("does not support transactions", str(caught.exception))

    def test_kafka_python_and_its_administration(self):
        self.topic("python", partitions=2)
        settings = {"bootstrap_servers": self.address, "api_version_auto_timeout_ms": PATIENCE_SECONDS * 1000}
        consumer = kafka.KafkaConsumer("python", **settings, group_id="python", client_id="mine",
                                       auto_offset_reset="earliest", consumer_timeout_ms=PATIENCE_SECONDS * 1000)
        self.addCleanup(consumer.close)
        admin = kafka.KafkaAdminClient(**settings)
        self.addCleanup(admin.close)
        self.assertEqual(sorted(next(consumer).value.decode() for _ in range(20)), values_of("python", 2, 10))
        consumer.commit()
        described = admin.describe_consumer_groups(["python"])[0]
        self.assertEqual((described.state, [each.client_id for each in described.members]), ("Stable", ["mine"]))
        self.assertIn(("python", "consumer"), admin.list_consumer_groups())
        self.assertEqual({key: value.offset for key, value in admin.list_consumer_group_offsets("python").items()},
                         {("python", 0): 10, ("python", 1): 10})
        consumer.close()
        self.assertEqual(admin.delete_consumer_groups(["python"]), [("python", kafka.errors.NoError)])
        self.assertNotIn("python", self.server.walrus("group", "ls"))


if __name__ == "__main__":
    if kafka is None or not shutil.which("kcat"):
        print("skipped: needs kcat, python3-confluent-kafka and python3-kafka")
        sys.exit(77)
    run_tests()
