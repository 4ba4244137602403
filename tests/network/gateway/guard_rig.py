"""The three ways on which a request reaches a server, and the topics and groups that the requests use."""
import fcntl
import functools
import itertools
import os
import socket
import struct

from guard_table import ALL_STATES, GROUP_OWNER, ONE_ENTRY, PAUSED, UNIQUE, Need
from remote_rig import CHANGES, FIELDS, OPERATE, READS, Message, encode_field, numbers, row, text
from support.checks import PATIENCE_SECONDS

USER, STRANGER = 1234, 5678
FIELD_BITS = FIELDS | {"detail": 21, "ticket": 25, "names": 27}
OPERATIONS = CHANGES | READS
SOCKET_HELLO, SOCKET_OPERATE = 1, 46
FRAME_BYTES = 4096
REQUEST_FILE_IOCTL = 0xD00077A1  # _IOWR('w', 0xa1, struct request_frame)
SET_MODE_AND_OWNER = 7


def encode(kind, fields):
    """A topic is (number, name), as in remote_rig.py."""
    names = sorted(fields, key=FIELD_BITS.get)
    head = numbers(OPERATIONS[kind], sum(1 << FIELD_BITS[name] for name in names))
    return head + b"".join(encode_field(name, fields[name]) for name in names)


class Caller:
    """A subclass has call(), which returns the reply."""

    def succeed(self, kind, **fields):
        reply = self.call(kind, **fields)
        assert reply.code == "OK", (kind, reply)
        return reply


class RemoteCaller(Caller):
    """A client with a credential. It names a topic by its id."""

    def __init__(self, client):
        self.client = client

    def topic(self, name, topic_id):
        return topic_id, name

    def call(self, kind, **fields):
        topics = [topic for topic, _ in fields.get("batch", [])]
        if "topic" in fields:
            topics.append(fields["topic"])
        serial = 0
        if kind in CHANGES:
            self.client.count += 1
            serial = 64 * self.client.count
        listed = b"".join(numbers(topic_id) + text(name) for topic_id, name in topics)
        return self.client.call(OPERATE, numbers(serial, len(topics)) + listed + encode(kind, fields))


class SocketCaller(Caller):
    """A client of the control socket."""

    def __init__(self, server):
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.connect(str(server.data / "control.sock"))
        self.socket.settimeout(PATIENCE_SECONDS)
        self.input = self.socket.makefile("rb")
        self.topics = {}
        self.send(SOCKET_HELLO, [numbers(1)])
        assert self.receive().code == "OK"

    def close(self):
        self.input.close()
        self.socket.close()

    def send(self, call, bodies):
        self.socket.sendall(b"".join(struct.pack("<3I", len(body), call, 0) + body for body in bodies))

    def receive(self):
        """Returns only the first part of a reply. Here only a watch has more."""
        size, code, flags = struct.unpack("<3I", self.input.read(12))
        return Message(code, flags, self.input.read(size))

    def topic(self, name, topic_id=None):
        if name not in self.topics:
            self.topics[name] = self.succeed("TOPIC_OPEN", name=name, flags=0).number(), name
        return self.topics[name]

    def call(self, kind, **fields):
        return self.call_all([(kind, fields)])[0]

    def call_all(self, requests):
        """Sends the requests together, because round trips are slow on a busy machine."""
        self.send(SOCKET_OPERATE, [encode(kind, fields) for kind, fields in requests])
        return [self.receive() for _ in requests]


class MountCaller(Caller):
    """A user who has opened .requests/TOPIC. The kernel lets the user choose only an access that the mode grants."""

    def __init__(self, server, topic_name, access):
        self.fd = os.open(server.mount / ".requests" / topic_name, access)

    def close(self):
        os.close(self.fd)

    def topic(self, name, topic_id):
        return 1, name  # every number means the file's topic

    def call(self, kind, **fields):
        request = encode(kind, fields)
        frame = bytearray((numbers(len(request), 0, 0) + request).ljust(FRAME_BYTES, b"\0"))
        fcntl.ioctl(self.fd, REQUEST_FILE_IOCTL, frame)
        length, code = struct.unpack_from("<QI", frame)
        return Message(code, 0, bytes(frame[24:24 + length]))


def rows_in(body):
    while body:
        end = 8 + struct.unpack_from("<Q", body)[0]
        yield body[8:end]
        body = body[end:]


