#!/usr/bin/env python3
"""The lines that `copy --files` copies have the times that they state, and each search by time finds exactly them.

files_times.py          the rules, and random ranges of a generated log
files_times.py --long   random ranges of each log in WALRUS_TEST_DATA too, in more zones; kills; a new node
files_times.py --mixed  with the programs of the last release
"""
# flake8: noqa: E402
import contextlib
import gzip
import json
import lzma
import os
import pathlib
import random
import re
import shutil
import subprocess
import sys
import tempfile
import time
import zoneinfo
from datetime import datetime, timedelta, timezone

HERE = pathlib.Path(__file__).resolve().parent
sys.path += [str(HERE.parents[1]), str(HERE.parents[1] / "cluster" / "faults")]
from released import released_walrus
from support.checks import expect, wait_until
from support.programs import SEED, WALRUS, reserve_port

SECOND = 10**9
DAY = 86400 * SECOND
OLD = 1551693600 * SECOND  # 2019-03-04T10:00:00Z


def walrus(*words, program=WALRUS):
    done = subprocess.run([program, *map(str, words)], capture_output=True, check=False)
    expect(done.returncode == 0 or (done.returncode == 1 and "grep" in words), f"{words} gives {done}")
    return done.stdout.split(b"\n")[:-1]


def copy(hub, *words, program=WALRUS):
    walrus("copy", "--files", "--to", hub, *words, program=program)


def times_of(hub, topic):
    return [json.loads(line)["time_ns"] for line in walrus("-D", hub, "--json", "cat", topic)]


def at(time_ns):
    return f"@{time_ns // SECOND}.{time_ns % SECOND:09}"


def stamp(time_ns):
    return f"{datetime.fromtimestamp(time_ns // SECOND, timezone.utc):%FT%T}Z"


def write(path, *lines, written=None):
    """Appends the lines, and returns the file's last write."""
    with open(path, "a", encoding="ascii") as file:
        file.writelines(line + "\n" for line in lines)
    if written:
        os.utime(path, ns=(written, written))
    return os.stat(path).st_mtime_ns


def same(what, got, wanted):
    where = next((n for n, pair in enumerate(zip(got, wanted)) if pair[0] != pair[1]), min(len(got), len(wanted)))
    expect(got == wanted, f"{what}: {len(got)} for {len(wanted)}; at {where}, {got[where:where + 2]} for "
                          f"{wanted[where:where + 2]}")


# ---- an independent parser, for the forms of the test's logs ----

FORMS = [(re.compile(pattern), form) for pattern, form in [
    (rb"\[(\w{3} \w{3} \d\d [\d:]{8} \d{4})()\]", "%a %b %d %H:%M:%S %Y"),
    (rb"(\w{3} [ \d]\d [\d:]{8})() ", "%b %d %H:%M:%S"),
    (rb"\S+ \S+ \S+ \[(\S+ \S+)()\] ", "%d/%b/%Y:%H:%M:%S %z"),
    (rb"\[?(\d{4}-\d\d-\d\d [\d:]{8})(?:,(\d{3})\]|)", "%Y-%m-%d %H:%M:%S"),
    (rb'\{.*?"ts":"([^".]+)\.?(\d*)Z"', "%Y-%m-%dT%H:%M:%S UTC"),
    (rb"(\d{10})\.(\d{6})\t", None)]]


