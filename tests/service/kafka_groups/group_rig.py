"""A server with a Kafka port and a mount, for the tests of groups."""
import pathlib
import subprocess
import sys
import unittest

from group_wire import Wire

sys.path.append(str(pathlib.Path(__file__).parent / "../../cluster/faults"))
from nodes import PATIENCE_SECONDS, WALRUS, Cluster, Node, run, run_tests, wait_until  # noqa: E402

__all__ = ["PATIENCE_SECONDS", "WALRUS", "Cluster", "ServerCase", "run", "run_tests", "wait_until"]

UNKNOWN_TOPIC, TIMED_OUT, TEXT_TOO_LARGE, LOADING, NOT_AVAILABLE, NOT_COORDINATOR = 3, 7, 12, 14, 15, 16
ILLEGAL_GENERATION, INVALID_GROUP, UNKNOWN_MEMBER, REBALANCING = 22, 24, 25, 27
TOPIC_DENIED, GROUP_DENIED, INVALID_REQUEST, NO_TRANSACTIONS = 29, 30, 42, 53
NOT_EMPTY, GROUP_NOT_FOUND, ID_REQUIRED, FENCED_INSTANCE, SUBSCRIBED, NO_ROOM = 68, 69, 79, 82, 86, 28


class Server(Node):
    """A node without a cluster."""

    def __init__(self, cluster):
        super().__init__(cluster, 1, "single")
        self.kafka_port = cluster.reserve_port()
        cluster.callback(self.kill)

    def launch(self, *flags):
        command = [self.program, "serve", "-D", self.data, "--mount", self.mount, "--port", self.port, "--kafka-port",
                   self.kafka_port, *self.flags, *flags]
        with open(self.log, "a") as log:
            self.log_start = log.tell()
            self.process = subprocess.Popen([str(word) for word in command], stderr=log, stdin=subprocess.DEVNULL)


class ServerCase(unittest.TestCase):
    """The tests of a class share one server, so each uses names of its own."""

    @classmethod
    def flags(cls):
        return []

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster())
        cls.server = Server(cls.cluster)
        cls.server.flags = cls.flags()
        cls.server.start()
        cls.addClassCleanup(cls.server.stop)
        cls.address = f"127.0.0.1:{cls.server.kafka_port}"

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
