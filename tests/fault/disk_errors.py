#!/usr/bin/env python3
"""A real file system whose disk answers EIO for a while (nbdkit's error filter), and what the kernel makes of that.

reads     what cannot be read is an error: never the end of a topic, never damage, never a SIGBUS; no cursor passes it
recovery  an open after a kill that cannot read takes nothing from the next one
writes    a write that the disk did not take is not acknowledged, nor is any after it; and what the next open shows, while the page
          cache still has what the disk has not, is on the disk
"""
import argparse
import contextlib
import errno
import itertools
import os
import pathlib
import sys
import tempfile
from random import Random

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "support"))
import real_disk
from real_disk import Daemon, append, expect, lines, read_until_error


class Rig:
    def __init__(self, work, kind, way, random, preload):
        self.work, self.kind, self.way, self.random, self.preload = work, kind, way, random, preload
        self.disk, self.data, self.mnt = work / "disk", work / "fs/log", work / "mnt"
        self.topic = self.mnt / "t"

    def served(self):
        real_disk.make_image(self.work / "image", self.kind)
        switches = [word for request in ("pread", "pwrite")
                    for word in (f"error-{request}-rate=1", f"error-{request}-file={self.work / request}")]
        return real_disk.served(self.disk, ["nbdfuse", self.disk, "--command", "nbdkit", "-s", "--exit-with-parent", "--filter=error",
                                            "file", self.work / "image", "error=EIO", *switches])

    def mounted(self):
        real_disk.forget_cached(self.disk)
        return real_disk.mounted(self.disk, self.kind, self.data.parent)

    def daemon(self, policy="none", more=""):
        return Daemon(self.data, self.mnt, f"retention=all,sync={policy},{real_disk.WAYS[self.way]}{more}", self.preload)

    @contextlib.contextmanager
    def failing(self, request):
        (self.work / request).touch()
        try:
            yield
        finally:
            (self.work / request).unlink()

    def fill(self):
        parts = [lines(self.random, self.random.randint(1, 200)) for _ in range(self.random.randint(15, 30))]
        for part in parts:
            append(self.topic, part, sync=True)
        return b"".join(parts)

    def forget_entries(self):
        """But for the beginning of each segment file, so that the error comes in the midst of the work."""
        for path in self.data.glob("segment-*"):
            real_disk.forget_cached(path)
            with open(path, "rb", buffering=0) as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_RANDOM)
                file.read(self.random.randint(4096, 300000))
        real_disk.forget_cached(self.disk)

    def keep_readable(self, *names):
        """Recovery has the file system forget these files, but the page cache of the disk's own file then answers for them."""
        for name in names:
            with open(self.data / name, "rb") as file:
                os.fsync(file.fileno())
                real_disk.forget_cached(file.name)
                file.read()


def reads(rig):
    # The packer would read the entries back into the page cache, and then no read would fail.
    with rig.mounted(), rig.daemon(more=",compress=off") as daemon:
        content = rig.fill()
        daemon.stop()  # pages that it has mapped cannot be forgotten
        daemon.start()
        with open(rig.mnt / ".drain/t", "rb", buffering=0) as file:
            consumed = file.read(1 << 16)
        rig.forget_entries()
        with rig.failing("pread"):
            replayed, error = read_until_error(rig.topic)
            expect(error == errno.EIO and content.startswith(replayed), f"a replay ends after {len(replayed)} bytes with errno {error}")
            more, error = read_until_error(rig.mnt / ".drain/t")
            expect(error == errno.EIO, f"consuming ends with errno {error}")
        expect(read_until_error(rig.topic) == (content, None), "the disk reads again, and the topic is not whole")
        with open(os.open(rig.topic, os.O_RDONLY | os.O_NONBLOCK), "rb") as file:
            expect(consumed + more + file.read() == content, "the consumer did not get each entry once")
        expect(daemon.stop() == 0, "the daemon failed at its end")
        real_disk.expect_clean(rig.data)


def recovery(rig):
    with rig.mounted():
        with rig.daemon():
            content = rig.fill()
        rig.forget_entries()
        rig.keep_readable("catalog", "cursors")
        with rig.failing("pread"), contextlib.suppress(real_disk.Refused), rig.daemon():
            expect(rig.topic.exists() and rig.topic.stat().st_size == len(content), "an open that could not read shows less than there is")
        with rig.daemon():
            expect(read_until_error(rig.topic) == (content, None), "an open that could not read has taken entries")
        real_disk.expect_clean(rig.data)


def is_acknowledged(topic, data):
    try:
        append(topic, data, sync=True)
    except OSError as error:
        expect(error.errno in (errno.EIO, errno.EROFS), f"an append fails with {error}")
        return False
    return True


def writes(rig):
    with rig.mounted():
        with rig.daemon(rig.random.choice(("each", "every:20ms", "none"))):
            content = rig.fill()
            unsure = lines(rig.random, rig.random.choice((1, 3, 50)))
            with rig.failing("pwrite"):
                expect(not is_acknowledged(rig.topic, unsure), "acknowledged as durable while the disk takes nothing")
            expect(not is_acknowledged(rig.topic, b"later\n"), "acknowledged behind a sync that failed")
        allowed = [content, content + unsure]
        # A file system whose own writes were hit takes nothing more until it is mounted again.
        with contextlib.suppress(real_disk.Refused), rig.daemon():
            shown, error = read_until_error(rig.topic)
            expect(shown in allowed and error is None, f"the next open shows {len(shown)} bytes of {len(content)}, then errno {error}")
            allowed = [shown + b"goes on\n"] + ([] if is_acknowledged(rig.topic, b"goes on\n") else [shown])
            print("  opened before the file system was mounted again")
    with rig.mounted():
        real_disk.expect_clean(rig.data)
        with rig.daemon():
            shown, error = read_until_error(rig.topic)
            expect(shown in allowed and error is None, f"the disk has {len(shown)} bytes, not {list(map(len, allowed))}; errno {error}")
            expect(is_acknowledged(rig.topic, b"mended\n"), "the disk is well again, and appends fail")


TRIALS = {trial.__name__: trial for trial in (reads, recovery, writes)}


def campaign(arguments):
    real_disk.need(["nbdkit", "nbdfuse"], arguments.fs)
    for seed, kind, way, trial in itertools.product(arguments.seeds, arguments.fs, arguments.way, arguments.trial):
        case = f"--seed {seed} --fs {kind} --way {way} --trial {trial}"
        print(case)
        with tempfile.TemporaryDirectory(prefix="disk_errors.") as folder:
            rig = Rig(pathlib.Path(folder), kind, way, Random(case), arguments.preload)
            with rig.served():
                TRIALS[trial](rig)


parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
parser.add_argument("--fs", nargs="+", choices=real_disk.MKFS, default=list(real_disk.MKFS))
parser.add_argument("--trial", nargs="+", choices=TRIALS, default=list(TRIALS))
real_disk.main(parser, campaign)
