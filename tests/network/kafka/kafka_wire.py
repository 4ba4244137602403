"""A Kafka client that sends exactly what a test says, in any version. It shares no code with the server."""
import gzip
import re
import socket
import struct

# name: (key, first compact version, request, reply). A field is NAME:TYPE or NAME:[FIELDS], with @FIRST-LAST versions
# after its name. An array whose only field is "_" holds plain values.
SCHEMAS = {
    "Produce": (
        0, 9,
        "transaction@3:str acks:i16 timeout:i32 topics:[name:str parts:[index:i32 records:bytes]]",
        "topics:[name:str parts:[index:i32 error:i16 offset:i64 time@2:i64 start@5:i64 bad@8:[index:i32] "
        "message@8:str]] throttle@1:i32"),
    "Fetch": (
        1, 12,
        "replica:i32 wait:i32 min:i32 max:i32 isolation:i8 session@7:i32 epoch@7:i32 topics:[name@0-12:str "
        "id@13:uuid parts:[index:i32 epoch@9:i32 offset:i64 last@12:i32 start@5:i64 max:i32]] "
        "forgotten@7:[name@0-12:str id@13:uuid parts:[_:i32]] rack@11:str",
        "throttle:i32 error@7:i16 session@7:i32 topics:[name@0-12:str id@13:uuid parts:[index:i32 error:i16 end:i64 "
        "stable:i64 start@5:i64 aborted:[id:i64 offset:i64] preferred@11:i32 records:bytes]]"),
    "ListOffsets": (
        2, 6,
        "replica:i32 isolation@2:i8 topics:[name:str parts:[index:i32 epoch@4:i32 time:i64 max@0-0:i32]]",
        "throttle@2:i32 topics:[name:str parts:[index:i32 error:i16 offsets@0-0:[_:i64] time@1:i64 offset@1:i64 "
        "epoch@4:i32]]"),
    "Metadata": (
        3, 9,
        "topics:[id@10:uuid name:str] creates@4:i8 cluster_rights@8-10:i8 topic_rights@8:i8",
        "throttle@3:i32 brokers:[id:i32 host:str port:i32 rack@1:str] cluster@2:str controller@1:i32 "
        "topics:[error:i16 name:str id@10:uuid internal@1:i8 parts:[error:i16 index:i32 leader:i32 epoch@7:i32 "
        "replicas:[_:i32] synced:[_:i32] offline@5:[_:i32]] rights@8:i32] rights@8-10:i32"),
    "SaslHandshake": (17, 99, "mechanism:str", "error:i16 mechanisms:[_:str]"),
    "ApiVersions": (18, 3, "name@3:str release@3:str", "error:i16 apis:[key:i16 first:i16 last:i16] throttle@1:i32"),
    "CreateTopics": (
        19, 5,
        "topics:[name:str count:i32 replicas:i16 assigned:[index:i32 nodes:[_:i32]] configs:[name:str value:str]] "
        "timeout:i32 validates@1:i8",
        "throttle@2:i32 topics:[name:str id@7:uuid error:i16 message@1:str count@5:i32 replicas@5:i16 "
        "configs@5:[name:str value:str fixed:i8 source:i8 secret:i8]]"),
    "DeleteTopics": (
        20, 4,
        "topics@0-5:[_:str] named@6:[name:str id:uuid] timeout:i32",
        "throttle@1:i32 topics:[name:str id@6:uuid error:i16 message@5:str]"),
    "DeleteRecords": (
        21, 2,
        "topics:[name:str parts:[index:i32 offset:i64]] timeout:i32",
        "throttle:i32 topics:[name:str parts:[index:i32 start:i64 error:i16]]"),
    "InitProducerId": (
        22, 2,
        "transaction:str timeout:i32 id@3:i64 epoch@3:i16",
        "throttle:i32 error:i16 id:i64 epoch:i16"),
    "DescribeConfigs": (
        32, 4,
        "resources:[type:i8 name:str keys:[_:str]] synonyms@1:i8 texts@3:i8",
        "throttle:i32 resources:[error:i16 message:str type:i8 name:str configs:[name:str value:str fixed:i8 "
        "source:i8 secret:i8 synonyms@1:[name:str] type@3:i8 text@3:str]]"),
    "AlterConfigs": (
        33, 2,
        "resources:[type:i8 name:str configs:[name:str value:str]] validates:i8",
        "throttle:i32 resources:[error:i16 message:str type:i8 name:str]"),
    "DescribeLogDirs": (
        35, 2,
        "topics:[name:str parts:[_:i32]]",
        "throttle:i32 error@3:i16 dirs:[error:i16 path:str topics:[name:str parts:[index:i32 size:i64 lag:i64 "
        "future:i8]] total@4:i64 usable@4:i64]"),
    "SaslAuthenticate": (36, 2, "token:bytes", "error:i16 message:str token:bytes lifetime@1:i64"),
    "CreatePartitions": (
        37, 2,
        "topics:[name:str count:i32 assigned:[nodes:[_:i32]]] timeout:i32 validates:i8",
        "throttle:i32 topics:[name:str error:i16 message:str]"),
    "IncrementalAlterConfigs": (
        44, 1,
        "resources:[type:i8 name:str configs:[name:str operation:i8 value:str]] validates:i8",
        "throttle:i32 resources:[error:i16 message:str type:i8 name:str]"),
    "DescribeCluster": (
        60, 0,
        "rights:i8",
        "throttle:i32 error:i16 message:str cluster:str controller:i32 brokers:[id:i32 host:str port:i32 rack:str] "
        "rights:i32"),
}
NUMBERS = {"i8": ">b", "i16": ">h", "i32": ">i", "i64": ">q"}


