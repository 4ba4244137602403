"""All rows, and the sets that name several of them."""
from collections.abc import Mapping
from fnmatch import fnmatchcase

from . import rows_cluster, rows_copies, rows_jobs, rows_library, rows_lines, rows_logs, rows_pipes
from .options import Misuse
from .row import Case, Row

ROWS = [*rows_jobs.ROWS, *rows_pipes.ROWS, *rows_lines.ROWS, *rows_logs.ROWS, *rows_copies.ROWS, *rows_library.ROWS,
        *rows_cluster.ROWS]


def named(patterns: str) -> list[Row]:
    return [row for row in ROWS if any(fnmatchcase(row.name, pattern) for pattern in patterns.split())]


SETS = {
    "all": ROWS,
    "jobs": rows_jobs.ROWS,
    "bullmq": named("node-*"),
    "pipes": rows_pipes.ROWS,
    "logs": rows_logs.ROWS,
    "copies": rows_copies.ROWS,
    "mount": named("append* commands* *drain* each* echo filter-* pipe* sustained-* unique-* write*"),
    "breadth": [row for row in ROWS if "via" in row.settings],
    "space": named("cat grep grep-expression size-*"),
    "cluster": named("cluster-cat failover jobs-* live pipelined results scale-* single worker"),
    "kafka": named("kafka-*"),
    "peers": named("peer-*"),
    "writes": named("library-append"),
    "batch": named("library-batch"),
    "reads": named("library-read"),
    "reference": named("crate-*"),
    "limits": named("limit-*"),
    "open": named("open-closed open-killed"),
    "topics": named("create-topics open-topics"),
    "scale": named("create-* open-*"),
}


def find(word: str, rows: list[Row], cases: list[Case]) -> list[Case] | None:
    """The cases that a word names among these rows. None if it names none of the rows."""
    pattern, _, which = word.partition("/")
    for found in ([row for row in rows if fnmatchcase(row.name, pattern)],
                  [row for row in rows if row in SETS.get(word, [])],
                  [row for row in rows if row.name.startswith(word + "-")]):
        if found:
            return [case for case in cases if case.row in found and (not which or fnmatchcase(case.name, word))]
    return None


def choose(words: list[str], settings: Mapping[str, object]) -> list[Case]:
    """A first word that is a set only narrows the search for the others, if it has them all."""
    cases = [case for row in ROWS for case in row.cases(settings)]
    rows = ROWS
    if len(words) > 1 and words[0] in SETS and all(find(word, SETS[words[0]], []) is not None for word in words[1:]):
        rows, words = SETS[words[0]], words[1:]
    chosen = {}
    for word in words:
        found = find(word, rows, cases)
        if found is None or ("/" in word and not found):
            raise Misuse(f"there is no row '{word}'; `walrus bench --list` shows the rows")
        chosen.update({case.name: case for case in found})
    return list(chosen.values())
