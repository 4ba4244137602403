"""Who may ask for each operation, according to docs/credentials.md, docs/security.md, walrus(1) and walrus-serve(1).

Take a new line from the manual, not from service/core/operation.c: the test compares the two.
"""
import enum
import time
from operator import attrgetter

from remote_rig import numbers, result_list, row, text


class Need(enum.Flag):
    """What a user must have, besides a right."""

    SEARCH = enum.auto()  # permission to search the directories above the topic or name
    READ = enum.auto()
    WRITE = enum.auto()
    OWNER = enum.auto()
    WRITE_DIRECTORY = enum.auto()
    NOT_STICKY = enum.auto()  # the sticky bit of the directory does not protect the name from this user
    WRITE_TARGET = enum.auto()  # write permission on where entries or a topic move to
    OWN_GROUP = enum.auto()  # the group belongs to this user
    CREDENTIAL = enum.auto()  # any uid will do, but a mount refuses its ordinary users
    ROOT = enum.auto()


EVERY_USER = Need(0)
CREDENTIAL = Need.CREDENTIAL
REACH = Need.SEARCH
READ = REACH | Need.READ
WRITE = REACH | Need.WRITE
CONSUME = READ | WRITE
MOVE = CONSUME | Need.WRITE_TARGET
OWNER = REACH | Need.OWNER
CREATE = REACH | Need.WRITE_DIRECTORY
DELETE = CREATE | Need.NOT_STICKY
ROOT = Need.ROOT
OWN_GROUP = Need.OWN_GROUP

ANY_RIGHT = "read,write,admin"
NO_CLIENT = ""


class Guard:
    """One request, and who may make it. A caller needs one of the rights, and all of the needs.

    `answer` is the code that an admitted caller gets. A field that is a function gets its value from the Scene.
    """

    def __init__(self, kind, rights, needs, answer="OK", **fields):
        self.kind = kind
        self.rights = rights.split(",") if rights else []
        self.needs = needs
        self.needs_read_too = kind in ("CURSOR_READ", "CURSOR_TAKE", "TAKE_JOBS")  # they return entries
        self.takes_a_job_first = fields.get("start") is JOB or kind == "FINISH"
        self.answer = answer
        self.fields = fields

    def __str__(self):
        return f"{self.kind}({', '.join(self.fields)})"


# The parts of a Scene (guard_rig.py). The needs apply to TOPIC, NAMESPACE and the directory that has them.
TOPIC = attrgetter("topic")
TOPIC_NAME = attrgetter("topic_name")
NAMESPACE = attrgetter("namespace")
NEW_NAME = attrgetter("new_name")
DELETED = attrgetter("deleted_name")
TARGET = attrgetter("target_name")
GROUP = attrgetter("group")
USED_GROUP = attrgetter("group_with_cursor")
NEW_GROUP = attrgetter("new_group")
CURSOR = attrgetter("cursor")
JOB = attrgetter("job")

HOUR_MS = 3600000
TOMORROW_NS = time.time_ns() + 24 * HOUR_MS * 10**6
SET_MODE, SET_UID = 1, 2
SET_SYNC = 1
CREATE_EXCLUSIVE = 3
ALL_STATES = 31
PAUSED = 6  # the tags of these settings of a group
GROUP_OWNER = 9
UNIQUE = 4  # likewise of a topic
ONE_ENTRY = row(0, 1)
BEGINNING = numbers(0, 0)
SETTINGS = row(0o640, 4321, 4321, 2, HOUR_MS)  # another mode, owner and sync policy
HELD = dict(cursor=CURSOR, start=JOB, count=1)


def batch(data):
    """The guarded topic comes second, so a check of only the first topic is not enough."""
    return lambda scene: [(scene.public_topic, data), (scene.topic, data)]


def results(scene):
    return [result_list(scene.job, scene.target_name, b"x")]


