"""Follows a dead letter that one log refuses because its target is too open, and that shards keep in transit."""
import os

import rules
import views
from rules import demand


class Parted(Exception):
    """The job is finished on only one side, so the episode cannot go on."""


def private_source(pair, step, file):
    """With shards, the topics that the step consumes and that not everybody may read."""
    name = pair.tested.shards and (pair.name_of(file) if file else step.topic)
    if not name:
        return []
    topics = views.topics(pair.reference) if name == "parts" else [name]
    return [topic for topic in topics if topic.startswith(name) and
            os.path.isfile(f"{pair.reference.mount}/{topic}") and not rules.is_public(pair.reference, topic)]


def moved_from(pair, topics):
    """The number of their dead letters on each side."""
    return [sum(int(value) for topic in topics for key, value in views.figures(side, topic).items()
                if key.endswith(".dead_letters")) for side in pair.sides]


def check(pair, source, moved_before):
    """If only the shards have moved a letter, it must stay out of its target until that is closed, and then arrive."""
    def surplus():
        return sum(pair.letter_counts(pair.tested).values()) - sum(pair.letter_counts(pair.reference).values())

    def has_complained():
        return any("admits users who may not read" in node.messages() for node in pair.tested.nodes)

    gains = [after - before for before, after in zip(moved_before, moved_from(pair, source))]
    if gains[1] <= gains[0] or not pair.letters:
        return
    pair.accept("waiting letter")
    pair.tested.is_spent = True
    demand(pair.soon(lambda: surplus() > 0 or has_complained()), "a letter waits in silence", source)
    demand(surplus() <= 0, "a dead letter reaches too many readers", source)
    for target in pair.letter_counts(pair.tested):
        os.chown(f"{pair.tested.mount}/{target}", 0, 0)
        os.chmod(f"{pair.tested.mount}/{target}", 0o600)
    demand(pair.soon(lambda: surplus() > 0), "a waiting letter never arrives", source)
    raise Parted
