#!/usr/bin/env python3
"""Starts the clusters in ../fixtures, which released versions wrote. With --write VERSION, adds a fixture."""
import hashlib
import json
import os
import pathlib
import shutil
import sys
import unittest

from nodes import Cluster, can_unshare, expect, run, wait_until

FIXTURES = pathlib.Path(__file__).resolve().parent.parent / "fixtures"
# The deleted topic must stay restorable for as long as the fixture is in use.
FLAGS = ["--election-timeout", "400ms", "--write-timeout", "60s", "--claim-timeout", "1h", "-o", "undo=36500d"]
GROUPS = ("default", "audit", "workers")


def prepare(cluster):
    """The members' addresses are stored, so the nodes use fixed ports in a network namespace."""
    enter = cluster.private_loopback()
    for number in (1, 2, 3):
        node = cluster.prepare(number)
        node.enter, node.raft_port, node.port = enter, 6000 + number, 8000 + number
        cluster.nodes.append(node)
    return cluster.nodes


def unpack(cluster, archive):
    nodes = prepare(cluster)
    run("tar", "--zstd", "--no-same-owner", "-xf", archive, "-C", cluster.root)
    cluster.start_all()
    return nodes


def rows(node, fields, *words):
    return [{name: row[name] for name in fields.split()} for row in map(json.loads, node.walrus(*words).splitlines())]


def digest(records):
    entries = [[row["sequence"], row["offset"], row["time_ns"], row.get("data", row.get("base64"))]
               for row in map(json.loads, records.read_text().splitlines())]
    return hashlib.sha256(json.dumps(entries).encode()).hexdigest()


def look(node):
    """What a node shows without changing anything."""
    names = sorted(row["topic"] for row in rows(node, "topic", "topic", "ls", "--json"))
    client = pathlib.Path(shutil.which(node.program)).parent / "client" / "walrus-cli"
    segments = json.loads(run(*node.enter, client, "--addr", f"127.0.0.1:{node.port}", "state", "shop/orders"))
    del segments["leader_node"], segments["segment_leaders"][str(segments["current_segment"])]
    topics = rows(node, "topic id mode retention framing first_sequence next_sequence first_offset next_offset "
                  "created_ns", "topic", "info", "--json", *names)
    for topic in topics:  # 0.2.1 had one name for both
        topic["retention"] = topic["retention"].replace("default", "consumed")
    return {
        "cluster": node.status()["cluster"],
        "topics": topics,
        "entries": {name: digest(node.mount / ".records" / name) for name in names},
        "groups": sorted(rows(node, "group id consistency", "group", "ls", "--json"), key=str),
        "cursors": {group: int((node.mount / ".cursor" / f"@{group}" / "jobs").read_text()) for group in GROUPS},
        "deleted": rows(node, "topic id", "topic", "ls", "--deleted", "--json"),
        "segments": segments,
    }


def describe(nodes):
    """Consumes entries and restores a topic."""
    for node in nodes:  # the first change of each node gives back what its previous run held
        node.walrus("topic", "config", "empty", "retention=all")
    views = [look(node) for node in nodes]
    expect(all(view == views[0] for view in views), f"the nodes differ: {views}")
    nodes[1].walrus("topic", "restore", "deleted", "--as", "restored")
    return views[0] | {
        "restored": (nodes[2].mount / "restored").read_text().split(),
        "consumed": {group: node.walrus("consume", "-g", group, "jobs").split() for group, node in zip(GROUPS, nodes)},
    }


def lines(prefix, count):
    return "".join(f"{prefix}-{number}\n" for number in range(count))


