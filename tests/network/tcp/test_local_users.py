"""A loopback port without credentials admits the users that the mount admits."""
import contextlib
import os
import pathlib
import pwd
import signal
import socket
import struct
import subprocess
import sys
import unittest

from support.checks import PATIENCE_SECONDS, wait_until
from support.nodes import Cluster
from support.programs import WALRUS, run_tests

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "kafka"))
from kafka_wire import Connection  # noqa: E402

OTHER = pwd.getpwnam("nobody")
HAS_CLUSTER = os.environ.get("WALRUS_HAS_CLUSTER") == "1"
TOPIC_AUTHORIZATION_FAILED = 29


@contextlib.contextmanager
def acting_as(uid):
    """A socket belongs to the user who has created it."""
    os.seteuid(uid)
    try:
        yield
    finally:
        os.seteuid(0)


def connect(uid, port, host="127.0.0.1"):
    with acting_as(uid):
        return socket.create_connection((host, port), timeout=PATIENCE_SECONDS)


def ask(uid, server, request, host="127.0.0.1"):
    with connect(uid, server.port, host) as link, link.makefile("rb") as replies:
        link.sendall(struct.pack("<I", len(request)) + request.encode())
        return replies.read(struct.unpack("<I", replies.read(4))[0]).decode()


def http_status(uid, server, path):
    with connect(uid, server.http_port) as link, link.makefile("rb") as reply:
        link.sendall(f"GET {path} HTTP/1.0\r\n\r\n".encode())
        return int(reply.readline().split()[1])


def has_ipv6():
    with contextlib.suppress(OSError), socket.socket(socket.AF_INET6) as probe:
        probe.bind(("::1", 0))
        return True
    return False


def kafka_end(uid, server, topic):
    """The error code and the end offset of partition 0."""
    with acting_as(uid):
        link = Connection(server.kafka_port)
    with contextlib.closing(link):
        end = link.offset(topic, -1)
    return end.error, end.offset


