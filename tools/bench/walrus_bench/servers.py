"""Starts walrus in each of its shapes, and the servers that it is compared with. All listen only on loopback."""
import dataclasses
import json
import os
import pathlib
import re
import socket
import struct
import subprocess
import uuid
from typing import Any

from .model import Failure, Missing
from .place import Place, Word, require

LOOPBACK = "127.0.0.1"


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((LOOPBACK, port)) == 0


def note_version(place: Place, peer: str, *command: Word) -> None:
    if peer not in place.around.versions and (found := re.search(r"\d+(\.\d+)?", place.run(*command))):
        place.around.versions[peer] = found[0]


# ---- walrus

@dataclasses.dataclass(frozen=True)
class Node:
    process: subprocess.Popen[bytes]
    data: str
    port: int


def need_daemon(place: Place) -> None:
    if not place.build.walrusfs.exists():
        raise Missing(f"{place.build.walrusfs} (apt-get install walrusfs)")


def need_command(place: Place, command: str) -> None:
    need_daemon(place)
    if re.search(rf"^  {command}\b.*not in this build", place.run("walrus", "help"), re.M):
        raise Missing(f"`walrus {command}`, and this walrus is built without network support or libraft")


def detach(directory: str) -> None:
    """A daemon that was killed leaves its mount behind."""
    if os.path.abspath(directory).replace(" ", r"\040") + " " in pathlib.Path("/proc/self/mounts").read_text():
        subprocess.run(["fusermount3", "-uzq", directory], check=False)


def prepare_mount(place: Place, directory: str) -> None:
    need_daemon(place)
    if not os.access("/dev/fuse", os.W_OK):
        raise Missing("access to /dev/fuse")
    os.makedirs(directory, exist_ok=True)
    place.ending.callback(detach, directory)


def await_mount(place: Place, directory: str) -> None:
    place.wait_until(f"{directory} is mounted", lambda: os.path.exists(f"{directory}/.walrus/version"))


def mount(place: Place, log: str = "data", directory: str = "mnt", options: str = "") -> subprocess.Popen[bytes]:
    prepare_mount(place, directory)
    options = options or ("" if place.settings.transport == "auto" else f"transport={place.settings.transport}")
    daemon = place.start(place.build.walrusfs, log, directory, "-f", *(["-o", options] if options else []))
    await_mount(place, directory)
    return daemon


def credential(place: Place) -> None:
    """Creates the files `key` and `credential`."""
    place.run("walrus", "cluster", "key", "key")
    text = place.run("walrus", "credential", "create", "bench", "--cluster-key=key", "--rights=read,write,admin")
    pathlib.Path("credential").touch(0o600)
    pathlib.Path("credential").write_text(text)


def use_server(place: Place, port: int, directory: str = "") -> None:
    """Commands go to this server from now on. It is also mounted on the directory, if there is one."""
    url, file = f"walrus://{LOOPBACK}:{port}", os.path.abspath("credential")
    place.environment.update(WALRUS_DATA_DIR=url, WALRUS_CREDENTIAL=file)
    if directory:
        mount(place, url, directory, "credential=credential")


def serve(place: Place, *flags: Word, data: str = "data") -> Node:
    need_command(place, "serve")
    port = place.port()
    node = Node(place.start("walrus", "serve", "-D", data, f"--port={port}", *flags), data, port)
    place.wait_until("walrus listens", lambda: is_listening(port))
    return node


def cluster_status(place: Place) -> Any:
    code, text = place.attempt("walrus", "-D", "node1", "cluster", "status", "--json")
    return json.loads(text) if code == 0 else {}


def is_current(group: Any, size: int) -> bool:
    voters = [node for node in group.get("nodes", [])
              if node.get("voter") and node.get("votes") and node.get("lag") == 0]
    return bool(group.get("leader")) and len(voters) == size


def await_copies(place: Place, nodes: int) -> None:
    """Waits until every copy is in place, and has applied all that is committed."""
    def is_settled() -> bool:
        status = cluster_status(place)
        shards = status.get("shards") or []
        is_spread = all(is_current(shard, 3) for shard in shards) and (not shards or status["balanced"])
        return is_current(status, nodes) and bool(is_spread)
    place.wait_until("all copies are current", is_settled, 0.1)


