"""Events that must change nothing. They happen on the tested side, between two steps or during one."""
import collections
import concurrent.futures
import contextlib
import itertools
import json
import os
import shutil
import signal
import socket
from copy import deepcopy

import reopening
import sharded
import views
from rules import demand
from support.checks import wait_until
from support.programs import WALRUS, run

# How long a node stands still if the step waits for it. No result depends on this time.
STALL_SECONDS = 0.6
SHARDS_MAX = 5
EVENTS = {}
Backup = collections.namedtuple("Backup", "topic_ids jobs unstored")


def event(function):
    EVENTS[function.__name__] = function
    return function


def node_at(side, number):
    return side.nodes[number % len(side.nodes)]


def await_whole(side):
    if side.shards:
        sharded.await_sound(side)
    elif side.node_count:
        side.await_voters()
        side.leader()


def before_stop(pair, node):
    """Does on both sides what the manual says that the stop of this node does."""
    pair.close_orphans()
    if not pair.tested.node_count:
        pair.accept("jobs go back")
        pair.close_files([key for key in list(pair.files) if pair.holds_job(key, or_perhaps=True)])
    elif node is pair.tested.front and not pair.tested.is_remote:
        pair.accept("files close")
        pair.close_files([key for key in pair.files if key[0] != "guest"])


def after_opening(pair, after):
    reopening.check(pair, reopening.unfinished(pair.reference), after)


def note_move(pair):
    for file in pair.files.values():
        file.has_moved = True


def watched(pair, work):
    """Meanwhile, no held job may be on offer to other workers."""
    pair.close_orphans()
    places = {(file.group, pair.name_of(file)) for key, file in list(pair.files.items()) if pair.holds_job(key)}
    offered = {place: views.peek(pair.reference, *place) for place in places if place[1]}
    nodes = list(pair.tested.nodes)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        running = pool.submit(work)
        while offered and not concurrent.futures.wait([running], 0.002).done:
            for (place, expected), node in itertools.product(offered.items(), nodes):
                got = views.peek(node, *place)
                demand(len(got) <= len(expected), "a held job is on offer during an event", f"{place}: {got[:60]!r}")
        running.result()


@contextlib.contextmanager
def stalled(nodes):
    for node in nodes:
        node.freeze()
    try:
        yield
    finally:
        for node in nodes:
            node.process.send_signal(signal.SIGCONT)


def listens(node):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", node.port)) == 0


@contextlib.contextmanager
def disturbance(pair, step, has_ended):
    """The body begins the step. has_ended(seconds) waits for its end."""
    side = pair.tested
    if step.during == "stall":
        with stalled([node for node in side.nodes if side.is_remote or node is not side.front]):
            yield
            has_ended(STALL_SECONDS)
    elif step.during == "crash":
        node = side.nodes[0]
        yield
        node.kill()
        node.start()
        await_whole(side)
    elif step.during == "start":
        node = node_at(side, step.arguments[0])
        node.stop()
        with stalled([other for other in side.nodes if other is not node]):
            node.launch()
            pair.soon(lambda: listens(node))
            yield
            has_ended(STALL_SECONDS)
        node.await_start()
        await_whole(side)
    else:
        yield


def before_disturbance(pair, step):
    if step.during == "crash":
        before_stop(pair, pair.tested.nodes[0])
    elif step.during == "start":
        before_stop(pair, node_at(pair.tested, step.arguments[0]))


@contextlib.contextmanager
def full_disk(node):
    with open(filler := node.disk / "filler", "wb", buffering=0) as file, contextlib.suppress(OSError):
        while True:
            file.write(bytes(1 << 20))
    try:
        yield
    finally:
        filler.unlink()


@event
def restart_mount(pair, _):
    pair.close_orphans()
    pair.close_trimmed()
    path = os.path.join(os.path.dirname(shutil.which(WALRUS)), "..", "fs") + os.pathsep + os.environ["PATH"]
    run(WALRUS, "restart", pair.tested.mount, env=os.environ | {"PATH": path})


def cycle(pair, number, stop, after="stop"):
    node = node_at(pair.tested, number)
    before_stop(pair, node)
    stop(node)
    node.start()
    await_whole(pair.tested)
    if not pair.tested.node_count:
        after_opening(pair, after)


@event
def restart_node(pair, number):
    cycle(pair, number, lambda node: node.stop())


@event
def kill_node(pair, number):
    cycle(pair, number, lambda node: node.kill(), after="kill")


