#!/usr/bin/env python3
"""At a btrfs quota, a program that keeps writing uses the ballast up. The log must survive that.

It must refuse a consumer with EDQUOT, keep all entries, and go on without a restart once that program's file is gone.
It must then store by itself the acknowledgements that found no space.
The arguments are the build directory, and "library" or "mount".
"""
import contextlib
import errno
import json
import os
import pathlib
import sys
import tempfile

sys.dont_write_bytecode = True
import shape as shapes  # noqa: E402

BUILD, THROUGH = pathlib.Path(sys.argv[1]).resolve(), sys.argv[2]
os.environ |= {name: str(BUILD / path) for name, path in shapes.PROGRAMS.items()}

# These read the environment.
from disk import Disk, folder_in_memory, make_template  # noqa: E402
from model import Group  # noqa: E402
from support import real_disk  # noqa: E402
from support.checks import Finding, expect, wait_until  # noqa: E402
from support.nodes import Cluster  # noqa: E402
from support.programs import WALRUS, run  # noqa: E402
from user import User  # noqa: E402

JOBS = 20
ENTRIES = 5000  # far more than the ballast lasts for


def ballast_bytes(user):
    return sum(file.stat().st_size for file in user.data.glob(".ballast*"))


def stored_jobs(user, queue):
    """The unfinished jobs that a kill would leave. A copy that meets a write may be invalid, and then has none."""
    with tempfile.TemporaryDirectory() as copy:
        run("cp", "-r", "--sparse=always", f"{user.data}/.", copy, accepted=(0, 1))
        lines = run(WALRUS, "-D", copy, "job", "ls", "--json", "-g", queue.group.name, queue.topic.name,
                    accepted=range(128))
    return {json.loads(line)["sequence"] for line in lines.splitlines()}


def consume_until_refused(user, queue):
    with contextlib.suppress(OSError):
        while queue.has_ready():
            job = queue.delivered(user.change("consume", queue.group.name, queue.topic.name, may_fail=[errno.EDQUOT]))
            queue.finish([job])
        raise Finding("the ballast is not used up")


def check(cluster, disk):
    wishes = {"through": THROUGH, "free_mib_min": 0, "sync": "each", "io": "posix", "undo": "0", "compress": "off"}
    user = User(cluster, shapes.choose(1, "quota", wishes), disk.folder / "log")
    user.start()
    reading = user.create_topic("lines", "all").queue(user.create_group(Group("readers", works=False)))
    working = user.create_topic("jobs", "all").queue(user.create_group(Group("workers", works=True)))
    for _ in range(ENTRIES // 1000):
        user.append(reading.topic, [20] * 1000)
    user.append(working.topic, [20] * JOBS)
    jobs = [user.take(working) for _ in range(JOBS)]
    whole_bytes = ballast_bytes(user)

    disk.start_taking(0, goes_on=True)
    disk.fill()
    user.before_call = disk.take_rest  # before each call, however fast the log is
    consume_until_refused(user, reading)
    for job in jobs[1::2]:  # out of order, so they stay in memory
        user.acknowledge(working, job)
    for topic in user.topics.values():
        topic.compare(*user.call("read", topic.name))

    user.before_call = lambda: None
    disk.remove_other()
    wait_until(lambda: stored_jobs(user, working) == set(jobs[::2]), "the idle log has stored its acknowledgements")
    user.consume(reading)
    user.trim(reading.topic, 1)
    expect(user.append(user.create_topic("new", "all"), [100]), "appends do not resume")
    expect(ballast_bytes(user) >= whole_bytes, "the ballast is not refilled")
    user.kill_in(0)
    user.await_kill()
    user.start()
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
