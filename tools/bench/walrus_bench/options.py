"""The command line of `walrus bench`."""
import argparse
import dataclasses
import pathlib
import re
import textwrap
from collections.abc import Callable
from typing import NoReturn

from .row import COMMANDS, FILES


class Misuse(Exception):
    """The command line is wrong."""


def scaled(text: str, units: dict[str, float], example: str) -> float:
    found = re.fullmatch(r"(\d{1,15}(?:\.\d+)?)([a-zA-Z]*)", text)
    if found is None or found[2] not in units or float(found[1]) == 0:
        raise argparse.ArgumentTypeError(f"'{text}' is not {example}")
    return float(found[1]) * units[found[2]]


def duration(text: str) -> float:
    return scaled(text, {"ms": 0.001, "": 1, "s": 1, "m": 60, "h": 3600}, "a time, such as 500ms or 30s")


def size(text: str) -> int:
    units = {"": 1.0, "k": 1 << 10, "K": 1 << 10, "M": 1 << 20, "G": 1 << 30}
    return max(int(scaled(text, units, "a size, such as 64M")), 1)


def number(least: int, most: int) -> Callable[[str], int]:
    def parse(text: str) -> int:
        if not re.fullmatch(r"[0-9]{1,15}", text) or not least <= int(text) <= most:
            raise argparse.ArgumentTypeError(f"'{text}' is not a number from {least} to {most}")
        return int(text)
    return parse


def matching(pattern: str, example: str) -> Callable[[str], str]:
    def parse(text: str) -> str:
        if not re.fullmatch(pattern, text):
            raise argparse.ArgumentTypeError(f"'{text}' is not {example}")
        return text
    return parse


def one_of(*words: str) -> Callable[[str], str]:
    return matching("|".join(words), "one of " + ", ".join(words))


def several(parse: Callable[[str], object]) -> Callable[[str], tuple[object, ...]]:
    return lambda text: tuple(dict.fromkeys(map(parse, text.split(","))))


def path(text: str) -> pathlib.Path:
    return pathlib.Path(text).absolute()


def existing(text: str) -> pathlib.Path:
    if not path(text).exists():
        raise argparse.ArgumentTypeError(f"{text} does not exist")
    return path(text).resolve()


def lines(text: str) -> int | pathlib.Path:
    return number(2000, 100_000_000)(text) if text.isdigit() else existing(text)


@dataclasses.dataclass(frozen=True)
class Option:
    usage: str
    parse: Callable[[str], object] | None
    help: str


GENERAL = [
    Option("--against=BUILD", existing, "compare with the walrus of this build or installation, instead of the peers"),
    Option("--build=BUILD", existing, "measure the walrus of this build directory or installation"),
    Option("--csv=FILE", path, "also write the results as CSV, with the fields of --json"),
    Option("--dir=DIR", existing, "work in a temporary directory in DIR (default: $TMPDIR, else .)"),
    Option("--json", None, "print each result as a JSON object on one line"),
    Option("--list", None, "print the chosen rows, and measure nothing"),
    Option("--log=PATH", existing, "use the lines of this log, or of the logs in this directory, repeated as needed; "
                                   "they may be compressed with xz (default: made-up requests)"),
    Option("--no-nats", None, "do not compare with NATS"),
    Option("--output=DIR", path, "also write results.csv and summary.md into DIR"),
    Option("--peer=all|none", one_of("all", "none"), "none: measure only walrus"),
    Option("--publish=SOURCE", existing, "measure the rows that the manual in this source tree shows, and rewrite "
                                         "their tables and pictures"),
    Option("--quick", None, "run each row once on a small input, which shows only that it works"),
    Option("--redraw=SOURCE", existing, "rewrite those tables and pictures from the figures that were measured before"),
    Option("--runs=N, --rounds=N", number(1, 101), "runs of each side (default: 3 for most rows)"),
    Option("--systemd=TREE", existing, "take journald from this tree, such as one from debootstrap (default: /)"),
    Option("--walrusfs=FILE", existing, "make local mounts with this daemon"),
]
# Each of these is a member of Settings.
SETTINGS = [
    Option("--ack-on-read", None, "each read of a worker acknowledges its last jobs"),
    Option("--backend=fd|mmap", one_of("fd", "mmap"), "the log's back end"),
    Option("--batch=N", number(1, 2000), "entries or jobs at a time"),
    Option("--bytes=SIZE", size, "the size of a large log"),
    Option("--consistency=HOW", matching(r"strict|at-least-once:\d+", "strict or at-least-once:N"),
           "of the workers' group: strict, or at-least-once:N, for which Redis syncs each second"),
    Option("--duration=TIME", duration, "the length of a run that repeats its work, such as 500ms or 30s"),
    Option("--entries=N", number(0, 10**10), "end a run after so many entries; 0: only after its duration"),
    Option("--fsync=POLICY,...", several(matching(r"each|none|every:\d+ms", "each, none or every:Nms")),
           "each, none or every:Nms"),
    Option("--groups=N", number(1, 10**6), "the number of groups"),
    Option("--lines=N|FILE", lines, "the number of short lines, or a log to use as it is"),
    Option("--max-size=SIZE", size, "the largest entry"),
    Option("--min-size=SIZE", size, "the smallest entry"),
    Option("--nodes=N", number(3, 15), "the nodes of a cluster with shards"),
    Option("--retries", None, "the workers' group has a timeout, retries and dead letters, as it has in most rows"),
    Option("--shards=N", number(1, 96), "the shards of that cluster"),
    Option("--size=SIZE", size, "the bytes of log lines in a run"),
    Option("-t, --threads=N,...", several(number(1, 256)), "the threads that append"),
    Option("--topics=N", number(1, 10**6), "the number of topics or files"),
    Option("--transport=auto|uring|plain", one_of("auto", "uring", "plain"), "the FUSE transport"),
    Option("--via=WAY,...", several(one_of(*dict.fromkeys(FILES + COMMANDS))),
           "use a local or remote mount (mount, remote), commands with or without a daemon (daemon, direct), "
           "walrus:// (url), or a follower of three nodes (cluster)"),
    Option("--workers=N,...", several(number(1, 256)), "the workers or callers"),
]