def stated_time(line, zone, before, written):
    found, form = next(((found, form) for pattern, form in FORMS if (found := pattern.match(line))), (None, None))
    if not found:
        return None
    fraction = int((found[2] or b"").ljust(9, b"0"))
    if not form:
        return int(found[1]) * SECOND + fraction
    text = found[1].decode()
    if "%Y" not in form:
        limit = datetime.fromtimestamp(written // SECOND, zone).replace(tzinfo=None) + timedelta(days=1)
        form = "%Y " + form
        text = f"{limit.year - (datetime.strptime(f'{limit.year} {text}', form) > limit)} {text}"
    clock = datetime.strptime(text + " UTC" * form.endswith("UTC"), form)
    if clock.tzinfo or form.endswith("UTC"):
        return int(clock.replace(tzinfo=clock.tzinfo or timezone.utc).timestamp()) * SECOND + fraction
    first, second = (int(clock.replace(tzinfo=zone, fold=fold).timestamp()) for fold in (0, 1))
    if second < first:  # the clock skips it, so it is the moment of the jump
        after = datetime.fromtimestamp(first, zone).utcoffset()
        return SECOND * next(moment for moment in range(second - second % 60, first + 60, 60)
                             if datetime.fromtimestamp(moment, zone).utcoffset() == after)
    return (second if before and first < before // SECOND - 120 else first) * SECOND + fraction


def logged_times(lines, zone, written):
    times = []
    for line in lines:
        before = times[-1] if times else None
        times.append(stated_time(line, zone, before, written) or before)
    first = next(filter(None, times), written)
    return [each or first for each in times]


# ---- random ranges ----

def generated_log(zone):
    """Two nights in which Europe's clocks change, with stack traces and lines that are a little late."""
    lines = [b"a heading"]
    for moment in 1540684800 - 7200, 1521939600 - 7200:
        for number in range(3000):
            moment += random.expovariate(1 / 6)
            clock = datetime.fromtimestamp(moment - random.choice([0, 0, 0, 20]), zone)
            lines.append(f"[{clock:%F %T},{clock.microsecond // 1000:03}] request {number}".encode())
            lines += [b"\tat frame %d" % depth for depth in range(random.choice([0] * 20 + [5]))]
    return lines


def real_logs():
    folder = os.environ.get("WALRUS_TEST_DATA")
    for path in sorted(pathlib.Path(folder).rglob("*")) if folder else ():
        if path.suffix in (".log", ".xz"):
            with (lzma.open if path.suffix == ".xz" else open)(path, "rb") as file:
                yield path.name, file.read().removesuffix(b"\n").split(b"\n")


def check_range(hub, topic, lines, times):
    since, until = sorted(random.choice(times) + random.choice([-1, 0, 1]) for _ in range(2))
    until = max(since + 1, random.choice([until, min(until, since + 300 * SECOND)]))
    wanted = [(each, line) for each, line in zip(times, lines) if since <= each < until]
    period = "--since", at(since), "--until", at(until)
    what = f"{topic} in {os.environ['TZ']} from {at(since)} to {at(until)}"
    same(what, walrus("-D", hub, "grep", *period, "", topic), [line for _, line in wanted])
    same(f"cat of {what}", walrus("-D", hub, "cat", "-o", f"{at(since)}:{at(until)}", "-f", "%T %s\n", topic),
         [b"%d %s" % (each // 10**6, line) for each, line in wanted])


def check_log(name, lines, zone, rounds):
    os.environ["TZ"] = zone.key
    with tempfile.TemporaryDirectory(dir=".") as folder:
        path, hub = pathlib.Path(folder, name.removesuffix(".xz")), f"{folder}/hub"
        path.write_bytes(b"".join(line + b"\n" for line in lines))
        times = logged_times(lines, zone, path.stat().st_mtime_ns)
        copy(hub, path)
        for step in "check", "compress":
            walrus("-D", hub, step)
            for _ in range(rounds):
                check_range(hub, path.name, lines, times)


def random_ranges(is_long):
    zones = [zoneinfo.ZoneInfo(name) for name in ["Europe/Berlin", "UTC", "America/St_Johns", "Australia/Lord_Howe"]]
    for zone in zones if is_long else zones[:1]:
        lines = generated_log(zone)
        check_log("generated.log", lines, zone, 4)
        check_log("shuffled.log", lines[:1] + random.sample(lines[1:], len(lines) - 1), zone, 2)
    for name, lines in real_logs() if is_long else ():
        print(name, flush=True)
        one, other = random.sample(zones, 2)
        check_log(name, lines, one, 4)
        check_log(name, random.sample(lines, min(len(lines), 10000)), other, 2)
    os.environ["TZ"] = "UTC"


# ---- the rules ----

def lines_without_a_time():
    written = write("plain.log", "one", "two", written=OLD + 5)
    write("trace.log", "heading", f"{stamp(OLD)} first", "\tmore", f"{stamp(OLD + DAY)} second")
    copy("rules", "plain.log", "trace.log")
    same("a file without times", times_of("rules", "plain.log"), [written] * 2)
    same("a trace", times_of("rules", "trace.log"), [OLD] * 3 + [OLD + DAY])
    later = write("plain.log", "three")
    copy("rules", "plain.log")
    same("its later lines", times_of("rules", "plain.log"), [written] * 2 + [later])

    recent = (time.time_ns() // SECOND - 60) * SECOND
    write("long.log", f"{stamp(recent)} first", *["\tat a frame"] * 10000)
    for step in "", "again", "as an archive":
        write("long.log", "\tat a frame " + step)
        if step == "as an archive":
            pathlib.Path("long.log.1.gz").write_bytes(gzip.compress(pathlib.Path("long.log").read_bytes()))
            pathlib.Path("long.log").write_bytes(b"")
        copy("rules", "long.log")
    same("a trace over three runs", times_of("rules", "long.log"), [recent] * 10004)


def impossible_times():
    written = write("limits.log", f"{stamp(OLD)} old", f"{stamp(OLD + 2 * DAY)} not yet", written=OLD + DAY)
    copy("rules", "limits.log")
    recent = (time.time_ns() // SECOND - 600) * SECOND
    later = write("limits.log", f"{stamp(recent - DAY)} too old", f"{stamp(recent)} held back")
    copy("rules", "limits.log")
    same("the limits", times_of("rules", "limits.log"), [OLD, written, later, recent])

    ahead = time.time_ns() + 100 * DAY
    write("ahead.log", f"{stamp(ahead)} by a wrong clock", written=ahead)
    copy("rules", "ahead.log")
    expect(later <= times_of("rules", "ahead.log")[0] <= time.time_ns(), "a file of the future has kept its time")

    began = time.time_ns()
    copy("arrival", "--arrival-time", "limits.log")
    expect(min(times_of("arrival", "limits.log")) >= began, "--arrival-time has kept a stated time")


def lines_that_come_late():
    """The copy sees the ends of these files two hours after their last write."""
    def local(time_ns):
        return stamp(time_ns).removesuffix("Z")

    now = time.time_ns() // SECOND * SECOND
    quiet, held, hour = now - 7200 * SECOND, now - 5400 * SECOND, 3600 * SECOND
    logs = {"buffered": ([local(quiet)], [local(held), local(now)], [held, now]),
            "replaced": ([local(quiet)], [local(held), local(now)], [held, now]),
            "was empty": ([], [stamp(held), stamp(now)], [held, now]),
            "before the earlier write": ([stamp(quiet)], [stamp(quiet - hour)], [now]),
            "another zone": ([local(quiet - hour)], [local(now - hour)], [now]),
            "crash": ([stamp(quiet)], ["panic"], [now])}
    os.mkdir("late")
    for name, (old, _, _) in logs.items():
        write(f"late/{name}", *old, written=quiet)
    write("late/stuck", stamp(quiet), written=quiet)
    copy("rules", "late")
    for name, (_, new, _) in logs.items():
        write(f"late/{name}", *new, written=now)
    write("late/stuck", stamp(now), written=quiet)
    os.rename(shutil.copy2("late/replaced", "by_rsync"), "late/replaced")
    copy("rules", "late")
    for name, (old, _, wanted) in logs.items():
        same(name, times_of("rules", name)[len(old):], wanted)
    same("a file that grows without a new time", times_of("rules", "stuck"), [quiet, now])


def the_repeated_hour_over_two_runs():
    os.environ["TZ"] = "Europe/Berlin"
    zone, times = zoneinfo.ZoneInfo("Europe/Berlin"), range(1540684800 - 600, 1540684800 + 7800, 5)
    lines = [f"{datetime.fromtimestamp(each, zone):%F %T} a line of the night" for each in times]
    # A half line keeps the first run from seeing the file's end.
    pathlib.Path("night.log").write_text("\n".join(lines[:1200]), "ascii")
    copy("rules", "night.log")
    write("night.log", "", *lines[1200:])
    copy("rules", "night.log")
    same("the night", times_of("rules", "night.log"), [each * SECOND for each in times])

    # The second line is held back, and the last comes in the second pass of the hour.
    quiet = [times[0] - 20000, times[0] - 10000, times[0], times[0] + 6000]
    for each, held in zip(quiet, [0, 5000, 0, 0]):
        write("quiet.log", f"{datetime.fromtimestamp(each, zone):%F %T} a line", written=(each + held) * SECOND)
        copy("rules", "quiet.log")
    same("a quiet night", times_of("rules", "quiet.log"), [each * SECOND for each in quiet])
    os.environ["TZ"] = "UTC"


@contextlib.contextmanager
def running(*words, program=WALRUS, **options):
    with subprocess.Popen([program, *map(str, words)], **options) as process:
        try:
            yield process
        finally:
            process.terminate()


@contextlib.contextmanager
def served(folder, program=WALRUS, *options, **streams):
    port = reserve_port()
    if not os.path.exists("key"):
        walrus("cluster", "key", "key", program=program)
        with open(os.open("credential", os.O_WRONLY | os.O_CREAT, 0o600), "wb") as file:
            file.write(b"\n".join(walrus("credential", "create", "all", "--cluster-key", "key", "--rights",
                                         "read,write,admin", program=program)) + b"\n")
    os.environ["WALRUS_CREDENTIAL"] = os.path.abspath("credential")
    hub = f"walrus://127.0.0.1:{port}"
    with running("serve", "-D", folder, "--cluster-key", "key", "--port", port, *options, program=program, **streams):
        wait_until(lambda: subprocess.call([program, "-D", hub, "topic", "ls"], stderr=subprocess.DEVNULL,
                                           stdout=subprocess.DEVNULL) == 0, "the hub answers")
        yield hub


def has_lines(hub, topic, count):
    done = subprocess.run([WALRUS, "-D", hub, "cat", topic], capture_output=True, check=False)
    return done.returncode == 0 and done.stdout.count(b"\n") == count


def followers(hub):
    """An old log that is unpacked under a follower keeps its times. A log that was there before does not go back."""
    os.mkdir("live")
    write("live/app.log", f"{stamp(OLD)} old")
    copy(hub, "--into", "f", "live")
    with running("copy", "--files", "--follow", "--to", hub, "--into", "f", "live"), open("seen", "wb") as seen, \
            running("-D", hub, "grep", "--follow", "--since", "1h", "", "f/app.log", stdout=seen):
        written = write("live/app.log", f"{stamp(OLD)} quoted")
        wait_until(lambda: has_lines(hub, "f/app.log", 2), "the new line is copied")
        for count in range(1, 4):
            write("live/backlog.log", f"{stamp(OLD + count * DAY)} a part")
            wait_until(lambda: has_lines(hub, "f/backlog.log", count), "the part is copied")
        os.rename("live/app.log", "live/app.log.1")
        write("new", f"{stamp(OLD)} of a late backlog", f"{stamp(time.time_ns())} current")
        os.rename("new", "live/app.log")
        wait_until(lambda: b"current" in pathlib.Path("seen").read_bytes(), "the follower finds the current line")
    same("a live log", times_of(hub, "f/app.log")[:3], [OLD, written, OLD])
    same("a growing backlog", times_of(hub, "f/backlog.log"), [OLD + count * DAY for count in range(1, 4)])
    same("a search that follows", [line.split()[-1] for line in pathlib.Path("seen").read_bytes().splitlines()],
         [b"quoted", b"current"])


def a_consumer_from_before_the_first_line(hub):
    recent = (time.time_ns() // SECOND - 60) * SECOND
    write("early.log", "plain")
    copy(hub, "--arrival-time", "early.log")
    with open("consumed", "wb") as consumed, \
            running("-D", hub, "consume", "--follow", "-f", "%T %s\n", "early.log", stdout=consumed):
        wait_until(lambda: b"plain" in pathlib.Path("consumed").read_bytes(), "the consumer runs")
        write("early.log", f"{stamp(recent)} copied")
        copy(hub, "early.log")
        wait_until(lambda: b"copied" in pathlib.Path("consumed").read_bytes(), "the consumer has the copied line")
    same("its times", [int(line.split()[0]) for line in pathlib.Path("consumed").read_bytes().splitlines()],
         [times_of(hub, "early.log")[0] // 10**6, recent // 10**6])


def two_backlogs(hub):
    """A rotation has the later lines, and the two topics take turns."""
    os.makedirs("two", exist_ok=True)
    times = [OLD + n * 100 * SECOND for n in range(10000)]
    lines = [f"{stamp(each)} line" for each in times]
    write("two/a.log.1", *lines[6000::2], written=OLD + 100 * DAY)
    write("two/a.log", *lines[:6000:2])
    write("two/b.log", *lines[1::2])
    copy(hub, "--into", "two", "two")
    return times, [line.encode() for line in lines]


def check_backlogs(hub, times, lines):
    period = "--since", at(times[100]), "--until", at(times[9000])
    same("a merge", walrus("-D", hub, "grep", "-h", "--merge", "line", "two"), lines)
    same("a merge of a range", walrus("-D", hub, "grep", "-h", "--merge", *period, "line", "two"), lines[100:9000])
    same("the last lines", walrus("-D", hub, "grep", "-h", "--last", 3, "line", "two"), lines[-3:])
    same("the last lines of one topic", walrus("-D", hub, "grep", "--last", 2, "line", "two/a.log"), lines[-4::2])
    same("tail", walrus("-D", hub, "tail", "--since", at(times[9990]), "two/a.log"), lines[9990::2])
    same("a count", walrus("-D", hub, "grep", "-c", *period, "line", "two/a.log"), [b"4450"])


def two_zones_in_one_file():
    """Each other line is an hour behind, so each piece of a range has one line or two."""
    times = [OLD + n * 61 * SECOND - n % 2 * 3600 * SECOND for n in range(3000)]
    lines = [f"{stamp(each)} {'rare' if n % 7 == 0 else 'usual'}" for n, each in enumerate(times)]
    write("zones.log", *lines)
    copy("rules", "zones.log")
    rare = [(times[n], f"{n + 1}:{lines[n]}".encode()) for n in range(0, len(lines), 7)]
    search = "-D", "rules", "grep", "-n", "rare", "zones.log"
    same("a numbered merge", walrus(*search, "--merge"), [line for _, line in sorted(rare)])
    for count in 1, 20, 1000:
        same("the last lines", walrus(*search, "--last", count), [line for _, line in sorted(rare)[-count:]])
    same("a numbered range", walrus(*search, "--since", at(times[2000]), "--until", at(times[2100])),
         [line for each, line in rare if times[2000] <= each < times[2100]])


def times_travel():
    with served("hub") as hub:
        times, lines = two_backlogs(hub)
        check_backlogs(hub, times, lines)
        walrus("-D", hub, "copy", "--to", "second", "two")
        followers(hub)
        a_consumer_from_before_the_first_line(hub)
        walrus("-D", hub, "topic", "config", "two/b.log", "retention=age:30d")
        walrus("-D", hub, "topic", "config", "two/a.log", "retention=age:1s")
        wait_until(lambda: has_lines(hub, "two/a.log", 0), "the age limit has freed the other topic")
        same("old lines under an age limit", walrus("-D", hub, "cat", "two/b.log"), lines[1::2])
    walrus("-D", "second", "compress")
    walrus("-D", "second", "backup", "saved")
    for log in "second", "saved":
        check_backlogs(log, times, lines)
    subprocess.run([sys.executable, HERE.parents[1] / "format" / "reader.py", "second"], check=True,
                   stdout=subprocess.DEVNULL)

    walrus("-D", "second", "cursor", "set", "two/b.log", at(times[5000]))
    same("a cursor", walrus("-D", "second", "consume", "-n", 1, "-f", "%T\n", "two/b.log"), [b"%d" % (times[5001] // 10**6)])
    walrus("-D", "second", "trim", "two/b.log", "-1h")
    same("a trim by age", walrus("-D", "second", "cat", "two/b.log"), lines[1::2])


def kills_change_no_time():
    times = [OLD + n // 3000 * SECOND for n in range(600000)]
    write("big.log", *(f"{stamp(each)} head" if n % 3000 == 0 else f"\tat frame {n}" for n, each in enumerate(times)))
    for pause in range(1, 12):
        with running("copy", "--files", "--to", "killed", "big.log") as process:
            time.sleep(pause / 50)
            process.kill()
    copy("killed", "big.log")
    same("after kills", list(map(int, walrus("-D", "killed", "cat", "-f", "%T\n", "big.log"))),
         [each // 10**6 for each in times])


def a_new_node_gets_the_times():
    """The Raft log is too short for it, so it merges an image."""
    port = reserve_port()
    first = "--node-id", 1, "--raft-port", port, "--raft-log-bytes", "1M"
    with served("node1", WALRUS, *first) as hub:
        times, lines = two_backlogs(hub)
        copy(hub, "big.log")
        walrus("-D", hub, "compress")
    with served("node1", WALRUS, *first), open("said", "wb") as said, \
            served("node2", WALRUS, "--node-id", 2, "--raft-port", reserve_port(), "--join", f"127.0.0.1:{port}",
                   stderr=said):
        wait_until(lambda: has_lines("node2", "big.log", 600000), "the new node has the lines")
        check_backlogs("node2", times, lines)
    expect(b"catching up" in pathlib.Path("said").read_bytes(), "the new node has merged no image")


def mixed_versions(released):
    began = time.time_ns()
    with served("old", released) as old, served("new") as new:
        times, lines = two_backlogs(old)
        expect(min(times_of(old, "two/a.log")) >= began, "a hub of the last release has other times than those of arrival")
        same("its lines", walrus("-D", old, "grep", "--since", at(began), "line", "two/b.log"), lines[1::2])
        copy(new, "--into", "was", "two", program=released)
        same("an old copy", walrus("-D", new, "grep", "--since", at(began), "line", "was/b.log"), lines[1::2])

        copy(new, "--into", "two", "two")
        walrus("-D", new, "copy", "--to", old, "--into", "by_new", "two")
        walrus("-D", new, "copy", "--to", old, "--into", "by_old", "two", program=released)
        for hub, topic in (new, "two/b.log"), (old, "by_new/two/b.log"), (old, "by_old/two/b.log"):
            same(f"an old reader of {topic}",
                 walrus("-D", hub, "grep", "--since", at(began), "line", topic, program=released), lines[1::2])
    walrus("-D", "new", "compress")
    with served("new") as new:
        same("an old reader of packs", walrus("-D", new, "grep", "line", "two/b.log", program=released), lines[1::2])
    done = subprocess.run([released, "-D", "new", "check"], capture_output=True, check=False)
    expect(done.returncode != 0 and b"damage" not in done.stdout, f"the last release does not refuse the log: {done}")

    # The upgraded hub has lines with and without logged times in one topic.
    os.rename("two/b.log", "two/b.log.1")
    write("two/b.log", f"{stamp(OLD)} after the upgrade")
    copy("old", "--into", "two", "two")
    same("the old lines", walrus("-D", "old", "grep", "--since", at(began), "", "two/b.log"), lines[1::2])
    same("the new line", walrus("-D", "old", "grep", "-c", "--until", at(times[-1]), "", "two/b.log"), [b"1"])


def upgrade_of_a_cluster(released):
    began = time.time_ns()
    node = "--node-id", 1, "--raft-port", reserve_port()
    with served("node", released, *node):
        pass
    with served("node", WALRUS, *node) as hub:
        write("early.log", f"{stamp(OLD)} at level 8")
        copy(hub, "early.log")
        expect(times_of(hub, "early.log")[0] >= began, "a cluster at level 8 has stored a logged time")
        walrus("-D", hub, "cluster", "upgrade")
        write("late.log", f"{stamp(OLD)} at level 9")
        copy(hub, "late.log")
    with served("node", WALRUS, *node) as hub:
        same("after the upgrade", times_of(hub, "late.log"), [OLD])


def main(mode):
    print(f"WALRUS_TEST_SEED={SEED}", flush=True)
    random.seed(SEED)
    os.environ.pop("WALRUS_DATA_DIR", None)
    os.environ["TZ"] = "UTC"
    if mode == "--mixed":
        if not (released := released_walrus()):
            print("skipped: needs the git history")
            sys.exit(77)
        mixed_versions(released)
        upgrade_of_a_cluster(released)
        return
    random_ranges(mode == "--long")
    if mode == "--long":
        kills_change_no_time()
        a_new_node_gets_the_times()
        return
    lines_without_a_time()
    impossible_times()
    lines_that_come_late()
    the_repeated_hour_over_two_runs()
    two_zones_in_one_file()
    times_travel()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as work:
        os.chdir(work)
        main(sys.argv[1] if sys.argv[1:] else None)