GUARDED = [
    # Appending and consuming
    Guard("APPEND", "write", WRITE, topic=TOPIC, flags=0, entries=[b"x"]),
    Guard("COPY", "write", WRITE, topic=TOPIC, id=0, flags=1, start=0, entries=[b"a place"]),
    Guard("APPEND_TOPICS", "write", WRITE, flags=0, batch=batch(b"x")),
    Guard("CURSOR_READ", "write", CONSUME, cursor=CURSOR, flags=0, limits=ONE_ENTRY),
    Guard("CURSOR_TAKE", "write", CONSUME, cursor=CURSOR, flags=0, ms=0, limits=ONE_ENTRY),
    Guard("TAKE_JOBS", "write", CONSUME, cursor=CURSOR, flags=0, limits=ONE_ENTRY),
    Guard("TAKE_MISSED", "write", CONSUME, cursor=CURSOR),
    Guard("CLAIM", "write", CONSUME, cursor=CURSOR, start=0, count=1, ms=0),
    Guard("ACKNOWLEDGE", "write", CONSUME, **HELD),
    Guard("REJECT", "write", CONSUME, **HELD),
    Guard("RELEASE", "write", CONSUME, **HELD),
    Guard("DELAY", "write", CONSUME, **HELD, delay=HOUR_MS),
    Guard("SNOOZE", "write", CONSUME, **HELD, delay=HOUR_MS),
    Guard("EXTEND", "write", CONSUME, **HELD, ms=HOUR_MS),
    Guard("PROGRESS", "write", CONSUME, **HELD, detail="half"),
    Guard("DEAD_LETTER", "write", MOVE, cursor=CURSOR, start=JOB, other=TARGET),
    Guard("FINISH", "write", MOVE, cursor=CURSOR, entries=results),
    Guard("REDRIVE", "write", MOVE, cursor=CURSOR, start=attrgetter("dead_letter"), count=1, other=TARGET),
    Guard("NOTE_READER", "write", CONSUME, topic=TOPIC, name=USED_GROUP, id=1, start=0),
    Guard("CURSOR_SET", "write", CONSUME, cursor=CURSOR, start=2),
    Guard("CURSOR_MOVE", "write", CONSUME, cursor=CURSOR, start=0, count=2),
    Guard("CURSOR_SKIP", "write", CONSUME, cursor=CURSOR),
    Guard("JOBS_CANCEL", "write", CONSUME, cursor=CURSOR, entries=[numbers(1, 2)]),
    Guard("JOBS_RESCHEDULE", "write", CONSUME, cursor=CURSOR, start=TOMORROW_NS, entries=[numbers(1, 2)]),
    Guard("OFFSETS_COMMIT", "write", CONSUME, name=GROUP, start=0, batch=batch(numbers(1))),

    # Topics and namespaces
    Guard("TOPIC_CREATE", "write", CREATE, name=NEW_NAME, flags=CREATE_EXCLUSIVE),
    Guard("NAMESPACE_CREATE", "write", CREATE, name=NEW_NAME),
    Guard("TOPIC_DELETE", "admin", DELETE, name=TOPIC_NAME),
    Guard("TOPIC_UNLINK", "admin", DELETE, name=TOPIC_NAME),
    Guard("TOPIC_RENAME", "admin", DELETE, name=TOPIC_NAME, other=NEW_NAME),
    Guard("TOPIC_RENAME", "admin", DELETE | Need.WRITE_TARGET, name=TOPIC_NAME, other=attrgetter("name_elsewhere")),
    Guard("TOPIC_REPLACE", "admin", DELETE, name=TOPIC_NAME, other=NEW_NAME),
    Guard("TOPIC_REPLACE", "admin", DELETE, name=attrgetter("own_name"), other=TOPIC_NAME),
    Guard("NAMESPACE_REMOVE", "admin", DELETE, name=NAMESPACE),
    Guard("TOPIC_TRIM", "admin", WRITE, topic=TOPIC, start=1),
    Guard("TOPIC_CONFIGURE", "admin", WRITE, topic=TOPIC, flags=SET_SYNC, settings=SETTINGS),
    Guard("TOPIC_SET_RULE", "admin", WRITE, topic=TOPIC, id=UNIQUE, start=HOUR_MS),
    Guard("TOPIC_SET_QUEUE", "admin", WRITE, topic=TOPIC, id=1 << 32 | 1, flags=0, start=0, count=0, settings=SETTINGS,
          queue=numbers(0, 0) + text(""), delay=0),
    Guard("SET_ATTRIBUTES", "admin", OWNER, name=TOPIC_NAME, id=0, flags=SET_MODE, settings=SETTINGS),
    Guard("SET_ATTRIBUTES", "admin", ROOT, name=TOPIC_NAME, id=0, flags=SET_UID, settings=SETTINGS),
    Guard("DIRECTORY_CONFIGURE", "admin", OWNER, name=NAMESPACE, flags=SET_SYNC, start=0, defaults=SETTINGS),
    Guard("TOPIC_SPLIT", "admin", OWNER, name=TOPIC_NAME, partitions=2),
    Guard("PARTITIONS_GROW", "admin", OWNER, name=NAMESPACE, partitions=2),
    Guard("CURSOR_DELETE", "admin", OWNER, topic=TOPIC, name=USED_GROUP),
    Guard("TOPIC_RESTORE", "admin", ROOT, name=DELETED, id=0),
    Guard("TOPIC_PURGE", "admin", ROOT, name=DELETED, id=0),

    # Groups and the log
    # test_own_groups.py has who may create a group, and what a credential without a uid may do.
    Guard("GROUP_CREATE", "write,admin", CREDENTIAL, name=NEW_GROUP),
    Guard("GROUP_DELETE", "write,admin", OWN_GROUP, name=GROUP),
    Guard("GROUP_CONFIGURE", "write,admin", OWN_GROUP, name=GROUP, consistency=row(1, 50)),
    Guard("GROUP_SET_QUEUE", "write,admin", OWN_GROUP, name=GROUP, queue=numbers(HOUR_MS, 0) + text("")),
    Guard("GROUP_SET_BACKOFF", "write,admin", OWN_GROUP, name=GROUP, delay=1000),
    Guard("GROUP_SET_ORDERED", "write,admin", OWN_GROUP, name=GROUP, flags=1),
    Guard("GROUP_SET_RULE", "write,admin", OWN_GROUP, name=GROUP, id=PAUSED, start=1),
    Guard("GROUP_SET_RULE", "admin", ROOT, name=GROUP, id=GROUP_OWNER, start=77),
    Guard("GROUP_RESERVE", "admin", ROOT, name=GROUP, start=0, ms=HOUR_MS),
    Guard("GROUPS_EXPIRE", "admin", ROOT, ms=HOUR_MS),
    Guard("LOG_CONFIGURE", "admin", ROOT, flags=SET_SYNC, defaults=SETTINGS),
    Guard("UNDO_CONFIGURE", "admin", ROOT, undo=row(2 * HOUR_MS, 1 << 30)),
    Guard("COMPRESSION_SET", "admin", ROOT, flags=lambda scene: int(not scene.is_compressed())),
    Guard("FORGET_DAMAGED", "admin", ROOT),
    Guard("EXPIRE", "admin", ROOT),
    Guard("BROKER_ANNOUNCE", "admin", ROOT, name="localhost:1", id=1, ms=HOUR_MS),
    Guard("RETIRE", "admin", ROOT, answer="INVALID", name=NEW_NAME, ticket=1),  # only a shard can do it
    Guard("FENCE", "write", ROOT, topic=TOPIC, start=0),

    # Reading one topic or namespace
    Guard("ENTRIES", "read", READ, topic=TOPIC, position=BEGINNING, limits=ONE_ENTRY),
    Guard("LINES", "read", READ, topic=TOPIC, position=BEGINNING, limits=ONE_ENTRY),
    Guard("SKIP_DAMAGE", "read", READ, topic=TOPIC, position=BEGINNING),
    Guard("STREAM", "read", READ, topic=TOPIC, start=0, count=1),
    Guard("STREAM_AFTER", "read", READ, topic=TOPIC, start=0, count=1),
    Guard("FRAMES", "read", READ, topic=TOPIC, start=0, count=1),
    Guard("STREAM_GONE", "read", READ, topic=TOPIC, start=0, count=1),
    Guard("SEEK_SEQUENCE", "read", READ, topic=TOPIC, start=0),
    Guard("SEEK_OFFSET", "read", READ, topic=TOPIC, start=0),
    Guard("SEEK_TIME", "read", READ, topic=TOPIC, start=0),
    Guard("SEEK_IN_ERA", "read", READ, topic=TOPIC, start=0, count=0),
    Guard("LOGGED", "read", READ, topic=TOPIC, id=0, flags=0, start=0, count=0),
    Guard("CURSOR_PEEK", "read", READ, cursor=CURSOR, flags=0, limits=ONE_ENTRY),
    Guard("CURSOR_LIST", "read", READ, topic=TOPIC),
    Guard("CURSOR_REPORTS", "read", READ, topic=TOPIC),
    Guard("OFFSETS", "read", READ, topic=TOPIC, name=GROUP),
    Guard("WORKERS", "read", READ, topic=TOPIC, name=attrgetter("group_with_cursor")),
    Guard("JOBS", "read", READ, topic=TOPIC, name=GROUP, flags=ALL_STATES, start=0, count=9),
    Guard("CALL_FIND", "read", READ, topic=TOPIC, name="an-id", start=0),
    Guard("OUTCOMES", "read", READ, topic=TOPIC, name=GROUP, flags=9, start=0, count=0),
    Guard("LIST", "read", READ, name=NAMESPACE),

    # Reading about the whole log
    Guard("CURSOR_REPORTS", "read", CREDENTIAL),
    Guard("TOPIC_REPORTS", "read", CREDENTIAL, names=lambda scene: text(scene.topic_name)),
    Guard("EXCERPTS", "read", CREDENTIAL, flags=0, start=0, limits=ONE_ENTRY,
          names=lambda scene: text(scene.topic_name)),
    Guard("OFFSETS", "read", CREDENTIAL, name=GROUP),
    Guard("REPEATS", "read", CREDENTIAL, name=GROUP),
    Guard("TOPIC_LOCATE", "read", CREDENTIAL, start=lambda scene: scene.topic_ids[scene.topic_name]),
    Guard("DELETED", "read", CREDENTIAL),
    Guard("BUDGETS", "read", CREDENTIAL),
    Guard("RELEASE_MEMORY", "read", CREDENTIAL),
    Guard("GROUP_LIST", "read", EVERY_USER),
    Guard("SPACE", "read", EVERY_USER),

    # What goes with each of the rights
    Guard("LOOKUP", ANY_RIGHT, REACH, name=TOPIC_NAME),
    Guard("LOOKUP_CURRENT", ANY_RIGHT, REACH, name=TOPIC_NAME),
    Guard("NAME_HOLDERS", ANY_RIGHT, REACH, name=TOPIC_NAME, other=GROUP, start=0),
    Guard("DIRECTORY_SETTINGS", ANY_RIGHT, REACH, name=NAMESPACE),
    Guard("TOPIC_OPEN", ANY_RIGHT, REACH, name=TOPIC_NAME, flags=0),
    Guard("TOPIC_INFO", ANY_RIGHT, REACH, topic=TOPIC),
    Guard("TOPIC_INFO_CURRENT", ANY_RIGHT, REACH, topic=TOPIC),
    Guard("TOPIC_EXTRAS", ANY_RIGHT, REACH, topic=TOPIC),
    Guard("TOPIC_RULE", ANY_RIGHT, REACH, topic=TOPIC, start=UNIQUE),
    Guard("JOB_RULES", ANY_RIGHT, REACH, topic=TOPIC),
    Guard("PRODUCER", ANY_RIGHT, REACH, topic=TOPIC, start=7),
    Guard("COPY_PLACE", ANY_RIGHT, REACH, topic=TOPIC),
    Guard("TOPIC_UNIQUE", ANY_RIGHT, REACH, topic=TOPIC),
    Guard("TOPIC_SPACE", ANY_RIGHT, REACH, topic=TOPIC),
    Guard("TOPIC_WAIT", ANY_RIGHT, REACH, topic=TOPIC, start=0, ms=0),
    Guard("TOPIC_WATCH", ANY_RIGHT, REACH, topic=TOPIC),
    Guard("TOPIC_SYNC", ANY_RIGHT, REACH, topic=TOPIC),
    Guard("CURSOR_OPEN", ANY_RIGHT, READ, topic=TOPIC, name=USED_GROUP),
    Guard("SYNC", ANY_RIGHT, CREDENTIAL),
    Guard("BROKERS", ANY_RIGHT, CREDENTIAL),

    # Only the server itself may ask for these.
    Guard("END_SESSION", NO_CLIENT, ROOT),
    Guard("RELOADED", NO_CLIENT, ROOT),
    Guard("MEMBERS_STORE", NO_CLIENT, ROOT, start=0, entries=[b"members"]),
    Guard("MEMBERS", NO_CLIENT, ROOT, count=100),
]

