#!/usr/bin/env python3
"""A closed log is copied on XFS, the copy is mounted, and the disk fills up. Its workers and trims must still work.

One copy shares its blocks with the original. The other has holes where the log had written zeros as a reserve.
"""
import argparse
import contextlib
import itertools
import os
import pathlib
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "support"))
import real_disk  # noqa: E402
from real_disk import Daemon, append, expect, run  # noqa: E402

COPIES = {"shared": ["--reflink=always"], "sparse": ["--reflink=never", "--sparse=always"]}


def fill(disk):
    with open(disk / "filler", "ab", buffering=0) as file:
        for size in (64 << 20, 1 << 20, 4096, 4096, 4096):
            with contextlib.suppress(OSError):
                while True:
                    os.posix_fallocate(file.fileno(), os.fstat(file.fileno()).st_size, size)
            run("sync", "-f", disk)


def work(mnt, *answers):
    """Takes a job for each answer, and returns the jobs."""
    jobs = []
    with open(mnt / ".work/jobs", "r+b", buffering=0) as file:
        for answer in answers:
            jobs.append(int(file.read(100)))
            file.write(answer)
    return jobs


def trial(disk, mnt, way, copy, has_queue_file):
    options = real_disk.WAYS[way]
    with Daemon(disk / "original", mnt, options) as daemon:
        append(mnt / "noise", b"noise\n" * 1000)
        append(mnt / "jobs", b"1\n2\n3\n4\n5\n")
        work(mnt, b"nack 1h\n" if has_queue_file else b"ack\n")
        expect(daemon.stop() == 0, "the daemon failed at its end")
    expect((disk / "original/queue.state").exists() == has_queue_file, "the log is not the one to be tested")
    run("cp", "-a", *COPIES[copy], disk / "original", disk / "data")
    with Daemon(disk / "data", mnt, options) as daemon:
        for file in daemon.data.iterdir():
            if file.name in ("catalog", "cursors", "queue.state", ".ballast"):
                expect(file.stat().st_blocks * 512 >= file.stat().st_size, f"{file.name} has holes")
        fill(disk)
        expect(work(mnt, b"nack 1h\n", b"ack\n") == [2, 3], "the worker got other jobs")
        run(os.environ["WALRUS"], "trim", mnt / "noise", "end")
        expect(daemon.stop() == 0, "the daemon failed at its end")
    (disk / "filler").unlink()
    with Daemon(disk / "data", mnt, options) as daemon:
        expect(work(mnt, b"ack\n") == [4], "the answers on the full disk were not stored")
        expect((mnt / "noise").read_bytes() == b"", "the trim was not stored")
        expect(daemon.stop() == 0, "the daemon failed at its end")
    real_disk.expect_clean(disk / "data")


def campaign(arguments):
    real_disk.need([], ["xfs"])
    for way, copy, has_queue_file in itertools.product(arguments.way, COPIES, (False, True)):
        print(f"--way {way}: a {copy} copy {'with' if has_queue_file else 'without'} queue.state")
        with tempfile.TemporaryDirectory(prefix="copied.") as name:
            folder = pathlib.Path(name)
            real_disk.make_image(folder / "image", "xfs")
            with real_disk.mounted(folder / "image", "xfs", folder / "disk") as disk:
                trial(disk, folder / "mnt", way, copy, has_queue_file)


parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
real_disk.main(parser, campaign)
