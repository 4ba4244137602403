#!/usr/bin/env python3
"""At a btrfs quota, the log is killed while it draws on its ballast, and another program takes what that has released.

The log must still delete its topics. The arguments are the build directory, the library of killed_draw.c, and what
draws: "catalog", "socket", or "copy" for the catalog of a log that comes from another file system.
"""
import contextlib
import os
import pathlib
import signal
import sys
import tempfile
from unittest import mock

sys.dont_write_bytecode = True
import shape as shapes  # noqa: E402

BUILD, PRELOAD, DRAWER = pathlib.Path(sys.argv[1]).resolve(), os.path.abspath(sys.argv[2]), sys.argv[3]
os.environ |= {name: str(BUILD / path) for name, path in shapes.PROGRAMS.items()}

# These read the environment.
from disk import Disk, folder_in_memory, make_template  # noqa: E402
from support import real_disk  # noqa: E402
from support.checks import expect, wait_until  # noqa: E402
from support.nodes import Cluster  # noqa: E402
from support.programs import WALRUS, run  # noqa: E402
from user import User  # noqa: E402


def leave_no_room(disk):
    """A program that fills the quota leaves up to 48 KiB, which the records of btrfs use up only at times."""
    disk.settle()
    run("btrfs", "qgroup", "limit", disk.quota_used.read_text().strip(), "0/256", disk.folder.parent)


def ballast_kib(user):
    return sum(file.stat().st_size for file in user.data.glob(".ballast*")) >> 10


def draw_for_catalog(user, disk):
    with mock.patch.dict(os.environ, LD_PRELOAD=PRELOAD):
        user.start()
    leave_no_room(disk)
    with contextlib.suppress(BrokenPipeError):
        user.front.delete_topic(user.topics.popitem()[0], 0)


def draw_in_copy(user, disk):
    content = b"x" * (ballast_kib(user) << 10)
    for file in user.data.glob(".ballast*"):
        file.unlink()
    (user.data / ".ballast").write_bytes(content)
    disk.settle()
    draw_for_catalog(user, disk)


def draw_for_socket(user, disk):
    with mock.patch.dict(os.environ, LD_PRELOAD=PRELOAD):
        user.front.spawn(user.data, user.front.options(user.delay_ms))
    wait_until(user.front.daemon.is_frozen, "the daemon is about to bind its socket")
    leave_no_room(disk)
    user.front.daemon.process.send_signal(signal.SIGCONT)


def check(cluster, disk):
    through, draw = {"catalog": ("library", draw_for_catalog), "socket": ("mount", draw_for_socket),
                     "copy": ("library", draw_in_copy)}[DRAWER]
    wishes = {"through": through, "free_mib_min": 0, "sync": "each", "io": "posix", "undo": "0"}
    user = User(cluster, shapes.choose(1, "quota", wishes), disk.folder / "log")
    user.start()
    for number in range(10):
        user.append(user.create_topic(f"topic-{number}", "all"), [100])
    user.stop()
    whole_kib = ballast_kib(user)

    draw(user, disk)
    wait_until(lambda: not user.front.daemon.is_running(), "the draw removes a file")
    expect(user.front.daemon.process.returncode == -signal.SIGKILL, "the process has ended without the kill")
    user.front.clean_up()
    print(f"the kill has left {ballast_kib(user)} of {whole_kib} KiB of ballast")
    disk.fill()
    leave_no_room(disk)

    user.start()
    for topic in list(user.topics.values()):
        user.delete_topic(topic)
    user.stop()
    run(WALRUS, "-D", user.data, "check")


def main():
    real_disk.need([], ["btrfs"])
    with folder_in_memory() as work:
        tempfile.tempdir = str(work)
        make_template(work / "template", "quota")
        with Disk(work / "template", "quota", work) as disk, Cluster() as cluster:
            check(cluster, disk)


main()
