"""What the rigs on real file systems share: a disk that a program serves as a file, a file system on it, the daemon on that.

They need root. WALRUSFS and WALRUS name the programs. Each context manager leaves no mount and no process behind.
"""
import contextlib
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import threading
import time

DISK_BYTES = 320 << 20  # mkfs.xfs takes no less than 300 MB; images are sparse
PATIENCE_SECONDS = int(os.environ.get("WALRUS_TEST_PATIENCE", 90))
LIFE_SECONDS = 180  # of a daemon, whose work takes one or two
MKFS = {"ext4": ["mkfs.ext4", "-q", "-F", "-b", "4096", "-E", "nodiscard"], "xfs": ["mkfs.xfs", "-q", "-f", "-K"],
        "btrfs": ["mkfs.btrfs", "-q", "-f", "-K"]}
MOUNT_OPTIONS = {"ext4": "errors=remount-ro,noinit_itable", "xfs": "nouuid", "btrfs": "nodiscard"}
WAYS = {"io_uring": "backend=fd", "posix": "no_uring", "mmap": "backend=mmap"}


class Finding(Exception):
    """walrus broke a promise. Any other exception is the rig's own trouble, and passes no control."""


class Refused(Finding):
    """The daemon did not start."""


def expect(holds, otherwise):
    if not holds:
        raise Finding(otherwise)


def need(programs, file_systems):
    """Ends the process with 77 where the machine lacks something."""
    missing = [program for program in programs + [MKFS[kind][0] for kind in file_systems] if not shutil.which(program)]
    missing += [device for device in ("/dev/fuse", "/dev/loop-control") if not os.access(device, os.W_OK)]
    for kind in file_systems:
        if shutil.which("modprobe"):
            subprocess.run(["modprobe", "-q", kind], stderr=subprocess.DEVNULL)
        if kind not in pathlib.Path("/proc/filesystems").read_text().split():
            missing.append(f"{kind} in the kernel")
    if missing or os.geteuid() != 0:
        print(f"skipped: needs {', '.join(missing) or 'root'}")
        sys.exit(77)


def run(*command):
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_SECONDS)
    if done.returncode != 0:
        raise RuntimeError(f"{' '.join(map(str, command))}: {done.stderr.strip()}")
    return done.stdout


def wait_until(condition, what):
    end = time.monotonic() + PATIENCE_SECONDS
    while not condition():
        if time.monotonic() > end:
            raise TimeoutError(what)
        time.sleep(0.002)


def make_image(image, kind):
    with open(image, "wb") as file:
        file.truncate(DISK_BYTES)
    run(*MKFS[kind], image)


def unmount(place):
    """A killed process lets go of its files a little later, if io_uring used them; so does a loop device."""
    wait_until(lambda: subprocess.run(["umount", place], stderr=subprocess.DEVNULL).returncode == 0, f"{place} stays busy")


def forget_cached(path):
    """The next read of what is clean in the file goes to its disk."""
    with open(path, "rb") as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


