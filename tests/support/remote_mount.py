"""A remote mount as a process, and its credentials. The mount belongs to a cluster of nodes.py."""
import os
import re

from support.daemon import Daemon
from support.programs import WALRUS, run


def credential(cluster, name="app", rights="read,write,admin", *options):
    path = cluster.root / f"{name}.credential"
    if not path.exists():
        path.touch(0o600)
        path.write_text(run(WALRUS, "credential", "create", name, "--cluster-key", cluster.key(), "--rights", rights,
                            *options))
    return path


def url_of(*ports):
    return "walrus://" + ",".join(f"127.0.0.1:{port}" for port in ports)


class RemoteMount(Daemon):
    """It has no keeper, so that `process` is the daemon, which tests freeze and kill."""

    def __init__(self, cluster, url, *options, name="remote", credential_file=None, enter=(), program=WALRUS):
        super().__init__(cluster, name)
        command = [*enter, program, "-D", url, "--credential", credential_file or credential(cluster), "mount", "-f",
                   self.mount, "-orevive=no", *(f"-o{option}" for option in options)]
        path = os.path.join(os.path.dirname(program), "..", "fs") + os.pathsep + os.environ["PATH"]  # for walrusfs
        environment = os.environ | ({"PATH": path} if os.sep in program else {})
        self.spawn(command, env=environment)
        cluster.callback(self.kill)
        self.await_start()

    def __str__(self):
        return "the remote mount"

    def figure(self, name):
        text = (self.mount / ".walrus" / "metrics").read_text()
        return int(re.search(rf"^walrus_remote_{name}_total (\d+)$", text, re.MULTILINE)[1])
