"""Chooses the cases, measures them, and reports."""
import argparse
import csv
import dataclasses
import json
import os
import pathlib
import signal
import sys
import tempfile

from . import options, pages, table
from .inputs import Inputs
from .measure import Contest, Result
from .model import Failure, Missing
from .options import Misuse
from .place import HERE, Build, Surroundings
from .row import Case


def complain(message: str) -> None:
    print(f"walrus: {message}", file=sys.stderr)


def build_in(directory: pathlib.Path) -> Build:
    for walrus in directory / "tools/walrus", directory / "bin/walrus":
        if walrus.is_file():
            return Build.around(walrus)
    raise Misuse(f"{directory} has neither tools/walrus nor bin/walrus")


def chosen_cases(given: argparse.Namespace, manual: pages.Manual | None) -> list[Case]:
    settings = options.settings_of(given)
    if manual is not None and (settings or given.quick or given.against or given.peer or given.no_nats):
        raise Misuse("--publish takes no option that changes the settings or the peers of a row")
    if not given.rows and manual is None and not given.list:
        raise Misuse("name a row or a set, such as `walrus bench jobs`; `walrus bench --list` shows the rows")
    cases = table.choose(given.rows or ["all"], settings | ({"runs": given.runs} if given.runs else {}))
    if manual is not None:
        cases = [case for case in cases if case.name in manual.shown()]
    if not cases:
        raise Misuse("the manual shows none of these rows" if manual else "none of these rows works in that way")
    if any(case.settings.min_size > case.settings.max_size for case in cases):
        raise Misuse("--min-size is above --max-size")
    return [case.made_quick() for case in cases] if given.quick else cases


def line_of(result: Result) -> str:
    peer = f"{result.peer}: {result.figure_text(result.peer_value)}" if result.peer else ""
    verdict = f"misses its target of {result.target:g}" if result.is_short() else ""
    ours = result.figure_text(result.walrus)
    return f"{result.row:28} {ours:>15}  {peer:40} {result.ratio_text():22} {verdict}".rstrip()


def write_csv(path: pathlib.Path, results: list[Result]) -> None:
    with path.open("w", newline="") as file:
        writer = csv.writer(file, lineterminator="\n")
        writer.writerow(field.name for field in dataclasses.fields(Result))
        writer.writerows(map(dataclasses.astuple, results))


def save(given: argparse.Namespace, results: list[Result]) -> None:
    if given.csv:
        write_csv(given.csv, results)
    if given.output:
        given.output.mkdir(parents=True, exist_ok=True)
        write_csv(given.output / "results.csv", results)
        lines = [(result.what, pages.figure_of(result, "")) for result in results]
        (given.output / "summary.md").write_text("\n".join(pages.list_table(lines)) + "\n")


def measure_all(given: argparse.Namespace, contest: Contest, cases: list[Case], manual: pages.Manual | None) -> int:
    """A failure does not stop the other cases. Results are saved after each, so an interrupted run keeps them."""
    results: list[Result] = []
    has_failed = has_gaps = False
    save(given, results)
    for case in cases:
        try:
            measured, is_whole = contest.measure(case)
        except Missing as missing:
            complain(f"{case.name} is not measured, because it needs {missing}")
            has_gaps = True
            continue
        except Failure as failure:
            complain(f"{case.name} failed with {failure}")
            has_failed = True
            continue
        for result in measured:
            print(json.dumps(vars(result)) if given.json else line_of(result), flush=True)
        results += measured
        has_gaps |= not is_whole
        save(given, results)
        if manual is not None and is_whole:
            manual.publish(measured, pages.source_of(contest))
    if has_failed:
        return os.EX_IOERR
    return os.EX_UNAVAILABLE if has_gaps and (manual is not None or not results) else os.EX_OK


def complete(typed: str) -> int:
    rows = {case.row.name: case.what for case in table.choose(["all"], {})} | dict.fromkeys(table.SETS, "a set")
    sys.stdout.writelines(line + "\n" for line in options.completions(typed, rows))
    return os.EX_OK


def run(walrus: pathlib.Path, words: list[str]) -> int:
    if len(words) == 1 and words[0].startswith("--complete="):
        return complete(words[0].partition("=")[2])
    given = options.parse(words)
    if given.help:
        print(options.help_text(list(table.SETS)))
        return os.EX_OK
    if given.redraw:
        pages.Manual(given.redraw).redraw()
        return os.EX_OK
    manual = pages.Manual(given.publish) if given.publish else None
    cases = chosen_cases(given, manual)
    if given.list:
        for case in cases:
            print(f"{case.name:28} {case.what}" + (f"; against {', '.join(case.row.peers)}" if case.row.peers else ""))
        return os.EX_OK
    build = build_in(given.build) if given.build else dataclasses.replace(Build.around(walrus), loops=HERE.parent)
    build = dataclasses.replace(build, walrusfs=given.walrusfs or build.walrusfs)
    against = build_in(given.against) if given.against else None
    for used in build, against:
        if used is not None and not given.quick and used.is_unoptimized():
            complain(f"{used.walrus} is not fully optimized, so it is slower than a release")
    left_out = ("",) if given.peer == "none" else ("NATS",) if given.no_nats else ()
    parent = given.dir or pathlib.Path(os.environ.get("TMPDIR") or ".").resolve()
    with tempfile.TemporaryDirectory(prefix="walrus-bench-", dir=parent) as name:
        directory = pathlib.Path(name)
        inputs = Inputs(directory, given.log, must_be_real=manual is not None)
        around = Surroundings(directory, inputs, given.systemd or pathlib.Path("/"), pathlib.Path.cwd(),
                              bool(given.quick), {})
        return measure_all(given, Contest(around, build, against, left_out), cases, manual)


class Stopped(BaseException):
    """The argument is the signal."""


STOPPING_SIGNALS = signal.SIGINT, signal.SIGTERM, signal.SIGHUP


def on_signal(number: int, _: object) -> None:
    for other in STOPPING_SIGNALS:
        signal.signal(other, lambda *_: None)  # a second one must not interrupt the cleaning up
    raise Stopped(number)


def main(walrus: str, words: list[str]) -> int:
    for number in STOPPING_SIGNALS:
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, on_signal)
    try:
        return run(pathlib.Path(walrus).resolve(), words)
    except Misuse as misuse:
        complain(f"{misuse}; see `walrus bench --help`")
        return os.EX_USAGE
    except Stopped as stopped:
        ending = stopped.args[0]
    except BrokenPipeError:
        ending = signal.SIGPIPE
    except (Failure, OSError) as error:
        complain(str(error))
        return os.EX_IOERR
    signal.signal(ending, signal.SIG_DFL)
    signal.raise_signal(ending)
    return os.EX_IOERR
