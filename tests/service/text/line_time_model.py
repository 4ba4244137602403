#!/usr/bin/env python3
"""Compares line_time.c with a parser made of regular expressions and zoneinfo, which has no cache.

The lines are random ones, the same with one character changed, and those of the logs in WALRUS_TEST_DATA.
Usage: line_time_model.py PRINT_LINE_TIMES
"""
import calendar
import itertools
import json
import lzma
import os
import pathlib
import random
import re
import subprocess
import sys
import zoneinfo
from datetime import datetime, timedelta, timezone
from fractions import Fraction

ZONES = ["UTC", "Europe/Berlin", "America/Havana", "Australia/Lord_Howe", "Asia/Kathmandu", "America/St_Johns"]
MONTHS = list(calendar.month_abbr)[1:]
FIELDS = ["time", "ts", "t", "@t", "timestamp", "Timestamp", "@timestamp", "datetime", "asctime", "timeMillis",
          "time_local", "time_iso8601", "__REALTIME_TIMESTAMP"]

MONTH = f"(?P<name>{'|'.join(MONTHS)})"
CLOCK = r"(?P<H>[ \d]?\d):(?P<M>\d\d):(?P<S>\d\d)(?!\d)(?P<fraction>\.\d+|,(?:\d{3}){1,3}(?=[^\d,.\r]))?"
OFFSET = r"[+-](?:[01]\d|2[0-3])(?::?[0-5]\d|(?!:\d))(?!\d)"
ZONE = (rf"(?P<zone>(?: ?UTC| ?GMT|[Zz])(?:{OFFSET}|(?![A-Za-z]))|{OFFSET}|"
        r" [+-](?:0\d|1[0-4]):?(?:00|15|30|45)(?!\d))?")
ISO = rf"(?P<Y>\d{{4}})(?P<dash>[-/])(?P<m>\d\d)(?P=dash)(?P<d>\d\d)[Tt ]{CLOCK}{ZONE}"
SYSLOG = rf"{MONTH}  ?(?P<d>\d\d?) {CLOCK}"
WEB = rf"(?P<d>\d\d)/{MONTH}/(?P<Y>\d{{4}})[: ]{CLOCK}{ZONE}"
LEVELS = "(?:TRACE|DEBUG|INFO|NOTICE|WARNING|WARN|ERROR|CRITICAL|CRIT|FATAL|SEVERE)(?![A-Za-z])"
LEVEL = rf"(?:[DIWEF], |(?: ?{LEVELS}\s*|\[ ?(?i:{LEVELS})\s*\]):?\s*)"
FORMS = [re.compile(form, re.ASCII) for form in [
    rf"(?:<\d{{1,3}}>(?:1 )?|{LEVEL}?\[?|{LEVEL}\[[^]]*\] ){ISO}", rf"(?:<\d{{1,3}}>(?:1 )?)?{SYSLOG}",
    rf"\[(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun) {SYSLOG} (?P<Y>\d{{4}})\]",
    rf"[IWEF](?P<Y>\d{{4}})?(?P<m>\d\d)(?P<d>\d\d) {CLOCK}", r"(?P<epoch>[123]\d{9}\.(?:\d{3}){1,2})[ \t]",
    rf'(?!\t)(?:(?:[^ ]*, )*[^ ]*[^ ,] ){{3,4}}(?:[^ ]*, )*\[{WEB}\] "']]
VALUES = [re.compile(form, re.ASCII) for form in [
    ISO, WEB, r'(?P<epoch>[123]\d{9}(?:\d{3}){0,3}(?:\.\d*)?)(?:[ \t\]",}\r]|$)']]
PAIR = re.compile(r'([\w.@-]+)=((?:"(?:[^"\\]|\\.)*"|(?!"))[^ ]*(?: [ \t]*|$))?', re.ASCII)


