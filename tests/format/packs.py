"""Rebuilds the plain block of a pack for reader.py, by docs/internals/format-pack.md alone."""
import ctypes
import functools
import struct

from checksum import TABLES, crc, u64

PAGE, HEADER_MAX, FOOTER, ITEM, HEAD = 4096, 1152, 8, 32, 56
FRAMES_MAX, PLAIN_MAX, STORED_MAX = 16384, 1 << 19, (1 << 19) + 64
ENTRY, COMMIT_MARK, DURABLE_MARK, SHARED_MARK, RUN = 1, 2, 3, 4, 5
IN_BATCH, EXTENDED, EXPLICIT, IS_RUN = 1, 0x20, 0x40, 0x80
STEP, STEP_UNITS = EXTENDED | IS_RUN, (10**9, 10**6, 10**3, 1)
BAD_BYTE = b"\xa5"


class BadFrame(Exception):
    """The stored bytes cannot be decoded."""


def require(condition):
    if not condition:
        raise BadFrame


@functools.lru_cache(maxsize=None)
def libzstd():
    library = ctypes.CDLL("libzstd.so.1")
    buffer = [ctypes.c_char_p, ctypes.c_size_t]
    library.ZSTD_decompress.argtypes = buffer * 2
    library.ZSTD_findFrameCompressedSize.argtypes = buffer
    library.ZSTD_decompress.restype = library.ZSTD_findFrameCompressedSize.restype = ctypes.c_size_t
    return library


def section(stored, size):
    if len(stored) == size:
        return stored
    require(len(stored) < size and stored[:4] == b"\x28\xb5\x2f\xfd")
    require(libzstd().ZSTD_findFrameCompressedSize(stored, len(stored)) == len(stored))
    content = ctypes.create_string_buffer(size)
    require(libzstd().ZSTD_decompress(content, size, stored, len(stored)) == size)
    return content.raw


class Input:
    """A section or column that is read from its start."""

    def __init__(self, data):
        self.data, self.at = data, 0

    def take(self, size):
        require(0 <= size <= len(self.data) - self.at)
        self.at += size
        return self.data[self.at - size:self.at]

    def take_until(self, delimiter):
        require(delimiter)
        return self.take(self.data.find(delimiter, self.at) - self.at)

    def varint(self):
        value = 0
        for shift in range(0, 70, 7):
            byte = self.take(1)[0]
            value |= (byte & 0x7f) << shift
            if byte < 0x80:
                return value % 2**64
        raise BadFrame

    def is_used_up(self):
        return self.at == len(self.data)


def find_wrong_bit(difference, size):
    """The byte and the mask of the one bit, in the last `size` bytes of a sum, that changes its crc by `difference`."""
    table = TABLES[0]
    for mask in (1 << bit for bit in range(8)):
        change = table[mask]
        for byte in reversed(range(size)):
            if change == difference:
                return byte, mask
            change = change >> 8 ^ table[change & 255]
    raise BadFrame


def is_pack(header):
    return header[112:116] != bytes(4)


def summary_is_valid(header):
    size, frames, entries, stream = struct.unpack_from("<IIII", header, 112)
    return size % PAGE == 0 and stream <= size <= 1 << 31 and 1 <= frames <= FRAMES_MAX and 1 <= entries <= size


def find_header_copy(data, end):
    """If a trailer seems to end at `end`: where its copy of the header is, and where the pack starts."""
    if end > len(data):
        return None
    magic, size = struct.unpack_from("<4sI", data, end - FOOTER)
    if magic != b"WEND" or not 128 <= size <= HEADER_MAX:
        return None
    copy_at = end - FOOTER - size
    header_bytes, pack_bytes, start = struct.unpack_from("<8xH6xQ56xQ", data, copy_at)
    return (copy_at, start) if header_bytes == size and start + pack_bytes == end else None


