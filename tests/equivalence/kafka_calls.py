"""The few requests of Kafka's protocol that the steps make. A client library would need a second for each."""
import socket
import struct

from support.checks import wait_until

PRODUCE, LIST_OFFSETS, METADATA, OFFSET_COMMIT, OFFSET_FETCH, FIND_COORDINATOR = 0, 2, 3, 8, 9, 10
DESCRIBE_CONFIGS, INCREMENTAL_ALTER_CONFIGS = 32, 44
# A client repeats a request after these error codes: no leader, not the leader, and three about the coordinator.
RETRIABLE = (5, 6, 14, 15, 16)
FUTURE_MS = 5 * 10**12  # later than the clock, which gives the other entries their time


def string(text):
    return struct.pack(">h", len(text)) + text.encode()


def one_partition(topic, partition):
    return struct.pack(">i", 1) + string(topic) + struct.pack(">ii", 1, partition)


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def ask(port, key, version, body):
    with socket.create_connection(("127.0.0.1", port)) as connection, connection.makefile("rb") as replies:
        request = struct.pack(">hhi", key, version, 1) + string("test") + body
        connection.sendall(struct.pack(">i", len(request)) + request)
        return replies.read(struct.unpack(">i", replies.read(4))[0])[4:]


def ask_leader(port, key, version, body, code_offset):
    """Returns the reply from its error code on."""
    def answer():
        reply = ask(port, key, version, body)[code_offset:]
        return struct.unpack_from(">h", reply)[0] not in RETRIABLE and reply
    return wait_until(answer, "a Kafka request finds a leader")


def ask_coordinator(port, group, key, version, body):
    """Returns the reply, which ends with an error code."""
    def answer():
        found = ask(port, FIND_COORDINATOR, 0, string(group))
        if found[:2] != b"\0\0":
            return None
        reply = ask(struct.unpack(">i", found[-4:])[0], key, version, string(group) + body)
        return struct.unpack(">h", reply[-2:])[0] not in RETRIABLE and reply
    return wait_until(answer, "a Kafka request finds the coordinator")


def outcome(code, value):
    return f"Kafka error {code}" if code else value


def produce(port, topic, partition, value, later_ms=0):
    """The value has at most 50 bytes, so that each length is a varint of one byte."""
    record = bytes([0, 0, 0, 2]) + b"k" + bytes([2 * len(value)]) + value.encode() + b"\0"
    time_ms = FUTURE_MS + later_ms
    checked = struct.pack(">hiqqqhii", 0, 0, time_ms, time_ms, -1, -1, -1, 1) + bytes([2 * len(record)]) + record
    batch = struct.pack(">qiibI", 0, len(checked) + 9, -1, 2, crc32c(checked)) + checked
    body = struct.pack(">hhi", -1, -1, 60_000) + one_partition(topic, partition) + struct.pack(">i", len(batch)) + batch
    return outcome(*struct.unpack_from(">hq", ask_leader(port, PRODUCE, 3, body, len(one_partition(topic, partition)))))


def search(port, topic, partition, later_ms):
    head = one_partition(topic, partition)
    body = struct.pack(">i", -1) + head + struct.pack(">q", FUTURE_MS + later_ms)
    code, time_ms, offset = struct.unpack_from(">hqq", ask_leader(port, LIST_OFFSETS, 1, body, len(head)))
    return outcome(code, [offset, time_ms])


def ask_about_topic(port, key, topic, rest):
    """Returns the error code, and the reply from there on."""
    reply = ask_leader(port, key, 0, struct.pack(">ib", 1, 2) + string(topic) + rest, 8)
    return struct.unpack_from(">h", reply)[0], reply


def alter(port, topic, name, value):
    """No value deletes the config."""
    change = string(name) + (b"\1\xff\xff" if value is None else b"\0" + string(value))
    code, _ = ask_about_topic(port, INCREMENTAL_ALTER_CONFIGS, topic, struct.pack(">i", 1) + change + b"\0")
    return outcome(code, None)


def configs(port, topic, *names):
    keys = struct.pack(">i", len(names)) + b"".join(map(string, names))
    code, reply = ask_about_topic(port, DESCRIBE_CONFIGS, topic, keys)
    return outcome(code, reply.decode("latin-1"))


def commit(port, topic, partition, group, offset):
    body = struct.pack(">i", -1) + string("") + struct.pack(">q", -1) + one_partition(topic, partition)
    reply = ask_coordinator(port, group, OFFSET_COMMIT, 2, body + struct.pack(">q", offset) + string("note"))
    return outcome(struct.unpack(">h", reply[-2:])[0], None)


def committed(port, topic, partition, group):
    reply = ask_coordinator(port, group, OFFSET_FETCH, 1, one_partition(topic, partition))
    offset, = struct.unpack_from(">q", reply, len(one_partition(topic, partition)))
    return outcome(struct.unpack(">h", reply[-2:])[0], offset)