@contextlib.contextmanager
def served(file, command):
    """Runs a program that mounts a disk over `file`."""
    file.touch()
    server = subprocess.Popen(command, stdin=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        wait_until(lambda: server.poll() is not None or file.stat().st_size > 0, f"{command[0]} serves no disk")
        if server.poll() is not None:
            raise RuntimeError(f"{' '.join(map(str, command))}: ended with {server.returncode}")
        yield
    finally:
        if server.poll() is None:
            unmount(file)
            server.terminate()
        server.wait()


@contextlib.contextmanager
def mounted(image, kind, place):
    place.mkdir(exist_ok=True)
    run("mount", "-t", kind, "-o", f"loop,noatime,{MOUNT_OPTIONS[kind]}", image, place)
    try:
        yield place
    finally:
        unmount(place)
        place.rmdir()  # also unmounts the copies in other processes' mount namespaces


class Daemon:
    """walrusfs on `data` while the `with` lasts, then killed unless it was stopped. `preload`: a library that breaks it."""

    def __init__(self, data, mnt, options, preload=None):
        self.data, self.mnt, self.options, self.preload = data, mnt, options, preload
        self.process = self.watchdog = None

    def start(self):
        self.mnt.mkdir(exist_ok=True)
        said = self.mnt.with_suffix(".stderr")
        environment = os.environ | ({"LD_PRELOAD": os.path.abspath(self.preload)} if self.preload else {})
        with open(said, "w") as stderr:
            self.process = subprocess.Popen([os.environ["WALRUSFS"], self.data, self.mnt, "-f", "-o",
                                             f"config=none,revive=no,{self.options}"],
                                            stderr=stderr, env=environment)
        wait_until(lambda: self.process.poll() is not None or "walrusfs: serving" in said.read_text(), "no mount comes")
        if self.process.poll() is not None:
            expect(self.process.returncode > 0, f"the daemon ended with {self.process.returncode} at its start")
            raise Refused(f"the log does not open: {said.read_text().strip()}")

    def stop(self):
        """Its exit code."""
        unmount(self.mnt)
        return self.process.wait(PATIENCE_SECONDS)

    def kill(self):
        self.process.kill()
        self.process.wait()
        subprocess.run(["umount", "--lazy", self.mnt], stderr=subprocess.DEVNULL)

    def __enter__(self):
        self.start()
        # No signal frees a client whose request the daemon has taken, but the daemon's end does.
        self.watchdog = threading.Timer(LIFE_SECONDS, lambda: self.process.kill())
        self.watchdog.start()
        return self

    def __exit__(self, *_):
        self.kill()
        hung = self.watchdog.finished.is_set()
        self.watchdog.cancel()
        expect(not hung, "the daemon hangs")


def append(path, data, sync=False):
    """One write(2), which is one batch."""
    with open(path, "ab", buffering=0) as file:
        expect(file.write(data) == len(data), f"a short write to {path.name}")
        if sync:
            os.fsync(file.fileno())


def read_until_error(path):
    """What came, and the errno that ended it or None."""
    parts = []
    try:
        with open(path, "rb", buffering=0) as file:
            while part := file.read(1 << 16):
                parts.append(part)
    except OSError as error:
        return b"".join(parts), error.errno
    return b"".join(parts), None


def lines(random, count):
    """So many lines of uneven length, of which no two are alike."""
    return b"".join(random.randbytes(random.randint(8, random.choice((40, 400, 3000)))).hex().encode() + b"\n" for _ in range(count))


def expect_clean(data):
    done = subprocess.run([os.environ["WALRUS"], "-D", data, "check"], capture_output=True, text=True, timeout=PATIENCE_SECONDS)
    expect(done.returncode == 0, f"walrus check ends with {done.returncode}: {done.stdout}{done.stderr}")


def main(parser, campaign):
    """Adds the options that all rigs have, runs campaign(arguments), and ends the process with the verdict."""
    parser.add_argument("--seed", type=int, default=int(os.environ.get("WALRUS_TEST_SEED") or time.time()))
    parser.add_argument("--rounds", type=int, default=1, help="each with the next seed")
    parser.add_argument("--way", nargs="+", choices=WAYS, default=list(WAYS))
    parser.add_argument("--break", dest="preload", metavar="LIBRARY", help="the control: with this in the daemon there must be a finding")
    arguments = parser.parse_args()
    arguments.seeds = range(arguments.seed, arguments.seed + arguments.rounds)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # by way of the context managers
    sys.stdout.reconfigure(line_buffering=True)
    print(f"--seed {arguments.seed}")
    try:
        campaign(arguments)
    except Finding as finding:
        print(f"FINDING: {finding}", *getattr(finding, "__notes__", []), sep="\n")
        sys.exit(0 if arguments.preload else 1)
    print("no finding")
    sys.exit("but the daemon was broken" if arguments.preload else 0)