UNGUARDED = [
    # A caller can always let go of what it holds, also after it has lost its permissions.
    Guard("TOPIC_CLOSE", ANY_RIGHT, EVERY_USER, topic=TOPIC),
    Guard("CURSOR_CLOSE", ANY_RIGHT, EVERY_USER, cursor=CURSOR),
    Guard("GIVE_BACK", ANY_RIGHT, EVERY_USER, **HELD),

    # These return only numbers, about a cursor that the caller was allowed to open.
    Guard("CURSOR_GET", ANY_RIGHT, EVERY_USER, cursor=CURSOR),
    Guard("CURSOR_RUN", ANY_RIGHT, EVERY_USER, cursor=CURSOR, flags=0, start=0),
    Guard("DELIVERIES", ANY_RIGHT, EVERY_USER, cursor=CURSOR, start=JOB),
    Guard("MISSED", ANY_RIGHT, EVERY_USER, cursor=CURSOR),

    # Every client needs the settings of the log and of its group, and a mount shows them to every user.
    Guard("LOG_INFO", ANY_RIGHT, EVERY_USER),
    Guard("GROUP_FIND", ANY_RIGHT, EVERY_USER, name=GROUP),
    Guard("GROUP_QUEUE", ANY_RIGHT, EVERY_USER, name=GROUP),
    Guard("GROUP_BACKOFF", ANY_RIGHT, EVERY_USER, name=GROUP),
    Guard("GROUP_ORDERED", ANY_RIGHT, EVERY_USER, name=GROUP),
    Guard("GROUP_RULE", ANY_RIGHT, EVERY_USER, name=GROUP, start=PAUSED),
]


