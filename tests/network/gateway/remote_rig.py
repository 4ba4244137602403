"""Servers with a cluster key, and a remote client that is written from docs/internals/network.md alone."""
import contextlib
import ctypes
import json
import os
import random
import re
import select
import socket
import struct
import subprocess
import unittest

from support.checks import PATIENCE_SECONDS, wait_until
from support.nodes import Cluster
from support.programs import WALRUS

ROOT = os.path.join(os.path.dirname(__file__), "../../..")
HELLO, OPERATE, REQUEST, WATCH, UNWATCH, PING, BYE = range(1, 8)
PUSH_TOPIC, PUSH_CHANGE, PUSH_END = 1, 2, 3
RETRY = 1
IS_CURRENT = 8 | 16 | 32 | 64
FIELDS = {"topic": 0, "cursor": 1, "name": 2, "other": 3, "id": 4, "flags": 5, "start": 6, "count": 7, "ms": 8,
          "position": 9, "limits": 10, "consistency": 11, "settings": 12, "defaults": 13, "queue": 14, "undo": 15,
          "delay": 16, "partitions": 17, "entries": 28, "batch": 29}


def enumeration(path, prefix, first=0):
    with open(os.path.join(ROOT, path)) as source:
        found = re.findall(rf"^\s+{prefix}(\w+)(?: = (\d+))?(?:,| +/\*|$)", source.read(), re.M)
    values = {}
    for name, number in found:
        values[name] = first = int(number) if number else first
        first += 1
    return {name: number for name, number in values.items() if name != "KIND_END"}


CHANGES = enumeration("service/core/mutation.h", "MUTATION_")
READS = {name: 64 + kind for name, kind in enumeration("service/core/query.h", "QUERY_").items()}
CODES = {number: name for name, number in enumeration("engine/include/walrus/walrus_error.h", "WALRUS_E_", 1).items()}
CODES[0] = "OK"


def numbers(*values):
    return struct.pack(f"<{len(values)}Q", *values)


def text(value):
    return numbers(len(value)) + value.encode() + b"\0"


def row(*values):
    return numbers(8 * len(values), *values)


def result_list(job, topic, payload):
    """The entry of a FINISH, as in service/core/result_list.h. Each number must be below 128."""
    return bytes([1, job, 1, 1, 1]) + topic.encode() + b"\0" + bytes([0, len(payload)]) + payload


ssl = ctypes.CDLL("libssl.so.3")
for function in ssl.TLS_client_method, ssl.SSL_CTX_new, ssl.SSL_new:
    function.restype = ctypes.c_void_p
GIVE_KEY = ctypes.CFUNCTYPE(ctypes.c_uint, *[ctypes.c_void_p] * 3, ctypes.c_uint, ctypes.c_void_p, ctypes.c_uint)
CONTEXT = ctypes.c_void_p(ssl.SSL_CTX_new(ctypes.c_void_p(ssl.TLS_client_method())))


class Tls:
    """Python's own TLS has no pre-shared keys before 3.13."""

    def __init__(self, port, credential):
        fields = dict(line.split("=") for line in credential.split())

        def give(tls, hint, name, name_size, secret, size):
            ctypes.memmove(name, fields["identity"].encode() + b"\0", len(fields["identity"]) + 1)
            ctypes.memmove(secret, bytes.fromhex(fields["secret"]), 32)
            return 32
        self.give = GIVE_KEY(give)
        self.socket = socket.create_connection(("127.0.0.1", port))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for option in socket.SO_RCVTIMEO, socket.SO_SNDTIMEO:
            self.socket.setsockopt(socket.SOL_SOCKET, option, struct.pack("ll", PATIENCE_SECONDS, 0))
        self.tls = ctypes.c_void_p(ssl.SSL_new(CONTEXT))
        ssl.SSL_set_psk_client_callback(self.tls, self.give)
        ssl.SSL_set_fd(self.tls, self.socket.fileno())
        if ssl.SSL_connect(self.tls) != 1:
            self.socket.close()
            raise ConnectionRefusedError("the handshake failed")

    def write(self, data):
        if ssl.SSL_write(self.tls, data, len(data)) != len(data):
            raise ConnectionResetError

    def read(self, size):
        data, room = bytearray(), ctypes.create_string_buffer(16384)
        while len(data) < size:
            got = ssl.SSL_read(self.tls, room, min(size - len(data), len(room)))
            if got <= 0:
                raise ConnectionResetError
            data += room.raw[:got]
        return bytes(data)

    def has_input(self):
        return ssl.SSL_pending(self.tls) > 0 or select.select([self.socket], [], [], 0)[0]


class Message:
    def __init__(self, kind, flags, body):
        self.kind, self.flags, self.body, self.code = kind, flags, body, CODES.get(kind)

    def number(self, index=0):
        return struct.unpack_from("<Q", self.body, 8 * index)[0]

    def __repr__(self):
        return f"{self.code} {self.flags} {self.body[:300]}"


def encode_field(name, value):
    if name == "entries":
        return numbers(len(value), *map(len, value)) + b"".join(value)
    if name == "batch":
        lengths = (numbers(topic[0], len(data)) for topic, data in value)
        return numbers(len(value)) + b"".join(lengths) + b"".join(data for _, data in value)
    if name == "topic":
        return numbers(value[0])
    return value if isinstance(value, bytes) else text(value) if isinstance(value, str) else numbers(value)


def operation(serial, kind, **fields):
    """A topic is (id, name)."""
    topics = {topic for topic, _ in fields.get("batch", [])} | ({fields["topic"]} if "topic" in fields else set())
    listed = b"".join(numbers(topic[0]) + text(topic[1]) for topic in sorted(topics))
    return (numbers(serial, len(topics)) + listed +
            numbers(CHANGES[kind] if serial else READS[kind], sum(1 << FIELDS[name] for name in fields)) +
            b"".join(encode_field(name, fields[name]) for name in sorted(fields, key=FIELDS.get)))


