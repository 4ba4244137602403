#!/usr/bin/env python3
"""Makes every socket call of the released versions, and compares the replies with those of walrus 0.2.1.

test_released_calls.py WALRUS            compares with released_replies.txt
test_released_calls.py WALRUS --record   prints that file; WALRUS must be the released program

The client and the daemon share one table for these calls, so only an independent client notices if their bytes change.
"""
import difflib
import os
import pathlib
import socket
import struct
import sys
import tempfile

from support.checks import wait_until
from support.nodes import Cluster

CREATE, EXCLUSIVE, PARENTS, PEEK = 1, 2, 4, 1
SETTINGS = (0o640, os.geteuid(), os.getegid(), 3, 0, 1, 2, 0)
LIMITS = (1000, 2, 0)
LOOSE = (1, 50)

# The shapes of replies: n is a number, _ a number that varies, t a text, e entries, and b the remaining bytes. A row
# is a tuple; fields that the shape does not name are skipped. A list repeats to the end of the reply.
NODE = ("nntn____",)
TOPIC = ("nn__nnnnnnnnnnnnn_____n",)
GROUP = ("tnnnn_",)
CURSOR = ("tn_nnnn_nnnn",)
REPORT = ("tn" + CURSOR[0] + "n_nnnnt___",)
RECEIPT = ("nn",)
NUMBER = ("n",)


def encode(item):
    if isinstance(item, int):
        return struct.pack("<Q", item)
    if isinstance(item, str):
        return encode(len(item)) + item.encode() + b"\0"
    if isinstance(item, tuple):
        fields = b"".join(map(encode, item))
        return encode(len(fields)) + fields
    return item


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


class Reader:
    def __init__(self, data):
        self.data = data

    def take(self, size):
        assert size <= len(self.data), "the reply is too short"
        taken, self.data = self.data[:size], self.data[size:]
        return taken

    def read(self, shape):
        if isinstance(shape, list):
            return [self.read(shape[0]) for _ in iter(lambda: bool(self.data), False)]
        if isinstance(shape, tuple):
            fields = Reader(self.take(self.read("n")))
            return tuple(fields.read(field) for field in shape[0])
        if shape == "t":
            return self.take(self.read("n") + 1)[:-1].decode()
        if shape == "e":
            heads = [[self.read(field) for field in "nnn_"] for _ in range(self.read("n"))]
            return [(*head, self.take(head[0])) for head in heads]
        if shape == "b":
            return self.take(len(self.data))
        number = struct.unpack("<Q", self.take(8))[0]
        return number if shape == "n" else "_"


class Client:
    def __init__(self, path):
        self.path = path
        self.lines = []
        self.connect()

    def connect(self):
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.connect(self.path)
        self.socket.settimeout(60)
        self.input = self.socket.makefile("rb")
        assert self.exchange(1, encode(1))[0] == 0

    def exchange(self, call, body):
        self.socket.sendall(struct.pack("<III", len(body), call, 0) + body)
        length, code, flags = struct.unpack("<III", self.input.read(12))
        return code, flags, self.input.read(length)

    def call(self, call, *items, reply=()):
        """Adds a line to the transcript. Connects again if the daemon ends the connection."""
        code, flags, body = self.exchange(call, b"".join(map(encode, items)))
        reader = Reader(body)
        values = [reader.read(shape) for shape in (reply if code == 0 else [("nnnnnt",)])]
        assert not reader.data, f"call {call} has more in its reply: {reader.data}"
        ends = code != 0 and values[0][:2] == (1, 71)
        if code not in (0, 1, 9, 17):  # the wording of the engine's messages is no part of the protocol
            values = values[0][:-1]
        shown = repr([item for item in items if item != SETTINGS])[:60]
        self.lines.append(f"{call} {shown} -> {code} {flags} {values}".replace(str(2**64 - 1), "-1"))
        if ends:
            assert self.input.read(1) == b""
            self.connect()

    def mutate(self, kind, texts=(), numbers=(), topic=0, cursor=0, reply="n"):
        """`texts` and `numbers` map the position of a field to its value."""
        holder = {5: 1, 6: 1} if cursor else {}
        fields = {**{1 + at: text.encode() + b"\0" for at, text in dict(texts).items()},
                  **{3 + at: varint(number) for at, number in {**holder, **dict(numbers)}.items()}}
        body = bytes([1, kind]) + varint(sum(1 << bit for bit in fields)) + b"".join(map(fields.get, sorted(fields)))
        self.call(41, topic, cursor, 0, body, reply=reply)

    def query(self, kind, row, topic=0, cursor=0, name=None, numbers=(0, 0)):
        self.call(42, kind, topic, cursor, *([0] if name is None else [1, name]), *numbers, reply=[[row]])


def use_topics(client):
    call = client.call
    call(5, "t", 0, 0)
    call(5, "t", CREATE, 1, SETTINGS, reply="n")
    call(5, "t", CREATE | EXCLUSIVE, 0)
    call(5, "a/b", CREATE | PARENTS, 1, SETTINGS, reply="n")
    call(13, 1, 0, b"zero", reply=[RECEIPT])
    call(13, 1, 0, b"", reply=[RECEIPT])
    call(14, 1, 0, 3, 3, 5, 4, b"twothreefour", reply=[RECEIPT])
    call(14, 1, 0, 0, reply=[RECEIPT])
    call(14, 1, 0, 2001, bytes(8 * 2001))
    call(15, 0, 3, 1, 4, 2, 1, 1, 3, b"fivexsix", reply=[[RECEIPT]])
    call(15, 0, 0, reply=[[RECEIPT]])
    call(3)
    call(9, 1)
    call(2, reply=[("nn",)])
    call(4, reply=[[NODE]])
    call(11, 2, (0o600, 0, 0, 2, 77, 2, 3, 10**9), 3)
    call(8, 2, reply=[TOPIC])
    call(10, 1, 1)
    call(10, 1, 99)
    call(8, 1, reply=[TOPIC])
    call(12, 1, 2, 50000)
    call(12, 1, 7, 1)
    for seek, value in (16, 3), (16, 99), (17, 11), (18, 0):
        call(seek, 1, value, reply="nn")
    call(19, 1, 2, 6, LIMITS, reply="nne")
    call(19, 1, 4, 16, (0, 0, 0), reply="nne")
    call(19, 1, 0, 0, LIMITS, reply="nne")
    call(20, 1, 7, 9, reply="b")
    call(21, 1, 2, 6, reply="nnn")


