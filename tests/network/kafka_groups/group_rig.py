"""A server with a Kafka port and a mount, for the tests of groups."""
import unittest

from group_wire import Wire
from support.nodes import Cluster

UNKNOWN_TOPIC, TIMED_OUT, TEXT_TOO_LARGE, LOADING, NOT_AVAILABLE, NOT_COORDINATOR = 3, 7, 12, 14, 15, 16
ILLEGAL_GENERATION, INVALID_GROUP, UNKNOWN_MEMBER, REBALANCING = 22, 24, 25, 27
TOPIC_DENIED, GROUP_DENIED, INVALID_REQUEST, NO_TRANSACTIONS = 29, 30, 42, 53
NOT_EMPTY, GROUP_NOT_FOUND, ID_REQUIRED, FENCED_INSTANCE, SUBSCRIBED, NO_ROOM = 68, 69, 79, 82, 86, 28


class ServerCase(unittest.TestCase):
    """The tests of a class share one server, so each uses names of its own."""

    @classmethod
    def flags(cls):
        return []

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster())
        cls.server = cls.cluster.prepare_single(*cls.flags())
        cls.server.serve_kafka()
        cls.server.start()
        cls.addClassCleanup(cls.server.stop)
        cls.address = cls.server.kafka_address

    def wire(self, version=99):
        wire = Wire(self.server.kafka_port, version)
        self.addCleanup(wire.close)
        return wire

    def topic(self, name, entries=10, partitions=None):
        self.server.walrus("topic", "create", name, "--retention", "all",
                           *(("--partitions", partitions) if partitions else ()))
        for file in [f"{name}/{index}" for index in range(partitions)] if partitions else [name]:
            self.append(file, range(entries))

    def append(self, file, numbers):
        with open(self.server.mount / file, "a") as topic:
            topic.write("".join(f"{file}-{number}\n" for number in numbers))

    def cursor(self, group, file):
        return int((self.server.mount / ".cursor" / f"@{group}" / file).read_text())
