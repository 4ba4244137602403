"""What a seed decides before its trial begins."""
import dataclasses
from random import Random

MIB = 1 << 20
PROGRAMS = {"WALRUS": "tools/walrus", "WALRUSFS": "fs/walrusfs", "WALRUS_LIBRARY": "engine/libwalrus.so"}

# A value that is listed twice is twice as likely.
CHOICES = {
    "through": ("library", "library", "mount", "mount", "node"),
    # The log itself, or another program: once, or whenever a block becomes free.
    "filler": ("log", "once", "greedy"),
    "way_out": ("consume", "acknowledge", "cancel", "skip", "delete_group", "trim", "delete", "age", "size",
                "pack", "pack_unasked"),
    # What has become of the log's process when another program fills the disk.
    "meanwhile": ("works", "works", "works", "closed", "killed"),
    # A copy shares its blocks with the original where it can. A sparse one has holes in place of zeros.
    "copy": ("no", "no", "no", "shared", "sparse"),
    "topics": (2, 5, 12, 40, 300),
    "partitions": (0, 0, 3, 40),
    "groups": (1, 2, 4, 12),
    "jobs": (20, 20, 100, 600),
    "restarts": (0, 1, 1, 3),
    "free_mib_min": (0, 0, 0, 2, 24),
    "compress": ("off", "late", "at_once"),
    "undo": ("0", "24h"),
    "sync": ("each", "every:20ms", "every:200ms", "none"),
    "io": ("io_uring", "posix", "mmap"),
    # Over how many partitions the space is spread that the way out frees.
    "spread": (0, 0, 30),
    # Further nodes, whose disks have room.
    "peers": (0, 0, 0, 2),
    # If not 0, all topics are unique, and a further one has so many ids. Only a wish sets it.
    "ids": (0,),
}

Shape = dataclasses.make_dataclass("Shape", CHOICES)


def choose(seed, file_system, wishes):
    """`wishes` has values that replace those of the seed."""
    dice = Random(f"shape {seed}")
    shape = Shape(**{name: dice.choice(values) for name, values in CHOICES.items()} | wishes)
    if file_system == "quota" and shape.through == "node" and "through" not in wishes:
        shape.through = "mount"  # this quota can refuse even an overwrite of the Raft log, which stops the node
    if file_system == "quota" and shape.filler == "greedy" and "filler" not in wishes:
        shape.filler = "once"  # each overwrite would cost ballast: a limit that engine/io/ballast.h states
    if (file_system, shape.copy, shape.meanwhile, shape.filler) == ("btrfs", "sparse", "closed", "greedy"):
        shape.meanwhile = "killed"  # the first open of a copy releases the whole ballast for a moment
    if shape.way_out.startswith("pack"):
        shape.compress = "late"  # so that the blocks are still plain when the disk is full
        if shape.copy == "sparse" and shape.meanwhile == "closed":
            shape.meanwhile = "killed"  # such a copy has no ballast for packs until it is opened with free space
    if shape.way_out not in ("delete", "age", "pack", "pack_unasked"):
        shape.spread = 0  # the other ways may keep the last block of each partition
    if shape.through != "node":
        shape.peers = 0
    if shape.filler == "log":
        shape.meanwhile = "works"
    if shape.through == "library":
        shape.undo = "0"
    if shape.through == "node":
        shape.undo, shape.free_mib_min = "0", 0  # a node has a reserve of its own
        if shape.copy == "sparse" and shape.meanwhile == "closed":
            shape.meanwhile = "killed"  # such a copy has lost the node's ballast until its first start
        shape.topics, shape.jobs = min(shape.topics, 100), min(shape.jobs, 300)  # each step goes through Raft
    return shape


def describe(shape):
    return " ".join(f"{name}={value}" for name, value in dataclasses.asdict(shape).items())
