#!/usr/bin/env python3
"""At its start, a node cuts its topics back to the last snapshot. btrfs must get the ends of their blocks back.

The arguments are the build directory, and "roomy" or a reason why no block may move: "shared", "quotas" or "tight".
"""
import os
import pathlib
import sys
import tempfile

sys.dont_write_bytecode = True
import shape as shapes  # noqa: E402

BUILD, CASE = pathlib.Path(sys.argv[1]).resolve(), sys.argv[2]
os.environ |= {name: str(BUILD / path) for name, path in shapes.PROGRAMS.items()}

# These read the environment.
from disk import Disk, folder_in_memory, make_template  # noqa: E402
from extents import unused_in_log  # noqa: E402
from support import real_disk  # noqa: E402
from support.checks import expect  # noqa: E402
from support.nodes import Cluster  # noqa: E402
from support.programs import run  # noqa: E402
from user import User, noise  # noqa: E402

TOPICS = 6
WISHES = {"through": "node", "peers": 0, "way_out": "trim", "compress": "late", "sync": "every:200ms", "io": "posix"}


def check(cluster, disk):
    user = User(cluster, shapes.choose(1, "btrfs", WISHES), disk.folder / "log")
    user.start()
    topics = [user.create_topic(f"topic-{number}", "all") for number in range(TOPICS)]
    for topic in topics * 2:  # the second batch begins a block of 4 MiB
        expect(user.append(topic, [250 << 10] * 4, noise), "an append fails")
    user.stop()  # it takes a snapshot
    if CASE == "shared":
        run("btrfs", "subvolume", "snapshot", disk.folder, disk.folder / "snapshot")
    elif CASE == "quotas":
        run("btrfs", "quota", "enable", disk.folder)
    elif CASE == "tight":
        disk.take_all_but(200 * shapes.MIB)
    user.start()
    for topic in topics[::2]:
        expect(user.append(topic, [100 << 10], noise), "an append fails")
    user.kill_in(0)
    user.await_kill()
    user.start()  # it compares all entries
    user.stop()
    disk.settle()
    unused_bytes = sum(unused_in_log(user.data).values())
    is_right = unused_bytes < 2 * shapes.MIB if CASE == "roomy" else unused_bytes > 2 * TOPICS * shapes.MIB
    expect(is_right, f"btrfs keeps {unused_bytes >> 10} KiB that no block uses")


real_disk.need([], ["btrfs"])
real_disk.DISK_BYTES = 1024 * shapes.MIB
with folder_in_memory() as work:
    tempfile.tempdir = str(work)
    make_template(work / "template", "btrfs")
    with Disk(work / "template", "btrfs", work) as disk, Cluster() as cluster:
        check(cluster, disk)
