"""What the parts of the package campaign share: the commands of the pages, and an operator's steps on a machine."""
import concurrent.futures
import pathlib
import re
import shutil
import sys

from machines import Failure

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TOP / "tests/docs"))
from blocks import blocks_of  # noqa: E402


class Page:
    """The code blocks of a page, by section."""

    def __init__(self, name):
        self.name, self.text = name, (TOP / "docs" / name).read_text()
        self.sections, self.unused = {}, set()
        for block in blocks_of(self.text):
            if not block.runs:  # tests/docs/pages.py runs the others
                self.sections.setdefault(block.heading, []).append(re.sub(r"\s*\\\n\s*", " ", block.text))
                if block.language != "console":  # and the transcripts
                    self.unused.add(block.heading)

    def blocks(self, heading):
        self.unused.discard(heading)
        return self.sections[heading]

    def quoted(self, command):
        """A command that the page has in its text."""
        if f"`{command}`" not in " ".join(self.text.split()):
            raise Failure(f"{self.name} no longer has `{command}`")
        return command


INSTALLING, RUNNING = Page("installing.md"), Page("running.md")
CLUSTER, REMOTE = Page("cluster.md"), Page("remote.md")


def first_example():
    """The first block of the README."""
    return next(blocks_of((TOP / "README.md").read_text())).text


def step(text):
    print(f"== {text}", flush=True)


def expect(what, wanted, got):
    if wanted != got:
        raise Failure(f"{what}: wanted {wanted!r}, got {got!r}")


def on_all(machines, action):
    with concurrent.futures.ThreadPoolExecutor(len(machines)) as pool:
        return list(pool.map(action, machines))


def main_pid(machine, unit):
    return machine.sh(f"systemctl show --value -p MainPID {unit}")


def daemon_pid(machine, name):
    """The daemon of a local log. The main process of its unit is the keeper."""
    return machine.sh(f"grep -o '[0-9]*' /var/lib/walrus/{name}/lock | head -n 1")


def edit_unit(machine, unit, settings):
    """What `systemctl edit` does, without its editor."""
    machine.write(f"/etc/systemd/system/{unit}.service.d/override.conf", settings)
    machine.sh("systemctl daemon-reload")


def for_node(machine, text):
    """The page's flags with this machine's id and address."""
    text = re.sub(r"--node-id \d+", f"--node-id {machine.number}", text)
    return re.sub(r"(--raft-host|--client-host) [\d.]+", rf"\1 {machine.address}", text)


def share_cluster_key(machines):
    first = machines[0]
    key = "etc/walrus/cluster.key"
    first.sh(CLUSTER.quoted(f"walrus cluster key /{key}"))
    for machine in machines[1:]:
        shutil.copy(first.root / key, machine.root / key)


def start_node_units(machines):
    """Returns the mount point of the nodes."""
    _, settings, _ = Page("guide-cluster.md").blocks("Three real machines")
    start = RUNNING.quoted("systemctl enable --now walrus-node@main")
    unit = re.search(r"walrus-node@\w+", start)[0]
    place = f"/srv/walrus/{unit.split('@')[1]}"
    on_all(machines, lambda machine: edit_unit(machine, unit, for_node(machine, settings)))
    on_all(machines, lambda machine: machine.sh(start))
    return place
