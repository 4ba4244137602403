#!/usr/bin/python3
"""Follows the README on a newly installed Debian 12, to find missing packages and hidden assumptions.

It runs tools/quickstart and tests/run in a minimal tree from debootstrap, with GCC 16 and a clone of the current
commit. The tree gets neither the caller's environment nor any test data. A skip that tests/summary.py does not list is
a failure, because a missing package usually shows as one.

It needs root, a Debian mirror, `tools/install-packages systems` and micromamba. The tree of the last run stays in the
cache directory. Only the compiled objects of tests/run carry over to a new tree.
"""
import argparse
import fcntl
import os
import pathlib
import shlex
import subprocess
import sys

sys.dont_write_bytecode = True
from debian import TOP, Cache, Failure, add_cache_options, require, run  # noqa: E402
from machines import ENVIRONMENT, bootstrap, copy_tree  # noqa: E402
from trees import SOURCES, Tree  # noqa: E402

sys.path.append(str(TOP / "tests/docs"))
from blocks import blocks_of  # noqa: E402
from pages import script_of  # noqa: E402


def remove(tree):
    run("rm", "-rf", "--one-file-system", tree.root)


def install_system(tree):
    """The other campaign installs packages in its trees, so this one keeps an untouched tree of its own."""
    require(["debootstrap"])
    remove(tree)
    copy_tree(tree.cache.kept("bookworm-new", lambda new: bootstrap(new, "bookworm", tree.cache.mirror)), tree.root)


def run_in(tree, script, shares, **variables):
    return subprocess.run(tree.command(script, shares, network=True), stdin=subprocess.DEVNULL, check=False,
                          env={name: ENVIRONMENT[name] for name in ("PATH", "HOME")} | variables).returncode


def try_sources(cache, tests):
    tree = Tree(cache, cache.directory / "newcomer")
    clone = tree.outside(SOURCES)
    if not tests:
        install_system(tree)
        run(TOP / "tools/install-compiler", tree.root)
        run("git", "init", "--quiet", clone)
    elif not clone.exists():
        raise Failure("there is no tree of an earlier run; run it without names first")
    run("git", "fetch", "--quiet", TOP, "HEAD", cwd=clone)
    run("git", "checkout", "--quiet", "--force", "--detach", "FETCH_HEAD", cwd=clone)
    objects = cache.directory / "newcomer-ccache"
    objects.mkdir(exist_ok=True)
    commands = [] if tests else ["time tools/quickstart"]
    script = "; ".join([f"cd {SOURCES}", *commands, shlex.join(["tests/run", "--strict", *tests])])
    # By default ccache knows a compiler by the time of its file, which is new in each tree.
    return run_in(tree, script, [objects], CCACHE_DIR=str(objects), CCACHE_COMPILERCHECK="%compiler% --version")


def try_packages(cache, directory):
    """The system has no compiler and no sources, and only what the packages depend on."""
    tree = Tree(cache, cache.directory / "newcomer-packages")
    install_system(tree)
    example = next(block for block in blocks_of((TOP / "README.md").read_text()) if block.runs)
    tree.outside("/root/example").write_text(script_of(example.text))
    status = run_in(tree, f"cd {shlex.quote(str(directory))}; apt-get -qq update; "
                    "apt-get -qq install --no-install-recommends ./walrusfs_*.deb ./walrus-tools_*.deb >/dev/null; "
                    "cd /root; timeout 300 bash example; echo \"the README's first example has passed\"",
                    [directory], DEBIAN_FRONTEND="noninteractive")
    if status == 0:
        remove(tree)
    return status


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("tests", nargs="*", metavar="NAME", help="run only these tests, in the tree of the last run")
    parser.add_argument("--packages", type=pathlib.Path, metavar="DIRECTORY",
                        help="instead install the Debian packages in DIRECTORY, and run the README's first example")
    add_cache_options(parser)
    options = parser.parse_args()
    if os.geteuid() != 0:
        parser.exit(os.EX_NOPERM, "newcomer.py: needs root, to create and enter the tree\n")
    cache = Cache(options.cache, options.mirror)
    with open(cache.directory / ("newcomer-packages.lock" if options.packages else "newcomer.lock"), "w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            if options.packages:
                return try_packages(cache, options.packages.resolve())
            return try_sources(cache, options.tests)
        except BlockingIOError:
            parser.exit(os.EX_TEMPFAIL, f"newcomer.py: another run uses {options.cache}; wait, or use --cache\n")
        except Failure as failure:
            parser.exit(1, f"newcomer.py: {failure}\n")


if __name__ == "__main__":
    sys.exit(main())