def cluster(place: Place, size: int = 3, *flags: Word, mounted: int = 0) -> list[Node]:
    """Node 1 founds the cluster, and so leads it. The node `mounted` shows it on mnt."""
    need_command(place, "cluster")
    founder = place.port()
    nodes = []
    for number in range(1, size + 1):
        own = [f"--raft-port={founder}"]
        if number > 1:
            own = [f"--raft-port={place.port()}", f"--join={LOOPBACK}:{founder}"]
        if number == mounted:
            prepare_mount(place, "mnt")
            own.append("--mount=mnt")
        nodes.append(serve(place, f"--node-id={number}", *own, *flags, data=f"node{number}"))
    await_copies(place, size)
    if mounted:
        await_mount(place, "mnt")
    return nodes


def reach(place: Place, via: str) -> None:
    """Starts walrus so that commands reach it in this way. Ways with files have mnt. A cluster is used on node 2."""
    if via in ("mount", "daemon"):
        mount(place)
    elif via == "cluster":
        follower = cluster(place, mounted=2)[1]
        place.environment.update(WALRUS_DATA_DIR=follower.data, PORT=str(follower.port))
    elif via in ("url", "remote"):
        need_command(place, "serve")
        credential(place)
        port = serve(place, "--cluster-key=key").port
        place.environment["PORT"] = str(port)
        use_server(place, port, "mnt" if via == "remote" else "")


def entries_in(place: Place, topic: str, log: str = "") -> int:
    text = place.run("walrus", *(["-D", log] if log else []), "topic", "info", "--json", topic)
    return int(json.loads(text)["entries"])


def frame(request: bytes) -> bytes:
    return struct.pack("<I", len(request)) + request


def ask(port: int, request: bytes) -> bytes:
    """One request of the TCP protocol."""
    with socket.create_connection((LOOPBACK, port), timeout=60) as connection, connection.makefile("rb") as replies:
        connection.sendall(frame(request))
        return replies.read(int.from_bytes(replies.read(4), "little"))


# ---- the peers

REDIS_SOCKET = "redis.socket"


def redis(place: Place, syncs_each: bool = True, port: int = 0) -> None:
    """It takes no snapshots, and never rewrites its file."""
    place.need("redis-server", "redis-cli")
    note_version(place, "Redis", "redis-server", "--version")
    place.start("redis-server", "--bind", LOOPBACK, "--port", port, "--unixsocket", REDIS_SOCKET, "--save", "",
                "--appendonly", "yes", "--appendfsync", "always" if syncs_each else "everysec",
                "--auto-aof-rewrite-percentage", "0")
    place.wait_until("Redis answers", lambda: place.attempt("redis-cli", "-s", REDIS_SOCKET, "ping") == (0, "PONG\n"))


def ask_redis(place: Place, *words: Word) -> str:
    return place.run("redis-cli", "-s", REDIS_SOCKET, *words)


def nats(place: Place, streams: int = 1) -> int:
    """Returns the port of a server that has the streams t0, t1 and so on, in files."""
    place.need("nats-server")
    note_version(place, "NATS", "nats-server", "--version")
    port = place.port()
    server = place.start("nats-server", "-a", LOOPBACK, "-p", port, "-js", "-sd", "nats")
    place.wait_until("NATS is ready", lambda: "Server is ready" in place.started[server].read_text())
    for name in (f"t{number}" for number in range(streams)):
        ask_nats(port, f"STREAM.CREATE.{name}", name=name, subjects=[name], storage="file")
    return port


def ask_nats(port: int, subject: str, **request: object) -> Any:
    body = json.dumps(request) if request else ""
    with socket.create_connection((LOOPBACK, port), timeout=60) as connection, connection.makefile("rb") as lines:
        connection.sendall(f'CONNECT {{"verbose":false}}\r\nSUB _INBOX.a 1\r\n'
                           f"PUB $JS.API.{subject} _INBOX.a {len(body)}\r\n{body}\r\n".encode())
        for line in lines:
            if line.startswith(b"MSG "):
                answer = json.loads(lines.read(int(line.split()[-1])))
                require("error" not in answer, f"NATS refuses {subject}: {answer.get('error')}")
                return answer
    raise Failure(f"NATS does not answer {subject}")


