"""Each call in each version, and bad input, with a client that sends exactly what the test says."""
import json
import random
import resource
import socket
import struct
import subprocess
import time
import unittest

from kafka_rig import Case, entries
from kafka_wire import (SCHEMAS, Reader, batch, fetch_request, framed, gzip_batch, parse, produce_request, record,
                        records_of, request, seal, varint)
from support.checks import wait_until
from support.programs import SEED, WALRUS, run_tests

OUT_OF_RANGE, CORRUPT, UNKNOWN_TOPIC, INVALID_TOPIC, TOO_LARGE, INVALID_RECORD = 1, 2, 3, 17, 18, 87
RETRY = 19
BELOW_LONGEST_WAIT_SECONDS = 29  # a fetch that nothing wakes ends by itself after 30 seconds


def snappy_literal(data):
    return varint(len(data)) + bytes([len(data) - 1 << 2]) + data


class Served(Case):
    flags = ()

    def setUp(self):
        super().setUp()
        self.server = self.broker(*self.flags).start()
        self.kafka = self.connect(self.server)
        self.assertEqual(self.kafka.create("t").error, 0)

    def versions(self, api):
        found = next(row for row in self.kafka.call("ApiVersions", 0).apis if row.key == SCHEMAS[api][0])
        return range(found.first, found.last + 1)

    def configs(self, name, version=4, keys=None):
        found = self.kafka.call("DescribeConfigs", version, resources=[{"type": 2, "name": name, "keys": keys}])
        return {config.name: config.value for config in found.resources[0].configs}


