"""Damages the files of a node as a bad disk would, and waits until the node has healed."""
import contextlib
import os
import random
import re

from support.checks import expect, wait_until
from support.programs import run

PAGE = 4096
# The first pattern that matches decides, so a file that a later version adds counts as metadata.
KINDS = {
    "topic_data": r"(\.shard-\d+/log/)?segment-[0-9a-f]+",
    "image": r"\.shard-\d+/image",
    "identity": r"\.shard-\d+/identity",
    "open_segment": r"\.shard-\d+/raft/open-\d+",
    "closed_segment": r"\.shard-\d+/raft/\d+-\d+",
    "metadata": r".*",
}


def files_of(node, kind):
    def kind_of(path):
        return next(name for name, pattern in KINDS.items() if re.fullmatch(pattern, str(path.relative_to(node.data))))
    paths = (node.data / folder / name for folder, _, names in os.walk(node.data) for name in names)
    return sorted(path for path in paths if path.is_file() and kind_of(path) == kind)


def used_pages(file):
    """The offsets of the pages that hold something. Most files are largely holes or zeros."""
    offset = 0
    with contextlib.suppress(OSError):  # ENXIO after the last data
        while True:
            offset = os.lseek(file.fileno(), offset, os.SEEK_DATA)
            offset -= offset % PAGE
            if os.pread(file.fileno(), PAGE, offset).strip(b"\0"):
                yield offset
            offset += PAGE


def flip_bit(file, offset):
    byte, = os.pread(file.fileno(), 1, offset) or b"\0"
    os.pwrite(file.fileno(), bytes([byte ^ 1 << random.randrange(8)]), offset)


def zero_page(file, offset):
    offset -= offset % PAGE
    os.pwrite(file.fileno(), bytes(len(os.pread(file.fileno(), PAGE, offset))), offset)


def truncate(file, offset):
    file.truncate(random.choice((offset, offset - offset % PAGE)))


HARMS = (flip_bit, zero_page, truncate)


def damage_anywhere(node, kind, harm):
    """Harms a random used byte in a file of this kind. Returns a description, or None if no such file has any."""
    paths = files_of(node, kind)
    for path in random.sample(paths, len(paths)):
        with contextlib.suppress(FileNotFoundError), open(path, "r+b", buffering=0) as file:
            if pages := list(used_pages(file)):
                page = random.choice(pages)
                offset = page + random.randrange(max(1, len(os.pread(file.fileno(), PAGE, page).rstrip(b"\0"))))
                harm(file, offset)
                return f"{harm.__name__} at {offset} of {path.relative_to(node.data)}"
    return None


def damage_file(path, text, harm=flip_bit, before=0):
    """Harms the byte that lies so many bytes before the first `text`. Returns False if the file lacks the text."""
    with open(path, "r+b", buffering=0) as file:
        if (offset := file.readall().find(text.encode())) >= 0:
            harm(file, offset - before)
    return offset >= 0


def damage_text(node, kind, text, **how):
    """In topic data it finds only plain blocks. A topic's first block of 4 KiB is never packed."""
    expect(any(damage_file(path, text, **how) for path in files_of(node, kind)),
           f"node {node.id} has no {kind} with '{text}'")


def copy_directory(source, destination):
    run("cp", "-a", "--sparse=always", source, destination)


def expect_running(node):
    expect(node.is_running(), f"node {node.id} has exited: {node.messages_of_this_run()[-2000:]}")


def is_sound(status):
    return status.get("health") == "ok" and status["votes"] and not status["stale"]


def await_sound(*nodes):
    """Waits until the nodes know of no damage, vote, and have applied what was committed before this call."""
    def are_sound():
        nonlocal committed
        for node in nodes:
            expect_running(node)
        members = {member["id"]: member for member in nodes[0].status()["nodes"]}
        expect({node.id for node in nodes} <= set(members), f"node {nodes[0].id} knows only the members {members}")
        committed = committed or max(member.get("commit_index", 0) for member in members.values())
        own = [members[node.id] for node in nodes]
        return all(is_sound(status) and status["applied_index"] >= committed for status in own) and own

    committed = 0
    return wait_until(are_sound, f"nodes {[node.id for node in nodes]} are sound")


def await_healed(node):
    """Waits until a whole scrub that began after this call has found nothing. Needs a short --scrub-interval."""
    def scrub_finds_nothing():
        def after_a_whole_scrub():
            expect_running(node)
            return (status := node.own_status())["scrubs"] >= before["scrubs"] + 2 and status

        before, = await_sound(node)
        after = wait_until(after_a_whole_scrub, f"node {node.id} scrubs its files")
        return is_sound(after) and after["damages"] == before["damages"]
    wait_until(scrub_finds_nothing, f"node {node.id} has healed")