@unittest.skipUnless(os.geteuid() == 0, "needs root, to act as other users")
class LocalUsers(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())

    def serve(self, *flags):
        """A server with the private topic `cards`."""
        server = self.cluster.prepare_single(*flags)
        server.serve_metrics()
        if HAS_CLUSTER:
            server.serve_kafka()
        server.start()
        self.create(server, "cards", 0o600)
        return server

    @staticmethod
    def create(server, topic, mode, gid=0):
        (server.mount / topic).write_text(f"one of {topic}\n")
        os.chown(server.mount / topic, 0, gid)
        os.chmod(server.mount / topic, mode)

    def test_another_user_is_refused_and_told_why(self):
        server = self.serve()
        hosts = ["127.0.0.1", *(["::1", "::ffff:127.0.0.1"] if has_ipv6() else [])]
        for host in hosts:
            self.assertRegex(ask(OTHER.pw_uid, server, "GET cards", host),
                             f"^ERR permission denied for the user {OTHER.pw_uid}; .*allow_other or --insecure")
            self.assertEqual(ask(0, server, "PUT cards more", host), "OK")
        if HAS_CLUSTER:
            self.assertRaises(ConnectionError, kafka_end, OTHER.pw_uid, server, "cards")
            self.assertRegex(server.messages(), "ListOffsets.*permission denied for the user")
            self.assertEqual(kafka_end(0, server, "cards"), (0, 1 + len(hosts)))
        self.assertEqual(ask(0, server, "GET cards"), "OK one of cards")

    def test_a_client_that_has_closed_does_not_pass_for_root(self):
        server = self.serve()
        server.freeze()
        with connect(OTHER.pw_uid, server.port) as link:
            link.sendall(struct.pack("<I", 11) + b"PUT cards x")
            closed = f":{link.getsockname()[1]:04X} 0100007F:{server.port:04X} 05 "  # FIN_WAIT2, which has no user
        wait_until(lambda: closed in pathlib.Path("/proc/net/tcp").read_text(), "the kernel has let go of the socket")
        server.process.send_signal(signal.SIGCONT)
        wait_until(lambda: "refused the client" in server.messages(), "the server refuses it")
        self.assertEqual((server.mount / "cards").read_text(), "one of cards\n")

    def test_monitoring_answers_everybody_but_the_page_does_not(self):
        server = self.serve()
        paths = "/metrics", "/healthz", "/", "/status.json"
        self.assertEqual([http_status(OTHER.pw_uid, server, path) for path in paths], [200, 200, 403, 403])
        self.assertEqual([http_status(0, server, path) for path in paths], [200] * 4)

    def test_allow_other_gives_the_permissions_of_the_files(self):
        server = self.serve("-o", "allow_other")
        self.create(server, "shared", 0o660, OTHER.pw_gid)
        self.assertRegex(ask(OTHER.pw_uid, server, "GET cards"), "(?i)^ERR .*permission denied")
        self.assertRegex(ask(OTHER.pw_uid, server, "PUT cards x"), "(?i)^ERR .*permission denied")
        self.assertEqual(ask(OTHER.pw_uid, server, "GET shared"), "OK one of shared")
        self.assertEqual(http_status(OTHER.pw_uid, server, "/"), 200)
        if HAS_CLUSTER:
            self.assertEqual(kafka_end(OTHER.pw_uid, server, "cards")[0], TOPIC_AUTHORIZATION_FAILED)
            self.assertEqual(kafka_end(OTHER.pw_uid, server, "shared"), (0, 1))

    def test_insecure_admits_everybody(self):
        server = self.serve("--insecure")
        self.assertEqual(ask(OTHER.pw_uid, server, "GET cards"), "OK one of cards")
        self.assertEqual(http_status(OTHER.pw_uid, server, "/"), 200)

    def run_as_other(self, node):
        """With the capability, the user can run the programs wherever they were built. The bit shows access(2) that."""
        node.enter = ["setpriv", f"--reuid={OTHER.pw_uid}", f"--regid={OTHER.pw_gid}", "--clear-groups",
                      "--inh-caps=+dac_override", "--ambient-caps=+dac_override", "--securebits=+no_setuid_fixup"]
        node.mount = None
        return node

    def test_a_server_that_is_not_root_admits_its_user(self):
        server = self.run_as_other(self.cluster.prepare_single()).start()
        self.assertEqual(ask(OTHER.pw_uid, server, "REGISTER t"), "OK")
        self.assertEqual(ask(0, server, "PUT t x"), "OK")
        self.assertRegex(ask(OTHER.pw_uid - 1, server, "GET t"), "^ERR permission denied")

    def test_users_outside_the_namespace_are_strangers(self):
        server = self.cluster.prepare_single("-o", "allow_other")
        server.enter, server.mount = ["unshare", "--map-root-user"], None
        server.start()
        self.assertEqual(ask(0, server, "REGISTER t"), "OK")
        self.assertRegex(ask(1501, server, "GET t"), "^ERR permission denied .* user namespace")

    def test_a_server_with_the_uid_of_unmapped_users_does_not_start(self):
        for mapping in "--user", "--map-user=65534":
            done = subprocess.run(["unshare", mapping, WALRUS, "serve", "-D", self.cluster.root / "data", "--port=0"],
                                  capture_output=True, text=True, timeout=PATIENCE_SECONDS)
            self.assertEqual(done.returncode, 69, done.stderr)
            self.assertRegex(done.stderr, "user namespace.*--require-credential")

    @unittest.skipUnless(HAS_CLUSTER, "needs clusters")
    def test_a_node_of_another_user_cannot_join(self):
        self.cluster.flags += ["-o", "allow_other"]
        first, = self.cluster.add(1)
        self.run_as_other(self.cluster.prepare(2)).launch()
        wait_until(lambda: "admits only peers of its own user" in first.messages(), "the first node refuses")
        self.assertEqual([node["id"] for node in first.status()["nodes"]], [1])


run_tests()
