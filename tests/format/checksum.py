"""The notation of docs/internals/format.md: crc() and u64()."""
import struct


def crc_tables():
    first = list(range(256))
    for _ in range(8):
        first = [value >> 1 ^ (0x82F63B78 if value & 1 else 0) for value in first]
    tables = [first]
    for _ in range(7):
        tables.append([value >> 8 ^ first[value & 255] for value in tables[-1]])
    return tables


TABLES = crc_tables()


def crc(*parts):
    """CRC32C of the concatenation of parts, 8 bytes at a time."""
    data = b"".join(parts)
    t0, t1, t2, t3, t4, t5, t6, t7 = TABLES
    value = 0xFFFFFFFF
    whole = len(data) & ~7
    for low, high in struct.iter_unpack("<II", memoryview(data)[:whole]):
        low ^= value
        value = (t7[low & 255] ^ t6[low >> 8 & 255] ^ t5[low >> 16 & 255] ^ t4[low >> 24]
                 ^ t3[high & 255] ^ t2[high >> 8 & 255] ^ t1[high >> 16 & 255] ^ t0[high >> 24])
    for byte in data[whole:]:
        value = value >> 8 ^ t0[(value ^ byte) & 255]
    return value ^ 0xFFFFFFFF


def u64(value):
    return struct.pack("<Q", value)
