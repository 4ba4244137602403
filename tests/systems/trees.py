"""Builds the sources in a Debian tree, with the tree's own compiler and libraries, and gives it four kinds of cat."""
import json
import os
import pathlib
import shutil

from debian import TOP, Failure, run
from machines import ENVIRONMENT

SOURCES = "/usr/src/walrus"
BUILD = f"{SOURCES}/build"
# tests/systems/meson.build has a test for each.
CATS = ("gnu-9.1", "gnu-9.11", "busybox", "uutils")


def conda_cat(cache):
    """GNU cat 9.11 splices, and no suite of Debian has it."""
    def create(prefix):
        if not shutil.which("micromamba"):
            raise Failure("cannot find micromamba, which gets GNU coreutils 9.11 from conda-forge")
        run("micromamba", "create", "--yes", "--prefix", prefix, "--override-channels", "--channel", "conda-forge",
            "coreutils==9.11")

    return cache.kept("coreutils-9.11", create) / "bin/cat"


class Tree:
    def __init__(self, cache, root):
        self.cache, self.root = cache, root

    def outside(self, path):
        return self.root / path.lstrip("/")

    def command(self, script, shares=(), network=False):
        """The command that runs a shell script in the tree, with this machine's devices and kernel.

        `shares` are files or directories of this machine that appear in the tree under their usual paths.
        """
        return ["unshare", "--mount", "--pid", "--fork", "--kill-child", *([] if network else ["--net"]),
                pathlib.Path(__file__).with_name("enter"), self.root, *shares, script]

    def sh(self, script, network=False):
        return run(*self.command(script, network=network), env=ENVIRONMENT)

    def copy_sources(self):
        """Writes only the files that differ, so that ninja rebuilds no more than it must."""
        target = self.outside(SOURCES)
        listed = run("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", cwd=TOP).split("\0")
        names = {name for name in listed if (TOP / name).is_file()}
        for folder, folders, files in os.walk(target):
            folders[:] = [name for name in folders if pathlib.Path(folder, name) != self.outside(BUILD)]
            for name in files:
                if os.path.relpath(os.path.join(folder, name), target) not in names:
                    os.unlink(os.path.join(folder, name))
        for name in names:
            if not (target / name).exists() or (target / name).read_bytes() != (TOP / name).read_bytes():
                (target / name).parent.mkdir(parents=True, exist_ok=True)
                shutil.copyfile(TOP / name, target / name)
            shutil.copymode(TOP / name, target / name)

    def install_cats(self):
        """busybox and uutils are the tree's own, so the three trees have three versions of each."""
        folder = self.outside("/opt/cats")
        shutil.rmtree(folder, ignore_errors=True)
        for name in CATS:
            (folder / name).mkdir(parents=True)
        shutil.copy(self.cache.tree("bookworm") / "bin/cat", folder / "gnu-9.1")
        shutil.copy(conda_cat(self.cache), folder / "gnu-9.11")
        (folder / "busybox/cat").symlink_to("/bin/busybox")
        (folder / "uutils/cat").symlink_to("/usr/lib/cargo/bin/coreutils/cat")
        # A shell would pass over a broken link, and run the next cat in PATH.
        self.sh("; ".join(f"/opt/cats/{name}/cat /dev/null" for name in CATS))

    def configure(self):
        """Returns meson's descriptions of the tests."""
        self.outside("/etc/hosts").write_text("127.0.0.1 localhost\n::1 localhost\n")
        self.copy_sources()
        self.sh(f"{SOURCES}/tools/install-packages all-tests", network=True)
        if not self.outside("/usr/local/bin/cc").exists():
            run(TOP / "tools/install-compiler", self.root)
        self.install_cats()
        if not self.outside(f"{BUILD}/build.ninja").exists():
            self.sh(f"meson setup {BUILD} {SOURCES} --auto-features=enabled -Dwerror=true")
        self.sh(f"ninja -C {BUILD} build.ninja")
        return self.introspect("tests")

    def introspect(self, subject):
        return json.loads(self.outside(f"{BUILD}/meson-info/intro-{subject}.json").read_text())

    def build(self, tests):
        """Builds what is installed, and what the tests need."""
        needed = {target for test in tests for target in test["depends"]}
        files = [os.path.relpath(file, BUILD) for target in self.introspect("targets")
                 if target["installed"] or target["id"] in needed for file in target["filename"]]
        self.outside(f"{BUILD}/targets.txt").write_text("\n".join(files))
        self.sh(f"cd {BUILD}; set -o pipefail; CCACHE_DEPEND=1 xargs ninja -k 20 <targets.txt | sed '/^\\[/d; / -I/d'")

    def versions(self):
        return self.sh("echo gcc $(gcc -dumpfullversion), libfuse $(pkg-config --modversion fuse3)")
