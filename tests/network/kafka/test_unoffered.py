"""The calls that walrus does not offer get a well-formed reply in each version, and the connection goes on."""
from kafka_rig import Case
from kafka_wire import SCHEMAS, framed, parse, request
from support.programs import run_tests

UNSUPPORTED, NO_TRANSACTIONS, NO_ACLS, NO_TOKENS = 35, 53, 54, 61
PARTS = "topics:[name:str parts:[_:i32]]"
ERRORS = "topics:[name:str parts:[index:i32 error:i16]]"
PRODUCER = "producer:i64 epoch:i16"
OUTCOME = "throttle:i32 error:i16 message:str"
ACLS = "acls:[type:i8 name:str pattern@1:i8 principal:str host:str operation:i8 permission:i8]"
EXPIRY = "error:i16 expiry:i64 throttle:i32"
ENTITY = "entity:[type:str name:str]"
# name: (last version, error, a row of SCHEMAS)
CALLS = {
    "OffsetForLeaderEpoch": (4, UNSUPPORTED, (
        23, 4, "replica@3:i32 topics:[name:str parts:[index:i32 current@2:i32 epoch:i32]]",
        "throttle@2:i32 topics:[name:str parts:[error:i16 index:i32 epoch@1:i32 end:i64]]")),
    "AddPartitionsToTxn": (3, NO_TRANSACTIONS, (24, 3, f"id:str {PRODUCER} {PARTS}", f"throttle:i32 {ERRORS}")),
    "AddOffsetsToTxn": (4, NO_TRANSACTIONS, (25, 3, f"id:str {PRODUCER} group:str", "throttle:i32 error:i16")),
    "EndTxn": (4, NO_TRANSACTIONS, (26, 3, f"id:str {PRODUCER} commits:i8", "throttle:i32 error:i16")),
    "TxnOffsetCommit": (4, NO_TRANSACTIONS, (
        28, 3, f"id:str group:str {PRODUCER} generation@3:i32 member@3:str instance@3:str "
        "topics:[name:str parts:[index:i32 offset:i64 epoch@2:i32 text:str]]", f"throttle:i32 {ERRORS}")),
    "DescribeAcls": (3, NO_ACLS, (29, 2, "type:i8", f"{OUTCOME} resources:[type:i8]")),
    "CreateAcls": (3, NO_ACLS, (30, 2, ACLS, "throttle:i32 acls:[error:i16 message:str]")),
    "DeleteAcls": (3, NO_ACLS, (31, 2, ACLS, "throttle:i32 acls:[error:i16 message:str matches:[type:i8]]")),
    "AlterReplicaLogDirs": (2, UNSUPPORTED, (34, 2, f"dirs:[path:str {PARTS}]", f"throttle:i32 {ERRORS}")),
    "CreateDelegationToken": (3, NO_TOKENS, (
        38, 2, "lifetime:i64", "error:i16 type:str owner:str other_type@3:str other@3:str issued:i64 expiry:i64 "
        "limit:i64 id:str hmac:bytes throttle:i32")),
    "RenewDelegationToken": (2, NO_TOKENS, (39, 2, "hmac:bytes period:i64", EXPIRY)),
    "ExpireDelegationToken": (2, NO_TOKENS, (40, 2, "hmac:bytes period:i64", EXPIRY)),
    "DescribeDelegationToken": (3, NO_TOKENS, (41, 2, "owners:[type:str]", "error:i16 tokens:[id:str] throttle:i32")),
    "ElectLeaders": (2, UNSUPPORTED, (
        43, 2, f"type@1:i8 {PARTS} timeout:i32",
        "throttle:i32 error@1:i16 topics:[name:str parts:[index:i32 error:i16 message:str]]")),
    "AlterPartitionReassignments": (0, UNSUPPORTED, (45, 0, "timeout:i32", f"{OUTCOME} moves:[name:str]")),
    "ListPartitionReassignments": (0, 0, (46, 0, f"timeout:i32 {PARTS}", f"{OUTCOME} moves:[name:str]")),
    "DescribeClientQuotas": (1, 0, (48, 1, "filters:[type:str] strict:i8", f"{OUTCOME} quotas:[name:str]")),
    "AlterClientQuotas": (1, UNSUPPORTED, (
        49, 1, f"entries:[{ENTITY} changes:[key:str value:i64 removes:i8]] validates:i8",
        f"throttle:i32 entries:[error:i16 message:str {ENTITY}]")),
    "DescribeUserScramCredentials": (0, UNSUPPORTED, (50, 0, "users:[name:str]", f"{OUTCOME} found:[name:str]")),
    "AlterUserScramCredentials": (0, UNSUPPORTED, (
        51, 0, "deleted:[name:str mechanism:i8] stored:[name:str mechanism:i8 rounds:i32 salt:bytes password:bytes]",
        "throttle:i32 users:[name:str error:i16 message:str]")),
    "DescribeQuorum": (2, UNSUPPORTED, (
        55, 0, "topics:[name:str]", "error:i16 message@2:str found:[name:str] nodes@2:[id:i32]")),
    "UpdateFeatures": (1, UNSUPPORTED, (57, 0, "timeout:i32", f"{OUTCOME} results:[name:str]")),
    "DescribeProducers": (0, UNSUPPORTED, (
        61, 0, PARTS, "throttle:i32 topics:[name:str parts:[index:i32 error:i16 message:str producers:[id:i64]]]")),
    "UnregisterBroker": (0, UNSUPPORTED, (64, 0, "broker:i32", OUTCOME)),
    "DescribeTransactions": (0, NO_TRANSACTIONS, (
        65, 0, "ids:[_:str]",
        f"throttle:i32 states:[error:i16 name:str state:str timeout:i32 start:i64 {PRODUCER} topics:[name:str]]")),
    "ListTransactions": (1, 0, (
        66, 0, "states:[_:str] producers:[_:i64] age@1:i64", "throttle:i32 error:i16 unknown:[_:str] found:[id:str]")),
}
SCHEMAS.update({name: row[2] for name, row in CALLS.items()})


