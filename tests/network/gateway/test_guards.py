"""Every operation refuses a caller who lacks just one thing that it needs, and admits one who has nothing more.

guard_table.py says what each operation needs. A refused request must change nothing.
"""
import contextlib
import functools
import os
import unittest

from guard_rig import OPERATIONS, USER, MountCaller, RemoteCaller, Scene, SocketCaller
from guard_table import (ANY_RIGHT, EVERY_USER, GUARDED, INVISIBLE_CHANGES, ONE_ENTRY, UNGUARDED, WHAT_IT_CHANGES,
                         Changes, Need)
from remote_rig import CHANGES, Case, numbers, result_list, row, text
from support.nodes import Cluster
from support.programs import run_tests

GUARDS = GUARDED + UNGUARDED
RIGHTS = ANY_RIGHT.split(",")
ALL_BUT_ROOT = ~Need.ROOT

# The gateway checks these like any request, and then refuses them, because its protocol has other calls for them.
NOT_FOR_GATEWAY = {"TOPIC_CLOSE", "TOPIC_WAIT", "TOPIC_WATCH"}
# A file in .requests cannot wait or close its topic, and it changes no cursor but its own.
NOT_FOR_MOUNT = NOT_FOR_GATEWAY | {"OFFSETS_COMMIT"}
# For these a mount looks at the sender, and not at the file. test_own_groups.py sends them as an ordinary user.
GO_BY_USER = ("DIRECTORY_", "GROUP_CREATE", "GROUP_DELETE", "GROUP_CONFIGURE", "GROUP_SET_", "EXCERPTS")


class Table(unittest.TestCase):
    def test_every_operation_has_a_line(self):
        self.assertEqual({guard.kind for guard in GUARDS}, set(OPERATIONS), "add it to guard_table.py")

    def test_a_line_that_refuses_nobody_is_listed_as_unguarded(self):
        refuse_nobody = [str(guard) for guard in GUARDS if guard.rights == RIGHTS and guard.needs == EVERY_USER]
        self.assertEqual(refuse_nobody, [str(guard) for guard in UNGUARDED])


class Requests(Case):
    def start(self, *flags):
        self.servers.environment["WALRUS_FSYNC"] = "none"
        self.server = self.single("--claim-timeout=1h", *flags)

    def check_each_guard(self, check):
        for guard in GUARDS:
            with self.subTest(str(guard)):
                scene = Scene(self.server)
                with contextlib.closing(scene.owner):
                    check(scene, guard)

    def request(self, scene, guard, caller, needs):
        """Returns the reply, and the parts of the state that have changed. `needs`: None leaves the modes alone."""
        fields = scene.arguments(guard, caller)
        if needs is not None:
            scene.grant(needs)
        before = scene.state()
        reply = caller.call(guard.kind, **fields)
        after = scene.state()
        if guard.kind == "CURSOR_OPEN" and reply.code == "OK":
            scene.open_cursor = reply.number()
        scene.end_request()
        return reply, [part for part in before if before[part] != after[part]]

    def expect_refused(self, scene, guard, caller, who, needs=None, code="PERMISSION"):
        reply, changed = self.request(scene, guard, caller, needs)
        self.assertEqual(reply.code, code, f"not refused: {who}")
        self.assertEqual(changed, [], f"the refused request has had an effect: {who}")

    def expect_admitted(self, scene, guard, caller, who, needs=None, code="OK"):
        reply, changed = self.request(scene, guard, caller, needs)
        if scene.lacks_job:
            code = "RANGE"  # the request has reached the cursor, which does not hold that entry
        self.assertEqual(reply.code, code, f"not admitted: {who}: {reply}")
        if guard.kind not in CHANGES:
            self.assertEqual(changed, [], "a read has had an effect")
        elif guard in GUARDED and guard.kind not in INVISIBLE_CHANGES:
            self.assertTrue(changed, "Scene.state() does not show this change")


