"""Decides whether shards had a reason to refuse a step, from where its topics are."""
import json
import os
import re

import sharded
import views
from rules import demand, has_failed

REFUSED_MOVE = re.compile(r"a topic of shard (\d+) (?:as|to|cannot replace) '.*'(?:, which belongs to| on) shard (\d+)")


def names_in(step):
    """The topics that the step needs on one shard. A restore or rename has the old name first."""
    if step.kind == "batch":
        lines = [line.split("\t")[0] for line in step.arguments[1].splitlines()]
        return sorted({name for name in lines if name != "COMMIT" and not name.startswith("@")})
    if step.kind == "undo" and "--as" in step.arguments[0]:
        return step.arguments[0][2::2]
    return step.arguments[0][2:4] if step.kind == "rename" else []


def words_in(step):
    """They include the whole names of rotations, such as a.1 and b-2027."""
    text = json.dumps(step.arguments).replace(r"\t", " ").replace(r"\n", " ")
    return {*re.findall(r"\w+", text), *re.findall(r"\w[\w.-]*", text)}


def unit_of(pair, name):
    """What is always on one shard: a partition, or else a top-level name with all below it."""
    top = name.split("/")[0]
    is_partitioned = os.path.isdir(f"{pair.reference.mount}/{top}") and views.partitions(pair.reference, top)
    return name if is_partitioned else top


def listed_places(status):
    """A copy's records are on shards too, but no directory lists them."""
    places = sharded.places(status)
    return {topic: shard for topic, shard in places.items() if not re.fullmatch(r"copy:.*\.record", topic)}


def shards_of_units(pair):
    topics = set(views.topics(pair.reference))
    status = sharded.await_status(pair.tested.nodes[0], lambda status: set(listed_places(status)) == topics,
                                  "the status lists the topics that the reference has")
    return {unit_of(pair, topic): shard for topic, shard in listed_places(status).items()}


def is_impossible(pair, step, result):
    """Whether the names of a rename or of an output explain the result, whoever asks."""
    if step.call == "command" and "--output" in (words := step.arguments[0]):
        output = words[words.index("--output") + 1]
        is_missing = not os.path.lexists(f"{pair.reference.mount}/{output}")
        return result == "exit 64" and is_missing and "/" in unit_of(pair, output)
    if step.kind != "rename":
        return False
    old, new = names_in(step)
    if result == "exit 66":
        return not os.path.isfile(f"{pair.reference.mount}/{old}")
    is_partition = "/" in unit_of(pair, old)
    return result == "exit 64" and (is_partition or os.path.lexists(f"{pair.reference.mount}/{new}"))


def is_refused(pair, step, result, remark):
    """Fails if the refusal has no reason.

    A unit without a topic keeps its shard for some time, and no command shows which. So that counts as a reason too,
    unless no earlier step has named the unit.
    """
    stated = REFUSED_MOVE.search(remark) if has_failed(result) else None
    if result != "EXDEV" and not stated:
        return False
    known = shards_of_units(pair)
    units = [unit_of(pair, name) for name in names_in(step)]
    places = {known.get(unit, unit) for unit in units if unit.split("/")[0] in pair.named}
    details = f"it names {units}, and the shards are {known}. {remark}"
    demand(len(places) > 1, f"{step.kind} is refused on one shard", details)
    if stated:
        shards = [int(number) for number in stated.groups()]
        demand(shards[0] != shards[1] and shards == [known.get(*each) for each in zip(units, shards)],
               "a refusal names the wrong shards", details)
    return True
