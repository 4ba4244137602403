"""Topic ids and negative offsets in a cluster at level 3, and after its upgrade: by_level.py PORT MOUNT before|after"""
import os
import pathlib
import sys
import time

from group_wire import Wire

RETRIED = {14, 15, 16, 25}


def split(port, mount, topic):
    """Returns the topic's id before and after. The first one must go on working."""
    (mount / topic).write_text("a\nb\nc\n")
    first = Wire(port).describe(topic).id
    os.setxattr(mount / topic, "user.walrus.partitions", b"2")
    assert Wire(port).fetch(topic, 0, 0, 13, uuid=first).end == 3
    return first, Wire(port).describe(topic).id


def commit(port, *offsets):
    """Waits until the cluster has a coordinator, and the mount has released the cursor's file."""
    while True:
        found = Wire(port).find()
        errors = [found.error] if found.error else Wire(found.port).commit(*offsets, group="levels")
        if not RETRIED & set(errors):
            return errors
        time.sleep(0.05)


def main(port, mount, phase):
    is_upgraded = phase == "after"
    first, second = split(port, mount, phase)
    assert (first == second) == is_upgraded, "at level 3, a node shows the id that version 0.2.3 shows"
    if is_upgraded:
        assert Wire(port).describe("before").id.hex() == (mount / "id-at-level-3").read_text().strip()
    else:
        (mount / "id-at-level-3").write_text(second.hex() + "\n")
    for offset in -1, -2:  # KafkaJS commits these, and reads them back
        rows = [(phase, 0, offset, ""), (phase, 1, 0, "stored")]
        assert commit(port, (phase, 0, 2, "")) == [0]
        assert commit(port, *rows) == [0, 0]
        assert [row for row in Wire(Wire(port).find().port).offsets("levels") if row[0] == phase] == rows
        assert (mount / ".cursor/@levels" / phase / "0").read_text() == ("2\n" if is_upgraded else "0\n")


if __name__ == "__main__":
    main(int(sys.argv[1]), pathlib.Path(sys.argv[2]), sys.argv[3])
