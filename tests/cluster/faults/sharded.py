"""What the tests of clusters with shards ask their nodes, and wait for."""
import collections
import contextlib
import json
import random
import re

from damage import expect_running
from support.checks import expect, wait_until

# Writes get much time, so that a busy machine fails no test.
FLAGS = ["--election-timeout", "500ms", "--write-timeout", "60s"]


class ShardNotListed(IndexError):
    """A node that has just started lists no shards until it has applied the directory."""


def status_of(node):
    """The status, or None while the node gives none or knows of no shards."""
    expect_running(node)
    done = node.attempt("cluster", "status", "--json")
    status = json.loads(done.stdout) if done.stdout else {}
    return status if "shards" in status else None


def await_status(node, condition, what):
    """Returns the first status that meets the condition."""
    def met():
        nonlocal status
        try:
            return (status := status_of(node)) and condition(status) and status
        except ShardNotListed:
            return False

    status = None
    try:
        return wait_until(met, what)
    except Exception:
        print("the last status:", json.dumps(status and status | {"topics": len(status["topics"])}))
        raise


def node_of(cluster, number):
    return next(node for node in cluster.nodes if node.id == number)


def shard_in(status, number):
    if number > len(status["shards"]):
        raise ShardNotListed(number)
    return status["shards"][number - 1]


def holders(status, number):
    """The ids of the nodes that vote in a shard."""
    return {copy["id"] for copy in shard_in(status, number)["nodes"] if copy["voter"]}


def shards_on(status, node):
    return {shard["id"] for shard in status["shards"] if any(copy["id"] == node.id for copy in shard["nodes"])}


def places(status):
    """The shard of each topic."""
    names = collections.Counter(topic["topic"] for topic in status["topics"])
    expect(max(names.values(), default=1) == 1, f"a name is on two shards: {names.most_common(3)}")
    return {topic["topic"]: topic["shard"] for topic in status["topics"]}


class CaughtUp:
    """A condition: every voter that answers has applied what any had applied in the first status.

    A status lists each shard's topics from one of its copies, and does not wait for a copy that lags.
    """

    def __init__(self):
        self.wanted = {}

    def __call__(self, status):
        applied = {shard["group"]: [copy["applied_index"] for copy in shard["nodes"]
                                    if copy["voter"] and "applied_index" in copy] for shard in status["shards"]}
        behind = [group for group, indexes in applied.items()
                  if indexes and min(indexes) < self.wanted.setdefault(group, max(indexes))]
        return not behind


def current_places(node):
    """The shard of each topic, with every change that has succeeded so far."""
    return places(await_status(node, CaughtUp(), "every copy has caught up"))


def folders_of(node):
    """The shards, without the directory, of which the node has files."""
    return {int(match[1]) for path in node.data.iterdir() if (match := re.fullmatch(r"\.shard-([1-9]\d*)", path.name))}


def is_sound(status):
    """Every node votes in the directory, and no shard lacks a copy. Shards may be moving."""
    return (status["leader"] is not None and all(shard["health"] in ("ok", "moving") for shard in status["shards"]) and
            all(node.get("health") == "ok" and node["votes"] and node["voter"] for node in status["nodes"]))


def await_sound(cluster):
    return await_status(cluster.nodes[0], is_sound, "every shard has its copies")


def await_balanced(cluster):
    """Waits until nothing is left to move, and each node has the files of exactly its shards."""
    def is_balanced(status):
        return (status["balanced"] and is_sound(status) and
                {node["id"] for node in status["nodes"]} == {node.id for node in cluster.nodes} and
                all(folders_of(node) == shards_on(status, node) for node in cluster.nodes) and has_caught_up(status))

    has_caught_up = CaughtUp()
    return await_status(cluster.nodes[0], is_balanced, "the cluster is balanced")


def insist(node, *words, done=None, **options):
    """Repeats a command until it succeeds, or until its message has the text `done`."""
    def succeeds():
        nonlocal result
        expect_running(node)
        result = node.attempt(*words, **options)
        return result.returncode == 0 or (done is not None and done in result.stderr)

    result = None
    try:
        wait_until(succeeds, f"node {node.id} accepts {words}")
    except Exception:
        print("the last answer:", result and result.stdout + result.stderr)
        raise
    return result.stdout


def convert(cluster, count, *options):
    insist(cluster.nodes[0], "cluster", "shards", count, *options, done="has begun")
    return await_balanced(cluster)


def name_on_each_shard(node, stem, below=""):
    """Creates topics `STEMn` or `STEMn/BELOW` until each shard has one. Returns the top-level name of each shard."""
    def has_all():
        name = f"{stem}{next(numbers)}"
        insist(node, "topic", "create", "--retention", "all", topic := f"{name}/{below}".rstrip("/"), done="exists")
        status = await_status(node, lambda status: topic in places(status), f"the status shows {topic}")
        names.setdefault(places(status)[topic], name)
        return len(names) == len(status["shards"])

    names, numbers = {}, iter(range(100))
    wait_until(has_all, "every shard has got a name")
    return dict(sorted(names.items()))


def read_when_possible(path):
    """An error is worth another try, but a missing file is not."""
    def content():
        with contextlib.suppress(OSError):
            try:
                return [path.read_bytes()]
            except FileNotFoundError:
                expect(False, f"{path} looks missing")
    return wait_until(content, f"{path} can be read")[0]


def fill(node, topic, size):
    """Appends about so many random bytes, and returns them."""
    content = "".join(f"{random.randbytes(5000).hex()}\n" for _ in range(size // 10_000))
    node.walrus("produce", topic, input=content)
    return content.encode()
