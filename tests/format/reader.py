#!/usr/bin/env python3
"""Reads a log from its files, by docs/internals/format*.md alone: shares no code and no knowledge with the engine.

reader.py LOGDIR [--data]            everything in the log, one JSON object per line
reader.py LOGDIR --topic T --raw     the stream of a topic: each payload and its delimiter
"""
import argparse
import base64
import copy
import hashlib
import json
import os
import re
import struct
import sys

import packs
from checksum import crc, u64

FILE_HEADER, PAGE, SECTOR = 64, 4096, 512
STRETCHES_MAX, LONG_STRETCH = 64, 8192
BLOCK_HEADER, BLOCK_MAX, NAME_MAX = 128, 1 << 31, 1023
RECORD_HEADER, PAYLOAD_MAX, RESERVE = 32, 1 << 30, 32
KINDS = ENTRY, COMMIT_MARK, DURABLE_MARK, SHARED_MARK, RUN = 1, 2, 3, 4, 5
RUN_PAYLOAD_MAX = 2048
IN_BATCH, IN_SHARED_BATCH, HAS_METADATA, LAG_UNKNOWN = 1, 2, 4, 255
EXTENSION_MAX = 65528
SHARED_BATCHES, JOURNAL, UNLINKED, METADATA, PARTITIONS, PACKS = 1, 2, 4, 8, 16, 32  # incompatible features
ROUNDS = 64  # likewise, and known only in a journal
DIRECTORIES, RUNS = 128, 256
QUEUES = 0x200  # its settings change no entry and no cursor
LOGGED_TIMES = 0x400  # packs.py reads steps
KNOWN_FEATURES = LOGGED_TIMES | QUEUES | RUNS | DIRECTORIES | SHARED_BATCHES | JOURNAL | UNLINKED | METADATA | PARTITIONS | PACKS
NAMESPACE_CREATED, NAMESPACE_REMOVED, NODE_CHANGED, FIELD_PARTITIONS, FIELD_TEMPORARY = 3, 4, 5, 24, 25
FIELD_ORDERED = 26
FIELD_PAUSED = 27
FIELD_GROUP_KIND = 33
NOTE_TYPES = {1: "producer", 2: "replay", 3: "offset", 4: "offset twin", 5: "group used", 6: "reservation", 7: "fence",
              8: "broker", 9: "members", 10: "revocation", 11: "ids", 12: "workers", 13: "failures",
              14: "copy", 15: "era", 16: "nonblock"}
NOTE_IDS, ID_BYTES = 11, 20
FRAME_HEADER, FRAME_MAX, RANGE_HEADER, BLOT = 32, 1 << 17, 16, b"\xff" * 32
TOPIC_CREATED, TOPIC_DELETED, TOPIC_TRIMMED, GROUP_CREATED, GROUP_DELETED, GROUP_CHANGED = 1, 2, 16, 9, 10, 11
ENTRIES_GONE, GONE_FIELDS = 17, (12, 13, 14, 15)
LOG_CHANGED = 12
NAME_LEFT, ENTRIES_UNREAD, FIELD_ENTRY_COUNT, FIELD_GROUP, FIELD_CLOSED = 21, 22, 48, 49, 50
TOPIC_UNLINKED, TOPIC_RESTORED, UNDO_FIELDS = 19, 20, (19, 20)
SEGMENT_MADE, SEGMENT_REMOVED, CURSORS_MADE, JOURNAL_MADE, NAMES_WRITTEN = 6, 7, 8, 13, 14
FIELD_NAME, FIELD_RETENTION, FIELD_RETENTION_LIMIT, FIELD_CONSISTENCY, FIELD_INTERVAL = 1, 8, 9, 10, 11
DEFAULT_GROUP, GROUP_HEAD = 0, 2**64 - 1
CONSISTENCIES = {0: "as the log", 1: "strict", 2: "at-least-once"}
FIELD_RETENTION_BYTES, FIELD_ANNOTATION, FIELD_NAMESPACE, FIELD_SPLIT, FIELD_SUCCESSOR = 40, 41, 42, 43, 46
RETENTIONS = {0: "default", 1: "consumed", 2: "all", 3: "bytes:{}", 4: "age:{}"}
AGES_MS = {"d": 86400000, "h": 3600000, "m": 60000, "s": 1000, "ms": 1}  # the largest that fits is said
DELIMITERS = {0: b"\n", 1: b"", 2: b"\0"}
NOT_ZERO = re.compile(rb"[^\0]")


class Refused(Exception):
    """The log cannot be read at all."""


def up8(value):
    return value + 7 & ~7


class File:
    def __init__(self, directory, name, magic, file_id=0):
        self.name, self.id = name, file_id
        with open(os.path.join(directory, name), "rb") as file:
            self.data = file.read()
        self.valid = False
        self.stated = None  # log and file id of a header that holds
        if len(self.data) < FILE_HEADER:
            return
        found, version, size, _, incompatible, _, self.log_id, found_id, _, self.stated_bytes = struct.unpack_from(
            "<8sHHIIIQQQQ", self.data)
        if struct.unpack_from("<I", self.data, 60)[0] != crc(self.data[:60]) or found != magic:
            return
        self.stated = self.log_id, found_id
        if file_id is not None and found_id != file_id:
            return
        known = KNOWN_FEATURES | (ROUNDS if magic == b"walrusJL" else 0)
        if version != 1 or size != FILE_HEADER or incompatible & ~known:
            raise Refused(f"{name}: version {version}, incompatible features {incompatible:#x}")
        self.features = incompatible
        self.valid = True

    def is_torn(self):
        """Whether the header is what a crash leaves of one that was being written."""
        header = self.data[:FILE_HEADER].ljust(FILE_HEADER, b"\0")
        return bytes(8) in (header[:8], header[-8:])


class Record:
    """A record whose header holds, at a place in a block."""

    def __init__(self, block, place):
        data = block.data
        (self.stored_crc, self.payload_crc, self.size, index, stream, self.kind, self.flags, self.lag, words,
         self.time) = struct.unpack_from("<IIIIIBBBBQ", data, place)
        self.block, self.place = block, place
        self.sequence = block.first_sequence + index
        self.offset = block.first_offset + stream
        words += self.flags >> 3 << 8
        self.count = int(self.kind == ENTRY)
        if self.kind == RUN:
            self.kind, self.count, words = ENTRY, words, 0
        start = place + RECORD_HEADER
        end = start + 8 * words + self.size
        self.end = up8(end)
        self.body = data[start:end]  # extension and payload
        self.payload = self.body[8 * words:]
        self.holds = self.payload_crc == (crc(self.body) if self.body else 0)
        self.holds = self.holds and (self.count < 2 or self.payload.count(b"\n") == self.count - 1)

    def lines(self):
        """Its entries, each as a record. Only the first one has a stored crc."""
        if self.count == 1:
            return [self]
        lines, offset = [], self.offset
        for i, payload in enumerate(self.payload.split(b"\n")):
            line = copy.copy(self)
            line.sequence, line.offset, line.size, line.count = self.sequence + i, offset, len(payload), 1
            line.body = line.payload = payload
            line.stored_crc = None if i else self.stored_crc
            lines.append(line)
            offset += len(payload) + 1
        return lines

    def fits(self, place, sequence, offset):
        """Whether it can stand where it does, behind a place where that entry was expected at that stream offset."""
        entries, size, distance = self.sequence - sequence, self.offset - offset, self.place - place
        most = size + 216 * (entries + 1) + (EXTENSION_MAX * entries if self.block.file.has_metadata else 0)
        records = min(entries, 1) if self.block.file.has_runs else entries
        return entries >= 0 and size >= 0 and size + 31 * records <= distance <= most

    def metadata(self):
        """Its key, headers, producer's time and null mark, with bytes in base64."""
        def text(data):
            return base64.b64encode(data).decode()

        found = {}
        rest = self.body[:len(self.body) - self.size].lstrip(b"\0") if self.flags & HAS_METADATA else b""
        while len(rest) >= 3:
            tag, size = struct.unpack_from("<BH", rest)
            body, rest = rest[3:3 + size], rest[3 + size:]
            if tag == 1:
                found["key"] = text(body)
            elif tag in (2, 3):
                end = 2 + int.from_bytes(body[:2], "little")
                found.setdefault("headers", []).append([text(body[2:end]), text(body[end:]) if tag == 2 else None])
            elif tag == 4:
                found["producer_time_ns"] = int.from_bytes(body, "little")
            elif tag == 5:
                found["null"] = True
            elif tag == 6:
                found["producer"] = struct.unpack("<QIII", body)
        return found

    def behind(self):
        """Place, sequence and stream offset of what comes next."""
        if self.kind != ENTRY:
            return self.end, self.sequence, self.offset
        return self.end, self.sequence + self.count, self.offset + self.size + len(DELIMITERS[self.block.framing])

    def is_of_part(self):
        return bool(self.flags & IN_SHARED_BATCH) if self.kind == ENTRY else self.kind == SHARED_MARK

    def durable_below(self):
        """The sequence that this record proves durable: all entries below it."""
        if self.kind == DURABLE_MARK:
            return self.sequence
        return 0 if self.lag == LAG_UNKNOWN else max(0, self.sequence - ((1 << self.lag) - 1))