def use_cursors(client):
    call = client.call
    call(23, "g", 1, LOOSE)
    call(23, "h", 0)
    call(24, "h", 1, (0, 0))
    call(22, reply=[[GROUP]])
    call(38, "g", reply=[GROUP])
    call(38, "none")
    call(27, 1, "none", 0)
    call(27, 1, "g", 0, reply="n")
    call(27, 1, "h", 1, (0, 0), reply="n")
    for flags in PEEK, 0, PEEK, 0:
        call(29, 3, flags, LIMITS, reply="e")
    call(31, 3, reply="n")
    call(30, 4, 0, 50000, (1000, 3, 0), reply="e")
    call(34, 4, 1, 2)
    call(35, 4, 3, 1)
    call(34, 4, 6, 1)
    call(26, 1, reply=[[CURSOR]])
    call(39, "none", "t", reply=["n", "n", TOPIC, "n", CURSOR, "n", CURSOR, "n"])
    call(45, "t", "a", reply=["n", TOPIC, "n", REPORT, "n", REPORT, "n", "n"])
    call(32, 4, 2)
    call(33, 4, reply="n")
    call(37, reply="n")
    call(28, 3)
    call(36, 1, "g")
    call(25, "g")


def use_calls_of_0_2_1(client):
    mutate, query = client.mutate, client.query
    mutate(5, {0: "n"}, {0: 9, 2: 9})  # the daemon ignores the session and the time
    mutate(7, {0: "n"}, {4: 1, 15: 1, 16: 0o750})
    mutate(4, numbers={4: 1, 19: 3})
    mutate(28, numbers={28: 10**7, 29: 10**9})
    mutate(32, {0: "h", 1: "dead"}, {30: 1, 31: 5})
    mutate(33, numbers={9: 100, 10: 4}, cursor=4, reply="ne")
    query(10, NUMBER, cursor=4, numbers=(2, 0))
    for kind, sequence in (34, 2), (35, 3), (37, 3):
        mutate(kind, numbers={7: sequence, 3: 1}, cursor=4)
    mutate(36, {1: "dead"}, {7: 4}, cursor=4)
    mutate(38, cursor=4)
    mutate(38, numbers={5: 1, 6: 2})
    mutate(39)
    query(1, NODE, name="n")
    query(2, NODE, name="a")
    query(3, NUMBER, topic=1, numbers=(6, 3))
    query(4, NUMBER, topic=1, numbers=(6, 9))
    query(5, REPORT, topic=1, name="h")
    query(6, NUMBER)
    query(7, ("__nnn",))
    query(9, ("nnt",), name="h")
    query(11, NUMBER, cursor=4)
    mutate(29, {0: "a/b"})
    query(8, ("tnn____nnn_",))
    mutate(30, {0: "a/b", 1: "c"})
    mutate(31)
    for kind in 3, 27, 63:
        mutate(kind)
    for kind in 0, 1, 3, 10, 12:
        query(kind, NUMBER)
    client.call(43, "none", b"argument")


def end(client):
    call = client.call
    call(6, 2)
    call(7, "c")
    call(40, "n")
    call(40, "t")
    call(20, 1, 0, 2**20 + 1)
    for malformed in (8, 1), (3, 0), (7, b"x"), (41, 1, 0, 0), (42, 1), (14, 1, 0, 1, 5, b"x"):
        call(*malformed)
    call(5, "t", 0, 0, reply="n")
    call(44, 1)


def record(walrus, directory):
    path = f"{directory}/control.sock"
    with Cluster(has_mounts=False, program=walrus) as cluster:
        server = cluster.prepare_single()
        server.data = directory
        # The recorded replies of 0.2.1 have the sizes of plain blocks.
        server.launch(umask=0o22, env={"PATH": os.environ["PATH"], "WALRUS_RETENTION": "all",
                                       "WALRUS_COMPRESS": "off"})
        server.await_start()
        wait_until(lambda: is_listening(path), "the control socket listens")
        client = Client(path)
        for part in use_topics, use_cursors, use_calls_of_0_2_1, end:
            part(client)
        server.stop()
        return client.lines


def is_listening(path):
    with socket.socket(socket.AF_UNIX) as probe:
        return probe.connect_ex(path) == 0


def main():
    with tempfile.TemporaryDirectory(dir="/tmp") as directory:  # the address of a socket must be short
        lines = record(sys.argv[1], directory)
    if sys.argv[2:] == ["--record"]:
        print("\n".join(lines))
        return 0
    released = pathlib.Path(__file__).with_name("released_replies.txt").read_text().splitlines()
    print("\n".join(difflib.unified_diff(released, lines, "0.2.1", "now", lineterm="", n=0)) or "ok")
    return lines != released


if __name__ == "__main__":
    sys.exit(main())