class Data(Served):
    def test_api_versions(self):
        replies = [self.kafka.call("ApiVersions", version, name="a", release="1") for version in range(4)]
        self.assertTrue(all(reply.error == 0 and reply.apis == replies[0].apis for reply in replies))
        self.kafka.socket.sendall(framed(request("ApiVersions", 9)))
        refusal = Reader(self.kafka.frame()[4:]).struct(parse(SCHEMAS["ApiVersions"][3], 0))
        self.assertEqual((refusal.error, refusal.apis), (35, replies[0].apis))

    def test_metadata(self):
        self.kafka.create("shop/orders", 3)
        self.server.attempt("produce", "shop/plain/0", input="x\n")
        self.assertEqual(self.kafka.create(b"latin-\xe9").error, 0)
        for version in self.versions("Metadata"):
            reply = self.kafka.call("Metadata", version, topics=None if version else [])
            self.assertEqual([(row.id, row.host, row.port) for row in reply.brokers],
                             [(1, "127.0.0.1", self.server.kafka_port)])
            self.assertEqual(
                {topic.name: [(part.index, part.leader) for part in topic.parts]
                 for topic in reply.topics},
                {"t": [(0, 1)], "shop/plain/0": [(0, 1)], "shop/orders": [(0, 1), (1, 1), (2, 1)]})
            self.assertEqual(len(reply.get("cluster", "x" * 22)), 22)
        self.assertEqual(self.kafka.call("DescribeCluster", 0).cluster, reply.cluster)
        self.assertEqual(self.kafka.call("Metadata", 1, topics=[]).topics, [])
        asked = self.kafka.call("Metadata", 8, topics=None, cluster_rights=1, topic_rights=1)
        self.assertEqual((asked.rights, asked.topics[0].rights, reply.topics[0].rights), (0x1520, 0xdf8, -1 << 31))
        by_id = self.kafka.call("Metadata", 12, topics=[{"id": self.kafka.describe("t").id}, {"id": b"x" * 16}]).topics
        self.assertEqual([(topic.name, topic.error) for topic in by_id], [("t", 0), (None, 100)])

    def test_creation_on_demand(self):
        self.kafka.create("parts", 2)
        self.assertEqual(self.kafka.describe("new").error, UNKNOWN_TOPIC)
        for name, error in [("new.1_a-b", 0), ("a b", UNKNOWN_TOPIC), ("a/b", UNKNOWN_TOPIC), (".x", INVALID_TOPIC),
                            ("", INVALID_TOPIC), ("a\0b", INVALID_TOPIC), ("x" * 2000, INVALID_TOPIC),
                            ("parts/1", INVALID_TOPIC)]:
            self.assertEqual(self.kafka.describe(name, creates=1).error, error, name)
        self.assertEqual(self.configs("new.1_a-b")["retention.ms"], "9000000000000000")
        self.assertIn("topic 'a b' does not exist, and is not created on demand", self.server.messages())

    def test_records_come_back_unchanged(self):
        rows = [(b"a\nb", b"k", [(b"h", b"1"), (b"h", None), (b"", b"")], 5), (None, b"", [], -900), (b"", None, [], 0),
                (random.randbytes(300), random.randbytes(200), [], 1 << 40)]
        sent = []
        for version in self.versions("Produce"):
            reply = self.kafka.produce("t", seal(b"".join(record(*row) for row in rows), len(rows)), version=version)
            self.assertEqual((reply.error, reply.offset), (0, len(sent)))
            sent += [(len(sent) + i, 1000 + later, key, value, headers)
                     for i, (value, key, headers, later) in enumerate(rows)]
        for version in self.versions("Fetch"):
            part = self.kafka.fetch("t", version, version=version, uuid=self.kafka.describe("t").id)
            self.assertEqual((part.error, part.end, part.stable), (0, len(sent), len(sent)))
            self.assertEqual(records_of(part.records), sent[version:])
        self.assertEqual([entries(self.server, "t")[0][name] for name in ("data", "key")], ["a\nb", "k"])

    def test_a_record_takes_nothing_from_the_one_before(self):
        kinds = [(b"v", None, [], 0), (b"v" * 9000, None, [], 0), (b"", None, [], 0), (b"v", None, [], 1),
                 (None, None, [], 0), (b"v", b"", [], 0), (b"v", None, [(b"h", b"1")], 0)]
        rows = [row for first in kinds for second in kinds for row in (first, second)]
        self.assertEqual(self.kafka.produce("t", seal(b"".join(record(*row) for row in rows), len(rows))).error, 0)
        self.assertEqual(records_of(self.kafka.fetch("t", 0).records),
                         [(i, 1000 + later, key, value, headers)
                          for i, (value, key, headers, later) in enumerate(rows)])

    def test_offsets(self):
        self.assertEqual([self.kafka.offset("t", when).offset for when in (-1, -2, -3, 0)], [0, 0, -1, -1])
        self.server.attempt("produce", "t", input="a\nb\n")
        last_ms = records_of(self.kafka.fetch("t", 1).records)[0][1]
        wait_until(lambda: time.time() * 1000 > last_ms + 2, "the clock moves")
        self.kafka.produce("t", batch(b"c", b"d", time_ms=-1))
        third = records_of(self.kafka.fetch("t", 2).records)[0]
        self.assertGreater(third[1], last_ms)
        for version in self.versions("ListOffsets"):
            found = [self.kafka.offset("t", when, version=version) for when in (-2, -1, 0, last_ms + 1, 1 << 62)]
            self.assertEqual([part.offset if version else (part.offsets or [-1])[0] for part in found],
                             [0, 4, 0, 2, -1])
        self.assertEqual([self.kafka.offset("t", when).offset for when in (-4, -5, -6, -1 << 63)], [0, -1, -1, 0])
        self.assertEqual((found[3].time, self.kafka.offset("t", -3).offset), (third[1], 2))
        self.assertEqual([self.kafka.offset(*where).error for where in (("u", -1), ("t", -1, 1), ("t", -1, -1))],
                         [UNKNOWN_TOPIC] * 3)
        self.assertEqual([self.kafka.fetch("t", offset).error for offset in (-1 << 63, -2, -1, 4, 5)],
                         [OUT_OF_RANGE] * 3 + [0, OUT_OF_RANGE])

    def test_a_search_uses_the_time_of_the_record(self):
        def find(*times):
            return [(part.offset, part.time) for part in (self.kafka.offset("t", when) for when in times)]
        rows = [record(b"x" * 200_000, later_ms=later) for later in (0, 900, 20, 500, 40, 700, 700, 10)]
        self.kafka.produce("t", seal(b"".join(rows), len(rows)))
        self.assertEqual(find(0, 1001, 1900, 1901, -3), [(0, 1000), (1, 1900), (1, 1900), (-1, -1), (1, 1900)])
        self.kafka.call("DeleteRecords", 2, topics=[{"name": "t", "parts": [{"offset": 2}]}])
        self.assertEqual(find(0, 1021, 1501, 1701, -3), [(2, 1020), (3, 1500), (5, 1700), (-1, -1), (5, 1700)])
        self.kafka.produce("t", batch(b"later", time_ms=5000))
        self.assertEqual(find(1701, -3), [(8, 5000)] * 2)
        self.kafka.call("DeleteTopics", 5, topics=["t"])
        self.kafka.create("t")
        self.assertEqual(find(0, -3), [(-1, -1)] * 2)

    def test_a_consumer_gets_only_codes_that_it_knows(self):
        self.assertEqual([self.kafka.fetch(".t", 0).error, self.kafka.offset(".t", -1).error], [UNKNOWN_TOPIC] * 2)

    def test_fetch_limits(self):
        self.kafka.create("p", 2)
        for index in 0, 1:
            self.kafka.produce("p", batch(b"x" * 5000, *[b"y" * 100] * 100), index)

        def counts(total, each, offset):
            parts = [{"index": index, "offset": offset, "max": each} for index in (0, 1)]
            reply = self.kafka.call("Fetch", 12, max=total, topics=[{"name": "p", "parts": parts}], rack="")
            return [len(records_of(part.records)) for part in reply.topics[0].parts]
        self.assertEqual(counts(0, 0, 0), [1, 0])
        self.assertEqual(counts(6000, 10, 0), [1, 0])
        self.assertEqual(counts(20000, 10, 0), [1, 1])
        self.assertEqual(counts(20000, 61 + 10 * 109, 1), [10, 10])
        self.assertEqual(counts(2 * 61 + 15 * 109, 61 + 10 * 109, 1), [10, 5])

    def test_a_packed_topic_is_fetched_like_a_plain_one(self):
        def seen():
            return ([records_of(self.kafka.fetch("t", offset, partition_max=20000).records)
                     for offset in (0, 1, 499, 500, 1234, 1999)], self.kafka.values("t"),
                    [self.kafka.offset("t", time_ms).offset for time_ms in (-2, 1000, 1002, -1)])

        self.server.walrus("compress", "--off")
        for number in range(4):
            values = [b"GET /shop/item/%d/%d 200" % (number, index) for index in range(500)]
            self.assertEqual(self.kafka.produce("t", batch(*values, time_ms=1000 + number)).error, 0)
        plain = seen()
        self.assertEqual(len(plain[1]), 2000)
        self.server.walrus("compress", "--on")
        figures = json.loads(self.server.walrus("topic", "info", "t", "--json"))
        self.assertGreater(figures["packed_bytes"], 0)
        self.assertEqual(figures["pack_waiting_bytes"], 0)
        self.assertEqual(seen(), plain)

    def test_a_fetch_waits(self):
        self.assertEqual(self.kafka.fetch("t", 0, wait=50, min=1).records, b"")
        other = self.connect(self.server)
        began = time.monotonic()
        self.kafka.send("Fetch", 12, **fetch_request("t", 0, wait=300, min=500))
        other.produce("t", batch(b"small"))
        self.kafka.receive()
        self.assertGreater(time.monotonic() - began, 0.29, "too few bytes have ended the wait")
        self.kafka.socket.settimeout(BELOW_LONGEST_WAIT_SECONDS)
        self.kafka.send("Fetch", 12, **fetch_request("t", 0, wait=30000, min=500))
        self.server.attempt("produce", "t", input="x" * 500 + "\n")
        self.assertEqual(len(records_of(self.kafka.receive().topics[0].parts[0].records)), 2)
        self.kafka.send("Fetch", 12, **fetch_request("t", 2, wait=30000, min=1))
        other.call("DeleteTopics", 5, topics=["t"])
        self.assertEqual(self.kafka.receive().topics[0].parts[0].error, UNKNOWN_TOPIC)

    def test_a_topic_that_is_created_again(self):
        old = self.kafka.describe("t").id
        self.kafka.produce("t", batch(b"old"))
        self.assertEqual(self.kafka.fetch("t", 0, version=13, uuid=old).end, 1)
        self.kafka.call("DeleteTopics", 5, topics=["t"])
        self.kafka.create("t")
        self.assertEqual([self.kafka.produce("t", batch(b"new")).error for _ in range(2)], [UNKNOWN_TOPIC, 0])
        self.assertEqual([self.kafka.fetch("t", 0, version=13, uuid=old).error for _ in range(2)], [UNKNOWN_TOPIC, 100])
        self.assertEqual(self.kafka.values("t"), [b"new"])

    def test_pipelined_requests_keep_their_order(self):
        stream, expected = b"", []
        for number in range(300):
            value = b"%d" % number + b"." * (20000 if number % 50 == 7 else 0)
            stream += self.kafka.pack("Produce", 3 + number % 7,
                                      **produce_request("t", batch(value), acks=number % 3 - 1))
            expected += [number] if number % 3 != 1 else []
            if number % 100 == 99:
                stream += self.kafka.pack("ListOffsets", 7, topics=[{"name": "t", "parts": [{"time": -1}]}])
                expected.append(number + 1)
        self.kafka.socket.sendall(stream[:-3])
        offsets = [self.kafka.receive().topics[0].parts[0].offset for _ in expected[:-1]]
        self.kafka.socket.sendall(stream[-3:])
        self.assertEqual(offsets + [self.kafka.receive().topics[0].parts[0].offset], expected)
        self.assertEqual([int(value.rstrip(b".")) for value in self.kafka.values("t")], list(range(300)))

    def test_acks(self):
        def durable():
            return json.loads(self.server.attempt("topic", "info", "--json", "t").stdout)["durable_sequence"]
        self.assertEqual(self.server.attempt("topic", "config", "t", "sync=none").returncode, 0)
        self.kafka.produce("t", batch(b"a"), acks=1)
        self.assertEqual(durable(), 0)
        self.kafka.produce("t", batch(b"b"), acks=-1)
        self.assertEqual(durable(), 2)
        self.assertEqual(self.kafka.produce("t", batch(b"c"), acks=2).error, 21)
        self.kafka.send("Produce", 9, **produce_request("missing", batch(b"d"), acks=0))
        self.assertTrue(self.kafka.has_ended())

    def test_idempotence(self):
        ids = [self.kafka.call("InitProducerId", version) for version in self.versions("InitProducerId")]
        self.assertEqual(len({reply.id for reply in ids if reply.error == 0 and reply.id >= 0}), len(ids))

        def send(epoch, number, *values):
            reply = self.kafka.produce("t", batch(*values, producer=(ids[0].id, epoch, number)))
            return reply.error, reply.offset
        self.assertEqual([send(0, 0, b"a", b"b"), send(0, 2, b"c"), send(0, 0, b"a", b"b"), send(0, 4, b"e")],
                         [(0, 0), (0, 2), (0, 0), (45, -1)])
        self.server.kill()
        self.kafka = self.connect(self.server.start())
        self.assertEqual([send(0, 2, b"c"), send(1, 0, b"d"), send(0, 3, b"x")], [(0, 2), (0, 3), (47, -1)])
        self.assertEqual(self.kafka.values("t"), [b"a", b"b", b"c", b"d"])

    def test_batches_after_a_failed_one_are_retried(self):
        def send(name, producer, number):
            return self.kafka.produce(name, batch(b"%d" % number, producer=(producer, 0, number))).error
        self.assertEqual([send("t", 1, 0), send("t", 1, 2), send("late", 1, 0)], [0, 45, UNKNOWN_TOPIC])
        self.kafka.create("late")
        self.assertEqual([send("late", 1, 1), send("t", 1, 1), send("t", 1, 3)], [RETRY, 0, RETRY])
        self.assertEqual([send("late", 2, 7), send("late", 1, 0), send("late", 1, 1)], [0, 0, 0])
        self.assertEqual(self.kafka.values("late"), [b"7", b"0", b"1"])

    def test_no_batch_overtakes_one_whose_topic_was_created_again(self):
        def send(number):
            return self.kafka.produce("t", batch(b"%d" % number, producer=(1, 0, number))).error
        self.assertEqual(send(0), 0)
        self.kafka.call("DeleteTopics", 5, topics=["t"])
        self.kafka.create("t")
        self.assertEqual([send(1), send(2), send(1), send(2)], [UNKNOWN_TOPIC, RETRY, 0, 0])
        self.assertEqual(self.kafka.values("t"), [b"1", b"2"])

    def test_a_producer_that_has_retried_at_another_node_goes_on(self):
        def send(connection, number):
            return connection.produce("late", batch(b"%d" % number, producer=(1, 0, number))).error
        self.assertEqual(send(self.kafka, 0), UNKNOWN_TOPIC)
        self.kafka.create("late")
        self.assertEqual([send(self.connect(self.server), 0), send(self.kafka, 1), send(self.kafka, 1)], [0, RETRY, 0])

    def test_a_damaged_entry_stops_a_fetch(self):
        for value in b"first", b"the second one", b"third":
            self.kafka.produce("t", batch(value))
        self.server.stop()
        with open(f"{self.server.data}/segment-0000000000000001", "r+b") as segment:
            segment.seek(segment.read().index(b"second"))
            segment.write(b"broken")
        self.kafka = self.connect(self.server.start())
        self.assertEqual((self.kafka.values("t"), self.kafka.fetch("t", 1).error), ([b"first"], CORRUPT))
        self.assertEqual(self.kafka.offset("t", -3).error, CORRUPT)
        self.server.stop()
        self.server.attempt("check", "--repair")
        self.kafka = self.connect(self.server.start())
        self.assertEqual([[row[0] for row in records_of(self.kafka.fetch("t", offset).records)] for offset in (0, 1)],
                         [[0, 2], [2]])
        self.assertEqual([self.kafka.offset("t", when).offset for when in (-3, 1001)], [0, -1])

    def test_transactions_are_refused(self):
        self.assertEqual(self.kafka.call("InitProducerId", 4, transaction="x").error, 53)
        for reply in self.kafka.produce("t", batch(b"a"),
                                        transaction="x"), self.kafka.produce("t", batch(b"a", attributes=16)):
            self.assertEqual((reply.error, "does not support transactions" in reply.message), (53, True))
        self.assertEqual(self.kafka.values("t"), [])

    def test_both_forms_of_snappy(self):
        body = record(b"a") + record(b"b")
        stream = b"\x82SNAPPY\0" + struct.pack(">ii", 1, 1) + framed(snappy_literal(body[:5])) + framed(
            snappy_literal(body[5:]))
        for packed in snappy_literal(body), stream:
            self.assertEqual(self.kafka.produce("t", seal(packed, 2, attributes=2)).error, 0)
        self.assertEqual(self.kafka.values("t"), [b"a", b"b"] * 2)

    def test_a_stop_ends_a_waiting_fetch(self):
        self.kafka.produce("t", batch(b"a"))
        self.kafka.send("Fetch", 12, **fetch_request("t", 1, wait=30000, min=1))
        self.connect(self.server).socket.sendall(b"\0\0\1\0half a request")
        self.server.process.terminate()
        self.assertEqual(self.server.process.wait(BELOW_LONGEST_WAIT_SECONDS), 0)


