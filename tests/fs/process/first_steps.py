#!/usr/bin/env python3
"""What a new user meets: a server that says when it is ready, mistaken addresses, and files as editors save them."""
import socket
import subprocess

import rig


class FirstSteps(rig.MountTest):
    def tool(self, *arguments, given=b"", code=0):
        done = subprocess.run([rig.WALRUS, "-D", "data", *arguments], cwd=self.work, input=given, capture_output=True,
                              check=False)
        self.assertEqual(done.returncode, code, done.stderr)
        return done

    def test_a_server_is_ready_on_both_loopbacks_and_names_a_taken_port(self):
        client, kafka = rig.free_port(), rig.free_port()
        serve = ("serve", "--background", "-o", "config=none")
        done = self.tool(*serve, f"--port={client}", f"--kafka-port={kafka}", "--mount=mnt", "--claim-timeout=5s")
        self.assertEqual(int(done.stdout), self.daemon())
        self.assertNotIn(b"ignoring", done.stderr)
        self.assertTrue(self.mnt.is_mount())
        for flags, named in (((f"--port={client}",), "client"), (("--port=0", f"--kafka-port={kafka}"), "kafka")):
            said = self.tool(*serve, "-D", "other", *flags, code=69).stderr.decode()
            self.assertRegex(said, f"^walrus serve: cannot listen .*--{named}-port")
        try:
            socket.create_server(("::1", 0), family=socket.AF_INET6).close()
        except OSError:
            self.skipTest("no IPv6")
        for host in "127.0.0.1", "::1":
            for port, request in (client, b"\7\0\0\0METRICS"), (kafka, bytes.fromhex("0000000a0012000000000001ffff")):
                with socket.create_connection((host, port), 90) as connection:
                    connection.sendall(request)
                    self.assertTrue(connection.recv(4))

    def test_an_address_is_no_new_directory(self):
        for typed in "127.0.0.1:8080", "localhost:8080,localhost:8081", "walrus:/[::1]:8080", "tcp://localhost:8080":
            for command in ("produce", "t"), ("mount", "mnt"), ("serve", "--port=0"):
                self.assertIn(b"walrus://", self.tool("-D", typed, *command, code=64).stderr)
        for path in "./localhost:8080", "localhost:8080", "log-12:30":
            self.tool("-D", path, "produce", "t", given=b"a\n")

    def test_keys_survive_windows_and_the_new_format_is_announced_once(self):
        self.tool("produce", "plain", given=b"a\n")
        done = self.tool("produce", "--key-separator=,", "t", given=b"\xef\xbb\xbfann,1\r\n")
        self.assertIn(b"before 0.2.2", done.stderr)
        done = self.tool("batch", given=b"@key\tann\r\nt\t2\r\n@key =2\nb\r\nt\t3\nCOMMIT\r\n")
        self.assertNotIn(b"0.2.2", done.stderr)
        self.assertEqual(self.tool("cat", "-f", "%k=%s;", "t").stdout, b"ann=1\r;ann=2\r;b\r=3;")
        self.assertIn(b"quotes", self.tool("produce", "--key-separator=,", "t", given=b'"ann",1\n').stderr)

    def test_a_credential_as_an_editor_saves_it(self):
        self.tool("cluster", "key", "key")
        text = self.tool("credential", "create", "app", "--cluster-key=key", "--rights=read, write").stdout.decode()
        saved = self.work / "saved"
        saved.touch(0o600)
        saved.write_text("\ufeff# app\r\n" + text.replace("=", ' = "').replace("\n", '"\r\n'), "utf-8")
        self.assertIn(b"read,write", self.tool("credential", "show", "saved").stdout)
        port = rig.free_port()
        self.tool("serve", "--background", "-o", "config=none", f"--port={port}", "--cluster-key=key")
        self.tool("-D", f"walrus://127.0.0.1:{port}, localhost:{port}\r", "--credential=saved", "produce", "t")
        self.assertIn(b"misspelt", self.tool("credential", "revoke", "ap").stderr)
        saved.write_text(text, "utf-16")
        self.assertIn(b"UTF-16", self.tool("credential", "show", "saved", code=64).stderr)


rig.main()
