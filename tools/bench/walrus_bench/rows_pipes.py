"""Filters between two topics, and topics that leave out repeats."""
from .model import Unit
from .row import Row, Side
from .shell import Plain, Walrus

COUNT_CLIENTS = """awk 'BEGIN { file = ENVIRON["WALRUS_STATE"]; while ((getline <file) > 0) hits[$2] = $1; close(file) }
                        { print $1, ++hits[$1] } END { for (client in hits) print hits[client], client >file }'"""
WAITING = """sh -c 'while read -r line; do sleep 0.02; echo "$line"; done'"""
# Some microseconds of work for each line.
PYTHON = "python3 -Sc 'import sys\nfor line in sys.stdin: print(sum(map(ord, line * 4)), flush=%s)'"
UPPER = "awk '{ for (i = NF; i > 0; i--) $i = toupper($i); print }'"


def alone(command: str) -> str:
    return f"WALRUS_STATE=/dev/null or_none {command}"


def stores(work: str, command: str, before: str = "") -> Side:
    """The topic `results` must hold what one run of the command makes of the input."""
    return Walrus(work, f"holds results <({alone(command)} <$IN)",
                  f"{before}\nstore t; walrus topic create results; warm")


def piped(command: str, flags: str = "", before: str = "") -> Side:
    return stores(f"walrus pipe {flags} t results {command}", command, before)


def between_files(command: str, launcher: str = "", before: str = "", needs: tuple[str, ...] = ()) -> Side:
    """A pipe syncs its results, so its peer does too."""
    return Plain(f"{alone(f'{launcher} {command}')} <$IN >results; sync results",
                 f"{alone(command)} <$IN | cmp - results", f"{before}\nwarm", needs)


def against_topics(name: str, what: str, command: str, flags: str = "") -> Row:
    peer = stores(f"{alone(command)} mnt/t >>mnt/results; sync mnt/results", command)
    return Row(name, what, piped(command, flags), {"the command alone": peer}, input="access", size=138_000_000,
               via="mount")


def against_files(name: str, what: str, command: str, flags: str = "", kind: str = "hosts") -> Row:
    return Row(name, what, piped(command, flags), {"between files": between_files(command)}, input=kind,
               via=("daemon",))


def filtered(name: str, what: str, command: str) -> Row:
    ours = stores(f"walrus consume -g default --batch 1000 --output results t -- {command}", command)
    peer = stores(f"cat mnt/.drain/t | {command} >>mnt/results", command)
    return Row(name, what, ours, {"`cat .drain` and `>>`": peer}, input="logs", size=20_000_000)


def idle(name: str, what: str, stages: int, flags: str = "") -> Row:
    before = f"""for n in {{0..{stages}}}; do walrus topic create --retention all t$n; done
                 for n in {{1..{stages}}}; do background walrus pipe --follow {flags} t$((n - 1)) t$n cat; done
                 exec 4<mnt/.consume/t{stages} 5>>mnt/t0; pass"""
    return Row(name, what, Walrus("repeat $((N / 100)) pass", f"holds t{stages} mnt/t0", before),
               unit=Unit.MILLISECONDS, lines=10_000)


def unique(name: str, what: str, writer: str, size: int) -> Row:
    def side(flags: str) -> Side:
        return Walrus(f"{writer} $IN >>mnt/t", "holds t $IN", f"walrus topic create {flags} t; warm")
    return Row(name, what, side("--unique 24h"), {"a plain topic": side("")}, input="numbered", size=size)


WAITING_LINES = "first $((N / 2000))"

ROWS = [
    against_topics("pipe", "`sed` on an access log", "sed -n /GET/p"),
    against_topics("pipe-state", "`awk` counts its clients", COUNT_CLIENTS, "--state"),
    against_files("pipe-cat", "`cat` on short lines", "cat", kind="short"),
    against_files("pipe-grep", "`grep` on short lines", "grep ERROR"),
    against_files("pipe-awk", "`awk` prints a field", "awk '{ print $1 }'"),
    against_files("pipe-keys", "`awk` counts 5,000 keys", COUNT_CLIENTS, "--state"),
    Row("pipe-waiting", "`-j 8`, 20 ms for each line", piped(WAITING, "--each-line -j 8", WAITING_LINES),
        {"`-j 1`": piped(WAITING, "--each-line", WAITING_LINES)}, input="hosts", lines=800_000),
    Row("pipe-parallel", "`-j 2`, a Python filter", piped(PYTHON % False, "--each-line -j 2"),
        {"GNU parallel": between_files(PYTHON % False, "parallel --will-cite --pipe -k -j 2 -q", needs=("parallel",))},
        input="hosts", lines=500_000),
    Row("pipe-coprocess", "`--coprocess`, a Python filter", piped(PYTHON % True, "--coprocess"),
        {"between files": between_files(PYTHON % True)}, input="hosts", lines=500_000),
    idle("pipe-idle", "a line through three idle pipes", 3),
    idle("pipe-coprocess-idle", "a line through an idle coprocess", 1, "--coprocess"),
    filtered("filter-cheap", "`consume --output` with `sed`", "sed s/e/E/"),
    filtered("filter-costly", "`consume --output` with `awk`", UPPER),
    unique("unique-cat", "`cat >>` to a unique topic", "cat", 100_000_000),
    unique("unique-write", "a `write()` for each line", "grep -a --line-buffered ''", 20_000_000),
]
