#!/usr/bin/env python3
"""What a new user meets: a server that says when it is ready, mistaken addresses, and files as editors save them."""
import os
import pathlib
import re
import resource
import shlex
import shutil
import signal
import socket
import subprocess
import unittest

from support.checks import wait_until
from support.plain_mount import MountTest, run_mount_tests
from support.programs import WALRUS, is_running, reserve_port

SERVE = ("serve", "--background", "-o", "config=none", "--port=0")
EVENT = r"\d{4}-\d\d-\d\dT[\d:.]+Z (ERROR|WARN|INFO) "
BOM = b"\xef\xbb\xbf"


def port_of(done, what="clients"):
    return int(re.findall(rf"listening for {what}.* on 127\.0\.0\.1:(\d+)", done.stderr.decode())[0])


class Tool(MountTest):
    def tool(self, *arguments, given=b"", code=0, **variables):
        done = subprocess.run([WALRUS, "-D", "data", *arguments], cwd=self.work, input=given, capture_output=True,
                              check=False, env=os.environ | variables)
        self.assertEqual(done.returncode, code, (arguments, done.stderr))
        return done

    def credential(self):
        self.tool("cluster", "key", "key")
        text = self.tool("credential", "create", "app", "--cluster-key=key", "--rights=read, write").stdout.decode()
        (self.work / "app").touch(0o600)
        (self.work / "app").write_text(text)
        return text


class Server(Tool):
    def test_it_is_ready_and_names_a_taken_port(self):
        done = self.tool(*SERVE, "--kafka-port=0", "--mount=mnt", "--claim-timeout=5s")
        self.assertEqual(int(done.stdout), self.daemon())
        self.assertNotIn(b"ignoring", done.stderr)
        self.assertTrue(self.mnt.is_mount())
        taken = port_of(done)
        for flag, more in ("client", ()), ("kafka", ()), ("raft", ("--node-id=1",)):
            said = self.tool(*SERVE, "-D", "other", f"--{flag}-port={taken}", *more, code=69).stderr.decode()
            self.assertRegex(said, f"(?m)^walrus serve: cannot listen .*--{flag}-port")

    def test_localhost_is_both_loopback_addresses(self):
        try:
            socket.create_server(("::1", 0), family=socket.AF_INET6).close()
        except OSError:
            self.skipTest("no IPv6")
        done = self.tool(*SERVE, "--kafka-port=0")
        requests = {"clients": b"\7\0\0\0METRICS", "Kafka": bytes.fromhex("0000000a0012000000000001ffff")}
        for host in "127.0.0.1", "::1", "127.0.0.1":
            for what, request in requests.items():
                with socket.create_connection((host, port_of(done, what)), 90) as connection:
                    connection.sendall(request)
                    self.assertTrue(connection.recv(4))

    def test_a_numeric_host_is_only_that_address(self):
        done = self.tool(*SERVE, "--client-host=127.0.0.1")
        # The kernel's row for a socket that listens on ::1.
        self.assertNotIn(f"{'0' * 24}01000000:{port_of(done):04X} {'0' * 32}:0000 0A",
                         "".join(table.read_text() for table in pathlib.Path("/proc/net").glob("tcp6")))

    def test_its_log_has_one_format(self):
        log = self.work / "messages"
        done = self.tool(*SERVE, "--log-file=messages")
        os.kill(int(done.stdout), signal.SIGTERM)
        wait_until(lambda: not is_running(int(done.stdout)), "the server exits")
        for line in (done.stderr.decode() + log.read_text()).splitlines():
            self.assertRegex(line, "^" + EVENT)

    def test_a_node_asks_every_listed_peer_and_stops_with_an_interrupted_start(self):
        node = (*SERVE, "--node-id=2", f"--raft-port={reserve_port()}")
        for wrong in "", " # none", "127.0.0.1", "walrus://127.0.0.1:1":
            self.assertIn(b"HOST:PORT", self.tool(*node, f"--join={wrong}", code=64).stderr)
        with socket.create_server(("127.0.0.1", 0)) as first, socket.create_server(("127.0.0.1", 0)) as second:
            peers = ", ".join(f'"127.0.0.1:{peer.getsockname()[1]}"' for peer in (first, second))
            start = self.spawn(WALRUS, "-D", "data", *node, f"--join={peers}\r", stdout=subprocess.PIPE)
            for peer in first, second:
                peer.settimeout(90)
                peer.accept()[0].close()
            start.terminate()
        # The output ends only when the node has exited too.
        self.assertEqual((start.communicate(timeout=90)[0], start.returncode), (b"", -signal.SIGTERM))

    @unittest.skipUnless(shutil.which("openssl"), "needs openssl")
    def test_an_expired_certificate_gets_a_warning(self):
        for command in ("req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=a -keyout key -out asked",
                        "x509 -req -in asked -signkey key -days 0 -out chain"):
            subprocess.run(["openssl", *command.split()], cwd=self.work, check=True, capture_output=True)
        valid = ["openssl", "x509", "-in", self.work / "chain", "-checkend", "0"]
        wait_until(lambda: b"not" not in subprocess.run(valid, check=False, capture_output=True).stdout,
                   "the certificate expires")
        done = self.tool(*SERVE, "--kafka-port=0", "--kafka-cert=chain", "--kafka-key=key")
        self.assertIn(b"has expired", done.stderr)


