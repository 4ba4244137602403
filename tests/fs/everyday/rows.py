"""The kinds of rows in table.py, and how each is judged.

A row is a script for bash, which may call the functions of programs.sh. It runs on an ordinary file and on the mount.
Its exit code and its output must be the same, unless the row names a difference that the manual states.
"""
import contextlib
import dataclasses
import os
import pathlib
import select
import shutil
import signal
import subprocess
import tempfile
import typing

from support.checks import PATIENCE_SECONDS, Finding, expect, poll

HERE = pathlib.Path(__file__).resolve().parent
PATH = os.environ["PATH"] + ":/usr/sbin:/sbin"
OLD = 120  # the lines that a file has at first; they fill more than two pages

TOPIC, ABSOLUTE, PEEK, RECORDS, STAT = "topic", ".absolute", ".peek", ".records", ".stat"
ERRORS, DRAIN, CONSUME, FOLLOW = ".walrus/errors", ".drain", ".consume", ".follow"
SIZED = (TOPIC, ABSOLUTE)
UNSIZED = (PEEK, RECORDS, STAT, ERRORS, DRAIN)  # these have size 0, and an end
WAITING = (CONSUME, FOLLOW)
CONSUMING = (DRAIN, CONSUME)


def lines(start, end):
    return "".join(f'{{"line": {number}, "text": "{"everyday " * (number % 16)}"}}\n'
                   for number in range(start, end)).encode()


def append(path, data):
    with open(path, "ab") as file:
        file.write(data)


class Result(typing.NamedTuple):
    code: int | None  # None while the script runs
    output: bytes

    def beside(self, other):
        """Describes the result, with its output from the first line that `other` lacks."""
        start = os.path.commonprefix([self.output, other]).rfind(b"\n") + 1
        rest = self.output[start:start + 200].decode(errors="replace")
        return f"exit code {self.code}, {len(self.output)} bytes, from byte {start}: {rest!r}"


@dataclasses.dataclass
class Stated:
    """A difference from an ordinary file. Some versions of a program or of Linux may not show it."""
    words: str  # where docs/man/walrusfs.5.md or docs/limits.md states it
    error: str = ""  # the row fails with this message,
    warning: str = ""  # or it also prints lines with this,
    output: str = ""  # or it prints only this; with none of them, it takes the file for empty
    places: tuple = (TOPIC,)
    is_distant: bool = False  # only on a cluster or a remote mount

    def is_shown_by(self, result, wanted, result_if_empty):
        if self.error:
            return result.code != 0 and self.error.encode() in result.output
        if self.warning:
            others = [line for line in result.output.splitlines(keepends=True) if self.warning.encode() not in line]
            return Result(result.code, b"".join(others)) == wanted
        if self.output:
            return result == Result(0, self.output.encode())
        return result == result_if_empty()


class Bench:
    """A directory on the mount and an ordinary one, for one row. Both have a file `log` of OLD lines."""

    def __init__(self, mount, scratch, is_distant):
        self.is_distant = is_distant
        self.mount, self.scratch = mount, pathlib.Path(tempfile.mkdtemp(prefix="row-", dir=scratch))
        self.name = self.scratch.name
        self.plain, self.topic = self.scratch / "plain" / "log", mount / self.name / "log"
        for path in self.plain, self.topic:
            path.parent.mkdir()
            append(path, lines(0, OLD))

    def path(self, place):
        if place == TOPIC:
            return self.topic
        if place == ERRORS:
            return self.mount / place
        return self.mount / place / self.name / "log"

    def consumed(self):
        return int(self.path(".cursor").read_text())

    def append_from_elsewhere(self, path, line):
        """The kernel does not see this append to a topic, as it does not see those of other nodes and clients."""
        if path == self.topic:
            append(self.mount / ".batch", f"{self.name}/log\t".encode() + line + b"COMMIT\n")
        else:
            append(path, line)

    def ordinary_file(self, name, content):
        path = pathlib.Path(tempfile.mkdtemp(dir=self.scratch), name)
        path.write_bytes(content)
        return path

    @contextlib.contextmanager
    def started(self, script, path):
        """Gives the script's process, and a function that returns its output so far. Its input never ends."""
        temporary = tempfile.mkdtemp(dir=self.scratch)
        output = pathlib.Path(temporary + ".output")
        environment = {"PATH": PATH, "LC_ALL": "C", "HOME": temporary, "TMP": temporary, "F": path.name, "HERE": HERE,
                       "MNT": self.mount, "BASH_ENV": HERE / "programs.sh"}
        with open(output, "ab") as file:
            process = subprocess.Popen(["bash", "-e", "-o", "pipefail", "-c", script], cwd=path.parent, env=environment,
                                       stdin=subprocess.PIPE, stdout=file, stderr=file, start_new_session=True)
        with process:
            try:
                yield process, lambda: output.read_bytes().replace(bytes(path.parent), b".")
            finally:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)

    def run(self, script, path):
        with self.started(script, path) as (process, output):
            exited = os.pidfd_open(process.pid)
            select.select([exited], [], [], PATIENCE_SECONDS)
            os.close(exited)
            expect(process.poll() is not None, f"it does not end, and has printed {output()[-300:]}")
            return Result(process.returncode, output())


