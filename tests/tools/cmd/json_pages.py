#!/usr/bin/env python3
"""Runs every report with --json and compares what comes with walrus-json(7): every field of its lists, no other, each with its type.

json_pages.py WALRUS PAGE           needs an empty directory to work in ($TMPDIR)
json_pages.py WALRUS PAGE --self    takes fields out of the page, and puts some in, which must be noticed
json_pages.py WALRUS PAGE --quick   without the reports of a cluster
"""
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile

from support.checks import wait_until

sys.path.insert(0, os.path.join(os.path.dirname(__file__), "../import"))
from crate_writer import HEADER, Crate

NOTHING = {"mount", "umount", "help", "completion", "group config", "metrics", "top", "restart", "serve",
           "cluster remove", "cluster transfer", "cluster move", "cluster key", "cluster down", "cluster shards",
           "cluster drain", "cluster abandon", "group pause", "group resume",
           "credential create", "credential revoke", "pipe"}
# Only a mount can delete a topic so that it can be restored.
MOUNTS = "WALRUSFS" in os.environ and os.access("/dev/fuse", os.W_OK)
UNSEEN = set() if MOUNTS else {"topic restore", "deleted topic", "holder"}
QUICK = "--quick" in sys.argv[3:]
CLUSTERS = MOUNTS and not QUICK and "WALRUS_TEST_CLUSTER" in os.environ
UNSEEN |= set() if CLUSTERS else {"cluster up", "cluster status", "local node", "cluster", "node", "cluster topic"}
UNSEEN |= set() if CLUSTERS else {"credential show", "credential"}
UNSEEN |= set() if CLUSTERS else {"cluster verify", "verified node", "cluster upgrade", "cluster level"}
UNSEEN |= set() if CLUSTERS else {"cluster balance", "balance", "shard", "copy"}
UNSEEN |= set() if CLUSTERS else {"cluster restore", "restored shards"}
UNSEEN |= set() if CLUSTERS else {"cluster recover", "recovery", "recovered group"}
TYPES = {"string": str, "integer": int, "number": (int, float), "boolean": bool, "null": type(None)}
# An item of the page: "- `name`, `name` (type): meaning", which may continue on indented lines.
ITEM = re.compile(r"^- ((?:`\w+`,?\s+)+)\(([^)]+)\).*\n(?:  .*\n)*", re.M)


class Field:
    def __init__(self, types):
        self.optional = ", optional" in types
        self.types = types.replace(", optional", "").split(" or ")


def read_page(text):
    """Objects by name, and the names of the objects that a command prints."""
    objects, printed = {}, {}
    for name, body in re.findall(r"^### (.+?)\n(.*?)(?=^### |\Z)", text, re.M | re.S):
        fields = {key: Field(" ".join(types.split())) for keys, types in ITEM.findall(body) for key in re.findall(r"\w+", keys)}
        base = re.search(r"^As \*(.+?)\*, and:", body, re.M)
        objects[name] = {**objects[base.group(1)], **fields} if base else fields
        source = re.search(r"^From: (.*)$", body, re.M)
        for command in re.findall(r"`([^`]+)`", source.group(1)) if source else []:
            printed.setdefault(command, []).append(name)
    return objects, printed


def mismatch(objects, name, thing):
    """None, or in what the thing is not the object of that name."""
    fields = objects[name]
    for key in thing:
        if key not in fields:
            return f"'{key}' stands nowhere in the list of '{name}'"
    for key, field in fields.items():
        if key not in thing:
            if not field.optional:
                return f"'{key}' of '{name}' is missing"
            continue
        value, fits, inner = thing[key], False, None
        for kind in field.types:
            if kind in TYPES:
                fits = fits or (isinstance(value, TYPES[kind]) and (kind == "boolean" or not isinstance(value, bool)))
            elif kind == "list of integer":
                fits = fits or (isinstance(value, list) and all(type(one) is int for one in value))
            elif kind.startswith("list of "):
                inner = [mismatch(objects, kind[8:], one) for one in value] if isinstance(value, list) else ["no list"]
                fits = fits or not any(inner)
            elif isinstance(value, dict):
                inner = [mismatch(objects, kind, value)]
                fits = fits or not any(inner)
        if not fits:
            return f"'{key}' of '{name}' is {value!r}, not {' or '.join(field.types)}; {inner or ''}"
    return None