def sample(kind):
    """Each array has two elements, each text is "name", and each number is 7."""
    if not isinstance(kind, list):
        return "name" if kind in ("str", "bytes") else 7
    fields = {name: sample(inner) for name, inner in kind}
    return [fields.get("_", fields)] * 2


def values_of(reply, name):
    for key, value in reply.items():
        if key == name:
            yield value
        for inner in value if isinstance(value, list) else ():
            yield from values_of(inner, name)


class Unoffered(Case):
    def test_each_version_of_each_call(self):
        server = self.broker().start()
        kafka = self.connect(server)
        listed = {row.key for row in kafka.call("ApiVersions", 0).apis}
        for name, (last, error, (key, _, asked, _)) in CALLS.items():
            self.assertNotIn(key, listed)
            for version in range(last + 1):
                with self.subTest(name, version=version):
                    reply = kafka.call(name, version, **sample(parse(asked, version))[0])
                    self.assertEqual(set(values_of(reply, "error")), {error})
                    self.assertLessEqual({*values_of(reply, "name"), *values_of(reply, "index")}, {"name", 7})
        users = kafka.call("AlterUserScramCredentials", 0, deleted=[{"name": "a"}], stored=[{"name": "b"}]).users
        self.assertEqual([(user.name, "walrus credential" in user.message) for user in users],
                         [("a", True), ("b", True)])
        self.assertIn("walrus has no leader epochs", server.messages())
        for body in request("ElectLeaders", 3), request("ElectLeaders", 1, topics=[{"name": "t", "parts": [0]}])[:-6]:
            other = self.connect(server)
            other.socket.sendall(framed(body))
            self.assertTrue(other.has_ended())


if __name__ == "__main__":
    run_tests(needs_fuse=False)
