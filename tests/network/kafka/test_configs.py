"""A topic's configs: what a request changes, what is described, and what retention then frees."""
import concurrent.futures
import functools
import itertools
import json
import os
import subprocess
import sys

from kafka_rig import Case
from kafka_wire import batch, gzip_batch, record
from support.checks import wait_until
from support.programs import WALRUS, run_tests

SET, DELETE, APPEND, SUBTRACT = range(4)
UNKNOWN_TOPIC, TOO_LARGE, INVALID_TOPIC, INVALID_CONFIG, INVALID_REQUEST, POLICY_VIOLATION = 3, 10, 17, 40, 42, 44
OF_TOPIC, WEEK, NEVER = 1, "604800000", str(2**63 - 1)
LOG_CONSUMED = "9000000000000000"
RULES = ("log", "all", "consumed", "age:1h", "age:30d", "age:40000d", "bytes:4096", "age:30d,bytes:4096")
READER = os.path.join(os.path.dirname(__file__), "../../format/reader.py")
DEFAULTS_OF_KAFKA = dict(pair.split("=") for pair in f"""
    cleanup.policy=delete compression.gzip.level=-1 compression.lz4.level=9 compression.type=producer
    compression.zstd.level=3 delete.retention.ms=86400000 file.delete.delay.ms=60000 flush.messages={NEVER}
    flush.ms={NEVER} follower.replication.throttled.replicas= index.interval.bytes=4096
    leader.replication.throttled.replicas= local.retention.bytes=-2 local.retention.ms=-2 max.compaction.lag.ms={NEVER}
    max.message.bytes=1048588 message.downconversion.enable=true message.format.version=3.0-IV1
    message.timestamp.after.max.ms={NEVER} message.timestamp.before.max.ms={NEVER}
    message.timestamp.difference.max.ms={NEVER} message.timestamp.type=CreateTime min.cleanable.dirty.ratio=0.5
    min.compaction.lag.ms=0 min.insync.replicas=1 preallocate=false remote.log.copy.disable=false
    remote.log.delete.on.disable=false remote.storage.enable=false retention.bytes=-1 retention.ms={WEEK}
    segment.bytes=1073741824 segment.index.bytes=10485760 segment.jitter.ms=0 segment.ms={WEEK}
    unclean.leader.election.enable=false""".split())


class Admin:
    """A connection. Keywords are configs, with underscores for dots."""

    def __init__(self, connection):
        self.kafka = connection

    def rows(self, topic, kind=2):
        found = self.kafka.call("DescribeConfigs", 4, resources=[{"type": kind, "name": topic, "keys": None}])
        assert found.resources[0].error == 0, found
        return found.resources[0].configs

    def all(self, topic):
        return {row.name: row.value for row in self.rows(topic)}

    def own(self, topic):
        return {row.name: row.value for row in self.rows(topic) if row.source == OF_TOPIC}

    def limits(self, topic):
        return tuple(self.all(topic)[name] for name in ("retention.ms", "retention.bytes"))

    def send(self, api, topic, configs, validates=0):
        resources = [{"type": 2, "name": topic, "configs": configs}]
        return self.kafka.call(api, 1, resources=resources, validates=validates).resources[0]

    def change(self, topic, operation=SET, **configs):
        listed = [{"name": name.replace("_", "."), "operation": operation, "value": value and str(value)}
                  for name, value in configs.items()]
        return self.send("IncrementalAlterConfigs", topic, listed).error

    def delete(self, topic, *names):
        return self.change(topic, DELETE, **dict.fromkeys(names))

    def replace(self, topic, configs):
        return self.send("AlterConfigs", topic, [{"name": name, "value": configs[name]} for name in configs]).error


def walrus(server, *words, given=""):
    done = server.attempt(*words, input=given)
    assert done.returncode == 0, done.stderr
    return done.stdout


def rule(server, topic):
    shown = json.loads(walrus(server, "topic", "config", "--json", topic))
    return "log" if shown["retention_inherited"] else shown["retention"]


def fill(kafka, topic):
    """Writes several blocks."""
    for _ in range(8):
        assert kafka.produce(topic, batch(*[b"x" * 1000] * 30)).error == 0