class Runner:
    def __init__(self, walrus, folder):
        self.walrus, self.folder = walrus, folder
        self.outputs = {}  # command: objects
        self.found = []
        self.environment = {name: value for name, value in os.environ.items() if not re.match("WALRUS_(?!COMPRESS_DELAY$)", name)}
        self.listing = subprocess.run([walrus, "help"], capture_output=True, text=True, check=True).stdout
        self.environment.update(WALRUS_DATA_DIR=os.path.join(folder, "log"), TMPDIR=folder)

    def run(self, command, *arguments, stdin=b"", code=0, name=None):
        run = subprocess.run([self.walrus, *command.split(), *arguments, "--json"], input=stdin, capture_output=True,
                             env=self.environment, cwd=self.folder)
        if run.returncode != code:
            self.found.append(f"{command} {' '.join(arguments)} ended with {run.returncode}: {run.stderr.decode()}")
        for line in run.stdout.splitlines():
            try:
                thing = json.loads(line)
                assert isinstance(thing, dict), "not an object"
                self.outputs.setdefault(name or command, []).append(thing)
            except (ValueError, AssertionError) as problem:
                self.found.append(f"{command}: {problem}: {line[:100]!r}")


def damage(folder):
    segment = next(path for path in pathlib.Path(folder, "log").glob("segment-*") if b"spoil me" in path.read_bytes())
    data = bytearray(segment.read_bytes())
    data[data.index(b"spoil me")] ^= 1
    segment.write_bytes(data)


def run_undo(runner):
    data, mount = os.path.join(runner.folder, "undo"), pathlib.Path(runner.folder, "mnt")
    mount.mkdir()
    subprocess.run([os.environ["WALRUSFS"], data, mount], env=runner.environment, check=True)
    try:
        with open(mount / "t", "a") as topic:
            topic.write("entry\n")
        with open(mount / ".work/t", "r+b", buffering=0) as worker:
            worker.read(100)
            runner.run("group describe", "-D", data)
            for progress in b"half", b"\xff":
                worker.write(b"progress " + progress)
                runner.run("job ls", "t", "-D", data)
        (mount / "t").unlink()
    finally:
        subprocess.run([runner.walrus, "umount", mount], check=True)
    runner.run("topic ls", "--deleted", "-D", data)
    runner.run("topic restore", "t", "-D", data)


def has_no_leader(runner):
    runner.run("cluster status", "cluster")
    status = runner.outputs["cluster status"][-1]
    return all(group["leader"] is None for group in (status, *status["shards"]))


def run_cluster(runner):
    try:
        runner.run("cluster up", "cluster")
        runner.run("produce", "t", "-D", "cluster/data1", stdin=b"entry\n")
        runner.run("cluster status", "-D", "cluster/data1")
        runner.run("credential show", "cluster/admin.credential")
        runner.run("cluster verify", "-D", "cluster")
        runner.run("cluster upgrade", "-D", "cluster")
        runner.run("cluster shards", "2", "-D", "cluster")
        runner.run("cluster balance", "--wait", "-D", "cluster")
        runner.run("cluster status", "cluster")
        runner.run("cluster verify", "-D", "cluster")
        runner.run("cluster upgrade", "-D", "cluster")
        runner.run("backup", "sharded", "-D", "cluster/data1")
        runner.run("cluster restore", "sharded", "--shards", "0,2", "-D", "restored-node")
        for node in (2, 3):
            runner.run("umount", f"cluster/mnt{node}")
        wait_until(lambda: has_no_leader(runner), "the last node knows no leader")
        runner.run("cluster recover", "cluster")
    finally:
        runner.run("cluster down", "cluster")


