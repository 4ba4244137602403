"""One seed: a log is set up, its disk fills, the work goes on, and one large topic gives its space back."""
import collections
import contextlib
import re
import shutil

from chores import Chores
from disk import FILE_SYSTEMS, FULL
from extents import unused_in_log
from model import Group
from shape import MIB
from support.checks import PATIENCE_SECONDS, Finding, expect, poll
from support.programs import WALRUS, run
from user import Killed, User, noise, text

COPIES = {"shared": ["--reflink=auto"], "sparse": ["--reflink=never", "--sparse=always"]}
LAST_BLOCK_BYTES = 4 * MIB  # retention may keep it
SLACK_BYTES = 2 * MIB  # for the log's small files, packs, and the file system's own records
NODE_RESERVE_BYTES = 50 * MIB  # a node refuses appends at about this much free space
IDS_AT_ONCE = 1000
RAFT_SEGMENT_BYTES = 4 * MIB
CLOSED_RAFT_SEGMENT = r"\d+-\d+$"


class Trial:
    def __init__(self, cluster, disk, shape, dice):
        self.disk, self.shape, self.dice = disk, shape, dice
        self.user = User(cluster, shape, disk.folder / "log")
        if shape.through == "node" and FILE_SYSTEMS[disk.kind] == "btrfs":  # as the manual asks for so small a disk
            self.user.during_start = disk.lock
        self.chores = Chores(self.user, shape, dice)
        self.stage = "setting up"
        self.bulk = self.flood = self.consumer = self.many_ids = None
        self.is_far_below_limit = False
        self.due_bytes = 0  # what the way out must free at least
        self.old_raft_bytes = 0  # in closed Raft segments, before the way out
        self.pinning_extents = set()  # see pinned_bytes()
        self.old_unused = {}  # in all extents, before the way out

    def run(self):
        self.set_up()
        self.stage = "filling the disk"
        self.fill()
        self.stage = "working on the full disk"
        self.work_while_full()
        self.stage = "the way out"
        self.work_free()
        self.stage = "with room again"
        self.finish()

    def do_chores(self, count_max):
        for _ in range(self.dice.randint(0, count_max)):
            self.chores.do_one()

    def set_up(self):
        user, shape = self.user, self.shape
        user.start()
        self.chores.set_up()
        self.do_chores(15)
        if shape.copy == "shared":  # the original keeps its blocks, so the large topic comes later
            user.stop()
            self.copy()
            user.start()
        self.flood = user.create_topic("flood", "all")
        self.set_up_bulk()
        if shape.ids:
            self.many_ids = user.create_topic("ids", "all")
            while len(self.many_ids.entries) < shape.ids:
                expect(user.append(self.many_ids, [1] * IDS_AT_ONCE), "an append fails, although the disk has room")
        if shape.copy == "sparse" and shape.meanwhile != "closed":
            user.stop()
            self.copy()
            user.start()

    def copy(self):
        original, self.user.data = self.user.data, self.disk.folder / "copy"
        run("cp", "-a", *COPIES[self.shape.copy], original, self.user.data)
        if self.shape.copy == "sparse":
            shutil.rmtree(original)
            self.pinning_extents = set(self.unused_in_extents())

    def set_up_bulk(self):
        """Creates the topic that the way out frees."""
        user, dice, way_out = self.user, self.dice, self.shape.way_out
        is_queue = way_out in ("consume", "acknowledge", "cancel", "skip", "delete_group")
        retention = dice.choice(("default", "consumed")) if is_queue else "all"
        source = text if way_out.startswith("pack") else noise
        self.bulk = user.create_topic("bulk", retention, self.shape.spread)
        parts = user.partitions_of(self.bulk)
        entry_bytes, total_bytes = dice.choice((60, 130, 250)) << 10, dice.randint(11, 14) * MIB
        for number in range(total_bytes // (3 * entry_bytes) + 1):
            is_stored = user.append(parts[number % len(parts)], [entry_bytes] * 3, source)
            expect(is_stored, "an append fails, although the disk has room")
        self.due_bytes = total_bytes - LAST_BLOCK_BYTES - SLACK_BYTES
        if not is_queue:
            return
        self.consumer = self.chores.new_group("consumer", works=way_out != "consume")
        if way_out == "delete_group" or dice.random() < 0.5:
            user.leave(self.use(self.bulk.queue(self.consumer)))
        if way_out == "delete_group":
            user.skip(self.bulk.queue(user.create_group(Group("other", works=False))))

    def use(self, queue):
        """Gives the group its cursor."""
        (self.user.take if queue.group.works else self.user.consume)(queue)
        return queue

    def append_until_refused(self):
        for size in (240 << 10, 15 << 10, 1000):
            while self.user.append(self.flood, [size] * 4, noise):
                pass

    def keeps_limit(self):
        self.disk.settle()
        return self.disk.free_bytes() >= self.shape.free_mib_min * MIB - SLACK_BYTES

    def fill(self):
        user, disk, shape = self.user, self.disk, self.shape
        if shape.filler == "log":
            kept_bytes = NODE_RESERVE_BYTES if shape.through == "node" else shape.free_mib_min * MIB
            disk.take_all_but(kept_bytes + self.dice.randint(2, 8) * MIB)
            self.do_chores(15)
            self.append_until_refused()
            # A pack may go below the limit until its block is freed.
            seconds = PATIENCE_SECONDS if shape.compress == "at_once" else 0
            expect(disk.kind == "quota" or poll(self.keeps_limit, seconds), "the appends have passed free_bytes_min")
            return
        if shape.meanwhile == "closed":
            user.stop()
            if shape.copy == "sparse":
                self.copy()
        elif shape.meanwhile == "killed":
            self.kill_during(lambda: self.do_chores(15))
        disk.start_taking(self.dice.uniform(0, 0.02), goes_on=shape.filler == "greedy")
        if shape.meanwhile == "works":
            self.do_chores(30)
        disk.fill()
        if shape.filler == "greedy":
            user.before_call = disk.take_news
        if shape.meanwhile != "works":
            user.start()
        if self.dice.random() < 0.7:  # a refused append makes the log give up the space for its next blocks
            self.append_until_refused()
            disk.fill()

    def kill_during(self, work):
        self.user.kill_in(self.dice.uniform(0, self.dice.choice((0.002, 0.03))))
        with contextlib.suppress(Killed):
            work()
        self.user.await_kill()

    def top_up(self):
        """The chores have freed a little, which would make the next step easy."""
        if self.shape.filler == "log":
            self.append_until_refused()
        else:
            self.disk.fill()

    def work_while_full(self):
        if self.many_ids:
            self.user.trim(self.many_ids, len(self.many_ids.entries))
        self.chores.do_large_ones()
        for _ in range(self.shape.restarts):
            self.top_up()
            if self.dice.random() < 0.7:
                self.kill_during(lambda: self.do_chores(15))
            else:
                self.user.stop()
            if self.shape.filler != "log":
                self.disk.fill()
            self.user.start()
            self.do_chores(30)
        self.do_chores(30)

    def take_way_out(self):
        """It goes on where a kill has interrupted it."""
        user, bulk, way_out = self.user, self.bulk, self.shape.way_out
        queue = bulk.queue(self.consumer) if "consumer" in user.groups else None
        if way_out == "consume":
            while queue.has_ready():
                user.consume(queue)
        elif way_out == "acknowledge":
            while queue.has_ready():
                jobs = [user.take(queue) for _ in range(self.dice.randint(1, 60)) if queue.has_ready()]
                for job in self.dice.sample(jobs, len(jobs)):
                    user.acknowledge(queue, job)
        elif way_out == "cancel" and queue.has_ready():
            user.cancel(queue, list(queue.certain()))
        elif way_out == "skip":
            user.skip(queue)
        elif way_out == "delete_group" and queue:
            user.delete_group(self.consumer)
        elif way_out == "trim":
            user.trim(bulk, len(bulk.entries) - self.dice.randint(0, 1))
        elif way_out == "delete" and bulk.name in user.topics:
            user.delete_topic(bulk)
        elif way_out in ("age", "size"):
            for part in user.partitions_of(bulk):
                user.set_retention(part, "age:100ms" if way_out == "age" else "bytes:1000")
        elif way_out == "pack":
            # The ballast cannot be refilled beside a greedy program. It must last until the due space is free.
            with contextlib.suppress(OSError):
                user.change("compress", may_fail=FULL if self.shape.filler == "greedy" else ())
        elif way_out == "pack_unasked":
            user.delay_ms = 0

    def work_free(self):
        user, shape = self.user, self.shape
        self.top_up()
        self.old_raft_bytes = self.node_bytes(CLOSED_RAFT_SEGMENT)
        self.old_unused = self.unused_in_extents()
        left_bytes, stored_bytes = self.left_bytes(), self.stored_bytes()
        # The file system itself can pass the limit: XFS takes 128 KiB for each write into a shared block.
        self.is_far_below_limit = self.disk.free_bytes() < shape.free_mib_min * MIB - SLACK_BYTES
        is_killed = shape.restarts > 0 and self.dice.random() < 0.3
        if is_killed:
            self.kill_during(self.take_way_out)
            self.start_and_note_cuts()
        self.take_way_out()
        if shape.way_out == "pack_unasked":
            user.stop()
            self.start_and_note_cuts()
        # Undo gives way only to an append if it had the entries at the start, or if statvfs does not show the limit.
        is_undoable = shape.undo != "0" and (self.consumer is not None or shape.way_out == "delete")
        needs_append = is_undoable and (is_killed or self.disk.kind == "quota")
        if self.frees_at_once() and (self.dice.random() < 0.5 or needs_append):
            self.stage = "appending right after the way out"
            for count in range(1, self.due_bytes // 2 // MIB + 1):
                expect(self.append_mib() or self.pins_room_of(count), "the append is refused")
            return
        if "consumer" in user.groups and self.consumer.repeats_max:
            user.leave(self.bulk.queue(self.consumer))  # it stores its cursor
        if not needs_append:
            self.await_shrinking(left_bytes, stored_bytes)
        if not self.leaves_room():
            self.give_back()
        self.await_append()

    def start_and_note_cuts(self):
        self.user.start()
        if self.shape.through == "node":
            self.pinning_extents |= {extent for extent, size in self.unused_in_extents().items() if size > 0}

    def await_shrinking(self, left_bytes, stored_bytes):
        self.await_space("the log's files shrink", lambda: stored_bytes - self.stored_bytes())
        self.await_space("statvfs shows the space", lambda: self.left_bytes() + self.pinned_bytes() - left_bytes)

    def leaves_room(self):
        """Whether appends may use what the way out frees."""
        shape = self.shape
        if shape.through == "node":
            return shape.filler == "log" and len(self.flood.entries) > 0
        if shape.filler == "log":
            return not (self.is_far_below_limit and shape.copy == "shared")
        return shape.filler == "once" and shape.free_mib_min == 0

    def frees_at_once(self):
        in_background = self.shape.through == "node" or self.shape.way_out in ("age", "pack_unasked")
        return self.leaves_room() and not in_background

    def file_sizes(self, pattern="**/*"):
        for file in self.user.data.glob(pattern):
            with contextlib.suppress(FileNotFoundError):
                yield file.name, file.stat().st_blocks * 512

    def stored_bytes(self):
        """Without a node's folders, whose ballast and Raft log could hide that nothing is freed."""
        return sum(size for _, size in self.file_sizes("*"))

    def node_bytes(self, pattern):
        return sum(size for name, size in self.file_sizes(".shard-*/**/*") if re.match(pattern, name))

    def unused_in_extents(self):
        if FILE_SYSTEMS[self.disk.kind] != "btrfs":
            return {}
        self.disk.settle()
        return unused_in_log(self.user.data)

    def pinned_bytes(self):
        """What the way out has given up and btrfs keeps, because it frees only whole extents.

        Two kinds of extent count. cp puts several topics into one. And a starting node cuts off the end of a block,
        and on a full disk cannot move the rest.
        """
        unused = self.unused_in_extents() if self.pinning_extents else {}
        return sum(max(unused.get(extent, 0) - self.old_unused.get(extent, 0), 0) for extent in self.pinning_extents)

    def pins_room_of(self, append_count):
        return self.due_bytes - self.pinned_bytes() < 2 * append_count * MIB

    def left_bytes(self):
        """A node may spend freed space on its ballast and its next Raft segment. A start closes the present one."""
        closed_bytes = min(max(self.node_bytes(CLOSED_RAFT_SEGMENT) - self.old_raft_bytes, 0), RAFT_SEGMENT_BYTES)
        return self.disk.left_by_log_bytes() + self.node_bytes("ballast|open-|.spare-") + closed_bytes

    def await_space(self, what, gained_bytes):
        if not poll(lambda: gained_bytes() >= self.due_bytes, PATIENCE_SECONDS):
            raise Finding(f"gave up waiting until {what}: {gained_bytes() >> 10} KiB of {self.due_bytes >> 10}")

    def append_mib(self):
        return self.user.append(self.flood, [250 << 10] * 4, noise)

    def await_append(self):
        expect(poll(lambda: self.append_mib() or self.pins_room_of(1), PATIENCE_SECONDS), "appends do not resume")

    def give_back(self):
        self.user.before_call = lambda: None
        self.pinning_extents.clear()
        self.disk.give_back()

    def repeat_ids(self):
        """A greedy program may have taken the ballast for them."""
        if not self.many_ids or self.shape.filler == "greedy":
            return
        topic = self.many_ids
        self.user.change("append", topic.name, [(None, payload) for payload in topic.entries[::IDS_AT_ONCE]])
        expect(self.user.call("read", topic.name)[1] == len(topic.entries), "the ids of trimmed entries are lost")

    def finish(self):
        user = self.user
        self.give_back()
        self.await_append()
        for topic in self.dice.sample(self.chores.topics(), min(len(self.chores.topics()), 10)):
            expect(self.chores.append(topic), "an append is refused, although the disk has room")
        self.do_chores(10)
        if self.dice.random() < 0.5:
            self.kill_during(lambda: self.do_chores(15))
        else:
            user.stop()
        user.start()
        self.repeat_ids()
        user.stop()
        try:
            run(WALRUS, "-D", user.data, "check")
        except RuntimeError as error:
            raise Finding(str(error)) from None

    def report(self):
        """For whoever looks into a finding."""
        messages = self.user.front.daemon.messages().splitlines()[-8:]
        files = collections.Counter()
        for name, size in self.file_sizes():
            files[re.sub("[0-9][0-9a-f]*", "N", name)] += size
        files = [f"{name} {size >> 10}K" for name, size in sorted(files.items())]
        return [f"free: {self.disk.free_bytes() >> 10} KiB", f"files: {', '.join(files)}",
                *(f"call: {call}" for call in self.user.history), *(f"said: {line}" for line in messages),
                *(f"stack, {count} times: {stack}" for stack, count in collections.Counter(self.user.stacks).items())]