class Changes(enum.Enum):
    """What a change affects. That decides what a credential with --into, or with only `write`, may do."""

    NOTHING = enum.auto()  # of anybody else, so both may ask for it
    NAMES = enum.auto()  # each topic and name of the request must be in the directory
    CURSOR = enum.auto()  # likewise, and with only `write` the group must be the credential's own
    GROUP = enum.auto()  # it must be the credential's own
    LOG = enum.auto()  # never with --into


WHAT_IT_CHANGES = {kind: what for what, kinds in {
    Changes.NOTHING: "SYNC TOPIC_SYNC CURSOR_CLOSE GIVE_BACK",
    Changes.NAMES: """APPEND APPEND_TOPICS COPY TOPIC_CREATE NAMESPACE_CREATE TOPIC_DELETE TOPIC_UNLINK TOPIC_RENAME
        TOPIC_REPLACE NAMESPACE_REMOVE TOPIC_TRIM TOPIC_CONFIGURE TOPIC_SET_RULE TOPIC_SET_QUEUE SET_ATTRIBUTES
        DIRECTORY_CONFIGURE TOPIC_SPLIT PARTITIONS_GROW""",
    Changes.CURSOR: """CURSOR_OPEN CURSOR_READ CURSOR_TAKE TAKE_JOBS TAKE_MISSED CLAIM ACKNOWLEDGE REJECT RELEASE DELAY
        SNOOZE EXTEND PROGRESS DEAD_LETTER FINISH REDRIVE NOTE_READER CURSOR_SET CURSOR_MOVE CURSOR_SKIP CURSOR_DELETE
        JOBS_CANCEL JOBS_RESCHEDULE OFFSETS_COMMIT""",
    Changes.GROUP: """GROUP_CREATE GROUP_DELETE GROUP_CONFIGURE GROUP_SET_QUEUE GROUP_SET_BACKOFF GROUP_SET_ORDERED
        GROUP_SET_RULE""",
    Changes.LOG: """TOPIC_RESTORE TOPIC_PURGE GROUP_RESERVE GROUPS_EXPIRE LOG_CONFIGURE UNDO_CONFIGURE COMPRESSION_SET
        FORGET_DAMAGED EXPIRE BROKER_ANNOUNCE RETIRE FENCE END_SESSION RELOADED MEMBERS_STORE""",
}.items() for kind in kinds.split()}

# Every other change must show in Scene.state() when it is admitted. That proves that a refused one would show too.
INVISIBLE_CHANGES = {
    "SYNC", "TOPIC_SYNC", "EXTEND", "FENCE", "GROUP_RESERVE", "RETIRE",  # no read reports the effect
    "CURSOR_SKIP", "FORGET_DAMAGED", "TAKE_MISSED", "EXPIRE", "GROUPS_EXPIRE",  # a scene has nothing damaged or old
    "NOTE_READER",  # only a cursor's report shows it, and that has figures which change by themselves
}