class Fields(dict):
    __getattr__ = dict.__getitem__


def parse(schema, version):
    stack = [[]]
    for name, first, last, kind, end in re.findall(r"(\w+)(?:@(\d+)(?:-(\d+))?)?:(\w+|\[)|(\])", schema):
        if end:
            stack.pop()
            continue
        inner = [] if kind == "[" else kind
        if int(first or 0) <= version <= int(last or 99):
            stack[-1].append((name, inner))
        if kind == "[":
            stack.append(inner)
    return stack[0]


def varint(value):
    return bytes([value & 127 | 128]) + varint(value >> 7) if value > 127 else bytes([value])


def zigzag(value):
    return varint(value << 1 ^ value >> 63)


def encode(fields, values, compact):
    """A missing number is 0, a missing array is empty, and a missing string is null."""
    if [name for name, _ in fields] == ["_"]:
        return encode_value(fields[0][1], values, compact)
    body = b"".join(encode_value(kind, values.get(name, [] if isinstance(kind, list) else None), compact)
                    for name, kind in fields)
    return body + (b"\1\x63\2ab" if compact else b"")  # a tagged field that no server knows


def encode_value(kind, value, compact):
    if kind == "uuid":
        return value or bytes(16)
    if not isinstance(kind, list) and kind in NUMBERS:
        return struct.pack(NUMBERS[kind], value or 0)
    value = value.encode() if isinstance(value, str) else value
    length = -1 if value is None else len(value)
    head = varint(length + 1) if compact else struct.pack(">h" if kind == "str" else ">i", length)
    return head + (b"".join(encode(kind, item, compact)
                            for item in value or []) if isinstance(kind, list) else value or b"")


class Reader:
    def __init__(self, data, compact=False):
        self.data, self.at, self.compact = data, 0, compact

    def take(self, size):
        assert 0 <= size <= len(self.data) - self.at, "the reply is too short"
        self.at += size
        return self.data[self.at - size:self.at]

    def varint(self):
        byte = self.take(1)[0]
        return byte if byte < 128 else byte & 127 | self.varint() << 7

    def zigzag(self):
        value = self.varint()
        return value >> 1 ^ -(value & 1)

    def field(self):
        length = self.zigzag()
        return None if length == -1 else self.take(length)

    def value(self, kind):
        if kind == "uuid":
            return self.take(16)
        if not isinstance(kind, list) and kind in NUMBERS:
            return struct.unpack(NUMBERS[kind], self.take(struct.calcsize(NUMBERS[kind])))[0]
        length = self.varint() - 1 if self.compact else self.value("i16" if kind == "str" else "i32")
        if length == -1:
            return None
        if isinstance(kind, list):
            return [self.struct(kind) for _ in range(length)]
        return self.take(length).decode(errors="replace") if kind == "str" else self.take(length)

    def struct(self, fields):
        values = Fields((name, self.value(kind)) for name, kind in fields)
        if "_" in values:
            return values["_"]
        assert not self.compact or self.varint() == 0
        return values


def crc_row(value):
    for _ in range(8):
        value = value >> 1 ^ (0x82f63b78 if value & 1 else 0)
    return value


CRC_TABLE = [crc_row(byte) for byte in range(256)]


def crc32c(data):
    value = 0xffffffff
    for byte in data:
        value = CRC_TABLE[(value ^ byte) & 255] ^ value >> 8
    return value ^ 0xffffffff


def field(data):
    return zigzag(-1) if data is None else zigzag(len(data)) + data


def record(value, key=None, headers=(), later_ms=0):
    body = b"\0" + zigzag(later_ms) + b"\0" + field(key) + field(value) + zigzag(len(headers))
    return field(body + b"".join(field(name) + field(data) for name, data in headers))