def field_values(line):
    if line.startswith("{"):
        for name, value in json.loads(line, object_pairs_hook=list, parse_float=str, parse_int=str):
            if name in FIELDS and isinstance(value, str):
                yield value + '"'
        return
    if line[:1].isdigit():
        return
    while pair := PAIR.match(line):
        if pair[1] in FIELDS:
            yield line[len(pair[1]) + 1:].removeprefix('"')
        line = line[pair.end():] if pair[2] else ""


class Parser:
    def __init__(self, zone):
        self.zone, self.previous = zone, None

    def local(self, clock, fraction, written):
        first, second = (int(clock.replace(tzinfo=self.zone, fold=fold).timestamp()) for fold in (0, 1))
        if second < first:  # the clock skips it
            after = datetime.fromtimestamp(first, self.zone).utcoffset()
            return next(moment for moment in range(first - first % 60 - 7200, first + 1, 60)
                        if datetime.fromtimestamp(moment, self.zone).utcoffset() == after)
        if self.previous is None:
            return (second if abs(second - written) <= 120 else first) + fraction
        return (second if first < int(self.previous) - 120 and second <= written + 120 else first) + fraction

    def convert(self, parts, written):
        """Raises ValueError if the date does not exist."""
        if "epoch" in parts:
            return Fraction(parts["epoch"] + "0" * parts["epoch"].endswith(".")) / 10 ** (
                len(parts["epoch"].split(".")[0]) - 10)
        month = MONTHS.index(parts["name"]) + 1 if "name" in parts else int(parts["m"])
        day, second = int(parts["d"]), int(parts["S"])

        def clock_in(year):
            return datetime(year, month, day, int(parts["H"]), int(parts["M"]), second - (second == 60)) + timedelta(
                seconds=second == 60)

        if parts.get("Y"):
            if not 1970 <= int(parts["Y"]) <= 2261:
                raise ValueError(parts["Y"])
            clock = clock_in(int(parts["Y"]))
        else:
            limit = datetime.fromtimestamp(written, self.zone).replace(tzinfo=None) + timedelta(days=1)
            clock = next(clock_in(year) for year in range(limit.year, 0, -1)
                         if ((month, day) != (2, 29) or calendar.isleap(year)) and clock_in(year) <= limit)
        fraction = Fraction("0." + (parts["fraction"] or ".0")[1:])
        if not parts.get("zone"):
            return self.local(clock, fraction, written)
        digits = re.sub(r"\D", "", parts["zone"]).ljust(4, "0")
        east = (int(digits[:2]) * 3600 + int(digits[2:]) * 60) * (-1 if "-" in parts["zone"] else 1)
        return calendar.timegm(clock.timetuple()) - east + fraction

    def read(self, line, written):
        for found in itertools.chain((form.match(value) for value in field_values(line) for form in VALUES),
                                     (form.match(line) for form in FORMS)):
            try:
                if found:
                    self.previous = max(self.convert(found.groupdict(), written), 0)
                    return str(int(self.previous * 10**9))
            except ValueError:
                continue
        return "-"