class Row:
    """Without a name, a row is named by its script. Without `needs`, it needs the first word of its name."""
    all_places = (TOPIC,)

    def __init__(self, name, script=None, *, needs=None, on=None, differs=None):
        self.name, self.script = name.replace(" $F", ""), script or name
        self.needs = (needs or name.split()[0].rstrip(",")).split()
        self.places = on or self.all_places
        self.differs = differs

    def missing(self):
        return [need for need in self.needs if not shutil.which(need, path=PATH) and not os.path.exists(need)]

    def may_differ(self, bench, place):
        return self.differs and place in self.differs.places and (bench.is_distant or not self.differs.is_distant)

    def compare(self, bench, place, wanted, got, result_if_empty=None):
        """Returns True if the results are equal, and False for the stated difference."""
        expect(wanted.code == 0 and wanted.output, f"the row is wrong: an ordinary file gives {wanted.beside(b'')}")
        is_stated = self.may_differ(bench, place)
        expect(got == wanted or (is_stated and self.differs.is_shown_by(got, wanted, result_if_empty)),
               f"{got.beside(wanted.output)}\n    an ordinary file: {wanted.beside(got.output)}")
        return got == wanted


class Reads(Row):
    """Reads the file $F once. The ordinary file has the bytes that read(2) gets from the same place."""
    all_places = SIZED + UNSIZED

    def check(self, bench, place):
        path = bench.path(place)
        if place == STAT:  # a sync in the background would change durable_sequence between two reads
            subprocess.run(["sync", bench.topic], check=True)
        content = path.read_bytes() if place in (RECORDS, STAT, ERRORS) else lines(0, OLD)
        consumed = bench.consumed()
        got = bench.run(self.script, path)
        wanted = bench.run(self.script, bench.ordinary_file(path.name, content))
        if got != wanted and place in (STAT, ERRORS):  # the program's own calls may have changed the text
            wanted = bench.run(self.script, bench.ordinary_file(path.name, path.read_bytes()))
        agrees = self.compare(bench, place, wanted, got,
                              lambda: bench.run(self.script, bench.ordinary_file(path.name, b"")))
        if place != DRAIN or not (agrees or self.differs.error or self.differs.warning):
            expect(bench.consumed() == consumed, f"it has consumed {bench.consumed() - consumed} entries")
        return agrees


class Changes(Row):
    """Works in a directory that has the file `log`. A stated failure must leave that file as it was."""

    def check(self, bench, place):
        agrees = self.compare(bench, place, bench.run(self.script, bench.plain), bench.run(self.script, bench.topic))
        if not agrees and self.differs.error:
            expect(bench.topic.exists() and bench.topic.read_bytes() == lines(0, OLD), "it has failed, and changed log")
        return agrees


class Follows(Row):
    """Prints the last `old` lines of the file $F, and then each new line once.

    On .consume and .drain, it must print every entry and consume it. On .follow, it prints only new entries.
    """
    all_places = (*SIZED, PEEK, *CONSUMING, FOLLOW)

    def __init__(self, name, script=None, *, old=OLD, **more):
        super().__init__(name, script, **more)
        self.old = old

    def check(self, bench, place):
        if place == TOPIC:
            self.follow(bench, bench.plain, bench.plain, self.old)
        old = {DRAIN: OLD, CONSUME: OLD, FOLLOW: 0}.get(place, self.old)
        try:
            total = self.follow(bench, bench.path(place), bench.topic, old)
        except Finding as finding:
            if self.may_differ(bench, place) and self.differs.error in str(finding):
                return False
            raise
        wanted = total if place in CONSUMING else 0
        expect(bench.consumed() == wanted, f"it has consumed {bench.consumed()} entries instead of {wanted}")
        return True

    def follow(self, bench, path, appended, old):
        """Returns the number of lines that the file has in the end."""
        first, end = OLD - old, OLD

        def grow(count, write=append):
            nonlocal end
            write(appended, lines(end, end + count))
            end += count

        def has_started():
            grow(1)
            return b"\n" in output() or process.poll() is not None

        def await_lines():
            wanted = lines(first, end)
            poll(lambda: (got := output()) == wanted or not wanted.startswith(got) or process.poll() is not None,
                 PATIENCE_SECONDS)
            got = Result(process.poll(), output())
            expect(got == (None, wanted), f"{got.beside(wanted)}\n    wanted: lines {first} to {end - 1} of {path}")

        with bench.started(self.script, path) as (process, output):
            if old == 0:  # only a printed line shows that the program has opened the file
                poll(has_started, PATIENCE_SECONDS, pause=0.1, longest_pause=1)
                printed = (number for number in range(OLD, end) if output().startswith(lines(number, number + 1)))
                first = next(printed, OLD)
            await_lines()
            grow(3)
            await_lines()
            grow(1, bench.append_from_elsewhere)
            await_lines()
        return end
