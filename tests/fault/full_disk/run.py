#!/usr/bin/env python3
"""Fills real file systems under a log at random moments, and requires that the log works itself free. It needs root.

WALRUS, WALRUSFS and WALRUS_LIBRARY name the programs and libwalrus.so, unless --build does.
A seed always gives the same shape and makes the same choices, but the timing of kills and of the other program varies.
"""
import argparse
import os
import pathlib
import resource
import signal
import sys
import tempfile
import time
from random import Random

sys.dont_write_bytecode = True
import shape as shapes  # noqa: E402

KINDS = ("ext4", "xfs", "btrfs", "quota")


def wish(word):
    name, _, value = word.partition("=")
    value = int(value) if name in shapes.CHOICES and isinstance(shapes.CHOICES[name][0], int) else value
    if name not in shapes.CHOICES or (isinstance(value, str) and value not in shapes.CHOICES[name]):
        raise argparse.ArgumentTypeError(f"'{word}' is not in CHOICES of shape.py")
    return name, value


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("wishes", nargs="*", type=wish, metavar="NAME=VALUE", help="overrides a part of each shape")
    parser.add_argument("--build", type=pathlib.Path, metavar="DIRECTORY")
    parser.add_argument("--fs", action="append", choices=KINDS, help="may be repeated; default: all but quota")
    parser.add_argument("--seed", type=int, default=int(os.environ.get("WALRUS_TEST_SEED") or time.time()))
    parser.add_argument("--seeds", type=int, default=1, help="how many, from --seed on")
    parser.add_argument("--brief", action="store_true", help="print a finding without the last calls and messages")
    parser.add_argument("--break", dest="control", nargs=2, metavar=("LIBRARY", "TEXT"),
                        help="a control: with LIBRARY preloaded, a finding must contain TEXT")
    parser.set_defaults(is_ended=False)
    return parser.parse_args()


arguments = parse_arguments()
if arguments.build:
    os.environ |= {name: str(arguments.build.resolve() / path) for name, path in shapes.PROGRAMS.items()}

# These read the environment.
from disk import FILE_SYSTEMS, Disk, folder_in_memory, make_template  # noqa: E402
from support import real_disk  # noqa: E402
from support.checks import Finding  # noqa: E402
from support.nodes import Cluster  # noqa: E402
from trial import Trial  # noqa: E402


def finding_of(template, kind, seed):
    shape = shapes.choose(seed, kind, dict(arguments.wishes))
    print(f"--fs {kind} --seed {seed}: {shapes.describe(shape)}")
    began, report = time.monotonic(), []
    try:
        with Disk(template, kind, template.parent) as disk, Cluster() as cluster:
            trial = Trial(cluster, disk, shape, Random(seed))
            try:
                trial.run()
            except Finding as finding:
                report = [f"FINDING, {trial.stage}: {finding}", *([] if arguments.brief else trial.report())]
    except Finding as crash:
        report.insert(0, f"FINDING: {crash}")
    if arguments.is_ended:
        end()
    print(*(f"    {line}" for line in report or [f"passed in {time.monotonic() - began:.1f} s"]), sep="\n")
    return report[0] if report else None


def end(*_):
    """Exits by way of the context managers. An error in one of them can replace the exit, so it is also noted."""
    arguments.is_ended = True
    sys.exit(1)


def main():
    kinds = arguments.fs or KINDS[:3]
    real_disk.need([], [FILE_SYSTEMS[kind] for kind in kinds])
    signal.signal(signal.SIGTERM, end)
    sys.stdout.reconfigure(line_buffering=True)
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    if arguments.control:
        os.environ["LD_PRELOAD"] = os.path.abspath(arguments.control[0])
    findings = {}
    with folder_in_memory() as work:
        tempfile.tempdir = str(work)  # for the mount points, the messages and the peers
        for kind in kinds:
            make_template(work / "template", kind)
            for seed in range(arguments.seed, arguments.seed + arguments.seeds):
                if finding := finding_of(work / "template", kind, seed):
                    findings[f"--fs {kind} --seed {seed}"] = finding
    print(f"{len(findings)} of {len(kinds) * arguments.seeds} trials failed", *findings, sep="\n")
    if arguments.control:
        is_found = any(arguments.control[1] in finding for finding in findings.values())
        sys.exit(0 if is_found else f"but no finding says '{arguments.control[1]}'")
    sys.exit(1 if findings else 0)


main()
