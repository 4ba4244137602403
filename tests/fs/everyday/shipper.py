"""Follows a file with the system calls of Fluent Bit's tail input, and prints its bytes.

It watches the name that /proc gives for its descriptor, and reads as far as fstat(2) says. It exits where Fluent Bit
would drop the file, and send all of it again after the next scan.
"""
import ctypes
import os
import sys

IN_MODIFY, IN_ATTRIB, IN_MOVE_SELF = 0x2, 0x4, 0x800

libc = ctypes.CDLL(None, use_errno=True)
path = os.path.realpath(sys.argv[1])
fd = os.open(path, os.O_RDONLY)


def checked_name():
    if os.stat(path).st_ino != os.fstat(fd).st_ino or os.fstat(fd).st_nlink == 0:
        sys.exit("the file seems to be replaced")
    name = os.readlink(f"/proc/self/fd/{fd}")
    if name != path:
        sys.exit(f"the file seems to be rotated to {name}")
    return name


def ship():
    while os.lseek(fd, 0, os.SEEK_CUR) < os.fstat(fd).st_size:
        os.write(1, os.read(fd, 32768))


ship()
events = libc.inotify_init()
if libc.inotify_add_watch(events, checked_name().encode(), IN_MODIFY | IN_ATTRIB | IN_MOVE_SELF) < 0:
    sys.exit(f"cannot watch the file: {os.strerror(ctypes.get_errno())}")
while True:
    checked_name()
    ship()
    os.read(events, 4096)
