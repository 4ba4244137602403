"""Workers that fail and snooze jobs, an operator who steers them, and the end of their run. They need level 4."""
import collections
import contextlib
import json
import os
import random
import subprocess

from client_files import opened, timed_write
from history import Write, check_writes
from sharded import insist, read_when_possible
from support.checks import expect, wait_until
from support.programs import WALRUS

TOPIC = GROUP = "steered"
LETTERS = "steered-letters"  # one for all namespaces, so that letters cross between shards
ONLOOKERS = "onlookers"  # a group whose jobs never fail
COMMAND_SECONDS = 10

# `verb` is a worker's answer or an operator's. Unless `ok`, it may or may not have taken effect.
Verdict = collections.namedtuple("Verdict", "id verb ok")


def create_groups(node):
    """Returns False if the cluster's level is too low."""
    if node.program != WALRUS or json.loads(insist(node, "cluster", "status", "--json"))["level"] < 4:
        return False
    insist(node, "topic", "create", LETTERS, "--retention", "all", done="exists")
    for group in (GROUP, ONLOOKERS):
        insist(node, "group", "create", group, done="exists")
    insist(node, "group", "config", GROUP, "--dead-letter", LETTERS)
    return True


def work(mount, names, record, folder=""):
    """Adds a job, and answers for a few."""
    name = next(names)
    with opened(mount / folder / TOPIC, os.O_WRONLY | os.O_APPEND) as descriptor:
        record(Write(TOPIC, [name], *timed_write(descriptor, f"{name}\n")))
    with opened(mount / ".work" / f"@{GROUP}" / folder / TOPIC, os.O_RDWR | os.O_NONBLOCK) as descriptor:
        for _ in range(2):
            name = os.read(descriptor, 4096).decode().strip()
            answer = random.choice(("ack", "fail on purpose", "fail", "snooze 200ms", "snooze 1h"))
            ok = timed_write(descriptor, f"{answer}\n")[-1]
            record(Verdict(name, answer.split()[0], ok))
            if not ok:
                break


def command(mount, *words):
    """A command that takes too long is killed, which interrupts it at any point."""
    with contextlib.suppress(subprocess.TimeoutExpired):
        subprocess.run([WALRUS, "-D", os.path.realpath(mount), *words], capture_output=True, check=False,
                       timeout=COMMAND_SECONDS)


def operate(mount, _names, record, folder=""):
    path = mount / ".jobs" / f"@{GROUP}" / folder / TOPIC
    jobs = [json.loads(line) for line in path.read_bytes().splitlines()]
    verb = random.choice(("cancel", "run", "run", "pause", "redrive", "redrive"))
    if verb == "redrive":
        command(mount, "job", "redrive", LETTERS)
    elif verb == "pause":
        command(mount, "group", "pause", GROUP)
        command(mount, "group", "resume", GROUP)
    elif jobs:
        job = random.choice(jobs)
        with opened(path, os.O_WRONLY) as descriptor:
            record(Verdict(job["start"], verb, timed_write(descriptor, f"{verb} {job['sequence']}\n")[-1]))


def records_of(mount, topic):
    """Each record gets its headers as a dictionary."""
    records = map(json.loads, read_when_possible(mount / ".records" / topic).splitlines())
    return [record | {"headers": {header["key"]: header["value"] for header in record.get("headers", [])}}
            for record in records]


def check_accounts(verdicts, originals, letters, copies, left):
    """Each job has ended exactly once: by an ack, by a cancel, or by being left. All arguments hold names of jobs."""
    expect(sorted(letters) == sorted(copies), "the copies differ from the dead letters")
    expect(set(left) <= set(originals), "a job is left that nobody wrote")
    for name in originals:
        own = [verdict for verdict in verdicts if verdict.id == name]
        ends = [verdict for verdict in own if verdict.verb in ("ack", "cancel")]
        fails = [verdict for verdict in own if verdict.verb == "fail"]
        expect(ends or name in left, f"{name} has disappeared: {own}")
        expect(sum(bool(end.ok) for end in ends) + left.count(name) <= 1, f"{name} has ended twice: {own}")
        expect(sum(bool(fail.ok) for fail in fails) <= letters.count(name) <= len(fails),
               f"{name} has {letters.count(name)} dead letters: {own}")


def judge_steering(cluster, events, folder=""):
    """Redrives the remaining letters, checks the history, and returns the number of redriven jobs."""
    node, topic = cluster.nodes[0], os.path.join(folder, TOPIC)

    def figure(group, name):
        lines = read_when_possible(node.mount / ".stat" / topic).decode().splitlines()
        return int(dict(line.split(" ", 1) for line in lines if " " in line).get(f"group.{group}.{name}", 0))

    def payloads(is_copy):
        return [record["data"] for record in records_of(node.mount, topic)
                if ("walrus.redrive" in record["headers"]) == is_copy]

    def letters():
        return [record["data"] for record in records_of(node.mount, LETTERS)
                if record["headers"]["walrus.topic"] == topic]

    def all_are_back():
        insist(node, "job", "redrive", LETTERS)
        return len(payloads(is_copy=True)) >= max(len(letters()), figure(GROUP, "dead_letters"))

    def listed(group):
        return [json.loads(line)["start"]
                for line in read_when_possible(node.mount / ".jobs" / f"@{group}" / topic).splitlines()]

    insist(node, "group", "resume", GROUP)
    wait_until(all_are_back, f"the dead letters of {topic} are back")
    originals, copies = payloads(is_copy=False), payloads(is_copy=True)
    check_writes(TOPIC, [event for event in events if isinstance(event, Write) and event.topic == TOPIC],
                 "".join(f"{name}\n" for name in originals).encode())
    expect(listed(ONLOOKERS) == originals, "another group has other jobs than those that were written")
    check_accounts([event for event in events if isinstance(event, Verdict)], originals, letters(), copies,
                   listed(GROUP))
    return len(copies)
