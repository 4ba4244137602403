"""The calls on groups, for the client of the Kafka port's tests."""
import pathlib
import struct
import sys

sys.path.append(str(pathlib.Path(__file__).parent / "../kafka"))
from kafka_wire import SCHEMAS, Connection, framed, request  # noqa: E402

CALLER = "group:str generation:i32 member:str instance@3:str"
OFFSETS = "[name:str partitions:[index:i32 offset:i64 epoch@5:i32 text:str error:i16]]"
ERRORS = "topics:[name:str partitions:[index:i32 error:i16]]"
LAST_VERSIONS = {"OffsetCommit": 8, "OffsetFetch": 8, "FindCoordinator": 4, "JoinGroup": 9, "Heartbeat": 4,
                 "LeaveGroup": 4, "SyncGroup": 5, "DescribeGroups": 5, "ListGroups": 4, "DeleteGroups": 2,
                 "OffsetDelete": 0}
SCHEMAS.update({
    "OffsetCommit": (8, 8, "group:str generation@1:i32 member@1:str instance@7:str keep@2-4:i64 "
                     "topics:[name:str partitions:[index:i32 offset:i64 epoch@6:i32 time@1-1:i64 text:str]]",
                     f"throttle@3:i32 {ERRORS}"),
    "OffsetFetch": (9, 6, "group@0-7:str topics@0-7:[name:str indexes:[_:i32]] "
                    "groups@8:[group:str topics:[name:str indexes:[_:i32]]] stable@7:i8",
                    f"throttle@3:i32 topics@0-7:{OFFSETS} error@2-7:i16 "
                    f"groups@8:[group:str topics:{OFFSETS} error:i16]"),
    "FindCoordinator": (10, 3, "key@0-3:str type@1:i8 keys@4:[_:str]",
                        "throttle@1:i32 error@0-3:i16 message@1-3:str node@0-3:i32 host@0-3:str port@0-3:i32 "
                        "found@4:[key:str node:i32 host:str port:i32 error:i16 message:str]"),
    "JoinGroup": (11, 6, "group:str session:i32 rebalance@1:i32 member:str instance@5:str type:str "
                  "protocols:[name:str metadata:bytes] reason@8:str",
                  "throttle@2:i32 error:i16 generation:i32 type@7:str protocol:str leader:str skips@9:i8 member:str "
                  "members:[member:str instance@5:str metadata:bytes]"),
    "Heartbeat": (12, 4, CALLER, "throttle@1:i32 error:i16"),
    "LeaveGroup": (13, 4, "group:str member@0-2:str members@3:[member:str instance:str]",
                   "throttle@1:i32 error:i16 members@3:[member:str instance:str error:i16]"),
    "SyncGroup": (14, 4, f"{CALLER} type@5:str protocol@5:str assignments:[member:str assignment:bytes]",
                  "throttle@1:i32 error:i16 type@5:str protocol@5:str assignment:bytes"),
    "DescribeGroups": (15, 5, "groups:[_:str] rights@3:i8",
                       "throttle@1:i32 groups:[error:i16 group:str state:str type:str protocol:str members:[member:str "
                       "instance@4:str client:str host:str metadata:bytes assignment:bytes] rights@3:i32]"),
    "ListGroups": (16, 3, "states@4:[_:str]", "throttle@1:i32 error:i16 groups:[group:str type:str state@4:str]"),
    "DeleteGroups": (42, 2, "groups:[_:str]", "throttle:i32 results:[group:str error:i16]"),
    "OffsetDelete": (47, 99, "group:str topics:[name:str partitions:[index:i32]]", f"error:i16 throttle:i32 {ERRORS}"),
})


def subscription(*topics):
    """The protocols of a consumer."""
    names = b"".join(struct.pack(">h", len(name)) + name.encode() for name in topics)
    return [dict(name="range", metadata=struct.pack(">hi", 0, len(topics)) + names + struct.pack(">i", -1))]


class Wire(Connection):
    """Uses `version` for each call, or the call's last one if that is lower."""

    def __init__(self, port, version=99, tls=None):
        super().__init__(port, tls)
        self.version = version

    def start(self, call, **values):
        self.send(call, min(self.version, LAST_VERSIONS[call]), **values)

    def ask(self, call, **values):
        self.start(call, **values)
        return self.receive()

    def build(self, call, **values):
        return bytearray(request(call, self.version, **values))

    def is_ended_by(self, body):
        self.socket.sendall(framed(body))
        return self.has_ended()

    def find(self, kind=0):
        reply = self.ask("FindCoordinator", key="g", keys=["g"], type=kind)
        return reply.get("found", [reply])[0]

    def start_join(self, group, **values):
        """A new member that is not static first gets its id. If that fails, so does the join."""
        values = dict(group=group, session=30_000, rebalance=30_000, type="consumer",
                      protocols=[dict(name="range", metadata=b"topics")]) | values
        if self.version >= 4 and not values.get("member") and not values.get("instance"):
            values["member"] = self.ask("JoinGroup", **values).member
        self.start("JoinGroup", **values)

    def join(self, group, **values):
        self.start_join(group, **values)
        return self.receive()

    def form(self, group, **values):
        """Becomes the only member, and returns the fields that name it in later calls."""
        joined = self.join(group, **values)
        assert joined["error"] == 0, joined
        caller = dict(group=group, generation=joined["generation"], member=joined["member"])
        reply = self.ask("SyncGroup", **caller, assignments=[dict(member=joined["member"], assignment=b"all")])
        assert (reply["error"], reply["assignment"]) == (0, b"all"), reply
        return caller

    def leave(self, group, member, **_):
        reply = self.ask("LeaveGroup", group=group, member=member, members=[dict(member=member)])
        return reply["error"] or reply.get("members", [reply])[0]["error"]

    def commit(self, *offsets, generation=-1, **caller):
        """Takes (topic, partition, offset, text), and returns the error of each."""
        topics = [dict(name=name, partitions=[dict(index=index, offset=offset, text=text)])
                  for name, index, offset, text in offsets]
        reply = self.ask("OffsetCommit", generation=generation, **caller, topics=topics)
        return [partition["error"] for topic in reply["topics"] for partition in topic["partitions"]]

    def offsets(self, group, *partitions):
        """Takes (topic, partition), or none for all. Returns what commit() takes, or the first error."""
        topics = [dict(name=name, indexes=[index]) for name, index in partitions] or None
        reply = self.ask("OffsetFetch", group=group, topics=topics, groups=[dict(group=group, topics=topics)])
        reply = reply.get("groups", [reply])[0]
        rows = [(topic["name"], each) for topic in reply["topics"] for each in topic["partitions"]]
        error = reply.get("error") or next((each["error"] for _, each in rows if each["error"]), 0)
        return error or [(name, each["index"], each["offset"], each["text"]) for name, each in rows]

    def group(self, group):
        return self.ask("DescribeGroups", groups=[group])["groups"][0]

    def groups(self, *states):
        return sorted(each["group"] for each in self.ask("ListGroups", states=states)["groups"])

    def delete(self, group):
        return self.ask("DeleteGroups", groups=[group])["results"][0]["error"]