class Addresses(Tool):
    def test_an_address_is_no_new_directory(self):
        before = set(self.work.iterdir())
        for typed in ("127.0.0.1:23981", "localhost:23981,localhost:2", "walrus:/[::1]:8080", "tcp://localhost:8080",
                      "node1:8080", "logs.example.com:7000", "a:7000, b:7000", "127.0.0.1", "localhost", "[::1]"):
            self.assertIn(b"walrus://", self.tool("-D", typed, "produce", "t", code=64).stderr)
        for command in ("mount", "mnt"), SERVE:
            self.assertIn(b"walrus://localhost:PORT", self.tool("-D", "localhost", *command, code=64).stderr)
        self.assertIn(b"address", self.tool("cluster", "up", "127.0.0.1:8080", code=64).stderr)
        self.assertIn(b"address", self.tool("backup", "127.0.0.1:8080", code=64).stderr)
        self.assertEqual(set(self.work.iterdir()), before)

    def test_the_refusal_shows_a_form_that_works(self):
        before = set(self.work.iterdir())
        for typed, form in ((":8080", "localhost:8080"), ("app@localhost:7000", "localhost:7000"),
                            ("app@node1:8080", "node1:8080"), ("<walrus://node1:7000>", "node1:7000"),
                            ("localhost: 8080", "localhost:PORT"), ("::1", "[::1]:PORT"), ("[::1]", "[::1]:PORT")):
            said = self.tool("-D", typed, "produce", "t", code=64).stderr.decode()
            self.assertIn(f"write walrus://{form} for a server", said)
        self.assertEqual(set(self.work.iterdir()), before)

    def test_a_typed_credential_is_refused_for_a_local_log(self):
        self.assertNotIn(b"credential", self.tool("produce", "t", WALRUS_CREDENTIAL="app").stderr)
        for command in ("produce", "t"), ("cat", "t"), ("mount", "-o", "config=none", "mnt"):
            self.assertIn(b"leave out the credential", self.tool("--credential=app", *command, code=64).stderr)
        mount = ["./walrusfs", "-o", "config=none,credential=app", "data", "mnt"]
        done = subprocess.run(mount, cwd=self.work, check=False, capture_output=True)
        self.assertEqual(done.returncode, 64)
        self.assertIn(b"leave out the credential", done.stderr)

    def test_a_credential_is_for_a_server(self):
        self.tool("-D", "node1", "--credential=app", "produce", "t", code=64)
        self.tool("-D", "node1:7000", "produce", "t", code=64, WALRUS_CREDENTIAL="app")
        mount = ["./walrusfs", "-o", "config=conf", "node1", "mnt"]
        done = subprocess.run([*mount, "-o", "credential=app"], cwd=self.work, check=False, capture_output=True)
        self.assertEqual((done.returncode, list(self.work.glob("node1*"))), (64, []))
        self.tool("-D", "local", "produce", "t", WALRUS_CREDENTIAL="app")
        self.tool("-D", "./localhost:8080", "produce", "t", WALRUS_CREDENTIAL="app")
        self.tool("-D", "localhost:8080", "produce", "t", code=64, WALRUS_CREDENTIAL="app")
        (self.work / "conf").write_text("credential = app\n")
        self.mount()

    def test_a_mounted_log_is_named_in_the_advice(self):
        self.mount()
        for command in "cat", "produce":
            self.assertIn(b"write ./mnt/t", self.tool("-D", "other", command, "mnt/t", code=64).stderr)
        self.assertNotIn(b"wal_files", self.tool("tail", "mnt/t", code=64).stderr)
        self.assertIn(b"--mount", self.tool(*SERVE, code=75).stderr)

    def test_each_path_of_a_glob_is_looked_at(self):
        self.mount()
        (self.mnt / "d").mkdir()
        for name in "abc":
            (self.mnt / "d" / name).write_text(name + "\n")
            self.tool("produce", f"links/{name}", given=b"named\n")
        self.assertEqual(self.tool("cat", *(f"./mnt/d/{name}" for name in "abc")).stdout, b"a\nb\nc\n")
        (self.work / "links").mkdir()
        self.assertEqual(self.tool("cat", "links/a", "links/b", "links/c").stdout, b"named\n" * 3)
        (self.work / "links/c").symlink_to("../mnt/d/c")
        self.assertIn(b"write ./links/c", self.tool("cat", "links/a", "links/b", "links/c", code=64).stderr)
        self.assertIn(b"write ./links/../mnt",
                      self.tool("cat", "links/../a", "links/../b", "links/../mnt", code=64).stderr)

    def test_a_local_command_does_not_load_openssl(self):
        self.assertNotIn(b"libcrypto", self.tool("version", LD_DEBUG="files").stderr)

    def test_a_local_path_keeps_working(self):
        for path in "./localhost:8080", "localhost:8080", "localhost:8080/inner", "log-12:30", "run:12345", "data":
            self.tool("-D", path, "produce", "t", given=b"a\n")
        for path in "orders@2", "orders@12:30", ":a", "run: 12345":
            self.tool("-D", path, "produce", "t", given=b"a\n")
        for path in "backup-2026-01-31:1200", "orders.bak:2026", "127.0.0.1":
            self.tool("backup", path)

    def test_a_list_as_an_editor_saves_it(self):
        self.credential()
        address = f"127.0.0.1:{port_of(self.tool(*SERVE, '--cluster-key=key'))}"
        with socket.socket() as closed:
            closed.bind(("127.0.0.1", 0))
            down = f"127.0.0.1:{closed.getsockname()[1]}"
            for typed in (f"{down}, {address}\r", f'\ufeff# nodes\r\n"{down}" # old\r\n"{address}"\r\n',
                          f"{down}/;walrus://{address}/,"):
                self.tool("-D", "walrus://" + typed, "--credential=app", "produce", "t", given=b"a\n")
        self.assertEqual(self.tool("cat", "t").stdout, b"a\n" * 3)
        lines = f"walrus://# nodes\r\n{address}\n{down}\n"
        self.tool("-D", lines, "--credential=app", "mount", "-o", "config=none", "mnt")
        self.assertIn(f"data_dir=walrus://{address},{down}\n", (self.mnt / ".walrus/options").read_text())
        self.tool("umount", "mnt")
        for wrong in "", "# none", "127.0.0.1", f"{address}/t", f"{address}, {'a' * 300}:1":
            said = self.tool("-D", "walrus://" + wrong, "--credential=app", "produce", "t", code=64).stderr
            self.assertIn(b"invalid address", said)

    def test_the_remote_unit_ends_for_good_without_a_url(self):
        text = pathlib.Path(os.environ["SYSTEMD_UNIT"]).with_name("walrusfs-remote@.service").read_text()
        unit = dict(re.findall(r"(?m)^(\w+)=(.*)$", text.replace("\\\n", "")))
        self.assertNotIn("ExecCondition", unit)  # RestartPreventExitStatus= does not apply to it
        command = ["echo" if word.endswith("/walrusfs") else word
                   for word in shlex.split(unit["ExecStart"].replace("$$", "$"))]
        for url in "", "node1:8080", "/var/lib/walrus/a":
            done = subprocess.run(command, env=os.environ | {"WALRUS_URL": url}, check=False, capture_output=True)
            self.assertIn(str(done.returncode), unit["RestartPreventExitStatus"].split())
        started = subprocess.check_output(command, env=os.environ | {"WALRUS_URL": "walrus://node1:8080"})
        self.assertIn(b"-- ${WALRUS_URL} /srv/walrus/%i", started)


