"""The input files. Each is made once, from a fixed seed or from the logs that the user names."""
import dataclasses
import itertools
import lzma
import pathlib
import random
import time
from collections.abc import Iterable, Iterator

from .model import Failure, Missing, Settings

MONTH_SECONDS = 30 * 86400
MADE_UP_LINES = 50_000


@dataclasses.dataclass(frozen=True)
class Input:
    path: pathlib.Path
    lines: int
    bytes: int


def short_lines(count: int) -> Iterator[bytes]:
    """CSV of 24 bytes a line. One line in a thousand ends with "no"."""
    draw = random.Random(1).random
    for number in range(count):
        yield b"%08d,s%03d,%06.2f,%s\n" % (number, draw() * 1000, draw() * 999, b"no" if draw() < 0.001 else b"ok")


def host_lines(count: int) -> Iterator[bytes]:
    for number in range(count):
        yield b"host%d %s request %d served\n" % (number * 7 % 5000, b"INFO" if number % 10 else b"ERROR", number)


def made_up_log() -> list[bytes]:
    draw = random.Random(1).randrange
    return [b'10.0.%d.%d - - [01/Jan/2026:00:%02d:%02d +0000] "GET /items/%d HTTP/1.1" %s "-" "Mozilla/5.0 (Linux)"\n'
            % (draw(4), draw(256), number // 6000, number // 100 % 60, draw(1000),
               b"200 %d" % draw(9000) if number % 499 else b"502 Invalid user: Connection reset by peer, timed out")
            for number in range(MADE_UP_LINES)]


def repeated(lines: list[bytes], size: int) -> Iterator[bytes]:
    for line in itertools.cycle(lines) if size else lines:
        yield line
        size -= len(line)
        if -len(line) < size <= 0:
            return


def timed_over_a_month(lines: list[bytes], size: int) -> Iterator[bytes]:
    """Nine lines in ten begin with a time, and the last time is now. The others continue a record."""
    begin, written, second, stamp = int(time.time()) - MONTH_SECONDS, 0, -1, b""
    for number, line in enumerate(itertools.cycle(lines)):
        if written >= size:
            return
        if (now := MONTH_SECONDS * written // size) != second:
            second, stamp = now, time.strftime("%Y-%m-%dT%H:%M:%SZ ", time.gmtime(begin + now)).encode()
        line = stamp + line if number % 10 != 9 else b"\tat a frame\n"
        written += len(line)
        yield line


class Inputs:
    def __init__(self, directory: pathlib.Path, logs: pathlib.Path | None, must_be_real: bool):
        self.directory, self.logs, self.must_be_real = directory, logs, must_be_real
        self.made: dict[str, Input] = {}

    def get(self, settings: Settings) -> Input:
        kind = settings.input
        counts = {"short": settings.lines, "hosts": settings.lines, "values": settings.entries or settings.lines}
        amount = counts.get(kind, settings.size)
        name = f"{kind}-{amount}"
        if name not in self.made:
            self.made[name] = self.write(self.directory / name, self.lines_of(kind, amount))
        return self.made[name]

    def lines_of(self, kind: str, amount: int) -> Iterable[bytes]:
        """`amount` counts the lines of the first three kinds, and the bytes of the others."""
        match kind:
            case "short":
                return short_lines(amount)
            case "hosts":
                return host_lines(amount)
            case "values":
                return (b"%099d\n" % number for number in range(amount))
            case "numbered":  # real logs have equal lines, which a unique topic would leave out
                return (b"%d %s" % pair for pair in enumerate(repeated(self.log(""), amount)))
            case "month":
                lines = self.log("")
                return timed_over_a_month(lines, amount or sum(map(len, lines)))
            case "logs":
                return repeated(self.log(""), amount)
            case _:
                return repeated(self.log(kind), amount)

    def log(self, word: str) -> list[bytes]:
        """The lines of the logs whose names have the word, or else of all. journald drops empty lines, so these go."""
        if self.logs is None:
            if self.must_be_real:
                raise Missing("real logs; name them with --log")
            return made_up_log()
        paths = [self.logs]
        if self.logs.is_dir():
            paths = sorted(path for path in self.logs.iterdir()
                           if path.is_file() and not path.name.startswith(("README", "LICENSE")))
        lines = []
        for path in [path for path in paths if word in path.name] or paths:
            try:
                text = lzma.decompress(path.read_bytes()) if path.suffix == ".xz" else path.read_bytes()
            except lzma.LZMAError as error:
                raise Failure(f"cannot decompress {path}: {error}") from None
            lines += [line + b"\n" for line in text.split(b"\n") if line.strip()]
        if not lines:
            raise Failure(f"{self.logs} has no lines")
        return lines

    @staticmethod
    def write(path: pathlib.Path, lines: Iterable[bytes]) -> Input:
        count = 0
        with path.open("wb") as file:
            for count, line in enumerate(lines, 1):
                file.write(line)
        return Input(path, count, path.stat().st_size)