class Administration(Served):
    def test_create_grow_and_delete(self):
        for version in self.versions("CreateTopics"):
            self.assertEqual([self.kafka.create(f"c{version}", 2, version).error for _ in range(2)], [0, 36])
        for version in self.versions("CreatePartitions"):
            for validates, count in (1, 2), (0, 5):
                topic = {"name": f"c{version}", "count": 5, "assigned": [{"nodes": [1]}] * 3}
                self.assertEqual(
                    self.kafka.call("CreatePartitions", version, topics=[topic], validates=validates).topics[0].error,
                    0)
                self.assertEqual(len(self.kafka.describe(f"c{version}").parts), count)
        self.assertEqual(self.kafka.produce("c0", batch(b"last"), 4).error, 0)
        self.assertEqual(self.server.attempt("cat", "c0/4").stdout, "last\n")
        wrong = [{"name": name, "count": count} for name, count in (("c0", 5), ("c0", 1025), ("t", 1), ("u", 2))]
        self.assertEqual([row.error for row in self.kafka.call("CreatePartitions", 3, topics=wrong).topics],
                         [37, 37, 37, 3])
        for version in self.versions("DeleteTopics"):
            names = [f"c{version}", f"c{version}", "c7/0"]
            reply = self.kafka.call("DeleteTopics", version, topics=names, named=[{"name": name} for name in names])
            self.assertEqual([row.error for row in reply.topics], [0, UNKNOWN_TOPIC, INVALID_TOPIC])
        self.assertEqual(sorted(topic.name for topic in self.kafka.call("Metadata", 12, topics=None).topics),
                         ["c7", "t"])

    def test_delete_by_uuid(self):
        uuid = self.kafka.describe("t").id
        for expected in ("t", uuid, 0), (None, uuid, 100):
            deleted = self.kafka.call("DeleteTopics", 6, named=[{"id": uuid}]).topics[0]
            self.assertEqual((deleted.name, deleted.id, deleted.error), expected)
            self.assertEqual(self.kafka.create("t").error, 36 if deleted.error else 0)

    def test_refused_creations(self):
        self.assertEqual(self.kafka.create("u", validates=1).error, 0)
        for reply, error, words in [
                (self.kafka.create("u", cleanup_policy="keep"), 40, "compact,delete"),
                (self.kafka.create("u", retention_ms="soon"), 40, "must be a number"),
                (self.kafka.create("u", no_such=1), 40, "'no.such'"), (self.kafka.create("u", 0), 37, "1 to 1024"),
                (self.kafka.create("u", 1 << 30), 37, "1 to 1024"), (self.kafka.create("@u"), INVALID_TOPIC, "name"),
                (self.kafka.create("t/u"), INVALID_TOPIC, ""), (self.kafka.create("t", 2), 36, "exists")]:
            self.assertEqual((reply.error, words in reply.message), (error, True), reply)
        self.assertEqual(self.kafka.describe("u").error, UNKNOWN_TOPIC)

    def test_configs(self):
        def alter(api, version, validates=0, **changes):
            configs = [{"name": name.replace("_", "."), "value": value, "operation": value is None}
                       for name, value in changes.items()]
            reply = self.kafka.call(api, version, resources=[{"type": 2, "name": "p", "configs": configs}],
                                    validates=validates)
            found = self.configs("p")
            return reply.resources[0].error, found["retention.ms"], found["retention.bytes"], found["flush.ms"]

        self.kafka.create("p", 2, retention_ms=-1, retention_bytes=4096, flush_ms=70, segment_ms=1,
                          cleanup_policy="delete")
        for version in self.versions("DescribeConfigs"):
            self.assertEqual(self.configs("p", version, ["retention.bytes", "other"]), {"retention.bytes": "4096"})
        self.assertEqual(alter("IncrementalAlterConfigs", 0, retention_ms="-1"), (0, "-1", "4096", "70"))
        self.assertEqual(alter("IncrementalAlterConfigs", 1, retention_ms="60000"), (0, "60000", "4096", "70"))
        self.assertIn("retention=age:1min,bytes:4096", self.server.attempt("topic", "config", "p/1").stdout)
        self.assertEqual(alter("IncrementalAlterConfigs", 1, 1, retention_ms="5"), (0, "60000", "4096", "70"))
        self.assertEqual(alter("IncrementalAlterConfigs", 1, cleanup_policy="keep", flush_ms="1"),
                         (40, "60000", "4096", "70"))
        self.assertEqual(alter("IncrementalAlterConfigs", 1, retention_ms=None), (0, "-1", "4096", "70"))
        self.assertEqual(alter("AlterConfigs", 0, retention_ms="-1", flush_messages="1"), (0, "-1", "-1", "0"))
        self.assertEqual(alter("AlterConfigs", 2), (0, "9000000000000000", "-1", "200"))

    def test_a_due_time_holds_back_consumers_of_the_mount_but_no_fetch(self):
        later = [(b"walrus.not-before", b"@%d" % (time.time() + 86400))]
        self.assertEqual(self.kafka.produce("t", seal(record(b"later", headers=later) + record(b"now"), 2)).error, 0)
        self.assertEqual(self.kafka.values("t"), [b"later", b"now"])
        self.assertEqual(self.server.attempt("consume", "t").stdout.split(), ["now"])

    def test_log_dirs(self):
        def sizes(version, topics):
            directory, = self.kafka.call("DescribeLogDirs", version, topics=topics).dirs
            self.assertTrue(directory.error == 0 and (version < 4 or 0 < directory.usable <= directory.total))
            return {(topic.name, part.index): part.size for topic in directory.topics for part in topic.parts}
        self.kafka.create("shop/p", 2)
        self.kafka.produce("shop/p", batch(b"x" * 50000), 1)
        for version in self.versions("DescribeLogDirs"):
            found = sizes(version, None)
            self.assertEqual({key: size > 50000 for key, size in found.items()},
                             {("t", 0): False, ("shop/p", 0): False, ("shop/p", 1): True})
            named = [{"name": "none", "parts": [0]}, {"name": "shop/p", "parts": [1, 1, 2, -1]}, {"name": "t"}]
            self.assertEqual((sizes(version, named), sizes(version, [])), ({("shop/p", 1): found["shop/p", 1]}, {}))

    def test_delete_records(self):
        def delete(offset, version=2):
            part = self.kafka.call("DeleteRecords", version, topics=[{"name": "t", "parts":
                                                                      [{"offset": offset}]}]).topics[0].parts[0]
            return part.error, part.start
        self.kafka.produce("t", batch(*[b"%d" % number for number in range(5)]))
        self.assertEqual([delete(version + 1, version) for version in self.versions("DeleteRecords")], [(0, 1), (0, 2),
                                                                                                        (0, 3)])
        self.assertEqual([delete(1), delete(6), delete(-2)], [(0, 3), (OUT_OF_RANGE, -1), (OUT_OF_RANGE, -1)])
        self.assertEqual((self.kafka.values("t"), self.kafka.fetch("t", 2).error), ([b"3", b"4"], OUT_OF_RANGE))
        self.assertEqual(delete(-1), (0, 5))