class Client:
    def __init__(self, credential, hear=0):
        self.credential, self.hear, self.session = credential, hear, random.getrandbits(63) | 1
        self.link, self.resumes, self.count, self.last, self.replies, self.pushes = None, 0, 0, 0, {}, []

    def open(self, server):
        self.close()
        self.link, self.replies, self.pushes = Tls(server.port, self.credential), {}, []
        self.link.write(b"WOPS")

    def greeting(self, shard=1):
        """It names no log, no cluster and no generations."""
        return numbers(1, self.session, self.resumes, IS_CURRENT | self.hear, shard, *[0] * 12)

    def hello(self, server):
        self.open(server)
        reply = self.call(HELLO, self.greeting())
        self.resumes |= reply.code == "OK"
        return reply

    def connect(self, server):
        reply = wait_until(lambda: (answer := self.hello(server)).flags != RETRY and answer, "a node answers HELLO")
        assert reply.code == "OK", reply
        return self

    def refusal(self, server):
        """The error with which the server ends the connection for good."""
        def ask():
            self.open(server)
            self.send(HELLO, self.greeting())
            return (end := self.push(PUSH_END)).flags != RETRY and end.body
        return wait_until(ask, "the server refuses")

    def close(self):
        if self.link:
            self.link.socket.close()

    def send(self, call, body=b""):
        self.last += 1
        self.link.write(struct.pack("<4I", len(body), call, 0, self.last) + body)
        return self.last

    def receive(self):
        size, kind, flags, number = struct.unpack("<4I", self.link.read(16))
        message = Message(kind, flags, self.link.read(size))
        if number:
            self.replies[number] = message
        else:
            self.pushes.append(message)

    def reply(self, number):
        while number not in self.replies:
            self.receive()
        return self.replies.pop(number)

    def push(self, kind):
        while not (found := [message for message in self.pushes if message.kind == kind]):
            self.receive()
        self.pushes.remove(found[0])
        return found[0]

    def call(self, call, body=b""):
        return self.reply(self.send(call, body))

    def insist(self, server, request):
        """The reply to an operation. This client sends no pings, so a server may have closed its connection."""
        def ask():
            with contextlib.suppress(ConnectionError):
                return self.call(OPERATE, request)
            with contextlib.suppress(ConnectionError):
                self.connect(server)
            return None
        return wait_until(ask, "the server answers")

    def numbered(self, kind, slot=0, **fields):
        self.count += 1
        return operation(64 * self.count + slot, kind, **fields)

    def attempt(self, kind, **fields):
        return self.call(OPERATE, self.numbered(kind, **fields))

    def change(self, kind, **fields):
        reply = self.attempt(kind, **fields)
        assert reply.code == "OK", (kind, reply)
        return reply

    def read(self, kind, **fields):
        return self.call(OPERATE, operation(0, kind, **fields))

    def create(self, name, **fields):
        return self.change("TOPIC_CREATE", name=name, flags=1, **fields).number(), name

    def append(self, topic, *entries):
        return self.change("APPEND", topic=topic, flags=0, entries=entries)

    def cursor(self, topic, group="default"):
        return self.change("CURSOR_OPEN", topic=topic, name=group).number()

    def take(self, cursor):
        """The sequence of the entry, or None."""
        reply = self.change("CURSOR_TAKE", cursor=cursor, flags=0, ms=0, limits=row(0, 1))
        return reply.number(2) if reply.number() else None

    def stream(self, topic):
        reply = self.read("STREAM", topic=topic, start=0, count=1 << 20)
        assert reply.code == "OK", reply
        return reply.body[24:]


def start_cluster(nodes):
    """Starts the first node, lets the others join it in turn, and returns all once three of them vote."""
    for node in nodes:
        node.flags.insert(0, "--election-timeout=400ms")  # a test's own value comes later, and wins
        if node is not nodes[0]:
            node.join = nodes[0].address
        node.start()

    def count_voters():
        status = json.loads(nodes[0].attempt("cluster", "status", "--json").stdout or "{}")
        return sum(bool(member.get("voter")) for member in status.get("nodes", []))
    wait_until(lambda: count_voters() >= 3, "three nodes vote")
    return nodes


class Case(unittest.TestCase):
    def setUp(self):
        self.servers = self.enterContext(Cluster(has_mounts=False))
        self.work, self.key = str(self.servers.root), str(self.servers.key())

    def prepare(self, number, *flags, name=None):
        """A server that is not started, with its log in the folder `name` of self.work. It must stop cleanly."""
        server = self.servers.prepare(number)
        server.data = self.servers.root / (name or f"node{number}")
        server.flags += flags
        self.addCleanup(server.stop_if_running)
        return server

    def credential(self, name="admin", rights="read,write,admin", *options):
        with open(os.path.join(self.work, name + ".credential"), "w+") as file:
            subprocess.run([WALRUS, "credential", "create", name, "--cluster-key", self.key, "--rights", rights,
                            *options], stdout=file, check=True)
            file.seek(0)
            return file.read()

    def client(self, server, *credential, hear=0):
        client = Client(self.credential(*credential), hear)
        self.addCleanup(client.close)
        return client.connect(server) if server else client

    def single(self, *flags):
        return self.prepare(None, "--cluster-key", self.key, *flags, name="data").start()

    def cluster(self, *flags):
        return start_cluster([self.prepare(number, "--cluster-key", self.key, *flags) for number in (1, 2, 3)])
