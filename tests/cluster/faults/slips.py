"""Faults for both campaigns: an operator's mistakes, overlapping changes of the members, and a lost majority."""
import concurrent.futures
import contextlib
import itertools
import json
import random
import shutil
import subprocess
import threading
import time

from damage import expect_running
from striking import empty, groups_in, halt, healing, linger, note, others_of, victim
from support.checks import expect, wait_until


def await_status(node, condition, what):
    """Returns the first status that meets the condition. The cluster need not have a leader."""
    def met():
        expect_running(node)
        text = node.attempt("cluster", "status", "--json").stdout
        return text and condition(status := json.loads(text)) and status
    return wait_until(met, what)


def ids_of(nodes):
    return {node.id for node in nodes}


def members_in(status):
    return {member["id"] for member in status["nodes"]}


def voters_of(group):
    return {copy["id"] for copy in group["nodes"] if copy["voter"]}


def names_in(status):
    """The ids of the cluster and of its Raft groups."""
    return [status["cluster"], status.get("directory"), *(shard["group"] for shard in status.get("shards", ()))]


def await_one_cluster(cluster, before):
    """Waits until every node counts exactly cluster.nodes as voters, in the cluster that had the status `before`."""
    def is_whole(status):
        return (members_in(status) == voters_of(status) == ids_of(cluster.nodes) and
                names_in(status) == names_in(before))

    for node in cluster.nodes:
        await_status(node, is_whole, f"node {node.id} has the voters {ids_of(cluster.nodes)} and the old groups")


def status_at_rest(cluster):
    cluster.await_at_rest()
    return cluster.nodes[0].status()


# ---- mistakes ----

def emptied_first_node(cluster):
    """The node with the lowest id is the one that may found a cluster. Its flags name only one live member."""
    before = status_at_rest(cluster)
    node = min(cluster.nodes, key=lambda each: each.id)
    member, usual = random.choice(others_of(node)), cluster.flags
    flag = random.choice(("--initial-peer", "--initial-peer", "--join"))
    note(f"node {node.id}, {flag}")
    with healing(node):
        halt(node)
        shutil.rmtree(node.data)
        node.join = None
        cluster.flags = [word for last, word in zip([None, *usual], usual) if "--initial-peer" not in (last, word)]
        node.start(flag, member.address)
        cluster.flags = usual
        await_one_cluster(cluster, before)


def refused_removal(cluster):
    """The removal would leave a Raft group without a live majority, or give up writes that only that node may have."""
    before = status_at_rest(cluster)
    if cluster.has_shards:
        shard = random.choice(before["shards"])
        down = random.sample([node for node in cluster.nodes if node.id in voters_of(shard)], 2)
        unwanted = down[0]
    else:
        unwanted, *down = random.sample(cluster.nodes, 2)
    asked = random.choice([node for node in cluster.nodes if node not in down])
    for node in down:
        node.kill()
    time.sleep(1.5)  # a node counts as live for two election timeouts
    done = asked.attempt("cluster", "remove", unwanted.id)
    note(done.stderr.strip())
    expect(done.returncode != 0, f"node {unwanted.id} was removed while {ids_of(down)} were down: {done.stdout}")
    cluster.start_all(down)
    cluster.await_current()
    await_one_cluster(cluster, before)


def refused_recovery(cluster):
    """One node is down, so every Raft group has its majority. Neither way to recover may change anything."""
    before = status_at_rest(cluster)
    node = victim(cluster)
    member = random.choice(others_of(node))
    groups = [shard["group"] for shard in before.get("shards", ()) if node.id in voters_of(shard)]
    halt(node)
    await_status(member, lambda status: not {None, node.id} & {each["leader"] for each in groups_in(status).values()},
                 "the other nodes lead")
    refusal = node.refusal("--recover", random.choice([before.get("directory", before["cluster"]), *groups]))
    note(refusal.splitlines()[-1])
    node.kill()
    member.attempt("cluster", "recover", "--yes")
    node.start()
    await_one_cluster(cluster, before)


# ---- several changes of the members at once ----

def lose_leader(cluster, has_changed):
    """Kills the leader soon after the first change. Before that, its last entries may reach only one follower."""
    leader = cluster.leader()
    await_status(leader, has_changed, "the members begin to change")
    deaf = []
    if cluster.isolated and random.random() < 0.5:
        deaf = random.sample(others_of(leader), len(cluster.nodes) - 2)
    for node in deaf:
        node.block(leader)
    time.sleep(random.random() ** 2 / 2)
    leader.kill()
    linger()
    for node in deaf:
        node.block()
    leader.start()


def remove(node, stopping):
    """Repeats the command until the node has left."""
    def has_left():
        random.choice(node.cluster.nodes).attempt("cluster", "remove", node.id)
        return stopping.is_set() or not node.is_running()

    wait_until(has_left, f"node {node.id} has left")