def some_line(local):
    east = timezone(timedelta(minutes=random.choice([0, 60, -210, 345, 840])))
    any_zone = random.choice([local, local.astimezone(east)])
    iso = random.choice([
        any_zone.isoformat(random.choice("T "), random.choice(["seconds", "milliseconds", "microseconds"])),
        f"{any_zone:%F %T %z}", f"{local.astimezone(timezone.utc):%FT%T.%f}{random.choice(['Z', '123Z', ' UTC'])}",
        f"{local:%F %T},{local.microsecond // 1000:03}", f"{local:%Y/%m/%d %T}", f"{local:%FT%T}"])
    epoch = f"{int(local.timestamp())}{random.choice(['', '.5', '123', '123456', '123456789', '123.25'])}"
    field, web = random.choice([*FIELDS, "expires"]), f"{any_zone:%d/%b/%Y:%T %z}"
    value = random.choice([f'"{iso}"', f'"{web}"', epoch, f'"{epoch}"'])
    return random.choice([
        f"{iso} a", f"[{iso}] a", f"{iso},{random.randrange(2000)}", f"<13>1 {iso} a", f"{local:%b %e %T} a",
        random.choice(["INFO ", "[warn] ", "ERROR: ", "INFO  [main] ", "E, [", "Error: ", "\tat ", "due "]) + iso,
        f"<7>{local:%b %d %T.%f} a", f"[{local:%a %b %d %T.%f %Y}] a", f"W{local:%m%d %T.%f} 7 a.go:1] a",
        f'{random.choice(["", "a:80 ", "::2, "])}::1 - - [{web}] "GET /"', f"{epoch}\ta",
        f'{{"a":"\\"ts\\":{epoch}\\\\","b":[{{"ts":1111111111}}], "{field}": {value}}}',
        f'a=1 b="\\" ts=1111111111" {field}={value} c=2'])


def changed(line):
    """Python cannot read damaged JSON, so that stays as it is."""
    at = random.randrange(len(line))
    other = line[:at] + random.choice(["", *"0123456789 :-+,.[]TZa"]) + line[at + random.randrange(2):]
    return line if line.startswith("{") else other


def some_lines(zone):
    """Runs of lines around the changes of a year's clock, its ends, and 29 February."""
    year = random.randrange(2005, 2036)
    start = calendar.timegm((year, 1, 1, 0, 0, 0))
    hours = range(start, start + 366 * 86400, 3600)
    offsets = [datetime.fromtimestamp(hour, zone).utcoffset() for hour in hours]
    changes = [hour for hour, before, after in zip(hours[1:], offsets, offsets[1:]) if before != after]
    leap_day = calendar.timegm((year - year % 4, 2, 29, 0, 0, 0))
    for moment in [*changes * 4, start, start - 12 * 3600, leap_day, random.choice(hours)]:
        moment -= 7200
        delay, step = random.choice([0, 0, 1800, 86400 * 200, 86400 * 1000]), random.choice([100, 100, 1000])
        for _ in range(150):
            moment += random.uniform(-step / 10, step * 1.5)
            line = some_line(datetime.fromtimestamp(moment, zone))
            yield int(moment) + delay, changed(line) if random.random() < 0.3 else line


def real_logs():
    data = os.environ.get("WALRUS_TEST_DATA")
    for path in sorted(pathlib.Path(data).rglob("*")) if data else []:
        if path.suffix in (".log", ".xz"):
            with (lzma.open if path.suffix == ".xz" else open)(path, "rt", encoding="latin-1", newline="\n") as file:
                yield [(1_800_000_000, line.rstrip("\n")) for line in itertools.islice(file, REAL_LINES)]


def compare(zone, lines):
    done = subprocess.run([sys.argv[1]], env=os.environ | {"TZ": zone}, capture_output=True, check=True,
                          input="".join(f"{written}000000000 {line}\n" for written, line in lines), encoding="latin-1")
    parser, results = Parser(zoneinfo.ZoneInfo(zone)), done.stdout.split()
    for (written, line), result in zip(lines, results, strict=True):
        if result != (wanted := parser.read(line, written)):
            sys.exit(f"in {zone}, with the last write at {written}, {line!r} has the time {result} instead of {wanted}")
    print(f"{zone}: {len(lines) - results.count('-')} of {len(lines)} lines have a time")


SEED = int(os.environ.get("WALRUS_TEST_SEED", 1))
REAL_LINES = int(os.environ.get("WALRUS_TEST_EPISODES", 1)) * 1000
print(f"seed {SEED}")
random.seed(SEED)
for name in ZONES * int(os.environ.get("WALRUS_TEST_EPISODES", 1)):
    compare(name, list(some_lines(zoneinfo.ZoneInfo(name))))
for log in real_logs():
    compare("Europe/Berlin", log)
