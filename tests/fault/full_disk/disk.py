"""A small file system on a loop device, and the other program that fills it."""
import contextlib
import ctypes
import errno
import os
import pathlib
import subprocess
import sys
import tempfile
import threading
import time

from shape import MIB
from support import real_disk
from support.checks import wait_until
from support.programs import run

# "quota" is a btrfs subvolume with a limit. Its file system has room.
FILE_SYSTEMS = {"ext4": "ext4", "xfs": "xfs", "btrfs": "btrfs", "quota": "btrfs"}
QUOTA_BYTES = 160 * MIB
FULL = (errno.ENOSPC, errno.EDQUOT)
BLOCK_BYTES = 4096
LOOK_SECONDS, BLIND_TRY_SECONDS = 0.001, 0.05

libc = ctypes.CDLL(None)


@contextlib.contextmanager
def folder_in_memory():
    """The images lie there, so that a sync is cheap."""
    with tempfile.TemporaryDirectory(prefix="full-disk.") as folder:
        if subprocess.run(["mount", "-t", "tmpfs", "none", folder]).returncode != 0:
            print("skipped: cannot mount file systems here")
            sys.exit(77)
        try:
            yield pathlib.Path(folder)
        finally:
            subprocess.run(["umount", "--lazy", folder])


def make_template(template, kind):
    """An empty file system. A sparse copy of it is much cheaper than mkfs."""
    image = template.with_suffix(".new")
    real_disk.make_image(image, FILE_SYSTEMS[kind])
    if kind == "ext4":
        run("tune2fs", "-m", "0", image)  # no blocks for root, who would not see them in statvfs
    if kind == "quota":
        with real_disk.mounted(image, "btrfs", template.with_suffix(".top")) as top:
            run("btrfs", "quota", "enable", top)
            run("btrfs", "subvolume", "create", top / "volume")
            run("btrfs", "qgroup", "limit", QUOTA_BYTES, top / "volume")
    run("cp", "--sparse=always", image, template)
    image.unlink()


class Disk(contextlib.ExitStack):
    """The log and the other program both have their files in `folder`."""

    def __init__(self, template, kind, work):
        super().__init__()
        self.kind, self.lock = kind, threading.Lock()
        self.taker, self.stopping = None, threading.Event()
        self.seen_bytes = self.tried_at = 0
        run("cp", "--sparse=always", template, work / "image")
        self.folder = self.enter_context(real_disk.mounted(work / "image", FILE_SYSTEMS[kind], work / "disk"))
        if kind == "quota":
            self.folder /= "volume"
            uuid = run("blkid", "--probe", "-s", "UUID", "-o", "value", work / "image").strip()
            self.quota_used = pathlib.Path(f"/sys/fs/btrfs/{uuid}/qgroups/0_256/referenced")
        self.other = self.enter_context(open(self.folder / "other", "wb", buffering=0)).fileno()
        self.callback(self.stop_taking)

    def free_bytes(self):
        if self.kind == "quota":
            return QUOTA_BYTES - int(self.quota_used.read_text())
        status = os.statvfs(self.folder)
        is_negative = not 0 <= status.f_bavail <= status.f_blocks  # on a full XFS, while it refuses an allocation
        return 0 if is_negative else status.f_bavail * status.f_frsize

    def settle(self):
        """File systems count freed blocks only after a commit."""
        libc.syncfs(self.other)

    def left_by_log_bytes(self):
        """What statvfs would show as free without the other program."""
        with self.lock:
            self.settle()
            return self.free_bytes() + os.fstat(self.other).st_blocks * 512

    def take(self, size):
        try:
            os.posix_fallocate(self.other, os.fstat(self.other).st_size, size)
        except OSError as error:
            if error.errno not in FULL:
                raise
            return False
        return True

    def take_all_but(self, size):
        with self.lock:
            self.settle()
            while (excess := self.free_bytes() - size) >= MIB and self.take(excess // 2 & -BLOCK_BYTES):
                self.settle()

    def take_all(self):
        """The sizes shrink to one block, because statvfs does not say exactly how much fits."""
        with self.lock:
            size = max(self.free_bytes() * 7 // 8, BLOCK_BYTES)
            while size >= BLOCK_BYTES:
                if self.take(size & -BLOCK_BYTES):
                    size = max(min(size, self.free_bytes() * 7 // 8), BLOCK_BYTES)
                elif size > BLOCK_BYTES:
                    size = max(size // 4, BLOCK_BYTES)
                else:
                    return

    def fill(self):
        self.take_all()
        self.settle()
        self.take_all()

    def write_rest(self):
        """At a quota, fallocate(2) leaves 48 KiB, which is enough for an overwrite. write(2) leaves too little."""
        with self.lock:
            try:
                while True:
                    os.pwrite(self.other, bytes(BLOCK_BYTES), os.fstat(self.other).st_size)
            except OSError as error:
                if error.errno not in FULL:
                    raise

    def take_rest(self):
        self.take_all()
        if self.kind == "quota":
            self.write_rest()

    def take_news(self):
        """Takes what has become free. A refused call is costly, but btrfs frees some blocks only for such a call."""
        if self.free_bytes() != self.seen_bytes or time.monotonic() > self.tried_at + BLIND_TRY_SECONDS:
            self.take_rest()
            self.seen_bytes, self.tried_at = self.free_bytes(), time.monotonic()

    def start_taking(self, delay_seconds, goes_on):
        """Fills the disk in the background. With `goes_on`, it then takes every block that becomes free."""
        def work():
            time.sleep(delay_seconds)
            self.fill()
            while goes_on and not self.stopping.wait(LOOK_SECONDS):
                self.take_news()
        self.taker = threading.Thread(target=work)
        self.taker.start()

    def stop_taking(self):
        self.stopping.set()
        if self.taker:
            self.taker.join()

    def remove_other(self):
        """The operator stops the other program, and removes its file at a quota. That needs no higher limit."""
        self.stop_taking()
        (self.folder / "other").unlink()
        folder = os.open(self.folder, os.O_RDONLY)
        os.dup2(folder, self.other, inheritable=False)  # closes the file, and leaves a descriptor for settle()
        os.close(folder)

        def has_space():
            self.settle()
            return self.free_bytes() > QUOTA_BYTES // 2
        wait_until(has_space, "btrfs has freed the other program's file")

    def give_back(self):
        """The operator stops the other program, and empties its file."""
        self.stop_taking()
        if self.kind == "quota":  # over its limit, btrfs refuses even that
            run("btrfs", "qgroup", "limit", "none", "0/256", self.folder.parent)
        os.ftruncate(self.other, 0)
        self.settle()
