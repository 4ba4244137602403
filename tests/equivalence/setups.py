"""The reference and the set-ups that must behave like it. Each is one side of a comparison."""
import os
import subprocess

import sharded
from support.nodes import Cluster
from support.programs import WALRUS, run
from support.remote_mount import RemoteMount, credential, url_of
from users import USERS, User

# name: nodes (0: a single server), shards, and whether the users have a remote mount
SETUPS = {"server": (0, 0, True), "cluster": (3, 0, False), "shards": (4, 3, False), "remote-shards": (4, 3, True)}
REFERENCE = (0, 0, False)
SERVER_DISK = "96m"


class Side(Cluster):
    """The users work on the last node, the front. With shards it is drained, so it has none of them."""

    def __init__(self, node_count, shards, is_remote):
        super().__init__(WALRUS_MONITOR_CHECK_MS="200")
        self.node_count, self.shards, self.is_remote = node_count, shards, is_remote
        self.is_reference = (node_count, shards, is_remote) == REFERENCE
        self.users, self.remotes = {}, {}
        self.revocations = self.revocations_in_backup = 0
        self.is_spent = False  # an event has made it another set-up

    def start(self):
        self.root.chmod(0o711)
        self.configuration = self.root / "options"
        self.configuration.touch()
        self.flags += ["--cluster-key", self.key(), "--claim-timeout", "1h", "-o",
                       f"allow_other,no_busy_poll,config={self.configuration}"]
        if self.node_count:
            self.flags += sharded.FLAGS
            self.nodes = [self.prepare(number) for number in range(1, self.node_count + 1)]
            for node in self.nodes:
                node.join = None
                node.flags += [word for peer in self.nodes for word in ("--initial-peer", peer.address)]
            self.found()
        else:
            self.nodes = [self.prepare(None)]
            self.front.start()
        if self.shards:
            sharded.insist(self.front, "cluster", "shards", self.shards, done="has begun")
            self.drain(self.front)
        self.mount_remotes()
        self.revoke()

    def __exit__(self, kind, error, trace):
        for node in self.nodes:
            node.kill()
        for remote in self.remotes.values():
            remote.kill()
        for user in self.users.values():
            user.kill()
        for user in self.users.values():
            user.reap()
        return super().__exit__(kind, error, trace)

    def prepare(self, number):
        node = super().prepare(number)
        node.serve_kafka()
        if not self.is_reference and os.environ.get("WALRUS_TEST_PACKS") == "1":
            node.environment["WALRUS_COMPRESS_DELAY"] = "0"
        if not self.is_reference and os.environ.get("WALRUS_TEST_CONTROL") == "1":
            node.environment["LOSE_TRIMS"] = "1"  # for note_operations.c
        if number is None:
            run("mount", "-t", "tmpfs", "-o", f"size={SERVER_DISK},mode=755", "tmpfs", node.disk)
            self.callback(subprocess.run, ["umount", "-l", node.disk])
        return node

    @property
    def front(self):
        return self.nodes[-1]

    @property
    def url(self):
        return url_of(*(node.port for node in self.nodes))

    @property
    def mount(self):
        return self.mount_of("root")

    def mount_of(self, name):
        return self.remotes.get(name, self.remotes.get("root", self.front)).mount

    def mount_remotes(self):
        """On the reference, the guest uses the local mount."""
        for name in ["root"] * self.is_remote + ["guest"] * (not self.is_reference):
            self.names += 1
            self.remotes[name] = RemoteMount(self, self.url, "allow_other", "transport=plain", "no_busy_poll",
                                             name=f"{name}-{self.names}",
                                             credential_file=self.credential_of(name))

    def drain(self, node):
        sharded.insist(node, "cluster", "drain", node.id)
        sharded.await_balanced(self)

    def credential_of(self, name):
        uid, rights = USERS[name]
        if name in ("app", "former"):
            return credential(self, f"app-{self.revocations - (name == 'former')}", USERS["app"].rights)
        if not uid:
            return credential(self, name, rights or "read,write,admin")
        if not (path := self.root / f"{name}.credential").exists():
            path.touch(0o600)
            path.write_text(run(WALRUS, "credential", "create", name, "--cluster-key", self.key(), "--rights", rights,
                                "--uid", uid, "--gid", uid))
            os.chown(path, uid, uid)
        return path

    def revoke(self):
        self.front.walrus("credential", "revoke", f"app-{self.revocations}")
        self.revocations += 1
        self.inform_users()

    def inform(self, user):
        if USERS[user.name].rights is not None or (user.name == "root" and self.is_remote):
            log, credential_words = self.url, ["--credential", str(self.credential_of(user.name))]
        else:
            log, credential_words = self.front.data if user.name == "root" else self.mount, []
        user.call("use", str(self.mount_of(user.name)), ["-D", str(log)], credential_words,
                  [node.port for node in self.nodes], [node.kafka_port for node in self.nodes])

    def inform_users(self):
        for user in self.users.values():
            self.inform(user)

    def user(self, name):
        if name not in self.users:
            self.users[name] = User(name)
            self.inform(self.users[name])
        return self.users[name]