class Single(Case):
    def start(self, *flags):
        self.server = self.broker(*flags).start()
        self.reconnect()

    def reconnect(self):
        self.kafka = self.connect(self.server)
        self.admin = Admin(self.kafka)

    def await_retention(self):
        """A topic with a limit of one byte shows when retention has run."""
        self.assertEqual(self.kafka.create("canary", retention_bytes=1).error, 0)
        fill(self.kafka, "canary")
        wait_until(lambda: self.kafka.offset("canary", -2).offset > 0, "retention has run")

    def test_an_unrelated_config_keeps_the_rule(self):
        self.start("-o", "retention=all")
        for own in "log", "all", "consumed", "age:30d", "bytes:4096", "age:30d,bytes:4096":
            walrus(self.server, "topic", "create", "--retention", own, "--sync", "each", own)
            for kept in self.admin.own, self.admin.all:
                before = self.admin.limits(own)
                self.assertEqual(self.admin.replace(own, {**kept(own), "segment.ms": "5"}), 0)
                self.assertEqual(self.admin.limits(own), before)
                self.assertEqual(rule(self.server, own), own)
                self.assertIn("sync=each\n", walrus(self.server, "topic", "config", own))

    def test_omission_resets_only_what_a_client_has_set(self):
        self.start()
        for own, after in ("log", "log"), ("all", "all"), ("age:30d", "age:30d"), ("age:1h", "age:1h"):
            walrus(self.server, "topic", "create", "--retention", own, own)
            self.assertEqual((self.admin.replace(own, {"segment.ms": "5"}), rule(self.server, own)), (0, after))
        self.kafka.create("t", retention_ms=-1, flush_messages=1, segment_ms=9)
        self.assertEqual((self.admin.replace("t", {}), self.admin.own("t"), rule(self.server, "t")), (0, {}, "log"))
        self.assertIn("sync=every:200ms (log)", walrus(self.server, "topic", "config", "t"))

    def test_a_created_topic_follows_the_log(self):
        for log, shown in ("default", LOG_CONSUMED), ("age:30d", str(30 * 86400000)):
            self.start("-o", "retention=" + log)
            self.assertEqual((self.kafka.describe(log[:3], creates=1).error, self.kafka.create(log[:2]).error), (0, 0))
            for topic in log[:3], log[:2]:
                self.assertEqual((rule(self.server, topic), self.admin.limits(topic)), ("log", (shown, "-1")))
            self.server.stop()

    def test_a_stored_week_stays_beside_other_changes(self):
        self.start()
        walrus(self.server, "topic", "create", "--retention", "age:7d", "t")
        self.assertEqual((self.admin.replace("t", {"retention.bytes": "9"}), rule(self.server, "t")),
                         (0, "age:7d,bytes:9"))

    def test_a_deleted_limit_returns_to_the_rule_of_the_log(self):
        self.start("-o", "retention=all")
        for own in "log", "age:30d":
            walrus(self.server, "topic", "create", "--retention", own, own)
            self.assertEqual((self.admin.change(own, retention_ms=60000), rule(self.server, own)), (0, "age:1min"))
            self.assertEqual((self.admin.change(own, retention_bytes=9), rule(self.server, own)),
                             (0, "age:1min,bytes:9"))
            self.assertEqual((self.admin.delete(own, "retention_ms"), rule(self.server, own)), (0, "bytes:9"))
            self.assertEqual((self.admin.delete(own, "retention_bytes"), rule(self.server, own)), (0, "log"))

    def test_a_rule_from_outside_replaces_the_remembered_one(self):
        self.start()
        walrus(self.server, "topic", "create", "t")
        self.assertEqual(self.admin.change("t", retention_ms=3600000), 0)
        walrus(self.server, "topic", "config", "t", "retention=all")
        self.assertEqual(self.admin.own("t"), {"retention.ms": "-1"})
        self.assertEqual((self.admin.change("t", cleanup_policy="delete"), rule(self.server, "t")), (0, "all"))
        self.assertEqual((self.admin.change("t", retention_bytes=9), self.admin.delete("t", "retention_bytes")), (0, 0))
        self.assertEqual(rule(self.server, "t"), "all")

    def test_omission_keeps_a_rule_from_outside_after_other_changes(self):
        for log in "default", "all":
            self.start("-o", "retention=" + log)
            for own in "all", "age:30d":
                topic = f"{log}-{own}"
                walrus(self.server, "topic", "create", "--retention", own, topic)
                for policy, after in ("delete", own), ("compact", "all"), ("compact", "all"), ("delete", own):
                    self.assertEqual((self.admin.replace(topic, {"cleanup.policy": policy}), rule(self.server, topic)),
                                     (0, after))
            self.server.stop()

    def test_the_description_of_consumed_never_becomes_an_age_limit(self):
        self.start()
        walrus(self.server, "topic", "create", "--partitions", "2", "p")
        walrus(self.server, "topic", "config", "p/1", "retention=all")
        described = self.admin.all("p")
        self.assertEqual((self.admin.change("p", retention_ms=described["retention.ms"]), rule(self.server, "p/1")),
                         (0, "all"))
        walrus(self.server, "topic", "config", "p", "retention=all")
        self.assertEqual((self.admin.replace("p", described), rule(self.server, "p")), (0, "all"))
        of_old_version = described | {"retention.ms": "0"}
        self.assertEqual((self.kafka.create("copy", **of_old_version).error, rule(self.server, "copy")), (0, "all"))
        self.assertEqual((self.admin.change("copy", retention_ms="0"), rule(self.server, "copy")), (0, "age:1ms"))
        walrus(self.server, "topic", "create", "t")
        self.assertEqual((self.admin.change("t", retention_ms="0"), rule(self.server, "t")), (0, "age:1ms"))

    def send_in_every_way(self, shown, prepare, check):
        """Sends all values, and then only the limits, through each call that alters a topic."""
        limits = {name: shown[name] for name in ("retention.ms", "retention.bytes")}
        for configs in shown, limits:
            for send in self.admin.replace, lambda topic, given: self.admin.change(topic, **given):
                topic = prepare()
                self.assertEqual(send(topic, configs), 0)
                check(topic, configs is shown)

    def test_a_copy_keeps_what_its_source_keeps(self):
        self.start()
        names = (f"copy-{number}" for number in itertools.count())
        for index, own in enumerate(RULES):
            walrus(self.server, "topic", "create", "--retention", own, f"source-{index}")
            shown = self.admin.all(f"source-{index}")
            expected = "all" if own in ("log", "consumed", "age:40000d") else own

            def check(topic, _, before=None):
                with self.subTest(source=own, before=before):
                    self.assertEqual(rule(self.server, topic), own if before == own else expected)

            def prepare(before):
                topic = next(names)
                walrus(self.server, "topic", "create", "--retention", before, topic)
                return topic
            for configs in shown, {name: shown[name] for name in ("retention.ms", "retention.bytes")}:
                topic = next(names)
                self.assertEqual(self.kafka.create(topic, **configs).error, 0)
                check(topic, True)
            for before in "log", "consumed", "age:1s,bytes:9":
                self.send_in_every_way(shown, functools.partial(prepare, before),
                                       functools.partial(check, before=before))

    def test_sending_back_what_a_topic_shows_changes_nothing(self):
        self.start()
        for index, (own, sync) in enumerate(zip(RULES, itertools.cycle(("log", "none", "each", "every:50ms")))):
            topic = f"t{index}"
            walrus(self.server, "topic", "create", "--retention", own, "--sync", sync, topic)
            settings, shown, rows = (walrus(self.server, "topic", "config", topic), self.admin.all(topic),
                                     self.admin.rows(topic))

            def check(topic, is_whole):
                with self.subTest(own):
                    self.assertEqual((walrus(self.server, "topic", "config", topic), self.admin.all(topic)),
                                     (settings, shown))
                    self.assertTrue(not is_whole or self.admin.rows(topic) == rows)
            self.send_in_every_way(shown, lambda: topic, check)
            for name, value in shown.items():
                if name != "flush.ms" or sync != "log":  # naming only that makes the log's policy the topic's own
                    self.assertEqual(self.admin.change(topic, **{name: value}), 0)
            check(topic, False)

    def test_sending_back_a_limit_shortens_no_other_partition(self):
        self.start()
        walrus(self.server, "topic", "create", "--partitions", "4", "--retention", "age:1h", "p")
        others = ["log", "all", "age:30d"]
        for index, own in enumerate(others, 1):
            walrus(self.server, "topic", "config", f"p/{index}", "retention=" + own)

        def check(*_):
            self.assertEqual([rule(self.server, f"p/{index}") for index in (1, 2, 3)], others)
        self.send_in_every_way(self.admin.all("p"), lambda: "p", check)
        self.assertEqual((self.admin.change("p", retention_ms=60000), rule(self.server, "p/2")), (0, "age:1min"))

    def test_sending_back_a_limit_from_outside_shortens_no_limit_of_a_client(self):
        self.start()
        self.kafka.create("p", 4, retention_ms=30 * 86400000)
        walrus(self.server, "topic", "config", "p/0", "retention=age:1h")

        def check(*_):
            self.assertEqual([rule(self.server, f"p/{index}") for index in range(4)], ["age:1h"] + ["age:30d"] * 3)
        self.send_in_every_way(self.admin.all("p"), lambda: "p", check)

    def test_sending_back_a_limit_twice_shortens_no_other_partition(self):
        """Seven days load as the default, so the first request makes them a client's value on partition 0."""
        self.start()
        self.kafka.create("p", 3, retention_ms=30 * 86400000)
        walrus(self.server, "topic", "config", "p/0", "retention=age:7d")

        def check(*_):
            self.assertEqual([rule(self.server, f"p/{index}") for index in range(3)], ["age:7d"] + ["age:30d"] * 2)
        for _ in range(2):
            self.assertEqual(self.admin.change("p", retention_ms=7 * 86400000), 0)
            check()
        self.send_in_every_way(self.admin.all("p"), lambda: "p", check)

    def test_a_copy_of_a_copy_keeps_everything(self):
        self.start()
        for own in "log", "consumed":
            walrus(self.server, "topic", "create", "--retention", own, own, f"{own}-second")
            self.assertEqual(self.kafka.create(f"{own}-first", **self.admin.all(own)).error, 0)
            self.assertEqual(self.admin.limits(f"{own}-first"), ("-1", "-1"))
            self.assertEqual(self.admin.replace(f"{own}-second", self.admin.all(f"{own}-first")), 0)
            self.assertEqual(rule(self.server, f"{own}-second"), "all")

    def test_tools_copy_the_description_of_consumed(self):
        """Tools leave out what is read-only, and a copy without retention.ms would get the defaults of its broker."""
        self.start()
        for own, fixed in ("log", {"walrus.retention"}), ("age:1h", set()):
            walrus(self.server, "topic", "create", "--retention", own, own)
            self.assertEqual({row.name for row in self.admin.rows(own) if row.fixed}, fixed)

    def test_a_partition_without_configs_follows_partition_0(self):
        """Version 0.2.2 adds such partitions."""
        self.start("-o", "topics_max=2")
        self.kafka.create("p", cleanup_policy="compact", max_message_bytes=1000)
        self.assertIn("topics_max", self.server.attempt("topic", "grow", "--partitions", "2", "p").stderr)
        self.server.stop()
        self.start()
        walrus(self.server, "topic", "create", "--retention", "all", "p/1")
        self.assertEqual((self.admin.change("p", retention_ms=5), rule(self.server, "p/1")), (0, "all"))
        self.assertEqual(self.kafka.produce("p", batch(b"x" * 5000), 1).error, TOO_LARGE)

    def test_records_of_a_compacted_topic_are_not_deleted(self):
        self.start()
        for policy, error, first in ("compact", POLICY_VIOLATION, 0), ("compact,delete", 0, 1):
            self.kafka.create(policy, cleanup_policy=policy)
            self.kafka.produce(policy, batch(b"a", b"b"))
            reply = self.kafka.call("DeleteRecords", 2, topics=[{"name": policy, "parts": [{"offset": 1}]}])
            self.assertEqual((reply.topics[0].parts[0].error, self.kafka.offset(policy, -2).offset), (error, first))

    def test_both_limits_apply(self):
        self.start()
        self.kafka.create("size", 2, retention_ms=3600000)
        self.kafka.create("age", retention_bytes=1 << 30)
        self.assertEqual(self.admin.limits("age"), ("-1", str(1 << 30)))
        for topic in "size", "age":
            fill(self.kafka, topic)
        self.assertEqual([self.admin.change("size", retention_bytes=9), self.admin.change("age", retention_ms=1)],
                         [0, 0])
        self.assertEqual((self.admin.limits("size"), rule(self.server, "size/1")), (("3600000", "9"), "age:1h,bytes:9"))
        wait_until(lambda: 0 < self.kafka.offset("size", -2).offset < 240, "the size limit frees blocks")
        wait_until(lambda: self.kafka.offset("age", -2).offset == 240, "the age limit frees everything")
        self.assertRegex(self.server.messages(), "'size/0': the new .* newest 9 bytes, so it frees up to 239 ")
        self.assertRegex(self.server.messages(), "'age': the new retention keeps entries for 1 millisecond")
        self.assertEqual((self.admin.delete("size", "retention_bytes"), self.admin.limits("size")),
                         (0, ("3600000", "-1")))
        self.assertEqual((self.admin.delete("age", "retention_ms"), self.admin.limits("age")),
                         (0, ("-1", str(1 << 30))))

    def test_freeing_consumed_entries_differs_from_keeping_everything(self):
        self.start()
        walrus(self.server, "produce", "t", given="a\n")
        described = self.admin.all("t")
        self.assertEqual((described["retention.ms"], described["walrus.retention"]), (LOG_CONSUMED, "consumed"))
        self.assertEqual((self.admin.own("t"), self.admin.replace("t", described), rule(self.server, "t")),
                         ({}, 0, "log"))
        self.assertEqual((self.admin.change("t", retention_bytes=99), rule(self.server, "t")), (0, "bytes:99"))
        self.assertEqual((self.admin.delete("t", "retention_bytes"), rule(self.server, "t")), (0, "log"))
        self.assertEqual((self.admin.change("t", retention_ms=-1), rule(self.server, "t")), (0, "all"))
        self.assertEqual((self.admin.limits("t"), "walrus.retention" in self.admin.all("t")), (("-1", "-1"), False))

    def test_a_setting_from_outside_is_described(self):
        self.start()
        self.kafka.create("t", cleanup_policy="compact", retention_ms=5, flush_ms=70, segment_ms=9)
        walrus(self.server, "topic", "config", "t", "retention=age:1h,bytes:1K", "sync=each")
        self.assertEqual(self.admin.own("t"), {"cleanup.policy": "compact,delete", "retention.ms": "3600000",
                                               "retention.bytes": "1024", "flush.ms": "0", "segment.ms": "9"})
        self.assertEqual((self.admin.change("t", segment_ms=8), rule(self.server, "t")), (0, "age:1h,bytes:1024"))

    def test_configs_are_read_back_and_deleted(self):
        self.start()
        created = self.kafka.create("t", segment_ms=" +07 ", preallocate="TRUE", min_cleanable_dirty_ratio="0.01")
        expected = {"segment.ms": "7", "preallocate": "true", "min.cleanable.dirty.ratio": "0.01"}
        self.assertEqual({row.name: row.value for row in created.configs if row.source == OF_TOPIC}, expected)
        self.assertEqual(self.admin.own("t"), expected)
        self.assertEqual(self.admin.delete("t", "preallocate", "min_cleanable_dirty_ratio", "flush_ms", "other"), 0)
        self.assertEqual((self.admin.own("t"), self.admin.all("t")["preallocate"]), ({"segment.ms": "7"}, "false"))
        name = "leader.replication.throttled.replicas"
        for operation, value, result in [(APPEND, "0:1, 1:1", "0:1,1:1"), (APPEND, "1:1", "0:1,1:1"),
                                         (SUBTRACT, "0:1", "1:1")]:
            self.assertEqual(self.admin.change("t", operation, **{name: value}), 0)
            self.assertEqual(self.admin.own("t")[name], result)

    def test_a_bad_request_changes_nothing(self):
        self.start()
        self.kafka.create("t", 2, max_compaction_lag_ms=10)
        before = self.admin.all("t")
        for name, value in [("segment.ms", "soon"), ("segment.ms", "0"), ("segment.ms", "1\0"),
                            ("segment.bytes", str(2**31)), ("flush.ms", "1.5"),
                            ("retention.ms", "-2"), ("retention.ms", ""), ("retention.ms", "1" * 300),
                            ("preallocate", "yes"), ("compression.type", "rar"), ("compression.gzip.level", "0"),
                            ("cleanup.policy", "compact,,delete"), ("cleanup.policy", "keep"), ("no.such", "1"),
                            ("min.cleanable.dirty.ratio", "nan"), ("min.cleanable.dirty.ratio", "1.1"),
                            ("message.format.version", "3.0-IV"), ("leader.replication.throttled.replicas", "0:1\n1=x"),
                            ("message.timestamp.type", "LogAppendTime"), ("remote.storage.enable", "true"),
                            ("min.compaction.lag.ms", "11")]:
            reply = self.admin.send("IncrementalAlterConfigs", "t",
                                    [{"name": "retention.bytes", "value": "1"}, {"name": name, "value": value}])
            self.assertEqual((reply.error, name in reply.message), (INVALID_CONFIG, True), (name, value, reply))
        self.assertEqual(self.admin.change("t", APPEND, segment_ms=1), INVALID_CONFIG)
        self.assertEqual(self.admin.change("t", 4, segment_ms=1), INVALID_REQUEST)
        self.assertEqual(self.admin.change("t", retention_ms=None), INVALID_REQUEST)
        one = {"name": "retention.ms", "value": "1"}
        self.assertEqual(self.admin.send("AlterConfigs", "t", [one, one]).error, INVALID_REQUEST)
        self.assertEqual(self.admin.send("AlterConfigs", "t", [one], validates=1).error, 0)
        long = {f"{side}.replication.throttled.replicas": "1:" + "1" * 250 for side in ("leader", "follower")}
        self.assertEqual(self.admin.replace("t", {**DEFAULTS_OF_KAFKA, **long, "retention.ms": "1"}), INVALID_CONFIG)
        self.assertEqual((self.admin.all("t"), rule(self.server, "t/1")), (before, "log"))

    def test_max_message_bytes_is_enforced(self):
        self.start()
        self.kafka.create("t", 2)
        large = batch(b"x" * 5000)
        self.assertEqual(self.kafka.produce("t", large, 1).error, 0)
        for limit, error in (len(large) - 1, TOO_LARGE), (len(large), 0), (1000, TOO_LARGE):
            self.assertEqual(Admin(self.connect(self.server)).change("t", max_message_bytes=limit), 0)
            self.assertEqual(self.kafka.produce("t", large, 1).error, error)
        self.assertEqual(self.kafka.produce("t", gzip_batch(record(b"x" * 5000), 1), 1).offset, 2)
        self.assertEqual((self.admin.delete("t", "max_message_bytes"), self.kafka.produce("t", large, 1).offset),
                         (0, 3))

    def test_the_defaults_of_kafka_are_accepted(self):
        self.start()
        self.assertEqual(self.kafka.create("n" * 249, **DEFAULTS_OF_KAFKA).error, 0)
        self.assertEqual((self.admin.own("n" * 249), rule(self.server, "n" * 249)), (DEFAULTS_OF_KAFKA, "age:7d"))

    def test_min_insync_replicas_is_described(self):
        self.start()
        self.kafka.create("t")
        self.assertEqual(self.admin.all("t").keys(), DEFAULTS_OF_KAFKA.keys() | {"walrus.retention"})
        for rows in self.admin.rows("t"), self.admin.rows("1", kind=4):
            self.assertEqual([row.value for row in rows if row.name == "min.insync.replicas"], ["1"])

    def test_a_compacted_topic_keeps_everything(self):
        self.start("-o", "undo=0")
        self.kafka.create("made", cleanup_policy="compact", retention_ms=1, retention_bytes=1)
        walrus(self.server, "topic", "create", "changed")
        self.assertEqual(self.admin.change("changed", cleanup_policy="compact"), 0)
        for topic in "made", "changed":
            fill(self.kafka, topic)
            walrus(self.server, "cursor", "set", topic, "end")
            self.assertEqual(self.admin.change(topic, retention_ms=2), 0)
        self.await_retention()
        for topic in "made", "changed":
            self.assertEqual((self.kafka.offset(topic, -2).offset, rule(self.server, topic)), (0, "all"))
            self.assertEqual((self.admin.own(topic)["cleanup.policy"], self.admin.limits(topic)[0]), ("compact", "2"))
        self.assertEqual(self.admin.change("made", APPEND, cleanup_policy="delete"), 0)
        self.assertEqual(self.admin.own("made")["cleanup.policy"], "compact,delete")
        wait_until(lambda: self.kafka.offset("made", -2).offset == 240, "the limits apply")
        self.assertEqual(self.admin.delete("changed", "cleanup_policy", "retention_ms"), 0)
        self.assertEqual(rule(self.server, "changed"), "log")

    def test_internal_topics_are_not_created(self):
        self.start()
        for name in "__consumer_offsets", "__transaction_state":
            self.assertEqual(self.kafka.describe(name, creates=1).error, INVALID_TOPIC)
            self.assertEqual([self.kafka.create(name, validates=flag).error for flag in (0, 1)], [INVALID_TOPIC] * 2)
            self.assertEqual(self.kafka.describe(name).error, UNKNOWN_TOPIC)
        walrus(self.server, "topic", "create", "__consumer_offsets", "t")
        listed = self.kafka.call("Metadata", 12, topics=None).topics
        self.assertEqual({topic.name: topic.internal for topic in listed}, {"__consumer_offsets": 1, "t": 0})

    def test_concurrent_changes_all_count(self):
        self.start()
        self.kafka.create("t")

        def count(name):
            admin = Admin(self.connect(self.server))
            for value in range(100, 140):
                self.assertEqual((admin.change("t", **{name: value}), admin.own("t")[name]), (0, str(value)))
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(count, ["retention.ms", "retention.bytes", "segment.ms", "flush.ms"]))

    def test_configs_follow_the_topic(self):
        self.start()
        self.kafka.create("p", 2, retention_ms=3600000, retention_bytes=1 << 20, max_message_bytes=1000)
        self.assertEqual(self.admin.change("p", segment_ms=9), 0)
        expected = self.admin.own("p")

        def check():
            self.reconnect()
            self.assertEqual((self.admin.own("p"), rule(self.server, "p/2")), (expected, "age:1h,bytes:1048576"))
            self.assertEqual(self.kafka.produce("p", batch(b"x" * 5000), 2).error, TOO_LARGE)
        walrus(self.server, "topic", "grow", "--partitions", "3", "p")
        check()
        self.server.kill()
        self.server.start()
        check()
        self.assertEqual(self.kafka.call("DeleteTopics", 5, topics=["p"]).topics[0].error, 0)
        self.server.stop()
        self.server.start()
        walrus(self.server, "topic", "restore", "p")
        check()
        walrus(self.server, "backup", os.path.join(self.work, "copy"))
        self.server.stop()
        read = subprocess.run([sys.executable, READER, self.server.data], capture_output=True, check=True).stdout
        self.assertEqual([(row["retention_bytes"], row["annotation"]) for row in map(json.loads, read.splitlines())
                          if row["kind"] == "topic"],
                         [(1 << 20, "0=1 1 0\n2=3600000\n3=1048576\n6=1000\n35=9\n")] * 3)
        subprocess.run([WALRUS, "-D", os.path.join(self.work, "copy"), "backup", os.path.join(self.work, "restored")],
                       check=True, capture_output=True)
        self.server = self.broker(name="restored").start()
        check()


