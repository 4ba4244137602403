"""Writes files as the Rust crate walrus-rust does, from docs/internals/crate-format.md alone: for the tests of `walrus import`.

Fields stand in an archived struct in an order that the compiler chose: LAYOUTS has those that were seen.
"""
import os
import struct

UNIT = 10 << 20
HEADER = 256
TAIL = 1 << 63
LAYOUTS = {"new": ("topic", "next", "checksum", "size"), "old": ("next", "checksum", "size", "topic")}


def fnv1a(data):
    value, prime, modulus = 0xCBF29CE484222325, 0x100000001B3, 1 << 64
    head = data.rstrip(b"\0")
    for byte in head:
        value = (value ^ byte) * prime % modulus
    return value * pow(prime, len(data) - len(head), modulus) % modulus  # a zero byte only multiplies


def string(name, place, names_at):
    """The eight bytes of a string whose bytes, if it is longer than seven, stand at names_at."""
    if len(name) <= 7:
        return name.ljust(7, b"\0") + bytes([len(name)])
    return struct.pack("<Ii", len(name), names_at - place)


def archive(layout, payload, topic, next_block, checksum):
    before = b"" if len(topic) <= 7 else topic + b"\0" * (-len(topic) % 8)
    out, place = b"", len(before)
    for field in LAYOUTS[layout]:
        at = place + len(out)
        out += {"next": struct.pack("<Q", next_block), "checksum": struct.pack("<Q", checksum),
                "size": struct.pack("<I", len(payload)), "topic": string(topic, at, 0)}[field]
    return before + out.ljust(32, b"\0")


class Crate:
    """One directory, as one process after the other writes it."""

    def __init__(self, folder, layout="new", file_units=10):
        self.folder, self.layout, self.file_units = folder, layout, file_units
        self.next_name, self.blocks, self.positions = 1767225600000, [], {}
        os.makedirs(folder, exist_ok=True)
        self.start()

    def start(self, block_id=1):
        """A process begins: it makes a file and knows no block that it could go on in."""
        self.new_file()
        self.id, self.open_blocks = block_id, {}

    def new_file(self):
        self.path = os.path.join(self.folder, str(self.next_name))
        self.next_name += 1
        with open(self.path, "wb") as file:
            file.truncate(self.file_units * UNIT)
        self.unit = 0

    def block(self, topic, bytes_needed):
        units = -(-bytes_needed // UNIT)
        if self.unit + units > self.file_units:
            self.new_file()
        block = {"topic": topic, "path": self.path, "offset": self.unit * UNIT, "bytes": units * UNIT, "used": 0, "id": self.id}
        self.unit += units
        self.id += 1
        self.open_blocks[topic] = block
        self.blocks.append(block)
        return block

    def append(self, topic, payload):
        """Returns the block and where the entry begins in the file."""
        need = HEADER + len(payload)
        block = self.open_blocks.get(topic) or self.block(topic, UNIT)
        if block["used"] + need > block["bytes"]:
            block = self.block(topic, need)
        at = block["offset"] + block["used"]
        body = archive(self.layout, payload, topic, block["offset"] + block["bytes"], fnv1a(payload))
        with open(block["path"], "r+b") as file:
            file.seek(at)
            file.write((struct.pack("<H", len(body)) + body).ljust(HEADER, b"\0") + payload)
        block["used"] += need
        return block, at

    def read_to(self, topic, block, offset, tail):
        """The position behind an entry, kept as the id of the newest block, or as an index among the topic's blocks."""
        chain = [one for one in self.blocks if one["topic"] == topic]
        self.positions[topic] = (block["id"] | TAIL if tail else chain.index(block), offset)

    def write_index(self, copies=1):
        """copies: how often each topic stands there, which the crate would never write."""
        names, places, entries = b"", {}, bytearray()
        for topic in self.positions:
            if len(topic) > 7:
                places[topic] = len(names)
                names += topic
        out = names + b"\0" * (-len(names) % 4) + struct.pack(f"<{len(self.positions)}I", *range(len(self.positions)))
        count = len(self.positions) * copies
        out += b"\0" * (-len(out) % 8)
        at = len(out)
        for topic, (index, offset) in list(self.positions.items()) * copies:
            place = at + len(entries) + 16
            entries += struct.pack("<QQ", index, offset) + string(topic, place, places.get(topic, 0))
        out += entries
        root = len(out)
        out += struct.pack("<Iii", count, 0, at - (root + 8))
        with open(os.path.join(self.folder, "read_offset_idx_index.db"), "wb") as file:
            file.write(out)