class BadInput(Served):
    flags = ("--request-timeout=2s",)

    def test_bad_batches_store_nothing(self):
        good, one = batch(b"a", b"b"), record(b"a")
        for records, error in [(None, INVALID_RECORD), (good[:-1], INVALID_RECORD), (good + good, INVALID_RECORD),
                               (good[:-1] + b"\1", CORRUPT), (batch(b"a", magic=1), 43), (batch(b"a",
                                                                                                attributes=7), 76),
                               (batch(b"a", time_ms=-5), 32), (batch(b"a", time_ms=1 << 60), 32),
                               (batch(b"a", producer=(1, 0, -1)), INVALID_RECORD), (seal(b"", 0), INVALID_RECORD),
                               (seal(one * 3, 2), INVALID_RECORD), (seal(one + record(b"b" * 9), 3), INVALID_RECORD),
                               (seal(one, (1 << 31) - 1), INVALID_RECORD),
                               (seal(one + record(b"b", headers=[(None, b"")]), 2), INVALID_RECORD),
                               *[(seal(one + record(b"b", headers=[(b"walrus.not-before", due)]), 2), INVALID_RECORD)
                                 for due in (b"soon", b"1769860800000", b"2200-01-01T00:00:00Z", None)],
                               (seal(one + record(b"b", key=bytes(61427)), 2), INVALID_RECORD),
                               (seal(gzip_batch(one, 1)[61:-1], 1, attributes=1), INVALID_RECORD),
                               *[(seal(one, 1, attributes=kind), INVALID_RECORD) for kind in (1, 2, 3, 4)],
                               (seal(varint(1 << 31) + b"\0a", 1, attributes=2), TOO_LARGE),
                               (gzip_batch(record(bytes(64 << 20)), 1), TOO_LARGE),
                               (gzip_batch(one * ((1 << 20) + 1), (1 << 20) + 1), TOO_LARGE)]:
            reply = self.kafka.produce("t", records)
            self.assertEqual((reply.error, reply.offset, bool(reply.message)), (error, -1, True), (records
                                                                                                   or b"")[:100])
        self.assertEqual(self.kafka.produce("t", seal(record(b"b", key=bytes(61426)), 1)).offset, 0)
        self.assertEqual(self.kafka.produce("t", gzip_batch(one * 100000, 100000)).offset, 1)

    def test_a_malformed_request_changes_nothing_and_ends_only_its_connection(self):
        produce = request("Produce", 8, acks=1, topics=[{"name": "t", "parts": [{"records": batch(b"a")}] * 2}])
        create = request("CreateTopics", 4, topics=[{"name": "u", "count": 1, "replicas": 1}])
        for data in [
                framed(produce[:-1]),
                framed(create[:-1]),
                framed(b""),
                framed(b"\0\3\0"), b"\x7f\xff\xff\xff", b"\xff" * 4, b"GET / HTTP/1.0\r\n\r\n",
                framed(request("Metadata", 13)),
                framed(request("Fetch", 3)),
                framed(b"\0\x19" + produce[2:]),
                framed(b"\xff\xff" + produce[2:]),
                framed(request("Metadata", 1)[:-4] + b"\x7f\xff\xff\xff"),
                framed(produce)[:20]
        ]:
            other = self.connect(self.server)
            other.socket.sendall(data)
            self.assertTrue(other.has_ended(), data)
        self.assertEqual((self.kafka.values("t"), self.kafka.describe("u").error), ([], UNKNOWN_TOPIC))
        self.assertIn("refused Produce of the Kafka client at 127.0.0.1: it is malformed", self.server.messages())

    def test_a_reply_is_bounded(self):
        self.kafka.create("p", 100)
        other = self.connect(self.server)
        other.send("Metadata", 1, topics=[{"name": "p"}] * 20000)
        self.assertTrue(other.has_ended())
        self.assertEqual(len(self.kafka.describe("p").parts), 100)

    def test_changed_bytes(self):
        chance = random.Random(SEED)
        samples = [
            request("Produce", 9, **produce_request("t", batch(b"a"))),
            request("Fetch", 13, **fetch_request("t", 0)),
            request("Metadata", 12, topics=[{"name": "t"}]),
            request("DescribeConfigs", 4, resources=[{"type": 2, "name": "t"}])
        ]
        for _ in range(300):
            data = bytearray(chance.choice(samples))
            data[chance.randrange(4, len(data))] = chance.choice([0, 1, 127, 128, 255])
            with socket.create_connection(("127.0.0.1", self.server.kafka_port), timeout=60) as other:
                other.sendall(framed(data))
                other.shutdown(socket.SHUT_WR)
                while other.recv(65536):
                    pass
        self.assertEqual(self.kafka.describe("t").error, 0)

    def test_large_requests_share_a_budget(self):
        """Stalled clients fill the budget. Small requests go on, and the timeout frees the budget."""
        hogs = [self.connect(self.server) for _ in range(3)]
        for hog in hogs:
            hog.socket.sendall(struct.pack(">i", 60 << 20))
        self.assertEqual(self.kafka.produce("t", batch(b"a")).error, 0)
        self.assertTrue(all(hog.has_ended() for hog in hogs))
        self.assertEqual(self.kafka.produce("t", gzip_batch(record(bytes(60 << 20)), 1)).error, 0)
        self.server.stop()  # the short timeout would limit the time for the large reply too
        patient = self.connect(self.server.start("--request-timeout=1h"))
        self.assertGreater(len(patient.fetch("t", 1).records), 60 << 20)