class Files(Tool):
    def keys(self, topic="t"):
        return self.tool("cat", "-f", "%k=%s;", topic).stdout

    def test_only_the_mark_that_starts_a_file_is_dropped_from_a_key(self):
        produce = ("produce", "--key-separator=,")
        (self.work / "saved").write_bytes(BOM + b"ann,1\r\n")
        self.assertNotIn(b"key", self.tool(*produce, "t", "saved", "saved").stderr)
        said = self.tool(*produce, "t", given=b"ann,2\n" + BOM + b"ann,3\n").stderr
        self.assertIn(b"entry 2: a key has a byte order mark", said)
        self.tool(*produce, "-d", r"\0", "t", given=BOM + b"ann,4\0")
        self.assertEqual(self.keys(), b"ann=1\r;ann=1\r;ann=2;" + BOM + b"ann=3;" + BOM + b"ann=4;")

    def test_what_may_be_meant_stays_and_is_named_once(self):
        self.tool("produce", "--entry-key=a b", "t", given=b"1\n")
        for option, line, cause in (("--key-separator=,", b'"ann",1\n', b"key has quotes"),
                                    ("--key-separator=,", b"ann ,1\n", b"key has spaces"),
                                    ("--key-separator=,", b"'ann',1\n", b"key has quotes"),
                                    ("--key-separator=,", b"\xc2\xa0ann,1\n", b"key has spaces"),
                                    ("--key-separator=,", b"ann;1\n", b"lacks the --key-separator"),
                                    ("--header=trace =a1", b"1\n", b"header has spaces")):
            self.assertEqual(self.tool("produce", option, "t", given=line * 2).stderr.count(cause), 1, option)
        self.assertEqual(self.tool("produce", "--key-separator=,", "t", given=b" \1\xff,1\n2\n").stderr, b"")
        self.assertEqual(self.tool("produce", "--entry-key= a", "t", given=b"1\n", WALRUS_QUIET="1").stderr, b"")

    def test_what_an_editor_has_added_is_refused(self):
        self.tool("topic", "create", "clean")
        for option in "--entry-key=ann\r", "--entry-key=\ufeffann", "--id=a\r", "--header=trace=a1\r":
            self.assertIn(b"Windows line end", self.tool("produce", option, "clean", given=b"1\n", code=64).stderr)
        produce = ("produce", "--key-separator=,", "clean")
        self.assertIn(b"CR alone", self.tool(*produce, given=b"ann,1\rbob,2\r", code=64).stderr)
        self.tool(*produce, "-d", r"\r", given=b"ann,1\rbob,2\r")
        self.assertEqual(self.keys("clean"), b"ann=1;bob=2;")

    def test_a_batch_with_a_doubtful_key_or_topic_is_refused(self):
        said = self.tool("batch", given=b'b\t0\nCOMMIT\n@key\t"ann"\nb\t1\n', code=65).stderr
        self.assertIn(b"line 3: a key has quotes", said)
        self.tool("batch", given=b'@key =5\n"ann"\nb\t1\n')
        self.assertEqual(self.keys("b"), b'=0;"ann"=1;')
        for name, cause in (("t ", "spaces"), (" t", "spaces"), ('"t"', "quotes"), ("# topic", "a comment sign")):
            said = self.tool("batch", given=f"t\t0\n{name}\t1\n".encode(), code=65).stderr.decode()
            self.assertIn(f"line 2: a topic's name has {cause}", said)
            self.tool("cat", name, code=66)
        self.tool("batch", given=b"t  =1\n1\n")
        self.assertEqual(self.tool("cat", "t ").stdout, b"1\n")
        self.assertEqual(self.tool("batch", given=b'#general\t1\na b\t2\n"t" =1\n3\n').stderr, b"")

    def test_the_mount_refuses_them_too(self):
        self.mount()
        for line, cause in ((b'@key\t"ann"\n', "a key has quotes"), (b"@header\ta =1\n", "a header has spaces"),
                            (b"t \t1\n", "a topic's name has spaces")):
            with open(self.work / "mnt/.batch", "r+b", buffering=0) as batch:
                self.assertRaises(OSError, batch.write, b"t\t0\n" + line + b"t\t2\nCOMMIT\n")
                self.assertIn(f"ERR 22 line 2: {cause}", batch.read(999).decode())
            self.assertEqual(os.listdir(self.work / "mnt"), [])
        (self.work / "mnt/.batch").write_bytes(b'@key =5\n"ann"\nt\t1\nCOMMIT\n')
        self.assertEqual(self.keys(), b'"ann"=1;')

    def test_a_batch_of_joined_windows_files(self):
        saved = BOM + b"@key\tann\r\nt\t1\r\n"
        done = self.tool("batch", given=saved * 2 + BOM + b"t\t2\n  @key\tcy\nt\t3\n@key =2\nb\r\nt\t4\nCOMMIT\r\n")
        self.assertNotIn(b"key", done.stderr)
        self.assertEqual(self.keys(), b"ann=1\r;ann=1\r;=2;cy=3;b\r=4;")

    def test_a_cluster_key_keeps_its_comment_and_says_so(self):
        plain = self.credential()
        key = (self.work / "key").read_text()
        for text, differs in ((f"\ufeff{key}\r\n", False), (f"# mine\n{key}", True), (f'"{key.strip()}"\n', True)):
            (self.work / "key").write_text(text, "utf-8")
            done = self.tool("credential", "create", "app", "--cluster-key=key", "--rights=read,write")
            self.assertEqual((done.stdout.decode() != plain, b"part of the cluster key" in done.stderr), (differs,) * 2)

    def test_a_credential_as_an_editor_saves_it(self):
        text = self.credential()
        saved = self.work / "app"
        saved.write_text("\ufeff# app\r\n" + text.replace("=", ' = "').replace("\n", '"\r\n'), "utf-8")
        self.assertIn(b"read,write", self.tool("credential", "show", "app").stdout)
        port = port_of(self.tool(*SERVE, "--cluster-key=key"))
        self.tool("-D", f"walrus://localhost:{port}", "--credential=app", "produce", "t")
        self.assertIn(b"misspelt", self.tool("credential", "revoke", "ap").stderr)
        for changed, encoding, cause in ((text, "utf-16", b"UTF-16"), (text.strip()[:-1], "utf-8", b"64 hexadecimal"),
                                         (f"# two\n{text}secret={'0' * 64}\n", "utf-8", b"several")):
            saved.write_text(changed, encoding)
            self.assertIn(cause, self.tool("credential", "show", "app", code=64).stderr)


class Connections(Tool):
    def test_too_many_are_no_usage_error(self):
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
        self.credential()
        self.tool("produce", "t", given=b"a\n")
        done = self.tool(*SERVE, "--cluster-key=key", "--claim-timeout=1h")
        remote = ("-D", f"walrus://127.0.0.1:{port_of(done)}", "--credential=app")
        for _ in range(512):
            reader = self.spawn(WALRUS, *remote, "tail", "-f", "t", stdout=subprocess.PIPE)
            self.assertEqual(reader.stdout.readline(), b"a\n")
            reader.send_signal(signal.SIGSTOP)  # it keeps its connection, and asks for nothing
        self.assertIn(b"512 connections", self.tool(*remote, "topic", "ls", code=69).stderr)


run_mount_tests()
