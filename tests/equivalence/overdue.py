"""Follows a job whose last delivery times out. The log's timer must move it on both sides, or say why it cannot."""
import contextlib
import json
from collections.abc import Iterator
from typing import Any

import rules
import views
import waiting_letters
from calls import view_path
from plan import Step
from rules import demand
from setups import Side
from users import USERS

REFUSAL = "stays in the queue after its last delivery"


def jobs_of(side: Side, group: str, topic: str) -> list[dict[str, Any]]:
    return [json.loads(line) for line in views.read(f"{side.mount}/{view_path('jobs', group, topic)}").splitlines()]


def held_jobs(pair: Any, file: Any) -> dict[int, int]:
    """The delivery counts by sequence, of all workers of the file's group."""
    topic = pair.name_of(file)
    if not topic or file.is_orphan or file.view != "work":
        return {}
    return {job["sequence"]: job["deliveries"] for job in jobs_of(pair.reference, file.group, topic)
            if job["state"] == "held"}


def limit_of_take(pair: Any, user: str, file: Any) -> int:
    """The delivery limit that applies to a take now, or 0."""
    settings = next(each for each in views.groups(pair.reference) if each["group"] == file.group)
    if not settings["max_deliveries"] or settings["dead_letter"] == pair.name_of(file):
        return 0
    may_move = rules.modes_allow(pair.reference, USERS[user].uid, settings["dead_letter"], "w")
    return int(settings["max_deliveries"]) if may_move else 0


@contextlib.contextmanager
def noting_take(pair: Any, step: Step, file: Any) -> Iterator[None]:
    """Sets file.jobs and file.last_job if the step takes a job."""
    earlier = held_jobs(pair, file)
    yield
    taken = {sequence: deliveries for sequence, deliveries in held_jobs(pair, file).items() if sequence not in earlier}
    file.jobs = set(taken.items()) or file.jobs
    for sequence, deliveries in taken.items():
        file.last_job = sequence if deliveries == limit_of_take(pair, step.user, file) else None


def count_refusals(side: Side) -> int:
    return sum(node.messages().count(REFUSAL) for node in side.nodes)


@contextlib.contextmanager
def awaiting_move(pair: Any, step: Step, file: Any) -> Iterator[None]:
    """For a step that lets the last delivery of the file's job time out."""
    topic = pair.name_of(file)
    refusals = [count_refusals(side) for side in pair.sides]
    pair.letters = pair.letter_counts(pair.reference)
    source = waiting_letters.private_source(pair, step, file)
    moved = waiting_letters.moved_from(pair, source)
    yield

    def is_settled(side: Side, earlier_refusals: int) -> bool:
        return count_refusals(side) > earlier_refusals or \
            all(job["sequence"] != file.last_job for job in jobs_of(side, file.group, topic))

    demand(pair.soon(lambda: all(map(is_settled, pair.sides, refusals))), "an overdue job stays in silence", file)
    waiting_letters.check(pair, source, moved)
    pair.await_letters({})