ABOUT = """Does the same work with walrus and with a peer, in turn, and checks it. Prints the medians and their ratio, \
which is above 1 where walrus is better. A ROW is a name that --list shows, a pattern with wildcards, or a set."""


def flags_of(option: Option) -> list[str]:
    return re.findall(r"(?:^|, )(--?[a-z-]+)", option.usage)


def name_of(option: Option) -> str:
    return next(flag for flag in flags_of(option) if flag.startswith("--"))[2:].replace("-", "_")


def help_text(sets: list[str]) -> str:
    """It has the layout of the other commands' help, from which the manual page is made."""
    text = ["Usage: walrus bench [OPTION...] ROW...", textwrap.fill(f"{ABOUT} The sets are {', '.join(sets)}.", 79), ""]
    for heading, options in ("", GENERAL), ("\n These change the rows that have such a setting:", SETTINGS):
        text += [heading] if heading else []
        for option in options:
            usage = ("      " if option.usage.startswith("--") else "  ") + option.usage + "  "
            text.append(textwrap.fill(option.help, 79, initial_indent=usage.ljust(29), subsequent_indent=" " * 29,
                                      break_on_hyphens=False))
    return "\n".join(text)


def completions(typed: str, rows: dict[str, str]) -> list[str]:
    """Lines as `walrus complete-words` prints them."""
    offers = rows
    if typed.startswith("-"):
        flags = {flag + "=" * (option.parse is not None): option
                 for option in GENERAL + SETTINGS for flag in flags_of(option) if flag.startswith("--")}
        if (option := flags.get(typed[:typed.find("=") + 1])) is not None:
            return ["\tfiles"] if option.parse in (path, existing, lines) else []
        offers = {flag: option.help for flag, option in flags.items()}
    return [f"{word}\t{text}" for word, text in offers.items() if word.startswith(typed)]


class Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        raise Misuse(message.removeprefix("argument "))


def parse(words: list[str]) -> argparse.Namespace:
    parser = Parser(add_help=False, allow_abbrev=False)
    parser.add_argument("-?", "-h", "--help", "--usage", action="store_true")
    parser.add_argument("rows", nargs="*")
    for option in GENERAL + SETTINGS:
        if option.parse is None:
            parser.add_argument(*flags_of(option), dest=name_of(option), action="store_const", const=True)
        else:
            parser.add_argument(*flags_of(option), dest=name_of(option), type=option.parse)
    given = parser.parse_intermixed_args(words)
    if given.rows[:1] == ["space"] and len(given.rows) > 1 and path(given.rows[1]).is_file():
        given.lines = existing(given.rows.pop(1))
    if isinstance(given.lines, pathlib.Path):
        given.log, given.size, given.lines = given.lines, 0, None
    return given


def settings_of(given: argparse.Namespace) -> dict[str, object]:
    return {name: value for name in map(name_of, SETTINGS) if (value := getattr(given, name)) is not None}
