"""All that a user can see of one side, as a dictionary that is equal for equal logs."""
import errno
import json
import os
import re

from calls import brief, view_path, without_times
from plan import LATER

# Times, ids and the place on the disk belong to one log. How much is durable depends on the moment, and the counters of
# events start again with a daemon.
OWN_FIGURES = re.compile(
    r"(.*\.)?(id|\w+_ns|durable\w*|blocks|disk_bytes|pack\w+|last_\w+|held_pid|acknowledged|failed|cancelled"
    r"|condition|\w*workers|redeliveries|dead_letters|overtaken|repeats)")


def read(path):
    with open(path, "rb", buffering=0) as file:
        return file.read()


def figures(side, topic):
    """The lines of .stat, or nothing if there is no such topic. Each mount knows only its own readers."""
    try:
        lines = read(f"{side.mount}/.stat/{topic}").decode().splitlines()
    except (FileNotFoundError, NotADirectoryError, IsADirectoryError):
        return {}
    return dict(line.partition(" ")[::2] for line in lines if not line.startswith("reader."))


def groups_in(topic_figures):
    return [key.split(".")[1] for key in topic_figures if key.endswith(".cursor")]


def names(side, folder=""):
    """Each name with whether it is a directory, parents first."""
    for entry in sorted(os.scandir(f"{side.mount}/{folder}"), key=lambda entry: entry.name):
        yield folder + entry.name, entry.is_dir()
        if entry.is_dir():
            yield from names(side, f"{folder}{entry.name}/")


def topics(side):
    return [name for name, is_directory in names(side) if not is_directory]


def partitions(side, name):
    try:
        return int(os.getxattr(f"{side.mount}/{name}", "user.walrus.partitions"))
    except OSError as error:
        if error.errno != errno.ENODATA:
            raise
        return 0


def whole_topic(side, topic):
    """The partitioned topic of a partition, or else the topic itself."""
    folder = os.path.dirname(topic)
    return folder if folder and partitions(side, folder) else topic


def peek(side, group, topic):
    return read(f"{side.mount}/{view_path('peek', group, topic)}")


def is_for_another_group(record, group):
    return any(header["key"] == "walrus.redrive" and not header["value"].startswith(f"{group}/")
               for header in record.get("headers", []))


def of_topic(side, topic):
    stated = figures(side, topic)
    seen = {key: value for key, value in stated.items() if not OWN_FIGURES.fullmatch(key)}
    seen["content"] = brief(read(f"{side.mount}/{topic}"))
    seen["settings"] = read(f"{side.mount}/.config/{topic}").decode()
    records = without_times(read(f"{side.mount}/.records/{topic}"))
    seen["records"] = brief(json.dumps(records).encode())
    seen["counted entries"] = len(records)
    seen["entries for later"] = sum(LATER.rstrip("Z") in str(record) for record in records)
    for group in groups_in(stated):
        seen[f"next for {group}"] = brief(peek(side, group, topic))
        cursor = int(stated[f"group.{group}.cursor"])
        # This is an upper limit, because a cursor can go back over entries that the group has skipped already.
        seen[f"group.{group}.to_skip"] = sum(record["sequence"] >= cursor and is_for_another_group(record, group)
                                             for record in records)
    return seen


def everything(side):
    seen = {}
    for name, is_directory in names(side):
        status = os.stat(f"{side.mount}/{name}")
        seen[f"{name}: mode and owner"] = [oct(status.st_mode), status.st_uid, status.st_gid]
        if not is_directory:
            seen |= {f"{name}: {key}": value for key, value in of_topic(side, name).items()}
        else:
            seen[f"{name}: partitions"] = partitions(side, name)
    return seen


def groups(side):
    return without_times(side.front.walrus("group", "ls", "--json"))


def lists(side):
    """What only commands show."""
    return {f"group {group['group']}": group for group in groups(side)} | {
        "deleted topics": sorted(side.front.walrus("topic", "ls", "--deleted").split())}
