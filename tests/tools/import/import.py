#!/usr/bin/env python3
"""walrus import: what the Rust crate has written comes over, entry by entry and with its read positions; what is damaged
is told of with its place; a second run adds nothing. WALRUS is the program; crate_writer.py writes the files."""
import json
import os
import pathlib
import random
import shutil
import signal
import subprocess
import sys
import tempfile

from crate_writer import HEADER, UNIT, Crate

WALRUS = os.environ["WALRUS"]
os.environ["WALRUS_RETENTION"] = "all"  # else what was read goes, as it should
failures = 0


def check(what, wanted, got):
    global failures
    if wanted != got:
        failures += 1
        print(f"FAIL {what}: {str(got)[:300]}, not {str(wanted)[:300]}", file=sys.stderr)


def walrus(log, *arguments, code=0):
    run = subprocess.run([WALRUS, "-D", log, *arguments], capture_output=True)
    if code is not None:
        check(f"{arguments} {run.stderr.decode()}", code, run.returncode)
    return run


def import_json(log, folder, *arguments, code=0):
    out = walrus(log, "import", folder, "--json", *arguments, code=code).stdout
    return json.loads(out) if out else {"topics": [], "damages": []}


def entries(log, topic):
    out = walrus(log, "cat", topic, "--json").stdout.decode().splitlines()
    return [json.loads(line)["data"].encode() for line in out]


def cursor(log, topic):
    return int(walrus(log, "cursor", "get", topic).stdout.split()[-1])


def overwrite(path, at, data):
    with open(path, "r+b") as file:
        file.seek(at)
        file.write(data)


def whole(folder, layout, seed):
    """Several topics, processes and blocks; an entry larger than a block; a long name, an empty entry."""
    generator = random.Random(seed)
    crate, log = Crate(f"{folder}/{layout}", layout), f"{folder}/log-{layout}"
    wanted = {}
    topics = [b"orders", b"a-longer-name-of-a-topic", b"tenant/audit"]
    for process in range(2):
        if process:
            crate.start(crate.id)
        for number in range(150):
            topic = generator.choice(topics)
            payload = b"%d of %d %s" % (number, process, b"x" * generator.randrange(300))
            block, at = crate.append(topic, payload if number % 50 else b"")
            wanted.setdefault(topic, []).append(payload if number % 50 else b"")
            if topic == b"orders" and process == 1:
                crate.read_to(topic, block, block["used"], True)
                read_orders = len(wanted[topic])
            elif topic == b"tenant/audit" and process == 0:
                crate.read_to(topic, block, block["used"], False)
                read_audit = len(wanted[topic])
    # Both begin in a block of one unit: the first is left empty for the entry that does not fit.
    large = b"large" + bytes(UNIT)
    crate.block(b"large", UNIT)
    crate.append(b"large", large)
    crate.append(b"large", b"behind it")
    crate.append(b"last", b"1")
    block, _ = crate.append(b"last", b"2")
    crate.read_to(b"last", block, block["used"] - HEADER - 1, True)
    crate.write_index()

    dry = import_json(log, crate.folder, "--dry-run", "--rename", "last=first")
    check("a dry run makes a log", False, os.path.exists(log))
    report = import_json(log, crate.folder, "--rename", "last=first", "-g", "default")
    check("of the topics", {**{name.decode(): len(list_) for name, list_ in wanted.items()}, "large": 2, "first": 2},
          {one["topic"]: one["appended"] for one in report["topics"]})
    check("what a dry run counts", [(one["topic"], one["entries"], one["bytes"], one["cursor"]) for one in dry["topics"]],
          [(one["topic"], one["entries"], one["bytes"], one["cursor"]) for one in report["topics"]])
    check("damages", ([], False), (report["damages"], report["positions_damaged"]))
    for topic, payloads in wanted.items():
        check(topic, payloads, entries(log, topic.decode()))
    check("large", large + b"\nbehind it\n", walrus(log, "cat", "large").stdout)
    check("cursors", (read_orders, read_audit, 1), tuple(cursor(log, topic) for topic in ("orders", "tenant/audit", "first")))
    again = import_json(log, crate.folder, "--rename", "last=first")
    check("a second run", 0, sum(one["appended"] for one in again["topics"]))
    walrus(log, "consume", "orders", "-n", "1", code=None)
    moved = cursor(log, "orders")
    import_json(log, crate.folder, "--rename", "last=first")
    check("a cursor that has moved on", moved, cursor(log, "orders"))
    walrus(log, "check")
    return crate