def seal(body, count, attributes=0, time_ms=1000, producer=(-1, -1, -1), magic=2):
    checked = struct.pack(">hiqqqhii", attributes, count - 1, time_ms, time_ms, *producer, count) + body
    return struct.pack(">qiibI", 0, len(checked) + 9, -1, magic, crc32c(checked)) + checked


def batch(*values, **head):
    return seal(b"".join(record(value) for value in values), len(values), **head)


def gzip_batch(body, count):
    return seal(gzip.compress(body), count, attributes=1)


def records_of(data):
    """(offset, time, key, value, headers) of each record. Checks every length and checksum."""
    found, batches = [], Reader(data)
    while batches.at < len(data):
        first, reader = batches.value("i64"), Reader(batches.value("bytes"))
        _, magic, crc, attributes, last, time_ms, newest, producer, _, _, count = struct.unpack(
            ">ibIhiqqqhii", reader.take(49))
        assert (magic, crc, attributes, producer) == (2, crc32c(reader.data[9:]), 0, -1)
        for _ in range(count):
            one = Reader(reader.field())
            _, later, distance, key, value = one.take(1), one.zigzag(), one.zigzag(), one.field(), one.field()
            found.append((first + distance, time_ms + later, key, value, [(one.field(), one.field())
                                                                          for _ in range(one.zigzag())]))
            assert one.at == len(one.data)
        assert (reader.at, found[-1][0], max(row[1]
                                             for row in found[-count:])) == (len(reader.data), first + last, newest)
    return found


def framed(body):
    return struct.pack(">i", len(body)) + body


def request(api, version, number=1, **values):
    """Without the frame's length."""
    key, first_compact, schema, _ = SCHEMAS[api]
    compact = version >= first_compact
    head = struct.pack(">hhih", key, version, number, 4) + b"test" + (b"\0" if compact else b"")
    return head + encode(parse(schema, version), values, compact)


class Connection:
    def __init__(self, port, tls=None):
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=60)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname="127.0.0.1")
        self.file, self.number, self.awaited = self.socket.makefile("rb"), 0, []

    def close(self):
        self.file.close()
        self.socket.close()

    def pack(self, api, version, **values):
        self.number += 1
        if values.get("acks") != 0:
            self.awaited.append((api, version, self.number))
        return framed(request(api, version, self.number, **values))

    def send(self, api, version, **values):
        self.socket.sendall(self.pack(api, version, **values))

    def frame(self):
        head = self.file.read(4)
        if len(head) < 4:
            raise ConnectionResetError
        return self.file.read(struct.unpack(">i", head)[0])

    def receive(self):
        api, version, number = self.awaited.pop(0)
        reader = Reader(self.frame(), version >= SCHEMAS[api][1])
        assert reader.value("i32") == number
        assert not reader.compact or api == "ApiVersions" or reader.varint() == 0
        reply = reader.struct(parse(SCHEMAS[api][3], version))
        assert reader.at == len(reader.data), f"{api} {version} has bytes after its reply"
        return reply

    def call(self, api, version, **values):
        self.send(api, version, **values)
        return self.receive()

    def has_ended(self):
        """Waits for the next byte."""
        try:
            return self.file.read(1) == b""
        except ConnectionError:
            return True

    def create(self, name, count=1, version=7, validates=0, **configs):
        listed = [{"name": key.replace("_", "."), "value": str(value)} for key, value in configs.items()]
        topic = {"name": name, "count": count, "replicas": 3, "configs": listed}
        return self.call("CreateTopics", version, topics=[topic], validates=validates).topics[0]

    def describe(self, name, version=12, creates=0):
        return self.call("Metadata", version, topics=[{"name": name}], creates=creates).topics[0]

    def produce(self, name, records, index=0, version=9, **values):
        return self.call("Produce", version, **produce_request(name, records, index, **values)).topics[0].parts[0]

    def fetch(self, name, offset, index=0, version=12, **values):
        return self.call("Fetch", version, **fetch_request(name, offset, index, **values)).topics[0].parts[0]

    def values(self, name, index=0):
        return [row[3] for row in records_of(self.fetch(name, self.offset(name, -2, index).offset, index).records)]

    def offset(self, name, time_ms, index=0, version=7):
        topic = {"name": name, "parts": [{"index": index, "time": time_ms, "max": 1}]}
        return self.call("ListOffsets", version, topics=[topic]).topics[0].parts[0]


def produce_request(name, records, index=0, acks=-1, **values):
    return {"acks": acks, "topics": [{"name": name, "parts": [{"index": index, "records": records}]}], **values}


def fetch_request(name, offset, index=0, partition_max=1 << 20, uuid=None, **values):
    part = {"index": index, "offset": offset, "max": partition_max}
    return {"max": 1 << 24, "epoch": -1, "rack": "", "topics": [{"name": name, "id": uuid, "parts": [part]}], **values}