def fill(cluster):
    one, two, three = prepare(cluster)
    for node in cluster.nodes:
        node.start()
    cluster.await_voters()
    one.walrus("topic", "create", "jobs", "empty", "trimmed", "--retention", "all")
    for group in GROUPS[1:]:
        two.walrus("group", "create", group)
    one.walrus("produce", "jobs", input=lines("job", 12))
    for node in cluster.nodes:
        node.walrus("produce", "shop/orders", input=lines(f"order-{node.id}", 11))
    two.walrus("topic", "create", "binary", "--framing", "write")
    (two.mount / "binary").open("ab", buffering=0).write(bytes(range(256)))
    three.walrus("produce", "trimmed", input=lines("old", 9))
    three.walrus("trim", "trimmed", "6")
    one.walrus("produce", "deleted", input=lines("deleted", 3))
    (one.mount / "deleted").unlink()
    two.walrus("consume", "-n", 3, "jobs")
    holders = [os.open(node.mount / ".consume" / "@workers" / "jobs", os.O_RDWR) for node in cluster.nodes]
    for holder in holders:
        os.read(holder, 100)
    os.write(holders[1], b"ack\n")  # out of order: the entries before and after it are still held
    applied = one.own_status()["applied_index"]

    def image_index(node):
        return int.from_bytes((node.data / ".shard-1" / "image").read_bytes()[16:24], "little")
    wait_until(lambda: all(image_index(node) >= applied for node in cluster.nodes), "every node stores an image")
    # Only the Raft log has the rest.
    (three.mount / ".batch").write_text("jobs\tlate-job\nshop/orders\tlate-order\nlate\tentry\nCOMMIT\n")
    two.walrus("consume", "-g", "audit", "-n", 5, "jobs")
    os.write(holders[2], b"ack\n")
    applied = three.own_status()["applied_index"]
    for node in cluster.nodes:
        node.kill()
    expect(all(image_index(node) < applied for node in cluster.nodes), "an image came too early; try again")


def write(version):
    archive = FIXTURES / f"{version}.tar.zst"
    expect(not archive.exists(), f"{archive} exists")
    with Cluster(*FLAGS, WALRUS_MAX_SEGMENT_ENTRIES="10") as cluster:
        fill(cluster)
        run("tar", "--sparse", "--exclude=control.sock", "--owner=0", "--group=0", "-I", "zstd -19", "-cf", archive,
            "-C", cluster.root, *(node.data.relative_to(cluster.root) for node in cluster.nodes))
    with Cluster(*FLAGS) as cluster:
        description = describe(unpack(cluster, archive))
    text = ",\n".join(f" {json.dumps(name)}: {json.dumps(value)}" for name, value in description.items())
    (FIXTURES / f"{version}.json").write_text(f"{{\n{text}\n}}\n")


class Stored(unittest.TestCase):
    maxDiff = None

    def test_every_fixture_opens_whole(self):
        archives = sorted(FIXTURES.glob("*.tar.zst"))
        self.assertTrue(archives)
        for archive in archives:
            with self.subTest(archive.name), Cluster(*FLAGS) as cluster:
                nodes = unpack(cluster, archive)
                expected = json.loads((FIXTURES / archive.name.replace(".tar.zst", ".json")).read_text())
                self.assertEqual(describe(nodes), expected)
                for node in nodes:
                    node.stop()
                    self.assertNotIn("damage", node.messages())
                    self.assertRegex(node.walrus("check"), "^clean")

    def test_delays_wait_for_the_upgrade(self):
        changes = (("group", "config", "audit", "--backoff", "1h"), ("topic", "config", "jobs", "unfinished=drop"))
        with Cluster(*FLAGS) as cluster:
            node = unpack(cluster, FIXTURES / "0.2.1.tar.zst")[0]
            for words in changes:
                self.assertRaisesRegex(RuntimeError, "walrus cluster upgrade", node.walrus, *words)
            with (node.mount / ".work" / "jobs").open("r+b", buffering=0) as queue:
                queue.read(100)
                for answer in (b"nack 1h", b"extend 1h"):
                    self.assertRaisesRegex(OSError, "not supported", queue.write, answer)
                node.walrus("cluster", "upgrade")
                queue.write(b"nack 1h")
            for words in changes:
                node.walrus(*words)
            self.assertIn("group.default.delayed 1", (node.mount / ".stat" / "jobs").read_text())


if __name__ == "__main__":
    if not (os.access("/dev/fuse", os.W_OK) and can_unshare("--net") and all(map(shutil.which, ("zstd", "ip")))):
        print("skipped: needs /dev/fuse, a network namespace, ip and zstd")
        sys.exit(77)
    write(sys.argv[2]) if sys.argv[1:2] == ["--write"] else unittest.main(warnings="ignore")