def damages(folder):
    """Each kind, in a topic of its own; what stands behind it comes over."""
    crate, log = Crate(f"{folder}/damaged"), f"{folder}/log-damaged"
    places = {}
    for topic in (b"payload", b"header", b"first", b"zeros", b"length", b"torn", b"half"):
        places[topic] = [crate.append(topic, b"%s %d" % (topic, number)) for number in range(5)]
    path = crate.path

    def place(topic, number):
        return places[topic][number][1]

    overwrite(path, place(b"payload", 2) + HEADER + 1, b"?")
    overwrite(path, place(b"header", 2), b"\xff" * 40)
    overwrite(path, place(b"first", 0), b"\xff" * 40)
    overwrite(path, place(b"zeros", 2), bytes(HEADER))
    overwrite(path, place(b"length", 2) + 2 + 24, b"\x40")
    overwrite(path, place(b"torn", 4) + HEADER, b"?")
    overwrite(path, place(b"half", 4) + 10, b"\xff" * 30)
    report = import_json(log, crate.folder, code=65)
    step = {topic: places[topic][1][1] - places[topic][0][1] for topic in places}
    name = os.path.basename(path)
    expected = {(name, place(topic, number), step[topic], topic.decode(), what)
                for topic, number, what in (
                    (b"payload", 2, "entry whose payload does not fit its checksum"),
                    (b"header", 2, "no entry begins where one should"),
                    (b"first", 0, "no entry begins where one should"),
                    (b"zeros", 2, "zeros with entries behind them"),
                    (b"length", 2, "entry whose payload does not fit its checksum"),
                    (b"torn", 4, "unfinished write at the end of the topic"))}
    half = place(b"half", 4)
    expected.add((name, half, UNIT - half % UNIT, "half", "unfinished write at the end of the topic"))
    check("damages", expected,
          {(one["file"], one["offset"], one["bytes"], one["topic"], one["what"]) for one in report["damages"]})
    for topic, gone in ((b"payload", 2), (b"header", 2), (b"first", 0), (b"zeros", 2), (b"length", 2), (b"torn", 4), (b"half", 4)):
        check(topic, [b"%s %d" % (topic, number) for number in range(5) if number != gone], entries(log, topic.decode()))
    said = walrus(f"{folder}/log-said", "import", crate.folder, code=65).stderr.decode()
    check("the place in words", True, f"{name} at {place(b'payload', 2)}, {step[b'payload']} bytes, topic payload: entry" in said)

    # Only unfinished writes: no damage.
    tail = Crate(f"{folder}/tail")
    tail.append(b"t", b"whole")
    _, at = tail.append(b"t", b"torn")
    overwrite(tail.path, at + HEADER, b"?")
    import_json(f"{folder}/log-tail", tail.folder)
    check("before a torn tail", [b"whole"], entries(f"{folder}/log-tail", "t"))


def positions(folder):
    """A position that points to nothing, an index that is none, no index: everything is there to be read."""
    for name in ("lost", "broken", "none"):
        crate, log = Crate(f"{folder}/{name}"), f"{folder}/log-{name}"
        block, _ = crate.append(b"t", b"one")
        crate.append(b"t", b"two")
        crate.read_to(b"t", block, HEADER + 1, False)
        if name != "none":
            crate.write_index()
        if name == "broken":
            index = pathlib.Path(crate.folder, "read_offset_idx_index.db")
            overwrite(index, index.stat().st_size - 4, b"\x7f\xff\xff\x7f")
        report = import_json(log, crate.folder, code=65 if name == "broken" else 0)
        check(f"positions {name}", (name == "broken", name == "lost", None),
              (report["positions_damaged"], report["topics"][0]["position_lost"], report["topics"][0]["cursor"]))
        check(f"first of {name}", b"one\n", walrus(log, "peek", "t", "-n", "1").stdout)


def empty_first_block(folder):
    """A process gives each topic a block of one unit first. An entry that does not fit leaves it empty, yet in the chain."""
    for name, small, read in (("first", 0, 1), ("unread", 0, 0), ("all", 0, 4), ("restarted", 1, 2)):
        crate = Crate(f"{folder}/empty-{name}")
        if small:
            crate.append(b"t", b"small")
            crate.start(crate.id)
        blocks = [crate.append(b"t", bytes(12_000_000))[0] for _ in range(4)]
        crate.read_to(b"t", blocks[max(read - 1, 0)], blocks[0]["used"] if read else 0, False)
        crate.write_index()
        report = import_json(f"{folder}/unused", crate.folder, "--dry-run")
        check(f"cursor after an empty block, {name}", small + read, report["topics"][0]["cursor"])
        shutil.rmtree(crate.folder)


def repeated(folder):
    """One topic a hundred thousand times in the index: its blocks are read once for it, not each time, which took a quarter of an hour."""
    crate, log = Crate(f"{folder}/repeated"), f"{folder}/log-repeated"
    payload = b"x" + bytes(8 << 20)
    block, _ = crate.append(b"t", payload)
    crate.append(b"t", b"next")
    crate.read_to(b"t", block, HEADER + len(payload), False)
    crate.write_index(copies=100_000)
    report = import_json(log, crate.folder)
    check("repeated", 1, report["topics"][0]["cursor"])


