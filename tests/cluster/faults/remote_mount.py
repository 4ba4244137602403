"""A remote mount as a process, for tests that use the clusters of tests/cluster/faults/nodes.py."""
import os
import re
import signal
import subprocess

from nodes import PATIENCE_SECONDS, WALRUS, expect, run, wait_until


def credential(cluster, name="app", rights="read,write,admin", *options):
    path = cluster.root / f"{name}.credential"
    if not path.exists():
        path.touch(0o600)
        path.write_text(run(WALRUS, "credential", "create", name, "--cluster-key", cluster.key(), "--rights", rights,
                            *options))
    return path


def url_of(*ports):
    return "walrus://" + ",".join(f"127.0.0.1:{port}" for port in ports)


class RemoteMount:
    """Its messages are in a file log-*, where the cluster looks for the reports of sanitizers."""

    def __init__(self, cluster, url, *options, name="remote", credential_file=None, enter=(), program=WALRUS):
        self.mount, self.log = cluster.root / f"mnt-{name}", cluster.root / f"log-{name}"
        self.mount.mkdir()
        command = [*enter, program, "-D", url, "--credential", credential_file or credential(cluster), "mount", "-f",
                   self.mount, *(f"-o{option}" for option in options)]
        path = os.path.join(os.path.dirname(program), "..", "fs") + os.pathsep + os.environ["PATH"]  # for walrusfs
        environment = os.environ | ({"PATH": path} if os.sep in program else {})
        with open(self.log, "a") as log:
            self.process = subprocess.Popen([str(word) for word in command], stderr=log, stdin=subprocess.DEVNULL,
                                            env=environment)
        cluster.callback(self.kill)
        wait_until(lambda: self.process.poll() is not None or "serving" in self.messages(), "the remote mount serves")
        expect(self.process.poll() is None, f"the remote mount did not start: {self.messages()}")

    def messages(self):
        return self.log.read_text(errors="replace")

    def figure(self, name):
        text = (self.mount / ".walrus" / "metrics").read_text()
        return int(re.search(rf"^walrus_remote_{name}_total (\d+)$", text, re.MULTILINE)[1])

    def stop(self):
        self.process.send_signal(signal.SIGTERM)
        code = self.process.wait(PATIENCE_SECONDS)
        expect(code == 0, f"the remote mount exited with {code}: {self.messages()[-2000:]}")

    def kill(self):
        self.process.kill()
        self.process.wait()
        subprocess.run(["fusermount3", "-uzq", self.mount], stderr=subprocess.DEVNULL)
