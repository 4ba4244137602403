"""Reads the extents of a file on btrfs. Unlike FIEMAP, this also shows the parts that the file no longer uses."""
import fcntl
import os
import struct

TREE_SEARCH_V2 = 0xC0709411
EXTENT_DATA = 108
ANY = 2**64 - 1
BUFFER_BYTES = 4 << 20
SEARCH = struct.Struct("=7Q3I36xQ")  # btrfs_ioctl_search_args_v2
HEADER = struct.Struct("=28xI")  # btrfs_ioctl_search_header: the item's length
EXTENT = struct.Struct("<20xBQQ8xQ")  # btrfs_file_extent_item: type, address, size, used bytes
INLINE = 0


def unused_bytes(path):
    """Maps the address and size of each extent to the bytes that it keeps, although the file has given them up."""
    with open(path, "rb") as file:
        inode = os.fstat(file.fileno()).st_ino
        search = SEARCH.pack(0, inode, inode, 0, ANY, 0, ANY, EXTENT_DATA, EXTENT_DATA, 2**32 - 1, BUFFER_BYTES)
        answer = bytearray(search + bytes(BUFFER_BYTES))
        fcntl.ioctl(file, TREE_SEARCH_V2, answer)
    *_, count, _ = SEARCH.unpack_from(answer)
    unused, at = {}, SEARCH.size
    for _ in range(count):
        kind, address, size, used = EXTENT.unpack_from(answer, at + HEADER.size)
        if kind != INLINE and address != 0:
            unused[address, size] = unused.get((address, size), size) - used
        at += HEADER.size + HEADER.unpack_from(answer, at)[0]
    return unused


def unused_in_log(data):
    unused = {}
    for path in data.glob("segment-*"):
        try:
            unused |= unused_bytes(path)
        except FileNotFoundError:
            continue
    return unused