class Credentials(Requests):
    def setUp(self):
        super().setUp()
        self.start()
        self.caller = functools.cache(self.connect)

    def connect(self, rights, uid):
        name = f"{rights.replace(',', '-')}-{uid}"
        return RemoteCaller(self.client(self.server, name, rights, f"--uid={uid}"))

    def check(self, scene, guard):
        other_rights = ",".join(right for right in RIGHTS if right not in guard.rights)
        if other_rights:
            self.expect_refused(scene, guard, self.caller(other_rights, 0), f"root with the rights {other_rights}")
        if guard.needs_read_too:
            self.expect_refused(scene, guard, self.caller("write,admin", 0), "root without the right read")
        for need in guard.needs & ~Need.CREDENTIAL:
            rest = ALL_BUT_ROOT & ~need
            if need == Need.NOT_STICKY:
                rest &= ~Need.OWNER  # the sticky bit does not stop an owner
            self.expect_refused(scene, guard, self.caller(ANY_RIGHT, USER), f"a user who lacks only {need.name}", rest)
        uid = 0 if Need.ROOT in guard.needs else USER
        needs = guard.needs | (Need.OWNER if guard.kind == "GROUP_CREATE" else EVERY_USER)
        code = "INVALID" if guard.kind in NOT_FOR_GATEWAY else guard.answer
        for right in guard.rights:
            if right != guard.rights[0] and guard.kind in CHANGES and guard.kind.startswith("GROUP_"):
                scene = Scene(self.server)  # the same change would have no effect again
                self.addCleanup(scene.owner.close)
            # The scene's group is not the credential's own. test_confinement.py has what `write` alone may do.
            uses_group = "cursor" in guard.fields or WHAT_IT_CHANGES.get(guard.kind) == Changes.CURSOR
            rights = f"read,{right}" if (uses_group and right == "write") or guard.takes_a_job_first else right
            self.expect_admitted(scene, guard, self.caller(rights, uid), f"uid {uid} with {rights}", needs, code)

    def test_rights_and_modes(self):
        self.check_each_guard(self.check)

    def test_results_need_a_topic_that_exists(self):
        """On a shard they would wait in transit, and reach the topic that anybody creates under that name."""
        scene, caller = Scene(self.server), self.caller(ANY_RIGHT, USER)
        with contextlib.closing(scene.owner):
            scene.caller = caller
            for name, code in (scene.new_name, "NOT_FOUND"), (scene.namespace, "NOT_TOPIC"):
                reply = caller.call("FINISH", cursor=scene.cursor, entries=[result_list(scene.job, name, b"x")])
                self.assertEqual(reply.code, code)
            self.assertIn(b"cannot store results in", reply.body)  # a shard's engine would accept the name


class ControlSocket(Requests):
    def check(self, scene, guard):
        with contextlib.closing(SocketCaller(self.server)) as caller:
            if guard.rights:
                self.expect_admitted(scene, guard, caller, "the log's owner", EVERY_USER, guard.answer)
            else:
                self.expect_refused(scene, guard, caller, "the log's owner")

    def test_the_owner_has_all_rights_whatever_the_modes(self):
        self.start()
        self.check_each_guard(self.check)

    def test_a_read_only_server_grants_only_the_right_to_read(self):
        self.start()
        scene = Scene(self.server)
        for guard in GUARDS:  # makes all parts of the scene while that is possible
            scene.arguments(guard, scene.owner)
            scene.end_request()
        scene.owner.close()
        self.server.stop()
        self.server.start("-o", "ro")
        scene.owner = self.enterContext(contextlib.closing(SocketCaller(self.server)))
        for guard in GUARDS:
            with self.subTest(str(guard)), contextlib.closing(SocketCaller(self.server)) as caller:
                if "read" in guard.rights:
                    self.expect_admitted(scene, guard, caller, "a reader", code=guard.answer)
                else:
                    code = "READ_ONLY" if guard.rights else "PERMISSION"
                    self.expect_refused(scene, guard, caller, "a reader", code=code)


def is_offered_by_mount(guard):
    """The kernel has checked only the file's own topic. For a name, a command uses a system call such as unlink()."""
    if guard.kind in NOT_FOR_MOUNT or guard.needs & (Need.OWNER | Need.CREDENTIAL | Need.ROOT):
        return False
    if guard.kind == "NAME_HOLDERS":  # the daemon checks the way to the name
        return True
    return guard.needs == EVERY_USER or bool(guard.fields.keys() & {"topic", "cursor", "batch"})


@unittest.skipUnless(os.access("/dev/fuse", os.W_OK), "cannot mount here")
class Mount(Requests):
    ACCESS = {Need.READ: os.O_RDONLY, Need.WRITE: os.O_WRONLY, Need.READ | Need.WRITE: os.O_RDWR}

    def setUp(self):
        self.servers = self.enterContext(Cluster())
        self.work, self.key = str(self.servers.root), str(self.servers.key())
        self.start()

    def check(self, scene, guard):
        if guard.kind.startswith(GO_BY_USER):
            return
        needed = guard.needs & (Need.READ | Need.WRITE)
        for granted, access in self.ACCESS.items():
            if "cursor" in guard.fields and Need.READ not in granted:
                continue  # this file cannot have a cursor, as the line of CURSOR_OPEN shows
            with contextlib.closing(MountCaller(self.server, scene.topic_name, access)) as caller:
                who = f"a user with {granted.name}"
                if not is_offered_by_mount(guard) or needed not in granted:
                    self.expect_refused(scene, guard, caller, who)
                elif granted == needed or (not needed and granted != Need.READ | Need.WRITE):
                    self.expect_admitted(scene, guard, caller, who, code=guard.answer)

    def test_the_access_mode_of_the_file(self):
        self.check_each_guard(self.check)