class Pack:
    def __init__(self, header, data, delimiter, by_trailer):
        """header: valid, from either end of `data`, which is the whole pack."""
        self.header, self.delimiter, self.by_trailer = header, delimiter, by_trailer
        self.first_sequence = struct.unpack_from("<Q", header, 40)[0]
        self.salt = header[88:96]
        self.plain_size, self.frame_count, entries = struct.unpack_from("<III", header, 112)
        self.end = self.first_sequence + entries
        self.faults = [0] if by_trailer else []  # positions in the pack; the walk reports bad frames
        self.lost_indexes = []  # the positions of both, if neither is valid
        self.has_bad_frame = False
        self.positions = []  # the place and the position of each frame
        self.plain = (header + self.read_frames(data)).ljust(self.plain_size, b"\0")

    def position_of(self, place):
        """Where a finding at this place of the plain block is reported."""
        return max((position for start, position in self.positions if start <= place), default=0)

    def read_frames(self, data):
        index_bytes = ITEM * self.frame_count + 8
        copy_at = len(data) - FOOTER - len(self.header)
        if data[copy_at:] != self.header + b"WEND" + struct.pack("<I", len(self.header)):
            self.faults.append(copy_at)
        position, trailer_at = len(self.header) + index_bytes, max(0, copy_at - index_bytes)
        items = None
        for at in len(self.header), trailer_at:
            found = self.read_index(data[at:at + index_bytes], trailer_at - position)
            if not found:
                self.faults.append(at)
            items = items or found
        place, parts = len(self.header), []
        if not items:
            self.lost_indexes = [len(self.header), trailer_at]
            self.has_bad_frame = True
            self.positions.append((place, position))
            return BAD_BYTE * (self.plain_size - place)
        for size, stored_bytes, stored_crc, plain_crc in items:
            self.positions.append((place, position))
            try:
                parts.append(self.read_frame(data[position:position + stored_bytes], place, position, size,
                                             stored_crc, plain_crc))
            except BadFrame:
                self.has_bad_frame = True
                parts.append(BAD_BYTE * size)
            place, position = place + size, position + stored_bytes
        return b"".join(parts)

    def read_index(self, index, room):
        """The items of a valid index, or None."""
        if room < 0 or struct.unpack("<I", index[-4:])[0] != crc(self.salt, index[:-4]):
            return None
        items = [(size & 0x7fffffff, *rest) for size, *rest in struct.iter_unpack("<II16xII", index[:-8])]
        is_valid = (all(1 <= item[0] <= PLAIN_MAX and 1 <= item[1] <= STORED_MAX for item in items)
                    and len(self.header) + sum(item[0] for item in items) <= self.plain_size
                    and sum(item[1] for item in items) <= room)
        return items if is_valid else None

    def read_frame(self, stored, place, position, size, stored_crc, plain_crc):
        difference = stored_crc ^ crc(self.salt, struct.pack("<I", place), stored)
        if difference:
            byte, mask = find_wrong_bit(difference, len(stored))
            stored = stored[:byte] + bytes([stored[byte] ^ mask]) + stored[byte + 1:]
        require(stored[0] in (1, 2))
        plain = section(stored[1:], size) if stored[0] == 1 else self.read_records(Input(stored), size)
        require(len(plain) == size and crc(plain) == plain_crc)
        if difference:
            self.faults.append(position + byte)
        return plain

    def read_records(self, stored, size):
        count, times_bytes, stream_crc, index, offset, time, *sizes = struct.unpack("<4xIIIIIQ6I", stored.take(HEAD))
        require(sum(sizes[:3]) <= size)
        stream, columns, metadata = (Input(section(stored.take(sizes[3 + i]), sizes[i])) for i in range(3))
        require(stored.is_used_up() and crc(stream.data) == stream_crc)
        shapes, lags, times = columns.take(count), columns.take(count), Input(columns.take(times_bytes))
        lengths = columns  # the rest of them
        records, batch = [], []  # batch: the header crc, entries and payload bytes of each record that waits for a mark
        logged = 0
        for shape, lag in zip(shapes, lags):
            kind, flags = (shape & 3) + 1, shape >> 2 & 7
            time = (time + times.varint()) % 2**64
            if shape & STEP == STEP:
                step = metadata.varint()
                logged = (logged + (~(step >> 3) if step & 4 else step >> 3) * STEP_UNITS[step & 3]) % 2**64
                shape, words, extension = shape & ~STEP, 2, struct.pack("<5xBHQ", 4, 8, logged)
            else:
                words = lengths.varint() if shape & EXTENDED else 0
                require(words <= 8191)
                extension = metadata.take(8 * words)
            lines = 1
            if shape & IS_RUN:
                require(shape & ~0x0c == IS_RUN and self.delimiter == b"\n")
                words = lines = lengths.varint()
                payload = b"".join(stream.take_until(b"\n") + stream.take(1) for _ in range(lines))[:-1]
                require(lines >= 2 and len(payload) <= 2048)
            elif kind == ENTRY:
                payload = stream.take(lengths.varint()) if shape & EXPLICIT else stream.take_until(self.delimiter)
                require(stream.take(len(self.delimiter)) == self.delimiter)
            elif kind == DURABLE_MARK:
                payload = b""
            else:
                payload = metadata.take(24) if shape & EXPLICIT else self.commit_of(batch, index)
                payload += metadata.take(32 if kind == SHARED_MARK else 0)
            fields = struct.pack("<IIIIBBBBQ", crc(extension, payload), len(payload), index, offset,
                                 RUN if shape & IS_RUN else kind, flags | words >> 8 << 3, lag, words & 255, time)
            header_crc = struct.pack("<I", crc(self.salt, fields))
            records.append(header_crc + fields + extension + payload + bytes(-len(payload) % 8))
            if kind == ENTRY:
                index, offset = (index + lines) % 2**32, (offset + len(payload) + len(self.delimiter)) % 2**32
            if kind == ENTRY and flags & IN_BATCH:
                batch.append((header_crc, lines, len(payload) - (lines - 1)))
            else:
                batch = []
        require(all(part.is_used_up() for part in (stream, metadata, times, lengths)))
        return b"".join(records)

    def commit_of(self, batch, index):
        entries = sum(lines for _, lines, _ in batch)
        return (u64((self.first_sequence + index - entries) % 2**64)
                + struct.pack("<II", entries, crc(*(header_crc for header_crc, _, _ in batch)))
                + u64(sum(size for _, _, size in batch)))


def twins_that_count(twins):
    """One of the blocks that have the same index and salt. Plain blocks alone are left to the rule for superseding."""
    ends = [block.pack.end for block in twins if block.pack]

    def rank(block):
        if not block.pack:
            return 2 if block.is_whole(max(ends)) else 4
        if block.pack.by_trailer:
            return 5
        return 3 if block.pack.has_bad_frame else 1

    return [min(twins, key=rank)] if ends else twins