def run_all(runner):
    run = runner.run
    run("version")
    run("topic create", "empty", "gone", "--sync", "each")
    run("topic rename", "gone", "going")
    run("topic rm", "going")
    run("topic purge", "--all")
    if MOUNTS:
        run_undo(runner)
    if CLUSTERS:
        run_cluster(runner)
    run("produce", "t", stdin=b"one\ntwo\n\xff\xfe\nfour\n")
    run("batch", stdin=b"t\tfive\nu\tsix\n")
    run("batch", stdin=b"@key\tk\n@header\ta=b\n@header\tc\n@time\t@5\n@null\nt\t\n@key\t\xff\n@header\t\xff=\xff\nt\tx\n")
    run("cat", "t")
    run("tail", "t")
    if re.search(r"^  grep +\(not in this build", runner.listing, re.M):
        UNSEEN.update({"grep", "matching topic"})
    else:
        for flag in "-F", "-c", "-l":
            run("grep", flag, "one", "t")
    run("cat", "t", "t")
    run("group ls")
    run("group create", "g", "--consistency", "at-least-once:5")
    run("group ls")
    run("job ls", "t")
    run("consume", "t", "-n", "2")
    run("consume", "t", "-g", "g", "-n", "3")
    run("peek", "t")
    run("topic ls")
    run("topic rename", "empty", "empty.1")
    run("topic create", "empty")
    run("topic info", "t", "empty", "empty.1")
    run("topic config", "t")
    run("group describe", "g", "default")
    run("copy", "--to", "copied", "t")
    run("cursor get", "t")
    run("cursor set", "t", "1")
    run("cursor set", "t", "2", "--dry-run")
    run("cursor rm", "t")
    run("cursor rm", "--damaged")
    run("trim", "t", "1")
    run("compress", "t")
    run("compress", "--off")  # a later step damages a plain block of "bad"
    run("produce", "--sync", "bad", stdin=b"first\nspoil me\nlast\n")
    run("topic create", "split", "--partitions", "2")
    run("topic create", "mail", "--queue", "--rate", "5/s")
    run("topic config", "mail")
    run("topic info", "mail")
    run("topic grow", "split", "--partitions", "3")
    run("produce", "split", stdin=b"one\ntwo\n")
    run("topic info", "split")
    run("job ls", "split")
    run("consume", "split", "-n", "1", "--exec", "false", "--dead-letter", "letters")
    run("job redrive", "letters")
    run("consume", "split", "-n", "1", "--exec", "false", "--dead-letter", "letters")
    names = (b"topic", b"group", b"reason", b"detail")
    run("batch", stdin=b"".join(b"@header\twalrus.%s=\xff\n" % name for name in names) + b"letters\tforged\n")
    run("job ls", "letters")
    run("job wait", "empty")
    run("job run", "split", "--all")
    run("job cancel", "split", "--key", "none")
    for command in ("consume", "cursor get"):
        run(command, "split")
    run("group describe", "default")
    for command in ("cursor set", "trim"):
        run(command, "split", "start")
    run("cursor rm", "split")
    run("stat")
    run("backup", "copy")
    run("stat", "--watch=50ms", "-n", "2")
    run("dump", "--payload")
    run("group rm", "g")
    crate = Crate(os.path.join(runner.folder, "crate"))
    for payload in (b"one", b"two"):
        block, at = crate.append(b"imported", payload)
        crate.read_to(b"imported", block, block["used"], True)
    crate.write_index()
    with open(crate.path, "r+b") as file:
        file.seek(at + HEADER)
        file.write(b"?")
    run("import", crate.folder)
    run("check", "-v")
    damage(runner.folder)
    run("topic info", "bad")
    run("cat", "bad", code=65)
    run("check", code=65)
    run("check", "--repair", "--dry-run", code=65, name="check --repair")
    run("check", "--repair", name="check --repair")
    run("bench", "--quick", "--dir", runner.folder, "library-read", "open-closed")


def compare(page, runner):
    objects, printed = read_page(page)
    found, seen = list(runner.found), {}
    for command in re.findall(r"^  (\S+(?: \S+)?)  ", runner.listing, re.M):
        if command not in printed and command not in NOTHING:
            found.append(f"the page has no object from `{command}`")
        if command in printed and command not in runner.outputs and command not in UNSEEN:
            found.append(f"`{command}` printed nothing")
    for command, things in runner.outputs.items():
        names = printed.get(command, []) + (printed.get("check", []) if command.startswith("check") else [])
        for thing in things:
            reasons = {name: mismatch(objects, name, thing) for name in names}
            fits = [name for name, reason in reasons.items() if reason is None]
            if not fits:
                kind = thing.get("type")
                found.append(f"{command}: {json.dumps(thing)[:200]}: {list(reasons.values())} ({kind})")
            for name in fits:
                seen.setdefault(name, set()).update(thing)
    for name, fields in objects.items():
        missing = [key for key in fields if key not in seen.get(name, set())]
        if name in ("error", "cursor", "header", "appended", "consumer", "holder", "worker", "node", "cluster topic", "shard", "copy", "recovered group", "mount side", "imported", "left out"):  # within others, whose types were compared; wants a mount
            continue
        if missing and name not in UNSEEN:
            found.append(f"no '{name}' was seen with {missing}")
    return found


def main():
    walrus, page = os.path.abspath(sys.argv[1]), pathlib.Path(sys.argv[2]).read_text()
    with tempfile.TemporaryDirectory() as folder:
        runner = Runner(walrus, folder)
        run_all(runner)
    found = compare(page, runner)
    if not MOUNTS and "WALRUSFS" in os.environ:
        print("skipped: the reports of a mount and a cluster need /dev/fuse", file=sys.stderr)
    if "--self" in sys.argv[3:] and not found:
        rows = [row for row in ITEM.finditer(page) if re.match("string|integer|number|boolean", row.group(2))]
        tried = 0
        for row in rows:
            section = page[:row.start()].rsplit("\n### ", 1)[1].split("\n", 1)[0]
            if section in {"mount side", "error", "consumer"} | UNSEEN:
                continue
            tried += len(row.group(1).split(","))
            without = page[:row.start()] + page[row.end():]
            another = page[:row.start()] + "- `no_such_field` (integer)\n" + page[row.start():]
            other_type = page[:row.start(2)] + "list of version" + page[row.end(2):]
            for change, text in (("taken out", without), ("joined by another", another), ("of another type", other_type)):
                if not compare(text, runner):
                    found.append(f"{section}.{row.group(1)} was {change}, and nobody noticed")
        assert tried > 100, tried
    print("\n".join(found) or "ok")
    return 1 if found else 0


sys.exit(main())
