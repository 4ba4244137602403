"""Judges what the Kafka clients of a cluster saw against the partitions that it ends with.

Times come from one monotonic clock. A commit that failed may or may not have taken effect.
"""
import collections

from support.checks import expect

TOPIC, PARTITIONS, GROUP = "stream", 3, "readers"

# A name is the producer's, a dash and a rising number. Producers retry without end, so any error is a finding. The
# offset is None if the batch timed out, and only the success of the next one showed that it was stored.
Produced = collections.namedtuple("Produced", "name partition offset error")
# The consumer got its partitions at `since`, and asked for the committed offsets afterwards.
Fetched = collections.namedtuple("Fetched", "name partition offset since")
Commit = collections.namedtuple("Commit", "partition offset end ok")
# The answer to a request for the committed offset. It is negative if there is none.
Seen = collections.namedtuple("Seen", "partition offset start end")
EVENTS = {kind.__name__: kind for kind in (Produced, Fetched, Commit, Seen)}


def check_produced(where, produced, names):
    """Every entry is there once, at the offset that its producer was told, and in that producer's order."""
    failed = [each for each in produced if each.error]
    expect(not failed, f"{where}: a producer has given up: {failed[:3]}")
    repeated = [name for name, count in collections.Counter(names).items() if count > 1]
    expect(not repeated, f"{where}: duplicates {repeated[:5]}")
    for each in produced:
        expect(each.name in names, f"{where}: lost the acknowledged {each.name}")
        expect(each.offset is None or names[each.offset:each.offset + 1] == [each.name],
               f"{where}: {each.name} is not at {each.offset}")
    expect(len(produced) == len(names), f"{where}: entries that nobody wrote")
    last = {}
    for name in names:
        producer, number = name.rsplit("-", 1)
        expect(last.get(producer, -1) < int(number), f"{where}: {name} is out of order")
        last[producer] = int(number)


def check_fetched(where, fetched, names):
    for each in fetched:
        expect(names[each.offset:each.offset + 1] == [each.name], f"{where}: a consumer saw another entry: {each}")
    skipped = set(range(len(names))) - {each.offset for each in fetched}
    expect(not skipped, f"{where}: the group skipped {sorted(skipped)[:5]}")


def check_offsets(where, commits, seen, fetched):
    """Once an offset was acknowledged or shown, nobody is shown a lower one, and no new owner starts before it."""
    committed = {commit.offset for commit in commits}
    for each in seen:
        expect(each.offset < 0 or each.offset in committed, f"{where}: nobody committed {each.offset}")
    known = [(each.end, True, each) for each in [*seen, *(commit for commit in commits if commit.ok)]]
    asked = [(each.start, False, each) for each in seen] + [(each.since, False, each) for each in fetched]
    highest = None
    for _, is_known, each in sorted(known + asked, key=lambda item: item[:2]):
        if is_known and (highest is None or each.offset > highest.offset):
            highest = each
        elif not is_known and highest is not None:
            expect(each.offset >= highest.offset, f"{where}: the committed offset moved back: {highest}, then {each}")


def check_kafka_history(events, partitions):
    """`partitions` has a list of names for each partition. The group has consumed them all."""
    for index, names in enumerate(partitions):
        where = f"{TOPIC}/{index}"
        own = [each for each in events if each.partition == index]
        produced, fetched, commits, seen = ([each for each in own if isinstance(each, kind)]
                                            for kind in (Produced, Fetched, Commit, Seen))
        check_produced(where, produced, names)
        check_fetched(where, fetched, names)
        check_offsets(where, commits, seen, fetched)