def overlapping_changes(cluster):
    """Two nodes join at once, and then leave at once. Each time the leader is lost."""
    before, old = status_at_rest(cluster), list(cluster.nodes)
    new = [cluster.prepare(cluster.names + 1) for _ in range(2)]
    for node in new:
        node.join = random.choice(old).address
        node.launch()
    lose_leader(cluster, lambda status: members_in(status) & ids_of(new))
    for node in new:
        node.await_start()
    cluster.nodes = old + new
    await_one_cluster(cluster, before)
    cluster.await_current()
    cluster.nodes = old
    old[0].lead()
    stopping = threading.Event()
    with concurrent.futures.ThreadPoolExecutor() as pool, contextlib.ExitStack() as stack:
        stack.callback(stopping.set)
        removals = [pool.submit(remove, node, stopping) for node in new]
        lose_leader(cluster, lambda status: not ids_of(new) <= {member["id"] for member in status["nodes"]
                                                                if member.get("duty") != "leaving"})
        for removal in removals:
            removal.result()
    for node in new:
        expect(node.process.returncode == 0, f"node {node.id} has failed: {node.messages_of_this_run()[-2000:]}")
        node.kill()
        node.mount.rmdir()
        shutil.rmtree(node.data)
    await_one_cluster(cluster, before)


# ---- a lost majority ----

def choose_lost(cluster, status):
    """Just enough nodes to take the majority, or else as many as leave each shard a copy."""
    def leaves_copies(nodes):
        return all(voters_of(group) - ids_of(nodes) for group in groups_in(status).values())

    for count in range((len(cluster.nodes) + 1) // 2, 0, -1):
        if choices := list(filter(leaves_copies, itertools.combinations(cluster.nodes, count))):
            return random.sample(random.choice(choices), count)
    return []


def await_spread(survivor, live):
    """Waits until, in each group that the nodes `live` keep working, they all have what the leader has now."""
    def working(status):
        return {number: (group["leader"], {copy["id"]: copy for copy in group["nodes"] if copy["id"] in live})
                for number, group in groups_in(status).items()
                if 2 * len(voters_of(group) & live) > len(voters_of(group))}

    def is_led(status):
        return all(copies.get(leader, {}).get("role") == "leader" for leader, copies in working(status).values())

    def has_spread(status):
        return all(copy.get("commit_index", 0) >= ends[number]
                   for number, (_, copies) in working(status).items() for copy in copies.values())

    led = await_status(survivor, is_led, "each group with a majority has a live leader")
    ends = {number: copies[leader]["last_index"] for number, (leader, copies) in working(led).items()}
    await_status(survivor, has_spread, "the live nodes have caught up")


def recover(survivors):
    """The command may be interrupted first, and two operators may run it at once."""
    def interrupt(node):
        process = subprocess.Popen([node.program, "-D", node.data, "cluster", "recover", "--yes"],
                                   stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        time.sleep(random.random() ** 2)
        process.kill()
        process.wait()

    if random.random() < 0.5:
        note("interrupted")
        interrupt(random.choice(survivors))
    asked = random.choices(survivors, k=random.randint(1, 2))
    note(f"on nodes {[node.id for node in asked]}")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(lambda node: node.walrus("cluster", "recover", "--yes"), asked))


def lost_majority(cluster):
    """A recovery gives up the writes that only the lost nodes have, so this fault must leave no such write.

    The nodes die one by one, and the others catch up in between. Just before a group loses its majority, it needs
    every live copy for a commit. So the survivors have all that was committed, although the clients never pause.
    """
    before = status_at_rest(cluster)
    lost = choose_lost(cluster, before)
    survivors, live = [node for node in cluster.nodes if node not in lost], ids_of(cluster.nodes)
    note(f"nodes {[node.id for node in lost]}")
    for node in lost:
        await_spread(survivors[0], live)
        node.kill()
        live.remove(node.id)
    await_status(survivors[0], lambda status: all(group["leader"] is None for group in groups_in(status).values()
                                                  if 2 * len(voters_of(group) & live) <= len(voters_of(group))),
                 "the groups without a majority have no leader")
    plan = random.choice(survivors).attempt("cluster", "recover", stdin=subprocess.DEVNULL)
    expect(plan.stdout, f"there is no plan: {plan.stderr}")
    await_status(survivors[0], lambda status: members_in(status) == members_in(before), "the plan has changed nothing")
    recover(survivors)
    cluster.recoveries += 1
    for node in lost:  # together they can be a majority of the old members
        node.launch()
    for node in lost:
        wait_until(lambda: not node.is_running(), f"node {node.id}, which was given up, exits")
        expect(node.process.returncode > 0 and "given up" in node.messages_of_this_run(),
               f"node {node.id} exited with {node.process.returncode}: {node.messages_of_this_run()[-2000:]}")
        node.kill()
        empty(node, survivors[0])
    cluster.start_all(lost)
    await_one_cluster(cluster, before)


SLIPS = [emptied_first_node, refused_removal, refused_recovery, overlapping_changes, lost_majority]
