#!/usr/bin/python3
"""Runs a command as root on one of Debian's kernels, under qemu. Prints its output and exits with its exit code.

The guest sees this machine's files and starts in the current directory. Its changes to them are discarded, except below
a --share directory. TMPDIR is /scratch, on an empty ext4 disk. The guest has /dev/fuse and a loopback interface, and no
other network. It inherits PATH and the WALRUS* variables. Standard input is empty, and standard error joins standard
output.

The exit code is 124 after the timeout, and 125 if the guest could not run the command. A guest that stops before
the command begins is booted again, up to twice. The first use of a kernel downloads it, which needs root.
"""
import argparse
import lzma
import os
import pathlib
import re
import select
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time

sys.dont_write_bytecode = True
from debian import KERNELS, Cache, Failure, add_cache_options, require, run  # noqa: E402

PROGRAMS = ("qemu-system-x86_64", "busybox", "cpio", "depmod", "modprobe", "mkfs.ext4")
# The guest loads any other module when it needs it.
BOOT_MODULES = ("virtio_pci", "virtio_blk", "virtio_console", "9pnet_virtio", "9p", "crc32c_generic", "ext4", "overlay",
                "fuse", "loop")
DISK_BYTES = 16 << 30
TIMED_OUT, BROKEN = 124, 125
BOOTS_MAX = 3


class Timeout(Failure):
    pass


class FailedBoot(Failure):
    pass


def copy_boot_modules(kernel, release, target):
    """The names sort in the order in which the modules must be loaded."""
    listing = subprocess.run(["modprobe", "--dirname", kernel, "--set-version", release, "--config", "/dev/null",
                              "--show-depends", "--all", *BOOT_MODULES], capture_output=True, text=True).stdout
    target.mkdir()
    for number, path in enumerate(dict.fromkeys(re.findall(r"^insmod (\S+)", listing, re.M))):
        content = pathlib.Path(path).read_bytes()
        name = f"{number:02}-{os.path.basename(path).removesuffix('.xz')}"
        (target / name).write_bytes(lzma.decompress(content) if path.endswith(".xz") else content)


def write_initramfs(path, kernel, release, job):
    root = path.with_suffix(".root")
    busybox = shutil.which("busybox")
    libraries = re.findall(r"(/\S+) \(0x", subprocess.run(["ldd", busybox], capture_output=True, text=True).stdout)
    files = {"bin/busybox": busybox, "init": pathlib.Path(__file__).with_name("init")}
    for name, source in (files | {library.lstrip("/"): library for library in libraries}).items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(source, root / name)
    copy_boot_modules(kernel, release, root / "modules")
    (root / "job").write_text(job)
    run("sh", "-ec", 'find . | cpio --quiet --create --format=newc >"$0"', path, cwd=root)


def job_script(options, end_mark):
    """The guest's first process. It sends an empty line, the command's output, the mark and the exit code.

    The port can be open only once at a time, so the command writes to a pipe, which it can open again as
    /dev/stdout. The mark is needed because a process that the command leaves behind keeps that pipe open.
    """
    mounts = [f"mount --mkdir -t 9p -o trans=virtio,version=9p2000.L share{number} {shlex.quote(str(path))}"
              for number, path in enumerate(options.share)]
    words = ["env", "-i", f"--chdir={'/' if options.root else os.getcwd()}",
             *(f"{key}={value}" for key, value in guest_environment(options).items()), *options.command]
    return "\n".join(["set -e", "export PATH=/usr/sbin:/usr/bin:/sbin:/bin", *mounts, "echo >/dev/vport*p1",
                      "exec </dev/null > >(exec cat >/dev/vport*p1) 2>&1", "set +e", "chmod 666 /dev/fd/1",
                      shlex.join(words), f'echo "{end_mark}$?"', "sleep infinity", ""])


def accelerator():
    """Some virtual machines have a /dev/kvm that cannot run a stock kernel. Their processors lack these flags."""
    usable = os.access("/dev/kvm", os.W_OK) and re.search(r"\b(vmx|svm)\b", pathlib.Path("/proc/cpuinfo").read_text())
    return "kvm" if usable else "tcg"


def qemu_command(options, kernel, release, work):
    def export(tag, path, extra=""):
        return ["-virtfs", f"local,mount_tag={tag},security_model=none,multidevs=remap,"
                           f"path={str(path).replace(',', ',,')}{extra}"]

    # Under emulation, the default processor is faster than one with vector instructions.
    cpu = options.cpu or ("host" if accelerator() == "kvm" else "Westmere")
    return ["qemu-system-x86_64", "-accel", accelerator(), "-cpu", cpu, "-smp", str(options.cpus),
            "-m", f"{options.memory}M", "-nodefaults", "-display", "none", "-nic", "none", "-no-reboot",
            "-kernel", kernel / f"boot/vmlinuz-{release}", "-initrd", work / "initramfs",
            "-append", f"console=ttyS0 quiet panic=-1 mitigations=off cryptomgr.notests {options.append}",
            "-serial", f"file:{work}/console", "-drive", f"file={work}/disk,format=raw,if=virtio,cache=unsafe",
            "-chardev", "stdio,id=output,signal=off", "-device", "virtio-serial-pci",
            "-device", "virtserialport,chardev=output",
            *export("host", options.root or "/", ",readonly=on"),
            *export("modules", kernel / "lib/modules", ",readonly=on"),
            *(word for number, path in enumerate(options.share) for word in export(f"share{number}", path))]