def cursor_figures(cursor):
    name_end = 8 + struct.unpack_from("<Q", cursor)[0]
    figures = struct.unpack_from("<8Q", cursor, name_end + 1)
    return cursor[8:name_end], figures[0], figures[7]


# The rows of these reads also have figures that change by themselves. Each function returns the steady ones.
STEADY_FIGURES = {
    "LOG_INFO": lambda info: info[5 * 8:11 * 8],  # the defaults for sync, consistency and retention
    "SPACE": lambda space: (space[2 * 8:4 * 8], space[9 * 8:10 * 8]),  # the settings of undo and compression
    "TOPIC_INFO": lambda info: info[:17 * 8],  # the settings, and the range of the entries
    "CURSOR_LIST": cursor_figures,  # the group, the position and the number of handles
    "JOBS": lambda job: (job[:3 * 8], job.endswith(b"half")),  # the sequence, state and deliveries; the progress
}


class Scene:
    """A new directory and a new group, for the requests of one guard. Other parts are made when a request uses them.

    The log's owner makes and inspects the scene through the control socket. `caller` makes the request under test.
    """

    counter = itertools.count()

    def __init__(self, server, parent="", group_prefix=""):
        self.owner = SocketCaller(server)
        self.caller = None
        self.open_cursor = None
        self.lacks_job = self.guards_group = False
        name = f"scene{next(self.counter)}"
        self.directory, self.group = parent + name, group_prefix + name
        self.new_group = f"{self.group}-new"
        self.topic_ids = {}
        self.guarded_names = []
        self.target_names = []
        self.owner.succeed("NAMESPACE_CREATE", name=self.directory)
        self.owner.succeed("GROUP_CREATE", name=self.group)

    def path(self, leaf):
        return f"{self.directory}/{leaf}"

    def create_topic(self, leaf):
        name = self.path(leaf)
        topic = self.owner.succeed("TOPIC_CREATE", name=name, flags=1).number(), name
        self.owner.succeed("APPEND", topic=topic, flags=0, entries=[b"a", b"b", b"c"])
        self.topic_ids[name] = self.owner.succeed("TOPIC_INFO", topic=topic).number(1)
        return name

    def set_attributes(self, name, mode, uid):
        self.owner.succeed("SET_ATTRIBUTES", name=name, id=0, flags=SET_MODE_AND_OWNER, settings=row(mode, uid, uid))

    # ---- the parts ----

    @property
    def new_name(self):
        return self.path("new")

    @functools.cached_property
    def topic_name(self):
        self.guarded_names.append(self.create_topic("topic"))
        return self.guarded_names[-1]

    @property
    def topic(self):
        return self.caller.topic(self.topic_name, self.topic_ids[self.topic_name])

    @functools.cached_property
    def namespace(self):
        self.guarded_names.append(self.path("namespace"))
        self.owner.succeed("NAMESPACE_CREATE", name=self.guarded_names[-1])
        return self.guarded_names[-1]

    @functools.cached_property
    def public_name(self):
        name = self.create_topic("public")
        self.set_attributes(name, 0o666, STRANGER)
        return name

    @functools.cached_property
    def own_name(self):
        """A topic that the sticky bit does not protect from USER."""
        name = self.create_topic("own")
        self.set_attributes(name, 0o600, USER)
        return name

    @property
    def public_topic(self):
        return self.caller.topic(self.public_name, self.topic_ids[self.public_name])

    @functools.cached_property
    def target_name(self):
        self.target_names.append(self.create_topic("target"))
        return self.target_names[-1]

    @functools.cached_property
    def name_elsewhere(self):
        """An unused name in another directory."""
        self.target_names.append(self.path("elsewhere"))
        self.owner.succeed("NAMESPACE_CREATE", name=self.target_names[-1])
        return f"{self.target_names[-1]}/new"

    @functools.cached_property
    def deleted_name(self):
        name = self.create_topic("deleted")
        self.owner.succeed("TOPIC_UNLINK", name=name)
        del self.topic_ids[name]
        return name

    def take_as_owner(self, name):
        """Returns a new cursor, which holds the first entry."""
        cursor = self.owner.succeed("CURSOR_OPEN", topic=self.owner.topic(name), name=self.group).number()
        self.owner.succeed("CURSOR_TAKE", cursor=cursor, flags=0, ms=0, limits=ONE_ENTRY)
        return cursor

    @functools.cached_property
    def group_with_cursor(self):
        cursor = self.take_as_owner(self.topic_name)
        self.owner.succeed("ACKNOWLEDGE", cursor=cursor, start=0, count=1)
        self.owner.succeed("CURSOR_CLOSE", cursor=cursor)
        return self.group

    @functools.cached_property
    def dead_letter(self):
        """The sequence of a letter in the topic, which came from the target."""
        cursor = self.take_as_owner(self.target_name)
        self.owner.succeed("DEAD_LETTER", cursor=cursor, start=0, other=self.topic_name)
        return 3

    @property
    def cursor(self):
        """The caller opens it while every user may, and keeps it when the modes change."""
        if self.open_cursor is None:
            topic = self.topic
            if isinstance(self.caller, RemoteCaller):
                self.grant(~Need(0))
            self.open_cursor = self.caller.succeed("CURSOR_OPEN", topic=topic, name=self.group).number()
        return self.open_cursor

    @property
    def job(self):
        """The first entry, which the caller holds if it may consume."""
        taken = self.caller.call("CURSOR_TAKE", cursor=self.cursor, flags=0, ms=0, limits=ONE_ENTRY)
        self.lacks_job = taken.code != "OK"
        return 0

    # ---- one request ----

    def arguments(self, guard, caller):
        self.caller = caller
        self.lacks_job = False
        self.guards_group = Need.OWN_GROUP in guard.needs
        return {name: value(self) if callable(value) else value for name, value in guard.fields.items()}

    def end_request(self):
        if self.open_cursor is not None:
            self.caller.call("CURSOR_CLOSE", cursor=self.open_cursor)
        self.open_cursor = None

    def grant(self, needs):
        """Sets the modes and owners so that USER has these needs, and no others."""
        def mode(bits):
            return 0o111 * sum(bit for need, bit in bits.items() if need in needs)

        if self.guards_group:
            owner = USER if Need.OWN_GROUP in needs else STRANGER
            self.owner.succeed("GROUP_SET_RULE", name=self.group, id=GROUP_OWNER, start=owner)
        is_sticky = Need.NOT_STICKY not in needs
        uid = USER if Need.OWNER in needs else STRANGER
        directory_mode = mode({Need.READ: 4, Need.WRITE_DIRECTORY: 2, Need.SEARCH: 1}) | (0o1000 if is_sticky else 0)
        for name in "", self.directory:
            self.set_attributes(name, directory_mode, uid)
        for name in self.guarded_names:
            self.set_attributes(name, mode({Need.READ: 4, Need.WRITE: 2, Need.SEARCH: 1}), uid)
        for name in self.target_names:
            self.set_attributes(name, mode({Need.READ: 4, Need.WRITE_TARGET: 2, Need.SEARCH: 1}), uid)

    def is_compressed(self):
        return self.owner.succeed("SPACE").number(1 + 9) == 1  # after the row's length

    def state(self):
        """What reads show of the scene and of the log's settings."""
        reads = [(kind, {}) for kind in ("LOG_INFO", "SPACE", "DELETED", "GROUP_LIST", "BROKERS")]
        reads += [(kind, dict(name=self.group)) for kind in ("GROUP_QUEUE", "GROUP_BACKOFF", "GROUP_ORDERED")]
        reads += [("GROUP_RULE", dict(name=self.group, start=PAUSED)), ("LIST", dict(name=self.directory))]
        reads += [("GROUP_RULE", dict(name=self.group, start=GROUP_OWNER)),
                  ("DIRECTORY_SETTINGS", dict(name=f"{self.directory}/namespace"))]
        for name in self.topic_ids:
            topic = self.owner.topic(name)
            reads += [("TOPIC_INFO", dict(topic=topic)), ("CURSOR_LIST", dict(topic=topic)),
                      ("COPY_PLACE", dict(topic=topic)),
                      ("TOPIC_RULE", dict(topic=topic, start=UNIQUE)),
                      ("JOBS", dict(topic=topic, name=self.group, flags=ALL_STATES, start=0, count=9))]
        state = {}
        for (kind, fields), reply in zip(reads, self.owner.call_all(reads), strict=True):
            shown = reply.body
            if reply.code == "OK" and kind in STEADY_FIGURES:
                shown = [STEADY_FIGURES[kind](found) for found in rows_in(reply.body)]
            state[kind, fields.get("topic"), fields.get("start")] = shown
        return state
