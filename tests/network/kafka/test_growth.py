"""A topic with one partition grows, and --kafka-partitions."""
import json
import os
import subprocess
import sys

from kafka_rig import Case
from kafka_wire import batch, fetch_request, records_of
from support.checks import PATIENCE_SECONDS, wait_until
from support.programs import WALRUS, run_tests
from test_configs import READER, Admin, walrus

FIXTURE = os.path.join(os.path.dirname(__file__), "../../format/fixtures/0.2.3-kafka.tar.gz")
# What version 0.2.3 shows for a topic of that log that it has split, and for one that it has not.
OLD_IDS = {"log-split": "18f5bbf547e266f30000000000000019", "log-tasks": "18f5bbf54715e4d70000000000000015"}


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
        self.check_id(nodes, topic, uuid)
        return uuid

    def check_id(self, nodes, topic, uuid):
        """A new connection has no partition open."""
        for kafka in map(self.connect, nodes):
            listed = {row.name: row.id for row in kafka.call("Metadata", 12, topics=None).topics}
            self.assertEqual((kafka.describe(topic).id, listed[topic]), (uuid, uuid))
            self.assertEqual(kafka.call("Metadata", 12, topics=[{"id": uuid}]).topics[0].name, topic)
            self.assertEqual([kafka.fetch(topic, 0, index, 13, uuid=uuid).error for index in (0, 1)], [0, 0])

    def test_alone(self):
        server = self.broker().start()
        uuid = self.check_growth([server], "t")
        server.kill()
        read = subprocess.run([sys.executable, READER, server.data], capture_output=True, check=True).stdout
        self.assertEqual({row["name"]: row.get("count") for row in map(json.loads, read.splitlines()) if "name" in row},
                         {"t": 4, "t/0": None, "t/1": None, "t/2": None, "t/3": None})
        server.start()
        self.assertEqual(self.connect(server).values("t"), [b"old", b"new", b"new"])
        self.check_id([server], "t", uuid)
        self.assertEqual([row["name"] for row in map(json.loads, read.splitlines()) if "split_ns" in row], ["t/0"])
        deleted = self.connect(server).call("DeleteTopics", 6, named=[{"id": uuid}]).topics[0]
        self.assertEqual((deleted.error, deleted.name), (0, "t"))
        walrus(server, "topic", "restore", "t")
        self.check_id([server], "t", uuid)
        walrus(server, "backup", os.path.join(self.work, "copy"))
        server.stop()
        subprocess.run([WALRUS, "-D", os.path.join(self.work, "copy"), "backup", os.path.join(self.work, "restored")],
                       check=True, capture_output=True)
        server = self.broker(name="restored").start()
        self.check_id([server], "t", uuid)
        walrus(server, "topic", "rm", "t")
        kafka = self.connect(server)
        self.assertNotEqual(kafka.create("t", 4).id, uuid)
        self.assertEqual(kafka.fetch("t", 0, 0, 13, uuid=uuid).error, 100)

    def test_topics_of_version_0_2_3_keep_their_ids(self):
        server = self.broker()
        os.makedirs(server.data, mode=0o700, exist_ok=True)
        subprocess.run(["tar", "--no-same-owner", "--strip-components=1", "-xzf", FIXTURE, "-C", server.data],
                       check=True)
        server.start()
        for topic, uuid in OLD_IDS.items():
            walrus(server, "topic", "grow", "--partitions", "5", topic)
            self.assertEqual(self.connect(server).describe(topic).id.hex(), uuid)
            self.assertEqual(self.connect(server).fetch(topic, 0, 4, 13, uuid=bytes.fromhex(uuid)).error, 0)

    def check_requests_without_ids(self, node, topic):
        """They do not look at partition 0. If they did, the node would still have its id after its removal."""
        kafka = self.connect(node)
        uuid = kafka.describe(topic).id
        self.assertEqual(grow(kafka, topic, 2).error, 0)
        self.assertIn(topic, [row.name for row in kafka.call("Metadata", 9, topics=None).topics])
        self.assertEqual(kafka.call("DescribeLogDirs", 4, topics=None).dirs[0].error, 0)
        self.client(node).change("TOPIC_DELETE", name=topic + "/0")  # that client reaches only the first shard
        self.assertNotIn(kafka.describe(topic).id, (uuid, bytes(16)))
        walrus(node, "topic", "rm", topic)

    def test_on_shards(self):
        """Each shard lacks one of the four nodes."""
        nodes = self.brokers("--cluster-key", self.key, count=4)
        walrus(nodes[0], "topic", "create", "early")
        for command in ["shards", "3"], ["balance", "--wait"]:
            walrus(nodes[0], "cluster", *command)
        self.check_requests_without_ids(nodes[0], "early")
        uuids = {topic: self.check_growth(nodes, topic) for topic in ("t", "shop/u")}
        self.assertEqual(self.connect(nodes[1]).call("DeleteTopics", 5, topics=["t"]).topics[0].error, 0)
        walrus(nodes[2], "topic", "restore", "t")
        wait_until(lambda: len(nodes[3].attempt("cat", "t").stdout.split()) == 21, "the topic is back")
        self.check_id(nodes, "t", uuids["t"])
        reports = [self.connect(node).call("DescribeLogDirs", 4, topics=None).dirs[0] for node in nodes]
        reported = [(topic.name, part.index) for report in reports for topic in report.topics for part in topic.parts]
        self.assertEqual(sorted(reported), [(name, index) for name in sorted(uuids) for index in range(4)])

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
    run_tests(needs_fuse=False)