class Shards(Case):
    def test_every_node_and_shard_has_the_configs(self):
        """Each shard lacks one of the four nodes."""
        nodes = self.brokers(count=4)
        self.assertEqual(self.connect(nodes[0]).create("old", cleanup_policy="compact").error, 0)
        for command in ["shards", "3"], ["balance", "--wait"]:
            walrus(nodes[0], "cluster", *command)
        admins = [Admin(self.connect(node)) for node in nodes]
        self.assertEqual(admins[1].kafka.create("p", 3, retention_bytes=1 << 30).error, 0)
        grown = admins[2].kafka.call("CreatePartitions", 3, topics=[{"name": "p", "count": 6}])
        self.assertEqual(grown.topics[0].error, 0)
        for turn, admin in enumerate(admins):
            self.assertEqual(admin.change("p", max_message_bytes=1000 + 1000 * turn), 0)
            for index in range(6):
                self.assertEqual([admin.kafka.produce("p", batch(b"x" * (size + 1000 * turn)), index).error
                                  for size in (500, 1000)], [0, TOO_LARGE])
            other = admins[turn - 1]
            self.assertEqual(other.own("p"), {"retention.bytes": str(1 << 30), "max.message.bytes": f"{turn + 1}000"})
            self.assertEqual(other.own("old"), {"cleanup.policy": "compact"})
        self.assertEqual((admins[0].delete("p", "max_message_bytes"), admins[0].change("p", retention_bytes=1)), (0, 0))
        wait_until(lambda: admins[3].kafka.produce("p", batch(b"x" * 9000), 5).error == 0,
                   "another node has the new limit")
        fill(admins[3].kafka, "p")
        wait_until(lambda: admins[1].kafka.offset("p", -2).offset > 0, "the size limit frees blocks")
        self.assertEqual(rule(nodes[2], "p/5"), "bytes:1")


if __name__ == "__main__":
    run_tests(needs_fuse=False)