def relay(qemu, end_mark, timeout):
    """Copies the guest's output, line by line, until the mark. Returns the command's exit code."""
    until, pending = time.monotonic() + timeout, b""
    if select.select([qemu.stdout], [], [], timeout)[0] and not qemu.stdout.read(1):
        raise FailedBoot("the guest stopped before the command began")
    try:
        while select.select([qemu.stdout], [], [], max(0, until - time.monotonic()))[0] and time.monotonic() < until:
            if not (piece := qemu.stdout.read(65536)):
                raise Failure("the guest stopped before the command ended")
            lines, newline, pending = (pending + piece).rpartition(b"\n")
            output, mark, rest = (lines + newline).partition(end_mark.encode())
            sys.stdout.buffer.write(output)
            sys.stdout.buffer.flush()
            if mark:
                pending = b""
                return int(rest.split()[0])
        raise Timeout(f"the command did not end within {timeout} s; --timeout sets that limit")
    finally:
        sys.stdout.buffer.write(pending)
        sys.stdout.buffer.flush()


def guest_environment(options):
    path = [*(str(directory.resolve()) for directory in options.path), os.environ["PATH"]]
    return ({key: value for key, value in os.environ.items() if key.startswith("WALRUS")}
            | {"PATH": ":".join(path), "HOME": "/root", "TMPDIR": "/scratch", "LC_ALL": "C.UTF-8"})


def run_guest(options):
    require(PROGRAMS)
    cache = Cache(options.cache, options.mirror)
    kernel = cache.kernel(options.kernel)
    release = next(kernel.glob("lib/modules/*")).name
    end_mark = f"exit-{os.urandom(8).hex()}:"
    with tempfile.TemporaryDirectory(dir=cache.directory, prefix="guest-") as folder:
        work = pathlib.Path(folder)
        write_initramfs(work / "initramfs", kernel, release, job_script(options, end_mark))
        with open(work / "disk", "wb") as disk:
            disk.truncate(DISK_BYTES)
        run("mkfs.ext4", "-q", "-E", "lazy_journal_init=1", work / "disk")
        (work / "console").touch()
        with subprocess.Popen(qemu_command(options, kernel, release, work), stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, bufsize=0) as qemu:
            try:
                return relay(qemu, end_mark, options.timeout)
            except Failure:
                print((work / "console").read_text(errors="replace")[-4000:], end="", file=sys.stderr)
                raise
            finally:
                qemu.kill()


def run_with_new_boots(options):
    """Under emulation, a kernel occasionally panics while it patches its own code at boot."""
    for _ in range(BOOTS_MAX - 1):
        try:
            return run_guest(options)
        except FailedBoot as failure:
            print(f"guest.py: {failure}; booting again", file=sys.stderr)
    return run_guest(options)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--path", type=pathlib.Path, action="append", default=[], metavar="DIRECTORY",
                        help="put DIRECTORY at the front of PATH; may be repeated")
    parser.add_argument("--share", type=lambda name: pathlib.Path(name).resolve(), action="append", default=[],
                        metavar="DIRECTORY", help="let the guest write to this machine's DIRECTORY; may be repeated")
    parser.add_argument("--root", type=pathlib.Path, metavar="TREE",
                        help="show the guest a Debian tree instead of this machine's files, and start at its top")
    parser.add_argument("--timeout", type=int, default=600, metavar="SECONDS", help="default: %(default)s")
    parser.add_argument("--cpus", type=int, default=2, metavar="COUNT", help="default: %(default)s")
    parser.add_argument("--cpu", metavar="MODEL", help="qemu's processor model; qemu64 lacks SSE 4.2 and PCLMUL")
    parser.add_argument("--memory", type=int, default=2048, metavar="MIB", help="default: %(default)s")
    parser.add_argument("--append", default="", metavar="WORDS", help="more words for the kernel's command line")
    add_cache_options(parser)
    parser.add_argument("kernel", choices=KERNELS, help="the kernel of Debian 12 or 13")
    parser.add_argument("command", nargs=argparse.REMAINDER, help="the command and its arguments")
    options = parser.parse_args()
    if not options.command:
        parser.error("the command is missing")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    try:
        return run_with_new_boots(options)
    except Failure as failure:
        print(f"guest.py: {failure}", file=sys.stderr)
        return TIMED_OUT if isinstance(failure, Timeout) else BROKEN


if __name__ == "__main__":
    sys.exit(main())
