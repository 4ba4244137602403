"""Keeping and searching logs, against files, their compressed rotations and journald."""
from typing import Any

from . import servers
from .model import Unit
from .place import Place
from .row import Row, Side
from .rows_lines import appends, reads, reads_file, to_a_file
from .shell import Plain, Walrus, bash

PHRASE = "-c -F 'Connection reset by peer'"
EXPRESSION = "-c -i -E 'time(d )?out|error [0-9]+'"
USERS = "-aF 'Invalid user'"
THREE_TIMES: dict[str, Any] = dict(input="logs", size=139_000_000, runs=5)
ONCE: dict[str, Any] = dict(input="logs", size=0)

GZIP = "gzip -6 <$IN >log.gz"
ZSTD = "zstd -q -3 <$IN >log.zst"
TO_JOURNAL = "$INSIDE systemd-cat --identifier=bench --level-prefix=no <$IN; $INSIDE journalctl --sync"
# Rotating trims the space that journald has allocated in advance.
JOURNAL_AT_REST = f"{TO_JOURNAL}; $INSIDE journalctl --rotate; $INSIDE journalctl --sync"
JOURNAL = "$INSIDE journalctl --quiet --all --identifier=bench --output=cat"


def same_count(pattern: str) -> str:
    """ripgrep prints nothing instead of 0."""
    return f'[ $(($(<out))) = "$(or_none grep -a {pattern} $IN)" ]'


def counts(pattern: str) -> Side:
    return Walrus(f"or_none walrus grep {pattern} t", same_count(pattern), packed=True)


def counts_with(program: str, pattern: str, file: str = "$IN", before: str = "") -> Side:
    return Plain(f"or_none {program} {pattern} {file}", same_count(pattern), before,
                 (program.split()[0], *before.split()[:1]))


FOUND = f"[ $(wc -l <out) = $(or_none grep -c {USERS} $IN) ]"


def finds(work: str, before: str = "") -> Side:
    return Plain(work, FOUND, before, tuple(before.split()[:1]))


def searches_month(flags: str, wanted: str) -> Side:
    """The topic is a backlog that was copied with its times. `wanted` matches the start of the lines that count."""
    return Walrus(f"or_none walrus grep {flags} {PHRASE} t; COUNT=1",
                  f"""or_none grep -a "^{wanted}" $IN >wanted; [ $(<out) = $(or_none grep -a {PHRASE} wanted) ]
                      [ $(or_none walrus grep {flags} -c ^2 t) = $(wc -l <wanted) ]""",
                  "DAY=$(date -ud '15 days ago' +%F); ln $IN t; walrus copy --files --to data t; walrus compress t",
                  uses=("copy --arrival-time",))


def prints_matches(flags: str) -> Side:
    return Walrus(f"or_none walrus grep {flags} -F 'Invalid user' t", f"cmp <(grep {USERS} out) <(grep {USERS} $IN)",
                  packed=True, uses=("grep --records",))


def size_of(files: str, unit: Unit = Unit.MEGABYTES) -> str:
    return f"FIGURE=$(divide $(disk_bytes {files}) {1000 if unit is Unit.KILOBYTES else 1000000})"


def closed_log(fill: str, check: str) -> Side:
    """The disk space of the whole log, after it was filled through a mount, compressed and closed."""
    def side(place: Place) -> float:
        servers.mount(place)
        bash(place, f"{fill}; walrus compress; walrus umount mnt")
        return Plain(size_of("data", place.unit), check)(place)
    return side


def small_log(name: str, what: str) -> Row:
    gzip = Plain(f"{GZIP}; FIGURE=$(divide $(wc -c <log.gz) 1000)", "zcat log.gz | cmp - $IN", needs=("gzip",))
    return Row(f"size-{name}", what, closed_log("cat $IN >>mnt/t", "holds t $IN"), {"`gzip -6`": gzip}, Unit.KILOBYTES,
               input=name, size=0, runs=1)


ROWS = [
    Row("grep", "`walrus grep`, a phrase", counts(PHRASE),
        {"GNU grep": counts_with("grep -a", PHRASE), "ripgrep": counts_with("rg -a", PHRASE),
         "`rg -z` after `zstd -3`": counts_with("rg -az", PHRASE, "log.zst", ZSTD)}, Unit.MEGABYTE_RATE, **THREE_TIMES),
    Row("grep-expression", "an expression, with `-i`", counts(EXPRESSION),
        {"GNU grep": counts_with("grep -a", EXPRESSION)},
        Unit.MEGABYTE_RATE, **THREE_TIMES),
    Row("grep-records", "`--records`", prints_matches("--records"), {"lines": prints_matches("")}, Unit.MEGABYTE_RATE,
        target=0.7, input="month", size=139_000_000),
    Row("grep-range", "five minutes of 30 days, in 1 GB",
        searches_month("--since ${DAY}T14:00:00Z --until ${DAY}T14:05:00Z", "${DAY}T14:0[0-4]"),
        {"all of them": searches_month("", "2")}, Unit.MILLISECONDS, target=100, input="month", size=10**9),
    Row("cat", "`cat` on the mount", reads("cat mnt/t"), {"`zcat`": reads_file("gzip -dc log.gz", GZIP)},
        Unit.MEGABYTE_RATE, input="logs", size=139_000_000),

    Row("logs-append", "a burst, and a sync", appends("cat $IN >>mnt/t; sync mnt/t"),
        to_a_file("sync t") | {"journald": Plain(TO_JOURNAL, f"{JOURNAL} | has_lines $N", server=servers.journald)},
        Unit.MEGABYTE_RATE, **ONCE),
    Row("logs-search", "`grep` for a phrase", Walrus(f"or_none grep {USERS} mnt/t", FOUND, packed=True),
        {"a file": finds(f"or_none grep {USERS} $IN"), "`gzip -6`": finds(f"zcat log.gz | or_none grep {USERS}", GZIP),
         "`zstd -3`": finds(f"zstd -dc log.zst | or_none grep {USERS}", ZSTD),
         "journald": Plain(f"or_none {JOURNAL} --case-sensitive=yes --grep='Invalid user'", FOUND, JOURNAL_AT_REST,
                           server=servers.journald)}, Unit.MEGABYTE_RATE, **ONCE),
    Row("logs-disk", "the disk space", closed_log("cat $IN >>mnt/t", "holds t $IN"),
        {"a file": Plain(size_of("$IN"), ""),
         "`gzip -6`": Plain(size_of("log.gz"), "zcat log.gz | cmp - $IN", GZIP, ("gzip",)),
         "`zstd -3`": Plain(size_of("log.zst"), "zstd -dc log.zst | cmp - $IN", ZSTD, ("zstd",)),
         "journald": Plain(size_of("journal/*/system@*"), f"{JOURNAL} | has_lines $N", JOURNAL_AT_REST,
                           server=servers.journald)},
        Unit.MEGABYTES, runs=1, **ONCE),

    small_log("access", "an Apache access log"),
    small_log("auth", "an auth.log"),
    Row("size-topics", "1,000 topics of 200 requests",
        closed_log("split_many 200; for file in many/*; do cat $file >>mnt/${file#*/}; done",
                   "walrus cat $(ls many) | cmp - <(cat many/*)"), unit=Unit.KILOBYTES, input="access", runs=1),
]
