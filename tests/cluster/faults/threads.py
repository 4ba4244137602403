"""Makes one part of a node slow, while the rest goes on."""
import contextlib
import ctypes
import os
import pathlib
import unittest

from support.checks import wait_until

PTRACE_DETACH, PTRACE_SEIZE, PTRACE_INTERRUPT = 17, 0x4206, 0x4207
WAIT_ALL = 0x40000000
FUTEX_WAIT_BITSET, FUTEX_COMMAND_MASK = 9, 0x7F
libc = ctypes.CDLL(None, use_errno=True)


def ptrace(request, task):
    if libc.ptrace(request, int(task.name), None, None) != 0:
        raise OSError(ctypes.get_errno(), "ptrace has failed")


def stop_if_idle(task):
    """A thread that waits for a condition variable holds no lock that the others need."""
    try:
        ptrace(PTRACE_SEIZE, task)
    except PermissionError:
        raise unittest.SkipTest("needs the right to use ptrace")
    ptrace(PTRACE_INTERRUPT, task)
    os.waitpid(int(task.name), WAIT_ALL)
    call = (task / "syscall").read_text().split()
    if len(call) > 3 and int(call[2], 16) & FUTEX_COMMAND_MASK == FUTEX_WAIT_BITSET:
        return True
    ptrace(PTRACE_DETACH, task)
    return False


@contextlib.contextmanager
def paused(node, name):
    """Stops the node's only thread with this name."""
    task, = (path.parent for path in pathlib.Path(f"/proc/{node.process.pid}/task").glob("*/comm")
             if name_of(path) == name)
    wait_until(lambda: stop_if_idle(task), f"{name} is idle")
    try:
        yield
    finally:
        ptrace(PTRACE_DETACH, task)


def name_of(comm):
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # other threads come and go
        return comm.read_text().strip()