class Options(Case):
    def test_refused_flags(self):
        for flags, code, words in [(["--kafka-host=::1"], 64, "--kafka-host needs --kafka-port"),
                                   (["--kafka-port=70000"], 64, "out of range"),
                                   (["--kafka-port=0", "--kafka-cert=x"], 64, "need each other"),
                                   (["--kafka-port=0", "--kafka-cert=x",
                                     "--kafka-key=y"], 66, "cannot read the certificate 'x'"),
                                   (["--kafka-port=0", "--kafka-advertise-host=a b"], 64, "cannot connect to 'a b'")]:
            done = subprocess.run([WALRUS, "serve", "-D", self.work + "/data", "--port=0", *flags], capture_output=True,
                                  text=True, timeout=60)
            self.assertEqual((done.returncode, words in done.stderr), (code, True), done.stderr)

    def test_the_advertised_address(self):
        for number, (given, host, port) in enumerate([("a.example", "a.example", None), ("b.example:7", "b.example", 7),
                                                      ("::1", "::1", None)]):
            server = self.broker("--kafka-advertise-host", given, name=f"data{number}").start()
            broker = self.connect(server).call("Metadata", 0).brokers[0]
            self.assertEqual((broker.host, broker.port), (host, port or server.kafka_port))

    def test_the_limit_on_connections(self):
        server = self.broker("--max-connections=2").start()
        *admitted, third = [self.connect(server) for _ in range(3)]
        self.assertTrue(third.has_ended())
        wait_until(lambda: "too many connections" in server.messages(), "the server says why")
        self.assertEqual([each.call("ApiVersions", 0).error for each in admitted], [0, 0])

    def test_an_idle_connection_ends(self):
        self.assertTrue(self.connect(self.broker("--idle-timeout=100ms").start()).has_ended())

    def test_a_read_only_log(self):
        server = self.broker().start()
        server.attempt("produce", "t", input="a\n")
        server.stop()
        server.flags += ["-o", "ro"]
        kafka = self.connect(server.start())
        self.assertEqual([
            kafka.produce("t", batch(b"b")).error,
            kafka.create("u").error,
            kafka.describe("u", creates=1).error,
            kafka.call("DeleteTopics", 5, topics=["t"]).topics[0].error
        ], [29, 29, UNKNOWN_TOPIC, 29])
        self.assertEqual(kafka.values("t"), [b"a"])


class Memory(Case):
    @unittest.skipIf(resource.getrlimit(resource.RLIMIT_NOFILE)[1] < 8192, "needs a limit of 8192 open files")
    def test_idle_connections_keep_no_large_buffers(self):
        def resident():
            with open(f"/proc/{server.process.pid}/status") as status:
                return int(status.read().split("RssAnon:")[1].split()[0]) << 10
        server = self.broker().start()
        server.attempt("produce", "t", input=("x" * 999 + "\n") * 1000)
        before = resident()
        for _ in range(300):
            self.assertGreater(len(self.connect(server).fetch("t", 0).records), 1000)
            self.assertLess(resident() - before, 200 << 20)
        wait_until(lambda: resident() - before < 300 * (150 << 10), "the buffers are freed")


if __name__ == "__main__":
    run_tests(needs_fuse=False)
