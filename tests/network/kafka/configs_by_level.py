"""What a cluster answers before and after level 3: configs_by_level.py before|after PORT"""
import sys

from kafka_wire import Connection

INVALID_PARTITIONS, INVALID_CONFIG = 37, 40


def alter(kafka, topic, name, value):
    resource = {"type": 2, "name": topic, "configs": [{"name": name, "value": value}]}
    return kafka.call("IncrementalAlterConfigs", 1, resources=[resource]).resources[0]


def limits(kafka, topic):
    resource = {"type": 2, "name": topic, "keys": ["retention.ms", "retention.bytes"]}
    return [row.value for row in kafka.call("DescribeConfigs", 4, resources=[resource]).resources[0].configs]


def main(phase, port):
    kafka, before = Connection(int(port)), phase == "before"
    if before:
        assert kafka.create("tuned", 2, segment_ms=5, retention_ms=60000).error == 0
        assert kafka.create("sized", retention_bytes=99).error == 0
        assert alter(kafka, "tuned", "retention.ms", "70000").error == 0
        assert [limits(kafka, "tuned"), limits(kafka, "sized")] == [["70000", "-1"], ["-1", "99"]]
    for reply in (kafka.create("compacted", 2, cleanup_policy="compact"),
                  alter(kafka, "sized", "retention.ms", "70000"),
                  kafka.create("limited", retention_ms=70000, retention_bytes=99),
                  alter(kafka, "tuned", "max.message.bytes", "1000")):
        if before:
            assert reply.error == INVALID_CONFIG and "walrus cluster upgrade" in reply.message, reply
        else:
            assert reply.error == 0, reply
    reply = kafka.call("CreatePartitions", 3, topics=[{"name": "sized", "count": 2}]).topics[0]
    assert (reply.error, "walrus cluster upgrade" in (reply.message or "")) == (INVALID_PARTITIONS * before, before)
    assert limits(kafka, "sized") == ["-1" if before else "70000", "99"]


if __name__ == "__main__":
    main(*sys.argv[1:])
