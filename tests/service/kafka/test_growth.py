"""A topic with one partition grows, and --kafka-partitions."""
import json
import subprocess
import sys
import unittest

from kafka_rig import Case
from kafka_wire import batch, fetch_request, records_of
from support.checks import PATIENCE_SECONDS, wait_until
from support.programs import WALRUS
from test_configs import READER, Admin, walrus


def grow(kafka, topic, count, validates=0):
    return kafka.call("CreatePartitions", 3, topics=[{"name": topic, "count": count}], validates=validates).topics[0]


class Growth(Case):
    def check_growth(self, nodes, topic):
        """Each connection has used the topic before it grows."""
        connections = [self.connect(node) for node in nodes]
        self.assertEqual(connections[0].create(topic, cleanup_policy="compact").error, 0)
        for number, kafka in enumerate(connections):
            self.assertEqual(kafka.produce(topic, batch(b"old", producer=(7, 0, number))).offset, number)
        count, uuid = len(nodes), connections[0].describe(topic).id
        walrus(nodes[0], "cursor", "set", topic, "1")
        self.assertEqual((grow(connections[0], topic, 4, 1).error, len(connections[0].describe(topic).parts)), (0, 1))
        self.assertEqual(connections[-1].call("Fetch", 13, **fetch_request(topic, 0, uuid=uuid)).error, 0)
        connections[-1].send("Fetch", 13, **fetch_request(topic, count, uuid=uuid, wait=30000, min=1))
        self.assertEqual(grow(self.connect(nodes[0]), topic, 4).error, 0)
        fresh = self.connect(nodes[-1])
        self.assertEqual(fresh.produce(topic, batch(b"old", producer=(7, 0, count - 1))).offset, count - 1)
        self.assertEqual(fresh.produce(topic, batch(b"new", producer=(7, 0, count))).offset, count)
        self.assertEqual(records_of(connections[-1].receive().topics[0].parts[0].records)[0][0], count)
        for number, kafka in enumerate(connections):
            self.assertEqual(len(kafka.describe(topic).parts), 4)
            self.assertEqual([kafka.produce(topic, batch(b"new"), index).offset for index in range(4)],
                             [count + 1 + number] + [number] * 3)
            self.assertEqual(Admin(kafka).own(topic), {"cleanup.policy": "compact"})
        for node in nodes:
            self.assertEqual(len(walrus(node, "cat", topic).split()), 5 * count + 1)
            self.assertEqual(json.loads(walrus(node, "cursor", "get", "--json", topic + "/0"))["cursor"], 1)
            self.assertIn("retention=all\n", walrus(node, "topic", "config", topic + "/3"))
        self.assertEqual(grow(fresh, topic, 4).error, 37)

    def test_alone(self):
        server = self.broker().start()
        self.check_growth([server], "t")
        server.kill()
        read = subprocess.run([sys.executable, READER, server.data], capture_output=True, check=True).stdout
        self.assertEqual({row["name"]: row.get("count") for row in map(json.loads, read.splitlines()) if "name" in row},
                         {"t": 4, "t/0": None, "t/1": None, "t/2": None, "t/3": None})
        server.start()
        self.assertEqual(self.connect(server).values("t"), [b"old", b"new", b"new"])

    def test_on_shards(self):
        """Each shard lacks one of the four nodes."""
        nodes = self.brokers(count=4)
        for command in ["shards", "3"], ["balance", "--wait"]:
            walrus(nodes[0], "cluster", *command)
        for topic in "t", "shop/u":
            self.check_growth(nodes, topic)
        self.assertEqual(self.connect(nodes[1]).call("DeleteTopics", 5, topics=["t"]).topics[0].error, 0)
        walrus(nodes[2], "topic", "restore", "t")
        wait_until(lambda: len(nodes[3].attempt("cat", "t").stdout.split()) == 21, "the topic is back")

    def test_the_default_number_of_partitions(self):
        kafka = self.connect(self.broker("--kafka-partitions=3").start())
        self.assertEqual(len(kafka.describe("asked", creates=1).parts), 3)
        self.assertEqual([kafka.create("default", -1).count, kafka.create("one", 1).count], [3, 1])
        self.assertEqual([row.value for row in Admin(kafka).rows("1", kind=4) if row.name == "num.partitions"], ["3"])
        for flags in ["--kafka-partitions=2"], ["--kafka-port=0", "--port=0", "--kafka-partitions=1025"]:
            done = subprocess.run([WALRUS, "serve", "-D", self.work + "/other", *flags], capture_output=True, text=True,
                                  timeout=PATIENCE_SECONDS)
            self.assertEqual((done.returncode, "--kafka-partitions" in done.stderr), (64, True))


if __name__ == "__main__":
    unittest.main()