@event
def change_owner(pair, number):
    def stop_and_change(node):
        node.stop()
        run("chown", "-R", f"{2000 + number}:{2000 + number}", node.data)
    cycle(pair, number, stop_and_change)


@event
def transfer(pair, number):
    watched(pair, node_at(pair.tested, number).lead)


@event
def more_shards(pair, _):
    """Converts a cluster that has none."""
    side = pair.tested
    if side.shards < SHARDS_MAX:
        side.is_spent |= not side.shards
        side.shards = max(side.shards + 1, 2)
        note_move(pair)
        watched(pair, lambda: sharded.convert(side, side.shards))


@event
def move(pair, number):
    """Every shard moves to the front node, and away again."""
    def there_and_back():
        other = side.nodes[number % (len(side.nodes) - 1)]
        for empty, full in ((side.front, other), (other, side.front)):
            sharded.insist(empty, "cluster", "drain", "--cancel", empty.id)
            side.drain(full)

    side = pair.tested
    note_move(pair)
    watched(pair, there_and_back)


@event
def new_node(pair, _):
    """A node joins, and leaves again."""
    def join_and_leave():
        node = side.prepare(side.names + 1)
        side.nodes.insert(0, node)
        node.start()
        await_whole(side)
        sharded.insist(side.front, "cluster", "remove", node.id)
        wait_until(lambda: not node.is_running(), "the removed node exits")
        side.nodes.remove(node)
        await_whole(side)

    side = pair.tested
    note_move(pair)
    watched(pair, join_and_leave)


def take_backup(side):
    shutil.rmtree(side.root / "backup", ignore_errors=True)
    side.front.walrus("backup", side.root / "backup")
    side.revocations_in_backup = side.revocations


def restore_backup(side):
    for node in side.nodes:
        node.kill() if side.node_count else node.stop()
        shutil.rmtree(node.data)
    first = side.nodes[0]
    if side.shards:
        first.walrus("cluster", "restore", side.root / "backup")
    else:
        run(WALRUS, "-D", side.root / "backup", "backup", first.data)
    side.start_all()
    await_whole(side)
    if side.shards and len(side.nodes) > 3:
        side.drain(side.front)


@event
def copy(pair, _):
    """A backup with its restore. A restored cluster is a new one, so its clients mount it again."""
    side = pair.tested
    pair.close_files()
    pair.backup = None
    take_backup(side)
    for remote in side.remotes.values() if side.node_count else ():
        remote.kill()
    restore_backup(side)
    if side.node_count:
        side.mount_remotes()
        side.inform_users()
    after_opening(pair, "backup")


@event
def backup(pair, _):
    pair.close_files([key for key in list(pair.files) if pair.holds_job(key, or_perhaps=True)])
    for side in pair.sides:
        take_backup(side)
    deleted = pair.reference.front.walrus("topic", "ls", "--deleted", "--json").splitlines()
    topic_ids = {str(json.loads(line)["id"]) for line in deleted}
    topic_ids |= {views.figures(pair.reference, topic)["id"] for topic in views.topics(pair.reference)}
    pair.backup = Backup(topic_ids, reopening.unfinished(pair.reference), deepcopy(pair.unstored))


@event
def go_back(pair, _):
    """Both sides return to their last backup. The files whose topics it lacks stay open on the tested side."""
    if pair.backup is None:
        return
    before_stop(pair, pair.tested.front)
    pair.close_files([key for key, file in pair.files.items() if file.topic_id in pair.backup.topic_ids
                      and not file.is_lost])
    for (user, slot), file in pair.files.items():
        if not file.is_lost:
            pair.reference.user(user).call("close", slot)
        file.is_lost = True
    for side in pair.sides:
        restore_backup(side)
        if side.revocations != side.revocations_in_backup:
            side.revoke()
    pair.unstored = deepcopy(pair.backup.unstored)
    reopening.check(pair, pair.backup.jobs, "backup")


@event
def revoke(pair):
    for side in pair.sides:
        side.revoke()


@event
def log_setting(pair, setting):
    """The daemons of both sides read it from their configuration file."""
    for side in pair.sides:
        side.configuration.write_text(setting + "\n")
        for node in side.nodes:
            node.process.send_signal(signal.SIGHUP)
        for node in side.nodes:
            demand(pair.soon(lambda: setting in views.read(node.mount / ".walrus/options").decode().split()),
                   "a setting of the log has no effect", setting)