def refusals(folder):
    crate = Crate(f"{folder}/odd")
    crate.append(b".hidden", b"1")
    crate.append(b"good", b"1")
    log = f"{folder}/log-odd"
    said = walrus(log, "import", crate.folder, code=64).stderr.decode()
    check("a name that is none here", (True, False), ("--rename '.hidden'=NEW" in said, os.path.exists(log)))
    walrus(log, "import", crate.folder, "--rename", ".hidden=good", code=64)
    walrus(log, "topic", "create", "good")
    subprocess.run([WALRUS, "-D", log, "produce", "good"], input=b"other\n", check=True)
    walrus(log, "import", crate.folder, "--rename", ".hidden=shown", code=65)
    check("what was there", [b"other"], entries(log, "good"))
    # The old name of a --rename is a whole name, and an entry of the same length is not the same entry.
    second = f"{folder}/log-similar"
    walrus(second, "import", crate.folder, "--rename", "goods=wrong", "--rename", ".hidden=shown")
    check("topics after a rename of a longer name", [b"good", b"shown"], walrus(second, "topic", "ls").stdout.split())
    subprocess.run([WALRUS, "-D", second, "produce", "similar"], input=b"2\n", check=True)
    walrus(second, "import", crate.folder, "--rename", ".hidden=similar", code=65)
    walrus(log, "import", f"{folder}/nowhere", code=66)
    os.makedirs(f"{folder}/empty")
    walrus(log, "import", f"{folder}/empty", code=66)
    walrus(crate.folder, "import", crate.folder, code=64)
    check("files beside the crate's", 1, len(os.listdir(crate.folder)))
    rubbish = pathlib.Path(folder, "rubbish")
    rubbish.mkdir()
    (rubbish / "123").write_bytes(b"this is no file of it" * 5000)
    walrus(log, "import", str(rubbish), code=65)
    check("what was there after rubbish", [b"other"], entries(log, "good"))


def interrupted(folder):
    """Killed at any moment, and run again: everything once."""
    crate, log = Crate(f"{folder}/killed"), f"{folder}/log-killed"
    payloads = [b"%d" % number for number in range(3000)]
    for payload in payloads:
        block, _ = crate.append(b"t", payload)
    crate.read_to(b"t", block, block["used"] - HEADER - 4, True)
    crate.write_index()
    for _ in range(5):
        run = subprocess.Popen([WALRUS, "-D", log, "import", crate.folder], stdout=subprocess.DEVNULL)
        # Not a moment by the clock: as soon as there is something of it.
        while run.poll() is None and not os.path.exists(f"{log}/topics") and not os.path.isdir(log):
            pass
        run.send_signal(signal.SIGKILL)
        run.wait()
    import_json(log, crate.folder)
    check("after being killed", payloads, entries(log, "t"))
    check("cursor after being killed", 2999, cursor(log, "t"))
    # Half of it is there: the rest is appended.
    half = f"{folder}/log-half"
    subprocess.run([WALRUS, "-D", half, "produce", "t"], input=b"".join(one + b"\n" for one in payloads[:1234]), check=True)
    check("the rest", 3000 - 1234, import_json(half, crate.folder)["topics"][0]["appended"])
    check("both halves", payloads, entries(half, "t"))


def page(folder):
    """The commands of docs/migrating.md, as they are printed."""
    crate = Crate(f"{folder}/page/wal_files", "new")
    for number in range(3):
        block, _ = crate.append(b"orders", b"%d" % number)
        if number == 0:
            crate.read_to(b"orders", block, block["used"], True)
    crate.write_index()
    commands = (pathlib.Path(__file__).parents[3] / "docs/migrating.md").read_text().split("```")[1].removeprefix("sh\n")
    os.symlink(os.path.abspath(WALRUS), f"{folder}/page/walrus")
    run = subprocess.run(["bash", "-eu", "-c", commands], cwd=f"{folder}/page", capture_output=True, text=True,
                         env=os.environ | {"PATH": f"{folder}/page:{os.environ['PATH']}"})
    check("the page's commands", (0, ["orders", "1", "3", "2"]), (run.returncode, run.stdout.splitlines()[-1].split()[:4]))


def main():
    seed = int(os.environ.get("WALRUS_TEST_SEED", random.SystemRandom().randrange(1 << 32)))
    print(f"WALRUS_TEST_SEED={seed}")
    folder = tempfile.mkdtemp()
    try:
        for layout in ("new", "old"):
            whole(folder, layout, seed)
        damages(folder)
        positions(folder)
        empty_first_block(folder)
        repeated(folder)
        refusals(folder)
        interrupted(folder)
        page(folder)
    finally:
        shutil.rmtree(folder)
    return failures > 0


sys.exit(main())