@unittest.skipUnless(os.access("/dev/fuse", os.W_OK) and os.geteuid() == 0, "needs a mount and root")
class RenamedOnMount(unittest.TestCase):
    def test_the_former_name_of_the_topic_is_guarded_as_a_dead_letter_topic(self):
        server = self.enterContext(Cluster()).prepare_single("-o", "allow_other").start()
        server.walrus("produce", "old", input="job\n")
        server.walrus("group", "create", "g")
        with contextlib.closing(MountCaller(server, "old", os.O_RDWR)) as caller:
            cursor = caller.succeed("CURSOR_OPEN", topic=(1, "old"), name="g").number()
            caller.succeed("TAKE_JOBS", cursor=cursor, flags=0, limits=ONE_ENTRY)
            server.walrus("topic", "rename", "old", "new")
            server.walrus("produce", "old", input="of root\n")
            os.seteuid(USER)
            try:
                caller.succeed("REJECT", cursor=cursor, start=0, count=1, queue=numbers(0, 1) + text("old"))
            finally:
                os.seteuid(0)
        self.assertEqual(server.walrus("cat", "old"), "of root\n")


@unittest.skipUnless(os.access("/dev/fuse", os.W_OK) and os.geteuid() == 0, "needs a mount and root")
class Excerpts(Case):
    """The request is open to every user, and leaves out what that user may not read."""

    NAMES = "open", "closed", "d/open", "d/closed", "locked/open", "locked/d/open", "d/own", "e/open"

    def setUp(self):
        self.servers = self.enterContext(Cluster())
        self.work, self.key = str(self.servers.root), str(self.servers.key())

    def check(self, caller):
        reply = caller.call("EXCERPTS", flags=0, start=0, limits=row(100, 0),
                            names=b"".join(map(text, self.NAMES)))
        self.assertEqual(reply.code, "OK")
        self.assertEqual([name for name in self.NAMES if f"<{name}>".encode() in reply.body],
                         ["open", "d/open", "d/own"])

    def test_by_credential_and_through_the_mount(self):
        server = self.single("-o", "allow_other")
        for name in self.NAMES:
            server.walrus("produce", name, input=f"<{name}>\n")
            (server.mount / name).chmod(0o644 if name.endswith("open") else 0o600)
        os.chown(server.mount / "d/own", USER, USER)
        for name, mode in ("", 0o755), ("d", 0o711), ("e", 0o700), ("locked", 0o744), ("locked/d", 0o755):
            (server.mount / name).chmod(mode)
        remote = RemoteCaller(self.client(server, "user", "read", f"--uid={USER}"))
        self.check(remote)
        # A command that goes through many topics shows only this message for each one that is refused.
        self.assertIn(b"('e/open'): permission denied", remote.call("TOPIC_OPEN", name="e/open", flags=0).body)
        with contextlib.closing(MountCaller(server, "open", os.O_RDONLY)) as caller:
            os.seteuid(USER)
            try:
                self.check(caller)
            finally:
                os.seteuid(0)


@unittest.skipUnless(os.access("/dev/fuse", os.W_OK) and os.geteuid() == 0, "needs a mount and root")
class ResultsOnMount(unittest.TestCase):
    def test_results_go_only_where_the_user_may_append(self):
        server = self.enterContext(Cluster()).prepare_single("-o", "allow_other").start()
        for name, mode in ("jobs", 0o666), ("closed", 0o644), ("open", 0o622):
            server.walrus("produce", name, input="first\n")
            (server.mount / name).chmod(mode)
        server.mount.chmod(0o755)
        with contextlib.closing(MountCaller(server, "jobs", os.O_RDWR)) as caller:
            cursor = caller.succeed("CURSOR_OPEN", topic=(1, "jobs"), name="default").number()
            caller.succeed("TAKE_JOBS", cursor=cursor, flags=0, limits=ONE_ENTRY)
            os.seteuid(USER)
            try:
                codes = [caller.call("FINISH", cursor=cursor, entries=[result_list(0, name, b"result")]).code
                         for name in ("closed", "missing", "open")]
            finally:
                os.seteuid(0)
        self.assertEqual(codes, ["PERMISSION", "PERMISSION", "OK"])
        self.assertEqual([server.walrus("cat", name) for name in ("closed", "open")], ["first\n", "first\nresult\n"])


if __name__ == "__main__":
    run_tests(needs_fuse=False)
