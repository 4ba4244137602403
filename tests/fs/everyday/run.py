"""Runs the rows of table.py. everyday.sh mounts a log and starts this script.

usage: run.py common|extra|all MOUNT
"""
import concurrent.futures
import contextlib
import fnmatch
import functools
import os
import pathlib
import sys
import tempfile

from rows import HERE, Bench, Follows
from support.checks import Finding, expect
from table import EXTRA_PROGRAMS, OPTIONAL_PROGRAMS, ROWS

FOLLOWERS_AT_ONCE = 16  # they sleep most of the time


def check_table():
    names = [row.name for row in ROWS]
    expect(len(set(names)) == len(names), f"two rows have the name {max(names, key=names.count)}")
    pages = (HERE.parents[2] / "docs" / page for page in ("man/walrusfs.5.md", "limits.md"))
    manual = " ".join(word for page in pages for word in page.read_text().split())
    unstated = {row.differs.words for row in ROWS if row.differs and row.differs.words not in manual}
    for words in sorted(unstated):
        print(f"FAILED: neither docs/man/walrusfs.5.md nor docs/limits.md says: {words}")
    return not unstated


def chosen_rows(part):
    if pattern := os.environ.get("WALRUS_TEST_ROWS"):
        rows = [row for row in ROWS if any(fnmatch.fnmatchcase(row.name, one) for one in pattern.split("|"))]
    else:
        rows = [row for row in ROWS if part in ("all", "common" if EXTRA_PROGRAMS.isdisjoint(row.needs) else "extra")]
    expect(rows, f"no row matches '{pattern or part}'")
    for program in sorted({program for row in rows for program in row.missing()}):
        is_optional = program in OPTIONAL_PROGRAMS and not pattern
        print(f"{program} is not installed" if is_optional else f"skipped: a part needs {program}")
    return [row for row in rows if not row.missing()]


def check_row(row, places, make_bench):
    """Returns the places where the row fails."""
    bench, failed = make_bench(), []
    for place in places:
        try:
            if not row.check(bench, place):
                print(f"as stated: {row.name}, on {place}\n", end="", flush=True)
        except (Finding, OSError) as finding:
            print(f"FAILED: {row.name}, on {place}: {finding}\n", end="", flush=True)
            failed.append(place)
    return failed


def run_table(part, mount, is_distant):
    """Returns True if all is well."""
    is_stated, rows = check_table(), chosen_rows(part)
    for name in "one", "two":
        with contextlib.suppress(PermissionError):
            os.mkfifo(mount / name)  # so that .walrus/errors has lines
    with tempfile.TemporaryDirectory(prefix="walrus-everyday-") as scratch:
        make_bench = functools.partial(Bench, mount, scratch, is_distant)
        # These run alone, because other rows would change .walrus/errors under them.
        failed = {row: check_row(row, row.places, make_bench) for row in rows if not isinstance(row, Follows)}
        with concurrent.futures.ThreadPoolExecutor(FOLLOWERS_AT_ONCE) as pool:
            checks = [(row, pool.submit(check_row, row, [place], make_bench))
                      for row in rows if isinstance(row, Follows) for place in row.places]
        for row, check in checks:
            failed.setdefault(row, []).extend(check.result())
    failed = {row: places for row, places in failed.items() if places}
    print(f"{len(failed)} of {len(rows)} rows have failed")
    for row, places in failed.items():
        print(f"  WALRUS_TEST_ROWS={row.name!r}: {' '.join(places)}")
    return is_stated and not failed


if __name__ == "__main__":
    is_remote = bool(os.environ.get("WALRUS_TEST_REMOTE"))
    sys.exit(0 if run_table(sys.argv[1], pathlib.Path(sys.argv[2]), is_remote) else 1)
