"""`walrus copy` to a server on loopback, against rsyslog with RELP."""
import os
from typing import Any

from . import servers
from .model import Unit
from .place import Place
from .row import Row, Side
from .shell import Plain, Walrus

BACKLOG: dict[str, Any] = dict(via="url", input="access", size=47_400_000)
COPY = "walrus copy --to $WALRUS_DATA_DIR"
HAS_TIMES = ("copy --arrival-time",)
COPY_TOPIC = "walrus -D source copy --to $WALRUS_DATA_DIR"

RSYSLOG = {"rsyslog": Plain('background rsyslogd -n -iNONE -f "$PWD/shipper.conf"\n'
                            'head -n $N <(exec tail -n +1 -f --pid=$! arrived)', "has_lines $N <out",
                            server=servers.rsyslog)}


def source(place: Place) -> None:
    """Another machine's log, on `source`."""
    servers.mount(place, "source.data", "source")


def packed_source(place: Place) -> None:
    """Each line has a time of its own, as a server's have."""
    source(place)
    fd = os.open("source/t", os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644)
    with place.input.path.open("rb") as lines, open(fd, "wb", buffering=0) as topic:
        for line in lines:
            topic.write(line)
    place.run("walrus", "-D", "source", "compress", "t")


def follows(file: str, copy: str) -> Side:
    """Each of 20 lines is written once the one before has arrived."""
    return Walrus("repeat 20 pass", f"holds t {file}",
                  f"echo line >>{file}; {copy}; background {copy} --follow\n"
                  f"follow {file} walrus tail -f t; read -rt 60 -u 4",
                  server=source if file == "source/t" else None)


def idle(figure: str) -> Side:
    """A follower of many files that has sent all their lines."""
    return Walrus(figure, "kill -0 $copy", f"""split_many 100; background {COPY} --files -f --into hub many; copy=$!
        until has_arrived hub $((TOPICS * 100)); do kill -0 $copy; sleep 0.1; done
        sleep $(divide $DURATION_US 3000000)""")


def backlog_of_a_file(flags: str = "", uses: tuple[str, ...] = ()) -> Side:
    return Walrus(f"{COPY} --files {flags} t", "holds t $IN", "cp $IN t", uses=uses)


def unchanged_files(share: int) -> Side:
    """The rate counts the files. The first copy takes long, so one run repeats the later ones."""
    copy = f"{COPY} --files --into hub many"
    return Walrus(f"repeat 3 {copy}; COUNT=$((3 * TOPICS))", "has_arrived hub $TOPICS",
                  f"TOPICS=$((TOPICS / {share})); split_many 1; {copy}")


def unchanged_log(hole_bytes: int) -> Side:
    """The log has a hole between its lines, which takes no disk space but would take long to read."""
    return Walrus(f"{COPY} --files t; COUNT=1", f"echo new >>t; {COPY} --files t; holds t <(echo new)",
                  f"cp $IN t; truncate -s +{hole_bytes} t; cat $IN >>t; {COPY} --files --from-end t")


ROWS = [
    Row("copy-backlog", "a topic's backlog", Walrus(f"{COPY_TOPIC} t", "holds t $IN", server=packed_source), RSYSLOG,
        target=7, **BACKLOG),
    Row("copy-bytes", "the traffic of `copy-backlog`",
        Walrus(f"sent {COPY_TOPIC} t", "holds t $IN", server=packed_source),
        {"the text": Plain("FIGURE=$(divide $(wc -c <$IN) 1000000)", "")}, Unit.MEGABYTES, runs=1, **BACKLOG),
    Row("copy-follow", "from an append to its arrival", follows("source/t", f"{COPY_TOPIC} t"), unit=Unit.MILLISECONDS,
        target=20, via="url"),
    Row("copy-files-backlog", "a file's backlog", backlog_of_a_file(), RSYSLOG, target=7, **BACKLOG),
    Row("copy-files-times", "the same, with the lines' times", backlog_of_a_file(uses=HAS_TIMES),
        {"`--arrival-time`": backlog_of_a_file("--arrival-time", HAS_TIMES)}, target=0.8, **BACKLOG),
    Row("copy-files-follow", "from a write to its arrival", follows("t", f"{COPY} --files t"), unit=Unit.MILLISECONDS,
        target=20, via="url"),
    Row("copy-files-idle", "following 1,000 idle files",
        idle("used=$(cpu_ns $copy); sleep $(divide $DURATION_US 1000000)\n"
             "FIGURE=$(divide $(($(cpu_ns $copy) - used + 1)) $((DURATION_US * 10)))"),
        unit=Unit.CORE_PERCENT, target=1, via="url", duration=10, runs=1),
    Row("copy-files-memory", "the memory for that", idle("FIGURE=$(divide $(peak_kb $copy) 1024)"), unit=Unit.MEBIBYTES,
        target=30, via="url", duration=10, runs=1),
    Row("copy-files-many", "10,000 files with nothing new", unchanged_files(1), {"1,000 files": unchanged_files(10)},
        via="url", topics=10_000, runs=1),
    Row("copy-files-large", "a log of 10 GB with nothing new", unchanged_log(10**10), {"one of 2 MB": unchanged_log(0)},
        Unit.MILLISECONDS, via="url", input="access", size=1_000_000),
]