class Block:
    @staticmethod
    def at(file, place, log_id, copy_at=None):
        """The block whose header stands at place, or None. copy_at: where a trailer has a copy to use instead."""
        source = place if copy_at is None else copy_at
        head = file.data[source:source + BLOCK_HEADER]
        if len(head) < BLOCK_HEADER or head[:4] != b"WBLK":
            return None
        (stored, size, name_bytes, framing, block_bytes, topic_id, index, first_sequence, first_offset, durable, time,
         segment_id, segment_offset, salt, log, previous) = struct.unpack_from("<4xIHHB3xQQQQQQQQQQQQ", head)
        head = file.data[source:source + size]
        if (name_bytes > NAME_MAX or size != BLOCK_HEADER + up8(name_bytes) or stored != crc(head[8:])
                or framing not in DELIMITERS or block_bytes % PAGE or not 0 < block_bytes <= BLOCK_MAX
                or durable > first_sequence or previous > index or (segment_id, segment_offset, log) != (file.id, place, log_id)):
            return None
        block = Block()
        block.file, block.place, block.size, block.header_bytes = file, place, block_bytes, size
        block.framing, block.topic_id, block.index, block.previous, block.salt = framing, topic_id, index, previous, salt
        block.first_sequence, block.first_offset, block.durable = first_sequence, first_offset, durable
        block.time = time
        block.name = head[BLOCK_HEADER:BLOCK_HEADER + name_bytes].decode(errors="surrogateescape")
        block.data = file.data[place:place + block_bytes].ljust(block_bytes, b"\0")
        block.disk_bytes, block.pack = block_bytes, None
        if packs.is_pack(head):
            if not packs.summary_is_valid(head):
                return None
            block.pack = packs.Pack(head, block.data, DELIMITERS[framing], by_trailer=copy_at is not None)
            block.data, block.size = block.pack.plain, len(block.pack.plain)
        return block

    @staticmethod
    def by_trailer(file, end, least, log_id):
        """The pack that starts at or after `least` and whose trailer ends at `end`, or None."""
        found = packs.find_header_copy(file.data, end)
        if not found or found[1] < least:
            return None
        block = Block.at(file, found[1], log_id, copy_at=found[0])
        return block if block and block.pack else None

    def identity(self):
        """What twins have in common, as the clean mark has it."""
        return self.index, self.first_sequence, self.first_offset, crc(u64(self.salt))

    def is_whole(self, end):
        """Whether its records are valid and expected up to that sequence."""
        place, sequence = self.header_bytes, self.first_sequence
        while sequence < end:
            record = self.header_at(place)
            if not record or not record.holds or record.sequence != sequence:
                return False
            place, sequence, _ = record.behind()
        return True

    def header_at(self, place):
        """The record at place if its header holds, or None."""
        if place + RECORD_HEADER > self.size:
            return None
        header = self.data[place:place + RECORD_HEADER]
        size, kind, flags, words = struct.unpack_from("<8xI8xBBxB", header)
        words += flags >> 3 << 8
        if kind == RUN:
            if not 2 <= words <= size + 1 <= RUN_PAYLOAD_MAX + 1 or flags & HAS_METADATA:
                return None
            words = 0
        room = self.size - place - RECORD_HEADER - (0 if kind == DURABLE_MARK else RESERVE)
        if kind in KINDS and size <= PAYLOAD_MAX and up8(8 * words + size) <= room:
            if struct.unpack_from("<I", header)[0] == crc(u64(self.salt), header[4:]):
                return Record(self, place)
        return None

    def valid_records(self, place=None):
        """The records whose header and payload hold, in order, across what is none."""
        place = self.header_bytes if place is None else place
        while found := NOT_ZERO.search(self.data, place):
            place = found.start() & ~7
            record = self.header_at(place)
            holds = record and record.holds
            if holds:
                yield record
            place = record.end if holds else place + 8

    def follow(self, first):
        """What is expected behind a run of valid records, or behind so much of it as there need be."""
        at, record = first.behind(), self.header_at(first.end)
        while at[0] - first.place < LONG_STRETCH and record and record.holds and record.sequence == at[1]:
            at, record = record.behind(), self.header_at(record.end)
        return at

    def next_behind(self, at, least):
        """The next record that counts, from `least` on, where what is expected at `at` does not stand; or None."""
        while (record := self.header_at(at[0])) and record.sequence == at[1]:
            if record.holds and record.sequence >= least:
                return record
            at = record.behind()
        runs, place = [], at[0]  # [first record, what is expected behind the run, its bytes and those that can follow]
        while len(runs) < STRETCHES_MAX:
            first = next((record for record in self.valid_records(place) if record.sequence >= max(least, at[1])), None)
            if not first:
                break
            behind = self.follow(first)
            place = behind[0]
            runs.append([first, behind, place - first.place])
            if place - first.place >= LONG_STRETCH and first.fits(*at):
                break
        for i in reversed(range(len(runs))):
            runs[i][2] += max((run[2] for run in runs[i + 1:] if run[0].fits(*runs[i][1])), default=0)
        return max((run for run in runs if run[0].fits(*at)), key=lambda run: run[2], default=[None])[0]

    def may_be_unfinished(self, place):
        """Whether the record missing at place may be a write that a crash cut."""
        if place + RECORD_HEADER > self.size:
            return True
        record = self.header_at(place)
        if record:
            at, end = place + RECORD_HEADER, place + RECORD_HEADER + len(record.body)
            edges = [end - 1] + [edge for sector in range(-(-at // SECTOR) * SECTOR, end, SECTOR)
                                 for edge in (sector - 1, sector)]
            return bool(record.body) and any(self.data[edge] == 0 for edge in edges if edge >= at)
        header = self.data[place:place + RECORD_HEADER]
        size, kind = struct.unpack_from("<8xI8xB", header)
        one_sector = place // SECTOR == (place + RECORD_HEADER - 1) // SECTOR
        known = kind in KINDS and size <= PAYLOAD_MAX
        blotted = header[31] == 0xff or header[:2] == b"\xff\xff"
        return not (one_sector and known and header[0] and header[1] and header[31] and not blotted)


class Topic:
    def __init__(self, log, topic_id, name):
        self.log, self.id, self.name = log, topic_id, name
        self.blocks, self.entries, self.pending = [], [], []
        self.next_sequence = 0
        self.extras = {}
        self.split = {}
        self.on_record = False  # that it was trimmed
        self.head, self.head_known, self.head_torn = 0, False, False
        self.horizon = 0  # all entries below it were durable
        self.marked_end = 0  # and below this, by the clean mark
        self.packed_end = 0  # and below this, by a pack
        self.packed = set()  # the identities of the blocks that have a pack
        self.steps = []  # what the walk has met: records, and (first, next) sequences of damaged places
        self.damaged_pending = False  # a damaged place is among or behind the entries that wait for a mark
        self.ended = False
        self.proven = 0  # all entries below it were durable, by a cursor or by another topic's batch
        self.lost_part = None  # (a sequence, the time) of the last part of a durable batch that is missing here
        self.walked = None  # the block and the place where the walk came to the end
        self.gaps = []  # [first, next, offset of first, offset of next) of entries that are on record as gone

    def take_extras(self, fields):
        self.extras = {}
        if fields.get(FIELD_RETENTION) == b"\4" and FIELD_RETENTION_BYTES in fields:
            self.extras["retention_bytes"] = int.from_bytes(fields[FIELD_RETENTION_BYTES], "little")
        if FIELD_ANNOTATION in fields:
            self.extras["annotation"] = fields[FIELD_ANNOTATION].decode(errors="surrogateescape")

    def add_gap(self, first, following, offset, next_offset):
        """Those that overlap or touch say it of all together."""
        for gap in [gap for gap in self.gaps if gap[0] <= following and first <= gap[1]]:
            self.gaps.remove(gap)
            (first, offset), (following, next_offset) = min((first, offset), gap[::2]), max((following, next_offset), gap[1::2])
        self.gaps.append((first, following, offset, next_offset))

    def gap_at(self, sequence):
        """Where entries that are gone there end, or None."""
        return next((gap[1] for gap in self.gaps if gap[0] <= sequence <= gap[1]), None)

    def sure(self):
        """Every entry below was durable, by the clean mark, by a pack, or since a later one is on record as gone."""
        return max([self.marked_end, self.packed_end] + [gap[1] for gap in self.gaps])

    def waits_durably(self):
        """Whether an entry that waits for a mark was durable, and so its whole batch."""
        return bool(self.pending) and self.pending[0].sequence < max(self.proven, self.sure(), self.head)

    def remains(self):
        """The valid records after the end."""
        return [record for block in self.blocks for record in block.records
                if record.sequence >= self.next_sequence + (record.kind != ENTRY)]

    def end_of_lost_part(self):
        """The sequence after the last valid record of the part."""
        end, time = self.lost_part
        for record in [record for record in self.remains() if record.sequence + record.count > end]:
            if record.time != time or not record.is_of_part():
                break
            end = record.sequence + record.count
            if record.kind != ENTRY:
                break
        return end

    def end_by_record(self):
        """Where the topic goes on, where what is at its end is on record as gone."""
        at = self.next_sequence
        if at < self.head and self.gap_at(self.head) is not None:
            at = self.head
        at = max(at, self.gap_at(at) or 0)
        last = max((gap[1] for gap in self.gaps), default=0)
        if last > at:
            self.log.find("damaged", "catalog", 0, self.name, at)
        self.next_sequence = max(at, last)

    def find(self, verdict, block, place, sequence):
        position = block.pack.position_of(place) if block.pack else place
        self.log.find(verdict, block.file.name, block.place + position, self.name, sequence)

    def resolve_twins(self):
        twins = {}
        for block in self.blocks:
            twins.setdefault((block.index, block.salt), []).append(block)
        counted = [block for same in twins.values() for block in packs.twins_that_count(same)]
        for block in (block for block in self.blocks if block not in counted):
            self.find("superseded", block, 0, block.first_sequence)
        self.blocks = counted
        self.packed = {block.identity() for same in twins.values() for block in same if block.pack}

    def walk(self):
        """Finds the entries that count, and where the topic ends."""
        self.resolve_twins()
        self.blocks.sort(key=lambda block: block.index)
        live = []
        for block in reversed(self.blocks):
            if live and block.first_sequence >= live[0].first_sequence:
                self.find("superseded", block, 0, block.first_sequence)
                self.supersede(block, block.valid_records())
            else:
                live.insert(0, block)
        while len(live) > 1 and live[1].first_sequence <= self.head:
            self.find("trimmed", live[0], 0, live[0].first_sequence)
            live.pop(0)
        self.blocks = live
        for block in (block for block in live if block.pack):
            self.packed_end = block.pack.end
            is_given_up = (self.gap_at(max(block.first_sequence, self.head)) or 0) >= block.pack.end
            for position in block.pack.faults if self.head < block.pack.end else []:
                verdict = "gone" if is_given_up and position in block.pack.lost_indexes else "damaged"
                self.log.find(verdict, block.file.name, block.place + position, self.name, block.first_sequence)
        if self.on_record and not self.head_known:
            self.log.find("damaged", "cursors", 0, self.name, live[0].first_sequence if live else 0)
            self.head = live[0].first_sequence if live else 0
        self.next_sequence = min(self.head, live[0].first_sequence) if live else self.head
        for block in live:
            block.records = list(block.valid_records())
            block.proof = max([block.durable, self.head, self.sure(), self.proven] +
                              [record.durable_below() for record in block.records])
        self.horizon = max([self.horizon, self.head, self.sure()] + [block.proof for block in live])
        if not live or self.goes_on_from_the_start():
            all(self.walk_block(i) and self.is_linked(i) for i in range(len(live)))  # up to where the topic ends
        if self.waits_durably():
            block, place = self.walked
            if (self.sure() <= self.pending[0].sequence and self.head < self.next_sequence
                    and self.gap_at(self.next_sequence) is None):
                self.log.findings = [said for said in self.log.findings
                                     if (said["file"], said["file_offset"]) != (block.file.name, block.place + place)]
                self.find("damaged", block, place, self.next_sequence)
            self.commit()  # it was durable, so its mark was there
        for entry in self.pending:  # a batch at the end without its mark
            if entry.sequence >= self.head:
                self.find("uncommitted", entry.block, entry.place, entry.sequence)
            self.next_sequence = self.pending[0].sequence
        self.end_by_record()
        self.next_sequence = max(self.next_sequence, self.head, self.packed_end)
        for entry in [entry for entry in self.entries if (self.gap_at(entry.sequence) or 0) > entry.sequence]:
            self.find("gone", entry.block, entry.place, entry.sequence)
            self.entries.remove(entry)

    def supersede(self, block, records):
        for line in (line for record in records if record.kind == ENTRY for line in record.lines()):
            self.find("superseded", block, line.place, line.sequence)

    def goes_on_from_the_start(self):
        """Whether the first block begins the topic, or the lost blocks before it are damage."""
        first = self.blocks[0]
        if first.first_sequence <= self.head:
            return True
        gone = self.gap_at(self.head)
        if gone is not None and gone > self.head:
            self.find("gone", first, 0, self.head)
            if gone >= first.first_sequence:
                self.next_sequence = first.first_sequence
                return True
        lost = max(block.proof for block in self.blocks) > self.head or self.head_torn
        self.find("damaged" if lost else "torn", first, 0, self.head)
        self.next_sequence = first.first_sequence if lost else self.head
        return lost

    def is_linked(self, i):
        """Whether the next block may be walked: it follows this one, or the block between them was durable and is lost."""
        later = self.blocks[i + 1:]
        if not later or later[0].previous == self.blocks[i].index:
            return True
        doubtful = self.pending[0].sequence if self.pending else self.next_sequence
        return max(block.proof for block in later) > doubtful

    def walk_block(self, i):
        """Takes the records of a block. False: the topic ends in it."""
        block = self.blocks[i]
        limit = self.blocks[i + 1].first_sequence if i + 1 < len(self.blocks) else None
        later_blocks = max((later.proof for later in self.blocks[i + 1:]),
                           default=max(self.head, self.sure(), self.proven))
        if limit is None and block.pack:
            limit = block.pack.end
        place, offset = block.header_bytes, block.first_offset
        broken = None  # the first record behind a broken place, and the one that is to come next
        for j, record in enumerate(block.records):
            expected = record.place == place and record.sequence == self.next_sequence
            reached = limit is not None and self.next_sequence >= limit
            if not expected and not reached:
                gone = self.gap_at(max(self.next_sequence, self.head))
                least = max(self.next_sequence, gone or 0)
                broken = broken or (j, block.next_behind((place, self.next_sequence, offset), least))
                if not broken[1] or record.place != broken[1].place:
                    continue  # in the wrong place, or gone
                following = record.sequence if limit is None else min(record.sequence, limit)
                if gone is not None and following <= gone:
                    self.pass_gone(block, place, following)
                    if following == self.next_sequence:
                        self.commit()  # only a mark is gone
                else:
                    self.next_sequence = least
                    proof = max([later_blocks] + [later.durable_below() for later in block.records[broken[0]:]])
                    if not self.go_on_behind(block, place, proof, following, record.time):
                        return False
                    if following == self.next_sequence <= proof:
                        self.commit()  # only a mark is missing, and it was durable
                if record.sequence == self.next_sequence and not self.waits_as_part():
                    self.commit()  # only a mark is missing, so a batch ended here
                self.next_sequence = following
                reached = record.sequence == limit and record.kind == ENTRY or self.next_sequence < record.sequence
            elif reached:  # a mark at that sequence still belongs to what is before it
                reached = not expected or record.kind == ENTRY
            if reached:
                self.supersede(block, block.records[j:])
                return True
            for line in record.lines() if record.kind == ENTRY else [record]:
                if line.kind == ENTRY and limit is not None and line.sequence >= limit:
                    self.supersede(block, [line])
                elif not self.ended:
                    self.take(line)
            if self.ended:
                return False
            place, _, offset = record.behind()
            self.walked, broken = (block, place), None
        if limit is None:  # nothing valid follows: the end
            if NOT_ZERO.search(block.data, place):
                gone = (self.gap_at(self.next_sequence) or 0) > self.next_sequence
                self.find("gone" if gone else "torn", block, place, self.next_sequence)
        elif self.next_sequence < limit:
            gone = self.gap_at(max(self.next_sequence, self.head))
            if gone is not None and limit <= gone:
                self.pass_gone(block, place, limit)
            else:
                self.next_sequence = max(self.next_sequence, gone or 0)
                next_time = self.blocks[i + 1].time if i + 1 < len(self.blocks) else None
                if not self.go_on_behind(block, place, later_blocks, limit, next_time):
                    return False
            self.next_sequence = limit
        elif block.pack and NOT_ZERO.search(block.data, place) and self.head < limit:  # a bad frame had only marks
            self.find("damaged" if self.gap_at(limit) is None else "gone", block, place, limit)
        return True

    def first_missed(self, following):
        """Of the entries up to `following`, those before the head are missed only if all are before it."""
        return max(self.next_sequence, self.head) if following > self.head else self.next_sequence

    def pass_gone(self, block, place, following):
        self.find("gone", block, place, self.first_missed(following))
        self.steps.append((self.next_sequence, following))
        self.damaged_pending = True

    def go_on_behind(self, block, place, proof, following, next_time):
        """Judges the place where no expected record stands. proof: H. False: the topic ends there."""
        only_mark = following == self.next_sequence
        in_batch = not only_mark and self.waits_durably() and self.pending[-1].time == next_time
        damaged = in_batch or self.next_sequence < proof + only_mark or not block.may_be_unfinished(place)
        verdict = "trimmed" if self.next_sequence < following <= self.head else "damaged"
        self.find(verdict if damaged else "torn", block, place,
                  self.first_missed(following) if damaged else self.next_sequence)
        if damaged:
            self.steps.append((self.next_sequence, following))
            self.damaged_pending = True
        return damaged

    def waits_as_part(self):
        """Whether the entries that wait for a mark are of a batch over several topics."""
        return bool(self.pending) and bool(self.pending[0].flags & IN_SHARED_BATCH)

    def goes_on_without_mark(self):
        """What stands here is not the mark that entries wait for. False: the topic ends before them."""
        self.ended = (self.waits_as_part() and not self.damaged_pending
                      and max(block.proof for block in self.blocks) <= self.pending[0].sequence)
        return not self.ended

    def take(self, record):
        shared = record.flags & IN_BATCH and record.flags & IN_SHARED_BATCH
        if record.kind == ENTRY:
            if not shared and not self.goes_on_without_mark():
                return
            if self.pending and self.waits_as_part() != bool(shared):
                self.commit()
            if self.waits_durably() and self.pending[-1].time != record.time:
                self.commit()
            if not self.pending:
                self.damaged_pending = False
            self.next_sequence += 1
            self.pending.append(record)
            if not record.flags & IN_BATCH:
                self.commit()
        elif record.kind == DURABLE_MARK:
            if not self.goes_on_without_mark():
                return
            self.commit()
        else:
            self.take_mark(record)
        self.steps.append(record)

    def take_mark(self, record):
        record.mark = Mark(record)
        first, number, header_crcs, size = record.mark.covers
        if self.pending and first > self.pending[0].sequence and not self.goes_on_without_mark():
            return
        covered = [entry for entry in self.pending if entry.sequence >= first]
        missing = number - len(covered)
        exact = missing == 0 and size == sum(entry.size for entry in covered) and header_crcs == crc(
            *(struct.pack("<I", entry.stored_crc) for entry in covered if entry.stored_crc is not None))
        # Where entries of it are damaged the sums cannot be made: what is left goes by the numbers.
        if first + number == record.sequence and (exact or missing > 0):
            self.commit()
            if record.kind == SHARED_MARK and record.mark.parts >= 2:
                self.log.parts.append(Part(self, record.mark))

    def raise_horizon(self, sequence):
        is_higher = sequence > self.horizon
        self.horizon = max(self.horizon, sequence)
        return is_higher

    def look_at(self, sequence, batch, time):
        """What stands at the place of a part: "there" (whole or damaged) or "missing"."""
        broken = not any(isinstance(step, Record) and step.sequence <= sequence for step in self.steps)
        for step in self.steps:
            if not isinstance(step, Record):
                broken = broken or step[1] > sequence
            elif step.kind == ENTRY:
                if step.sequence == sequence < self.horizon and step.is_of_part() and step.time == time:
                    broken = True  # unless its mark follows
                if step.sequence >= sequence and not step.flags & IN_BATCH:
                    break
            elif step.sequence > sequence:
                mark = step.mark if step.kind != DURABLE_MARK else None
                if mark and mark.covers[0] == sequence and mark.batch == batch:
                    return "there"
                if mark and mark.covers[0] <= sequence:
                    return "missing"
                break
        return "there" if broken else "missing"

    def cut(self, part):
        """The topic ends before a part of a batch that does not count."""
        for entry in self.entries:
            if part.first <= entry.sequence < part.end:
                self.find("uncommitted", entry.block, entry.place, entry.sequence)
        self.entries = [entry for entry in self.entries if entry.sequence < part.first]
        self.next_sequence = part.first

    def commit(self):
        for entry in self.pending:
            if entry.sequence < self.head:
                self.find("trimmed", entry.block, entry.place, entry.sequence)
            else:
                self.entries.append(entry)
        self.pending = []


class Mark:
    """What a commit mark says."""

    def __init__(self, record):
        self.time = record.time
        self.covers = struct.unpack_from("<QIIQ", record.payload)
        self.batch = self.parts = 0
        if record.kind == SHARED_MARK:
            self.batch, self.parts, self.part, self.next_topic, self.next_sequence = struct.unpack_from(
                "<QIIQQ", record.payload, 24)


class Part:
    """A part of a batch over several topics that was met."""

    def __init__(self, topic, mark):
        self.topic, self.mark = topic, mark
        self.first = mark.covers[0]
        self.end = self.first + mark.covers[1]

    def is_met(self):
        return self.first < self.topic.next_sequence

    def is_durable(self):
        return self.first < self.topic.horizon


class CleanMark:
    """The file `mark`: whether it holds, and whether it agrees with the log as it is found without it."""
    STATE, SUMMARY, BODY, TOPIC_BYTES, BLOCK_BYTES, SEGMENT_BYTES = 512, 1024, 4096, 96, 72, 32

    def __init__(self, log, file):
        self.log, self.file, self.data = log, file, file.data.ljust(self.BODY, b"\0")
        self.holds, self.clean, self.slots = False, False, 0  # until judged
        self.topics, self.segments = [], {}  # (place, fields, blocks); id: fields

    def broken(self, place, verdict="damaged"):
        self.holds = self.holds and verdict != "damaged"
        self.log.find(verdict, "mark", place)

    def summed(self, place, end):
        stored = struct.unpack_from("<I", self.data, place)[0]
        return end <= len(self.data) and stored == crc(u64(self.log.log_id), self.data[place + 4:end])

    def judge(self):
        """Whether it holds. To be called before the topics are walked."""
        self.holds = True
        if not self.file.valid or self.file.log_id != self.log.log_id:
            self.broken(0)
        clean, of, slots = struct.unpack_from("<4xIQQ", self.data, self.STATE)
        state_holds = self.summed(self.STATE, self.STATE + 64) and slots <= 1 << 26
        if not state_holds:
            self.broken(self.STATE, "torn")  # what a crash may leave
        if not self.summed(self.SUMMARY, self.SUMMARY + 96):
            return self.broken(self.SUMMARY)
        body_crc, mark_id, size, topics, blocks, segments = struct.unpack_from("<4xIQQQQQ", self.data, self.SUMMARY)
        end = self.BODY + size
        if len(self.file.data) != end:
            self.broken(min(end, len(self.file.data)))
        if len(self.file.data) < end:
            return None
        self.read_topics(topics, end - segments * self.SEGMENT_BYTES)
        for place in range(end - segments * self.SEGMENT_BYTES, end, self.SEGMENT_BYTES):
            if not self.summed(place, place + self.SEGMENT_BYTES):
                self.broken(place)
            segment, *fields = struct.unpack_from("<8xQQQ", self.data, place)
            self.segments[segment] = fields
        if self.holds and body_crc != crc(self.data[self.BODY:end]):
            self.broken(self.BODY)
        if self.holds and not self.is_consistent(topics, segments):
            self.broken(self.BODY)
        if self.holds and state_holds and of == mark_id:
            self.clean, self.slots = clean == 1, slots
        return None

    def find_lost_slots(self, cursors):
        """Of the slots beyond both the file and the first 4096, the first stands for all."""
        for place in range(PAGE, min(PAGE + self.slots * 128, max(len(cursors.data), PAGE + 4096 * 128) + 128), 128):
            if not any(cursors.data[place:place + 128]):
                self.log.find("damaged", cursors.name, place)

    def bear_witness(self):
        """Every entry below the end of a topic was durable."""
        for _, (topic_id, _, _, _, end, *_), _ in self.topics if self.holds else []:
            if topic_id in self.log.topics:
                self.log.topics[topic_id].marked_end = end

    def read_topics(self, number, end):
        place = self.BODY
        for _ in range(number):
            blocks = struct.unpack_from("<4xI", self.data, place)[0] if place + self.TOPIC_BYTES <= end else 0
            after = place + self.TOPIC_BYTES + blocks * self.BLOCK_BYTES
            if after > end or not self.summed(place, after):
                return self.broken(place)
            self.topics.append((place, struct.unpack_from("<QI4xQQQQQQ", self.data, place + 8), [
                (at, struct.unpack_from("<QQQQQQQII", self.data, at))
                for at in range(place + self.TOPIC_BYTES, after, self.BLOCK_BYTES)]))
            place = after
        return None

    def is_consistent(self, topics, segments):
        if len({fields[0] for _, fields, _ in self.topics}) < topics or len(self.segments) < segments:
            return False
        last = (0, 0)
        for segment, place, size in sorted(block[:3] for _, _, blocks in self.topics for _, block in blocks):
            if (segment, place) < last or segment in self.segments and place + size > self.segments[segment][0]:
                return False
            last = (segment, place + size)
        return True

    def compare(self):
        clean = self.clean
        for place, (topic_id, _, _, _, end, *_), blocks in self.topics:
            topic = self.log.topics.get(topic_id)
            if topic is None:
                continue
            if topic.next_sequence < end or clean and topic.next_sequence > end:
                self.log.find("damaged", "mark", place, topic.name, min(topic.next_sequence, end))
            there = {(block.file.id, block.place, block.disk_bytes, block.index, block.first_sequence, block.first_offset,
                      crc(u64(block.salt))) for block in topic.blocks}
            follow = [block[5] for _, block in blocks[1:]] + [end]
            for (at, block), following in zip(blocks, follow):
                gone = following <= topic.head or block[5] >= end  # may have been freed since
                if not gone and block[:4] + block[5:8] not in there and block[3:4] + block[5:8] not in topic.packed:
                    where = ("mark", at) if block[:2] in self.log.headers else ("segment-%016x" % block[0], block[1])
                    self.log.find("damaged", *where, topic.name, block[5])


class Log:
    def __init__(self, directory, proofs=None):
        """proofs: for topic ids, the sequence below which other topics prove the entries durable."""
        proofs = proofs or {}
        self.directory = directory
        self.findings, self.topics, self.cursors, self.deleted, self.parts = [], {}, [], set(), []
        self.settled = 0  # topics up to this id that are not on record are gone
        self.groups = {DEFAULT_GROUP: {"kind": "group", "group": "default", "id": 0, "consistency": "as the log"}}
        self.retention = RETENTIONS[0]
        self.undo, self.unlinked = None, set()
        self.namespaces, self.notes, self.names = {}, {}, {}
        self.turns, self.losses = {}, {}  # by name and topic id, the turns in their order; losses also by group id
        self.made = set()  # files on record: ids of segments, "cursors" and "journal"
        if os.path.exists(os.path.join(directory, ".rollback")):
            raise Refused("a rollback is unfinished; open the log first")
        catalog = File(directory, "catalog", b"walrusCT")
        if not catalog.valid:
            raise Refused("catalog: no valid file header")
        self.log_id = catalog.log_id
        self.has_metadata = bool(catalog.features & METADATA)
        self.has_runs = bool(catalog.features & RUNS)
        self.has_packs = bool(catalog.features & PACKS)
        self.read_catalog(catalog)
        self.segments = 0
        self.headers = set()  # (segment, place) of every block header
        self.journal_faults = []  # (whether entries may be lost, place)
        self.journaled, self.outside = self.read_journal(), []  # the places of frames with a range beyond its file
        for name in sorted(os.listdir(directory)):
            if re.fullmatch("segment-[0-9a-f]{16}", name):
                self.read_segment(name)
        self.judge_journal()
        for topic in self.topics.values():
            in_catalog = topic.id in self.names
            topic.name = self.names[topic.id] if in_catalog else max(topic.blocks, key=lambda block: block.index).name
        cursors = None
        if os.path.exists(os.path.join(directory, "cursors")):
            cursors = File(directory, "cursors", b"walrusCU")
            self.read_cursors(cursors)
        mark = None
        if os.path.exists(os.path.join(directory, "mark")):
            mark = CleanMark(self, File(directory, "mark", b"walrusMK"))
            mark.judge()
            mark.bear_witness()
            if cursors:
                mark.find_lost_slots(cursors)
        closed = mark is not None and mark.holds and mark.clean
        if "journal" in self.made and not closed and not os.path.exists(os.path.join(directory, "journal")):
            self.find("damaged", "journal", 0)
        if os.path.exists(os.path.join(directory, ".notes")):
            self.read_notes(File(directory, ".notes", b"walrusNT"), closed)
        for topic in self.topics.values():
            topic.proven = max(topic.horizon, proofs.get(topic.id, 0))
            topic.walk()
        batches = self.find_durable_batches()
        more = {topic.id: topic.end_of_lost_part() for topic in self.topics.values()
                if topic.lost_part and topic.end_of_lost_part() > max(topic.next_sequence, topic.proven)}
        if more:
            self.__init__(directory, {**proofs, **more})
            return
        self.drop_batches(batches)
        for topic in self.topics.values():
            if topic.lost_part and topic.lost_part[0] >= topic.next_sequence:
                self.find("damaged", "catalog", 0, topic.name, topic.next_sequence)
                topic.next_sequence = topic.lost_part[0] + 1
        if mark and mark.holds:
            mark.compare()

    def find_durable_batches(self):
        """Raises the horizons, notes the parts that durable batches lack, and returns the parts of each batch."""
        batches = {}
        for part in self.parts:
            batches.setdefault(part.mark.batch, []).append(part)
        changed = True
        while changed:  # what is known to be durable
            changed = False
            for parts in batches.values():
                if any(part.is_durable() or self.judge_next(part, parts) == "durable" for part in parts):
                    for part in parts:
                        changed |= part.topic.raise_horizon(part.end)
                        named = self.topics.get(part.mark.next_topic)
                        if named and self.judge_next(part, parts) in ("missing", "there"):
                            changed |= named.raise_horizon(min(part.mark.next_sequence, named.next_sequence))
        for parts in batches.values():
            for part in parts if parts[0].is_durable() else []:
                self.note_lost_parts(part, parts)
        return batches

    def note_lost_parts(self, part, met):
        mark, verdict = part.mark, self.judge_next(part, met)
        named = self.topics.get(mark.next_topic)
        lost = [(named, mark.next_sequence)] if named and verdict == "missing" else []
        is_damaged = named and verdict != "met" and any(not isinstance(step, Record) for step in named.steps)
        if (verdict == "missing" or is_damaged) and len(met) + 1 < mark.parts:
            for topic in self.topics.values():
                first = next((record for record in topic.remains() if record.is_of_part()), None)
                if first and first.time == mark.time:
                    lost.append((topic, first.sequence - (first.kind != ENTRY)))
        for topic, sequence in lost:
            topic.lost_part = max(topic.lost_part or (0, 0), (sequence, mark.time))

    def drop_batches(self, batches):
        """Ends the topics before the batches that do not count."""
        changed = True
        while changed:
            changed = False
            for parts in batches.values():
                met = [part for part in parts if part.is_met()]
                if not met or any(part.is_durable() for part in met):
                    continue
                there = len(met) + sum(self.judge_next(part, met) == "there" for part in met)
                if there < met[0].mark.parts:
                    changed = True
                    for part in met:
                        part.topic.cut(part)

    def judge_next(self, part, met):
        """What the part's mark tells of the next one, if that was not met."""
        mark = part.mark
        if any(other.mark.part == (mark.part + 1) % mark.parts for other in met):
            return "met"
        if mark.next_topic in self.deleted:
            return "durable"
        topic = self.topics.get(mark.next_topic)
        if topic is None:
            return "durable" if mark.next_topic <= self.settled else "missing"
        durable = mark.next_sequence < max(topic.horizon, topic.head)
        if mark.next_sequence >= topic.next_sequence:
            return "durable" if durable else "missing"
        if mark.next_sequence < topic.head:
            return "durable"
        found = topic.look_at(mark.next_sequence, mark.batch, mark.time)
        return "durable" if found == "there" and durable else found

    def find(self, verdict, file, place, topic=None, sequence=None):
        self.findings.append({"kind": "finding", "verdict": verdict, "topic": topic, "file": file,
                              "file_offset": place, "sequence": sequence})

    def read_catalog(self, file):
        data, place, expected = file.data.ljust(up8(len(file.data)), b"\0"), FILE_HEADER, FILE_HEADER
        while place + 24 <= len(data):
            stored, size, _, kind = struct.unpack_from("<IIQH", data, place)
            end = place + 24 + size
            if not (16 <= size <= 2048 and end <= len(data) and stored == crc(u64(self.log_id), data[place + 4:end])):
                place += 8
                continue
            if place != expected:  # a gap before a valid record
                self.find("damaged", file.name, expected)
            self.catalog_record(kind, data[place + 24:end])
            place = expected = up8(end)
        if NOT_ZERO.search(data, expected):
            self.find("torn", file.name, expected)

    def catalog_record(self, kind, body):
        node, fields, at = struct.unpack_from("<Q", body)[0], {}, 16
        while at + 4 <= len(body):
            tag, length = struct.unpack_from("<HH", body, at)
            fields[tag] = body[at + 4:at + 4 + length]
            at += 4 + length
        if kind in (TOPIC_DELETED, TOPIC_UNLINKED) and FIELD_SUCCESSOR in fields:
            successor = int.from_bytes(fields[FIELD_SUCCESSOR], "little")
            self.names[successor] = fields[FIELD_NAME].decode(errors="surrogateescape")
        if kind == TOPIC_CREATED and node not in self.deleted:
            self.names[node] = name = fields.get(FIELD_NAME, b"").decode(errors="surrogateescape")
            self.topics.setdefault(node, Topic(self, node, name))
        elif kind == TOPIC_TRIMMED and node in self.topics:
            self.topics[node].on_record = True
        elif kind == ENTRIES_GONE and node in self.topics:
            numbers = [struct.unpack("<Q", fields[field])[0] for field in GONE_FIELDS]
            self.topics[node].add_gap(numbers[0], numbers[2], numbers[1], numbers[3])
        elif kind == TOPIC_DELETED:
            self.deleted.add(node)
            self.topics.pop(node, None)
        elif kind == TOPIC_UNLINKED:
            self.unlinked.add(node)
        elif kind == TOPIC_RESTORED:
            self.unlinked.discard(node)
            self.names[node] = name = fields[FIELD_NAME].decode(errors="surrogateescape")
            if FIELD_NAMESPACE in fields:
                self.namespaces[int.from_bytes(fields[FIELD_NAMESPACE], "little")] = {
                    "kind": "partitions", "name": name.rpartition("/")[0],
                    "count": int.from_bytes(fields.get(FIELD_PARTITIONS, b""), "little")}
        elif kind in (NAME_LEFT, ENTRIES_UNREAD):
            self.name_record(kind, node, fields)
        elif kind == NAMESPACE_CREATED:
            name = fields.get(FIELD_NAME, b"").decode(errors="surrogateescape")
            self.namespaces[node] = {"kind": "partitions", "name": name}
        elif kind == NAMESPACE_REMOVED:
            self.namespaces.pop(node, None)
        elif kind == SEGMENT_MADE:
            self.made.add(node)
        elif kind == SEGMENT_REMOVED:
            self.made.discard(node)
        elif kind == CURSORS_MADE:
            self.made.add("cursors")
        elif kind == JOURNAL_MADE:
            self.made.add("journal")
        elif kind == NAMES_WRITTEN:
            self.settled = max(self.settled, node)
        elif kind == GROUP_CREATED:
            name = fields.get(FIELD_NAME, b"").decode(errors="surrogateescape")
            same = [id for id, group in self.groups.items() if group["group"] == name]
            if all(id < node for id in same):
                for id in same:
                    del self.groups[id]
                self.groups[node] = {"kind": "group", "group": name, "id": node}
                if fields.get(FIELD_TEMPORARY) == b"\1":
                    self.groups[node]["temporary"] = True
        elif kind == GROUP_DELETED:
            self.groups.pop(node, None)
        elif kind == LOG_CHANGED:
            if UNDO_FIELDS[0] in fields:
                self.undo = [struct.unpack("<Q", fields[field])[0] for field in UNDO_FIELDS]
            limit = struct.unpack("<Q", fields.get(FIELD_RETENTION_LIMIT, bytes(8)))[0]
            kind_of = fields.get(FIELD_RETENTION, b"\0")[0]
            unit = next(unit for unit, ms in AGES_MS.items() if ms == 1 or limit and limit % ms == 0)
            self.retention = RETENTIONS[kind_of].format(f"{limit // AGES_MS[unit]}{unit}" if kind_of == 4 else limit)
        if kind in (TOPIC_CREATED, NODE_CHANGED) and node in self.topics:
            self.topics[node].take_extras(fields)
        if FIELD_SPLIT in fields and node in self.topics:
            self.topics[node].split = {"split_ns": int.from_bytes(fields[FIELD_SPLIT], "little")}
        if kind in (NAMESPACE_CREATED, NODE_CHANGED) and node in self.namespaces:
            self.namespaces[node]["count"] = int.from_bytes(fields.get(FIELD_PARTITIONS, b""), "little")
        if kind in (GROUP_CREATED, GROUP_CHANGED) and node in self.groups:
            mode = CONSISTENCIES[fields.get(FIELD_CONSISTENCY, b"\0")[0]]
            interval = struct.unpack("<I", fields.get(FIELD_INTERVAL, bytes(4)))[0]
            self.groups[node]["consistency"] = mode + (f":{interval}" if mode == "at-least-once" else "")
            for switch, field in ("ordered", FIELD_ORDERED), ("paused", FIELD_PAUSED):
                self.groups[node].pop(switch, None)
                if kind == GROUP_CHANGED and fields.get(field) == b"\1":
                    self.groups[node][switch] = True
            group = self.groups[node]
            by_origin = group.get("temporary", False) or group["group"].startswith(("pipe:", "copy:"))
            group.pop("reader", None)
            if fields[FIELD_GROUP_KIND] != b"\1" if FIELD_GROUP_KIND in fields else by_origin:
                group["reader"] = True

    def name_record(self, kind, node, fields):
        name = fields[FIELD_NAME].decode(errors="surrogateescape")
        count, group = (int.from_bytes(fields.get(field, b""), "little") for field in (FIELD_ENTRY_COUNT, FIELD_GROUP))
        if kind == ENTRIES_UNREAD:
            self.losses[name, node, group] = {"kind": "loss", "name": name, "id": node, "group_id": group, "entries": count}
            return
        self.turns.pop((name, node), None)
        self.turns[name, node] = {"kind": "turn", "name": name, "id": node, "end_sequence": count, "closed": False}
        for turn in self.turns.values():
            turn["closed"] |= turn["name"] == name and fields.get(FIELD_CLOSED) == b"\1"

    def read_journal(self):
        """What belongs into segment files: ranges, by log and segment."""
        ranges = {}
        if not os.path.exists(os.path.join(self.directory, "journal")):
            return ranges
        file = File(self.directory, "journal", b"walrusJL", None)
        identity = self.journal_identity(file)
        place, last, end, left_out = PAGE if identity else len(file.data), 0, 0, []
        while place + FRAME_HEADER <= len(file.data):
            stored, size, number, segment = struct.unpack_from("<IIQQ", file.data, place)
            frame = file.data[place:place + size]
            if (not FRAME_HEADER <= size <= FRAME_MAX or len(frame) < size or number <= last
                    or stored != crc(*map(u64, identity), frame[4:])):
                place += PAGE
                continue
            if last and number != last + 1:
                left_out.append(end)
            last, at = number, FRAME_HEADER
            while at < size:
                offset, length, of_queue, file_id = struct.unpack("<QIIQ", frame[at:at + 24].ljust(24, b"\0"))
                if segment:  # not the frame of a round
                    of_queue, file_id = False, segment
                at += RANGE_HEADER if segment else RANGE_HEADER + 8
                is_possible = offset >= FILE_HEADER and (offset | length) % 64 == 0 if of_queue else offset >= PAGE
                if length > size - at or offset > (1 << 41) - length or not is_possible:
                    self.journal_faults.append((True, place))
                elif not of_queue:  # this reader does not read the queue file
                    ranges.setdefault((identity[0], file_id), []).append((place, offset, frame[at:at + length]))
                at += length
            place = end = place + -(-size // PAGE) * PAGE
        if end + FRAME_MAX > len(file.data):  # full: it may have begun anew
            left_out = [place for place in left_out if place >= PAGE + FRAME_MAX]
        self.journal_faults += [(True, place) for place in left_out]
        return ranges

    def judge_journal(self):
        """A journal has at most one finding."""
        losses = [place for loses, place in self.journal_faults if loses] + sorted(self.outside)
        for place in (losses or [place for _, place in self.journal_faults])[:1]:
            self.find("damaged", "journal", place)

    def journal_identity(self, file):
        """Log id and journal id, or None where nothing in the journal counts."""
        if file.valid:
            if len(file.data) < file.stated_bytes:
                self.journal_faults.append((True, len(file.data)))
            return file.stated
        if not any(file.data[PAGE:]):
            return None  # what a crash may leave
        self.journal_faults.append((False, 0))
        for place in range(PAGE, len(file.data) - FRAME_HEADER + 1, PAGE):
            stored, size, _, _, journal = struct.unpack_from("<IIQQQ", file.data, place)
            if FRAME_HEADER <= size <= FRAME_MAX and stored == crc(
                    u64(self.log_id), u64(journal), file.data[place + 4:place + size]):
                return self.log_id, journal
        return None

    def put_journaled(self, file):
        """What the journal holds of a segment file comes into its places."""
        data = bytearray(file.data)
        for place, offset, content in self.journaled.get(file.stated or (self.log_id, file.id), []):
            if offset + len(content) > len(data):
                self.outside.append(place)
            elif data[offset:offset + len(BLOT)] != BLOT:
                data[offset:offset + len(content)] = content
        file.data = bytes(data)

    def read_segment(self, name):
        file = File(self.directory, name, b"walrusSG", int(name[8:], 16))
        file.has_metadata, file.has_runs = self.has_metadata, self.has_runs
        self.put_journaled(file)
        if file.id not in self.made and len(file.data) <= PAGE and not file.stated and file.is_torn():
            return  # what a crash may leave
        if not file.valid or file.log_id != self.log_id:
            self.find("damaged", name, 0)
        self.segments += 1
        has_packs = file.features & PACKS if file.valid else self.has_packs
        place = found_end = PAGE
        while place < len(file.data):
            block = Block.at(file, place, self.log_id)
            if not block and has_packs:
                block = Block.by_trailer(file, place + PAGE, found_end, self.log_id)
            if block:
                place, found_end = block.place, block.place + block.disk_bytes
                self.headers.add((file.id, place))
            if block and block.topic_id not in self.deleted:
                topic = self.topics.setdefault(block.topic_id, Topic(self, block.topic_id, block.name))
                topic.blocks.append(block)
            place += block.disk_bytes if block else PAGE

    @staticmethod
    def is_unfinished(first, second):
        """Whether a slot has what a crash leaves of its first write."""
        if not NOT_ZERO.search(second):
            copy, lost = first, first[48:56]
        else:
            copy, lost = second, first + second[:8]
        topic_id, generation = struct.unpack_from("<Q8xQ", copy, 8)
        return topic_id < 1 << 32 and generation <= 8 and not NOT_ZERO.search(lost + copy[4:8] + copy[56:])

    def is_one_bit_off(self, copy, slot):
        """Whether a copy of a cursor does not hold, and would but for a single bit."""
        right = crc(u64(self.log_id), u64(slot), copy[4:])
        wrong = struct.unpack_from("<I", copy)[0] ^ right
        if not wrong or not NOT_ZERO.search(copy):
            return False
        flipped = bytearray(copy[4:])
        for bit in range(len(flipped) * 8):
            flipped[bit // 8] ^= 1 << bit % 8
            if crc(u64(self.log_id), u64(slot), flipped) ^ right == wrong:
                return True
            flipped[bit // 8] ^= 1 << bit % 8
        return wrong & wrong - 1 == 0

    def read_cursors(self, file):
        unfinished = "cursors" not in self.made and not file.stated and file.is_torn()
        if not unfinished and (not file.valid or file.log_id != self.log_id):
            self.find("damaged", file.name, 0)
        data = file.data.ljust(PAGE + -(-(len(file.data) - PAGE) // 128) * 128, b"\0")  # the last slot may be cut off
        for slot, place in enumerate(range(PAGE, len(data), 128)):
            copies = [data[place:place + 64], data[place + 64:place + 128]]
            valid = [struct.unpack_from("<8xQQQQQQ", copy) for copy in copies
                     if struct.unpack_from("<I", copy)[0] == crc(u64(self.log_id), u64(slot), copy[4:])]
            written = sum(NOT_ZERO.search(copy) is not None for copy in copies)
            if not valid:
                if written and not self.is_unfinished(*copies):
                    self.find("damaged", file.name, place)
                continue
            if written > len(valid) and any(self.is_one_bit_off(copy, slot) for copy in copies):
                self.find("damaged", file.name, place)
                continue
            topic_id, group, _, sequence, _, _ = max(valid, key=lambda copy: copy[2])
            topic = self.topics[topic_id].name if topic_id in self.topics else None
            if topic is None or group != GROUP_HEAD and group not in self.groups:
                continue  # free
            if group == GROUP_HEAD:
                owner = self.topics[topic_id]
                owner.head, owner.head_known, owner.head_torn = sequence, True, written > len(valid)
            else:
                self.topics[topic_id].horizon = max(self.topics[topic_id].horizon, sequence)
                self.cursors.append({"kind": "cursor", "topic": topic, "topic_id": topic_id,
                                     "group": self.groups[group]["group"], "sequence": sequence})
            if written > len(valid):  # what a crash may leave
                self.find("torn", file.name, place, topic, sequence)

    def read_notes(self, file, closed):
        """By broker-state.md."""
        sound, at = file.valid and file.log_id == self.log_id, FILE_HEADER
        while at < len(file.data):
            stated, kind, count, size, *key = struct.unpack("<IBBHQQ", file.data[at:at + 24].ljust(24, b"\0"))
            text = at + 24 + 8 * count
            end = up8(text + size)
            if (not kind or count > 18 or size > 4096 or end > len(file.data)
                    or stated != crc(u64(self.log_id), u64(at), file.data[at + 4:end])):
                sound, at = False, at + 8
                continue
            self.notes[(kind, *key)] = {"kind": "note", "type": NOTE_TYPES.get(kind, kind), "key": key,
                                        "numbers": struct.unpack_from(f"<{count}Q", file.data, at + 24),
                                        "text": file.data[text:text + size].decode(errors="surrogateescape")}
            if kind == NOTE_IDS:
                self.notes[(kind, *key)]["text"] = [file.data[i:i + 16].hex() for i in range(text, text + size, ID_BYTES)]
            at = end
        if not sound:
            self.find("damaged" if closed else "torn", ".notes", 0)

    def report(self, with_data):
        for topic in self.topics.values():
            if topic.id in self.unlinked:
                yield {"kind": "unlinked", "name": topic.name, "id": topic.id, "entries": len(topic.entries)}
                continue
            yield {"kind": "topic", "name": topic.name, "id": topic.id, "entries": len(topic.entries),
                   "first_sequence": topic.head, "next_sequence": topic.next_sequence, **topic.extras, **topic.split}
            for entry in topic.entries:
                line = {"kind": "entry", "topic": topic.name, "sequence": entry.sequence, "offset": entry.offset,
                        "time_ns": entry.time, "length": entry.size, **entry.metadata()}
                if with_data:
                    line["data"] = base64.b64encode(entry.payload).decode()
                else:
                    line["sha256"] = hashlib.sha256(entry.payload).hexdigest()
                yield line
        yield {"kind": "log", "retention": self.retention, "undo": self.undo}
        yield from (turn for turn in self.turns.values() if turn["id"] in self.topics)
        yield from (loss for loss in self.losses.values() if loss["entries"] and loss["id"] not in self.topics)
        yield from self.groups.values()
        yield from (namespace for namespace in self.namespaces.values() if namespace["count"])
        yield from (note for note in self.notes.values() if note["numbers"])
        yield from self.cursors
        yield from self.findings
        entries = [entry for topic in self.topics.values() for entry in topic.entries]
        verdicts = [finding["verdict"] for finding in self.findings]
        yield {"kind": "summary", "topics": len(self.topics), "segments": self.segments, "entries": len(entries),
               "payload_bytes": sum(entry.size for entry in entries), "cursors": len(self.cursors),
               **{verdict: verdicts.count(verdict) for verdict in ("torn", "uncommitted", "superseded", "trimmed", "damaged")}}


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", 1)[0])
    parser.add_argument("log", metavar="LOGDIR")
    parser.add_argument("--data", action="store_true", help="payloads in base64 in place of their sha256")
    parser.add_argument("--topic", help="with --raw: the topic whose stream to write")
    parser.add_argument("--raw", action="store_true", help="write the stream of a topic")
    arguments = parser.parse_args()
    if arguments.raw != (arguments.topic is not None):
        parser.error("--topic and --raw belong together")
    try:
        log = Log(arguments.log)
    except (Refused, OSError) as error:
        sys.exit(f"reader.py: {error}")
    if arguments.raw:
        topics = [topic for topic in log.topics.values()
                  if topic.name == arguments.topic and topic.id not in log.unlinked]
        if not topics:
            sys.exit(f"reader.py: no topic {arguments.topic}")
        for entry in topics[0].entries:
            sys.stdout.buffer.write(entry.payload + DELIMITERS[entry.block.framing])
        return
    for line in log.report(arguments.data):
        print(json.dumps(line))


if __name__ == "__main__":
    main()