JOURNALD_SETTINGS = """[Journal]
Storage=persistent
Compress=yes
RateLimitIntervalSec=0
SystemMaxUse=100G
Seal=no
ReadKMsg=no
Audit=
ForwardToSyslog=no
ForwardToWall=no
"""
# The mounts hide the machine's journal, its sockets and its settings. They vanish with the namespace.
JOURNALD_START = """
mkdir root journal
mount --rbind "$1" root
for hidden in run var/log etc/systemd; do mount -t tmpfs none root/$hidden; done
mkdir -p root/var/log/journal root/etc/systemd/journald.conf.d root/run/systemd/journal
touch root/run/systemd/journal/flushed
cp journald.conf root/etc/systemd/journald.conf.d/zz-bench.conf
mount --bind journal root/var/log/journal
mount --bind machine-id root/etc/machine-id
mount -t proc none root/proc
mount --rbind /dev root/dev
mount --rbind /sys root/sys
SYSTEMD_LOG_TARGET=console SYSTEMD_LOG_LEVEL=err exec chroot root /lib/systemd/systemd-journald
"""


def journald(place: Place) -> None:
    """Starts a private journald in its own namespaces. In scripts, $INSIDE runs a command there."""
    tree = place.around.systemd
    if not (tree / "lib/systemd/systemd-journald").exists():
        raise Missing(f"systemd-journald in {tree} (apt-get install systemd)")
    if os.geteuid() != 0 or place.attempt("unshare", "--mount", "--net", "true")[0] != 0:
        raise Missing("root, for the namespaces of a private journald")
    note_version(place, "journald", "chroot", tree, "journalctl", "--version")
    pathlib.Path("journald.conf").write_text(JOURNALD_SETTINGS)
    pathlib.Path("machine-id").write_text(uuid.uuid4().hex + "\n")
    daemon = place.start("unshare", "--mount", "--net", "sh", "-ec", JOURNALD_START, "sh", tree)
    # The file appears only in the private directory, so no client can reach the machine's journald.
    place.wait_until("journald runs", lambda: any(pathlib.Path().glob("journal/*/system.journal")))
    place.environment["INSIDE"] = f"nsenter --target {daemon.pid} --mount --root --wd"


def rsyslog_settings(name: str, rules: str) -> list[Word]:
    """Returns the command that runs rsyslog with these rules, and with large batches."""
    os.mkdir(name)
    pathlib.Path(f"{name}.conf").write_text(
        f'global(workDirectory="{os.path.abspath(name)}" maxMessageSize="64k"\n'
        '       parser.escapeControlCharactersOnReceive="off")\n'
        f'main_queue(queue.dequeueBatchSize="2048")\n{rules}\n')
    return ["rsyslogd", "-n", "-iNONE", "-f", os.path.abspath(f"{name}.conf")]


def rsyslog(place: Place) -> None:
    """Starts a hub that writes the file `arrived`. A shipper with shipper.conf sends it the input. Neither syncs."""
    place.need("rsyslogd")
    note_version(place, "rsyslog", "rsyslogd", "-v")
    port = place.port()
    hub = rsyslog_settings("hub", f"""module(load="imrelp") template(name="m" type="string" string="%rawmsg%\\n")
        input(type="imrelp" address="{LOOPBACK}" port="{port}")
        action(type="omfile" template="m" ioBufferSize="256k" file="{os.path.abspath('arrived')}")""")
    rsyslog_settings("shipper", f"""module(load="imfile") module(load="omrelp")
        template(name="m" type="string" string="%msg%") input(type="imfile" tag="t" file="{place.input.path}")
        action(type="omrelp" target="{LOOPBACK}" port="{port}" windowSize="4096" template="m")""")
    if place.attempt(*hub, "-N1")[0] != 0:
        raise Missing("RELP for rsyslog (apt-get install rsyslog-relp)")
    pathlib.Path("arrived").touch()
    place.start(*hub)
    place.wait_until("rsyslog listens", lambda: is_listening(port))
