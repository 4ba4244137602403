"""How the clients of load.py and turns.py use files on a node that may be down."""
import contextlib
import errno
import os
import time


@contextlib.contextmanager
def opened(path, flags):
    """Never creates a file, so nothing lands below the mount point of a node that is down."""
    descriptor = os.open(path, flags)
    try:
        yield descriptor
    finally:
        with contextlib.suppress(OSError):
            os.close(descriptor)


def timed_write(descriptor, text):
    """The last item is True for success, None for a full disk, and False for any other failure."""
    start = time.monotonic()
    try:
        ok = os.write(descriptor, text.encode()) == len(text)
    except OSError as error:
        ok = None if error.errno == errno.ENOSPC else False
    return start, time.monotonic(), ok
