#!/usr/bin/env python3
"""A leader is killed with an entry that no peer has. It then restarts beside a program that takes every free block.

It must replace that entry in its Raft log, which needs space for a shorter copy of the segment.
The arguments are the build directory, the file system, and optionally the KiB that are left of the ballast.
With a fourth, "frozen", the leader is only stopped for a while. libraft must then close the segment first.
"""
import contextlib
import os
import pathlib
import signal
import sys
import tempfile
import threading

sys.dont_write_bytecode = True
import shape as shapes  # noqa: E402

BUILD, KIND = pathlib.Path(sys.argv[1]).resolve(), sys.argv[2]
BALLAST_BYTES = int(sys.argv[3]) << 10 if len(sys.argv) > 3 else None
IS_FROZEN = sys.argv[4:] == ["frozen"]
os.environ |= {name: str(BUILD / path) for name, path in shapes.PROGRAMS.items()}

# These read the environment.
from disk import Disk, folder_in_memory, make_template  # noqa: E402
from support import real_disk  # noqa: E402
from support.checks import expect, wait_until  # noqa: E402
from support.nodes import Cluster  # noqa: E402
from user import User, noise  # noqa: E402

FIRST_ENTRY = b"3 the first write of a file may ask the peers"
LOST_ENTRY = b"only-the-former-leader-has-this\n"


def holds_lost_entry(user):
    def read(segment):
        with contextlib.suppress(FileNotFoundError):  # libraft renames its segments
            return segment.read_bytes()
        return b""

    return any(LOST_ENTRY.strip() in read(segment) for segment in user.data.glob(".shard-*/raft/[o0-9]*"))


def append_in_vain(descriptor):
    with contextlib.suppress(OSError):
        os.write(descriptor, LOST_ENTRY)
    with contextlib.suppress(OSError):
        os.close(descriptor)


def check(cluster, disk):
    wishes = {"through": "node", "peers": 2, "free_mib_min": 0, "undo": "0", "compress": "off"}
    user = User(cluster, shapes.choose(1, KIND, wishes), disk.folder / "log")
    user.start()
    node, peers = user.front.daemon, user.front.peers
    topic = user.create_topic("lines", "all")
    for peer in peers:
        peer.await_start()
    cluster.await_voters()
    expect(user.append(topic, [200 << 10] * 3, noise), "an append fails, although the disk has room")
    descriptor = os.open(node.mount / "lines", os.O_WRONLY | os.O_APPEND)
    os.write(descriptor, FIRST_ENTRY + b"\n")
    topic.add([(None, FIRST_ENTRY)])
    if IS_FROZEN:  # a child process would hang when it closes a file of the frozen mount
        os.close(descriptor)
        writer = threading.Thread(target=node.attempt, args=("group", "create", LOST_ENTRY.strip().decode()))
    else:
        writer = threading.Thread(target=append_in_vain, args=(descriptor,))
    node.lead()
    for peer in peers:
        peer.process.kill()
    for peer in peers:
        peer.process.wait()
    writer.start()
    wait_until(lambda: holds_lost_entry(user), "the leader has stored the entry")
    if IS_FROZEN:
        node.freeze()
    else:
        user.kill_in(0)
        user.await_kill()
        writer.join()

    for peer in peers:
        peer.kill()  # removes its mount
        peer.launch("-o", user.front.options(user.delay_ms))
    for peer in peers:
        peer.await_start()
    wait_until(lambda: peers[0].attempt("group", "resume", "default").returncode == 0, "the peers have a leader")
    if BALLAST_BYTES:
        os.truncate(user.data / ".shard-1/ballast", BALLAST_BYTES)
    disk.start_taking(0, goes_on=True)
    disk.fill()
    if IS_FROZEN:  # the node sends its entry to the new leader, so the Raft log may have it again
        node.process.send_signal(signal.SIGCONT)
        writer.join()
        wait_until(lambda: not node.is_running() or node.attempt("group", "resume", "default").returncode == 0,
                   "the node applies a new entry")
        expect(node.is_running(), "the node has stopped")
    else:
        user.start()
        expect(not holds_lost_entry(user), "the Raft log still has the replaced entry")
    user.stop()


def main():
    real_disk.need([], [KIND])
    with folder_in_memory() as work:
        tempfile.tempdir = str(work)
        make_template(work / "template", KIND)
        with Disk(work / "template", KIND, work) as disk, Cluster() as cluster:
            check(cluster, disk)


main()
