#!/usr/bin/python3
"""Builds and installs walrus on a stock Debian 12, and runs the commands of installing.md, running.md and
cluster.md there, and the guides' units. On new machines, it then upgrades the last release while it is in use.

It needs root, debootstrap, systemd-container, micromamba and a Debian mirror. The commands are read from the pages, and
a section of the last two pages whose commands no step has run fails the campaign. The trees stay in the cache directory
with their ccache, so a second run downloads nothing. Delete that directory to try the installation of the build's
packages again.
"""
import argparse
import contextlib
import os
import pathlib
import re
import shlex
import shutil
import signal
import sys
import tempfile

from machines import Failure, bootstrap, copy_tree, in_chroot, kept_tree, run, start_machines, wait_for
from steps import (CLUSTER, INSTALLING, REMOTE, RUNNING, TOP, Page, daemon_pid, edit_unit, expect, first_example,
                   for_node, main_pid, on_all, share_cluster_key, start_node_units, step)
from upgrade import build_released, try_upgrade

SOURCES = "/root/walrus"
MACHINE_PACKAGES = ("systemd", "systemd-sysv", "dbus", "iproute2")
AS_NOBODY = "setpriv --reuid=nobody --regid=nogroup --clear-groups"


def copy_sources(tree):
    target = tree / SOURCES.lstrip("/")
    shutil.rmtree(target, ignore_errors=True)
    for name in run("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", cwd=TOP).split("\0"):
        if os.path.lexists(TOP / name) and name:
            (target / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(TOP / name, target / name, follow_symlinks=False)


def build(cache, name, commands):
    """Runs the commands in a tree of their own, so that no other way of building has installed anything there."""
    def create(tree):
        copy_tree(cache / "stock", tree)
        in_chroot(tree, "apt-get update && apt-get install -y --no-install-recommends ccache", network=True)
        run(TOP / "tools/install-compiler", tree)

    tree = kept_tree(cache / name, create)
    copy_sources(tree)
    for old in tree.glob("root/*.deb"):
        old.unlink()
    for command in commands:
        step(f"{name}: {command}")
        in_chroot(tree, f"cd {SOURCES}; {command}", network=command.startswith("tools/install-packages"))
    expect("backports among the apt sources", "", in_chroot(tree, "grep -rs backports /etc/apt || true"))
    return tree


def build_packages(cache):
    commands = INSTALLING.blocks("As Debian packages")[0].splitlines()[:-1]
    return build(cache, "packages", ["tools/install-packages raft-source", *commands]) / "root"


def install_from_source(cache):
    tree = build(cache, "source", ["find /usr/local ! -type d -ipath '*walrus*' -delete; rm -rf /etc/walrus",
                                   *INSTALLING.blocks("From source")[0].splitlines()])
    in_chroot(tree, "walrus --version; walrusfs --version; ldconfig -p | grep libwalrus.so.1; test -d /etc/walrus; "
                    "ls /sbin/mount.walrusfs /usr/local/lib/systemd/system/walrus-node@.service "
                    "/usr/local/share/man/man1/walrus.1; grep -q crc32_ieee /usr/local/bin/walrusfs")


def prepare_machine_tree(cache, packages, released):
    """A stock tree whose apt has downloaded what the packages need, because the machines reach no mirror."""
    tree = kept_tree(cache / "machine", lambda path: copy_tree(cache / "stock", path))
    copy_sources(tree)
    for old in tree.glob("root/*.deb"):
        old.unlink()
    for package in packages.glob("*.deb"):
        shutil.copy(package, tree / "root")
    shutil.rmtree(tree / "root/released", ignore_errors=True)
    shutil.copytree(released, tree / "root/released")
    (tree / "etc/apt/apt.conf.d/90yes").write_text('APT::Get::Assume-Yes "true";\n')
    install = INSTALLING.blocks("As Debian packages")[0].splitlines()[-1]
    commands = (install, install.replace("../", "../released/"),
                "apt-get install python3-minimal libpython3-stdlib plocate")
    download = " && ".join(f"{command} --download-only" for command in commands)
    in_chroot(tree, f"cd {SOURCES}; ({download}) || (apt-get update && {download})", network=True)
    return tree


def install(machine):
    machine.sh(f"cd {SOURCES}; {INSTALLING.blocks('As Debian packages')[0].splitlines()[-1]}")


def try_examples(machine):
    step("running.md: the examples")
    machine.sh("apt-get install python3-minimal libpython3-stdlib")
    machine.sh(f"WALRUS=/usr/bin/walrus WALRUSFS=/usr/bin/walrusfs python3 {SOURCES}/tests/docs/pages.py "
               f"{SOURCES}/docs/running.md 5")


def try_ordinary_user(machine):
    step("README.md: the first example, as an ordinary user")
    machine.sh(f"{AS_NOBODY} --reset-env bash -ec {shlex.quote('cd $(mktemp -d); ' + first_example())} >printed")
    output = machine.sh("cat printed")  # without the worker's notes on standard error
    expect("the example's output", re.findall(r"# prints (.*)", first_example()), output.splitlines())


def try_guides(machine):
    step("guide-logs.md: start at boot")
    logs, place = Page("guide-logs.md"), "/srv/walrus/main"
    settings, = logs.blocks("Start at boot")
    machine.sh(f"{logs.quoted('systemctl enable --now walrusfs@main')}; systemctl stop walrusfs@main")
    machine.write("/etc/systemd/system/web.service", "[Service]\nType=oneshot\nExecStart=echo served\n")
    edit_unit(machine, "web", settings)
    expect("the service's output", "served", machine.sh(f"systemctl start web; cat {place}/web"))

    step("guide-jobs.md: a worker as a service")
    machine.write("/usr/local/bin/send", "#!/bin/sh\nxargs >>/root/sent\n")
    machine.write("/etc/systemd/system/worker.service", Page("guide-jobs.md").blocks("Running workers")[-1])
    machine.sh(f"chmod +x /usr/local/bin/send; walrus -D {place} group create mailers; echo ann >>{place}/mail")
    machine.sh("systemctl daemon-reload; systemctl start worker")
    wait_for(lambda: machine.succeeds("grep ann sent"), "the first job")
    machine.sh(f"systemctl restart walrusfs@main; echo bob >>{place}/mail")
    wait_for(lambda: machine.succeeds("grep bob sent"), "a job after the mount's restart")
    machine.sh("systemctl stop worker; systemctl disable --now walrusfs@main; rm -r /var/lib/walrus/main")


def try_unit(machine):
    step("running.md: systemd")
    start, = RUNNING.blocks("systemd")
    unit, topic = "walrusfs@orders", "/srv/walrus/orders/new"
    machine.sh(f"echo 'retention = all' >/etc/walrus/walrusfs.conf; {start}")
    machine.sh(f"echo one >>{topic}")
    killed = main_pid(machine, unit)
    machine.sh(f"kill -9 {killed}")
    wait_for(lambda: main_pid(machine, unit) != killed and machine.succeeds(f"grep one {topic}"), "a new daemon")

    step("running.md: an upgrade keeps files open")
    keeper, old = main_pid(machine, unit), daemon_pid(machine, "orders")
    machine.sh(f"exec 3>>{topic}; echo two >&3; dpkg -i walrusfs_*.deb 3>&-; echo three >&3")
    wait_for(lambda: daemon_pid(machine, "orders") not in (old, ""), "a new daemon")
    expect("the unit's main process", keeper, main_pid(machine, unit))

    step("running.md: a revival keeps files open")
    machine.sh(f"exec 3<{topic}; kill -9 {daemon_pid(machine, 'orders')}; grep three <&3")
    expect("the unit's main process", keeper, main_pid(machine, unit))

    step("running.md: letting other users in")
    machine.sh(RUNNING.blocks("Letting other users in")[0])
    expect("what www-data consumes", "hit", machine.sh(
        f"cd {os.path.dirname(topic)}; setpriv --reuid=www-data --regid=www-data --clear-groups "
        "sh -ec 'echo hit >>web; cat .drain/web'"))
    machine.sh("sed -i /allow_other/d /etc/walrus/walrusfs.conf")

    step("running.md: a daemon that is not root")
    settings, = RUNNING.blocks("A daemon that is not root")
    machine.sh(RUNNING.quoted("useradd --system walrus"))
    edit_unit(machine, unit, settings)
    machine.sh(f"systemctl restart {unit}; chmod 666 {topic}; {AS_NOBODY} sh -c 'echo four >>{topic}'")
    expect("the daemon's user", "walrus", machine.sh(f"stat -c %U /proc/{main_pid(machine, unit)}/"))
    expect("entries", "one two three four", machine.sh(f"{AS_NOBODY} cat {topic} | xargs"))
    machine.sh(f"systemctl stop {unit}")
    expect("a write to the bare mount point works", False, machine.succeeds(f"echo lost >>{topic}"))
    machine.sh(f"systemctl start {unit}")


def try_fstab(machine):
    step("running.md: fstab")
    line, mount = RUNNING.blocks("fstab")
    place = line.split()[1]
    machine.sh("cat >>/etc/fstab", input=line)
    machine.sh(f"{mount}echo one >>{place}/new")

    step("running.md: both mounts return after a reboot")
    machine.power_off()
    machine.boot()
    wait_for(lambda: machine.succeeds(f"{AS_NOBODY} ls {place}/new /srv/walrus/orders/new"), "both mounts")

    step("running.md: read-only mounts")
    machine.sh(f"{RUNNING.quoted('mount -o remount,ro MOUNTPOINT').replace('MOUNTPOINT', place)}")
    expect("a write to a read-only mount works", False, machine.succeeds(f"echo lost >>{place}/new"))
    machine.sh(f"mount -o remount,rw {place}; echo two >>{place}/orders; walrus umount {place}")
    overlay, = RUNNING.blocks("Read-only mounts")
    expect("consumed from an overlay", "two", machine.sh(overlay.replace("SNAPSHOT/DATADIR", line.split()[0])))
    machine.sh(f"rm -r {line.split()[0]}")


def check_cluster(machines, place, entry):
    on_all(machines, lambda machine: wait_for(lambda: machine.succeeds(f"mountpoint {place}"), "a node's mount"))
    machines[0].sh(f"echo {entry} >>{place}/orders")
    for machine in machines:
        expect(f"the last entry on node {machine.number}", entry, machine.sh(f"tail -n 1 {place}/orders"))
    expect("consumed", entry, machines[-1].sh(f"cat {place}/.drain/orders"))


def try_cluster_by_hand(machines):
    step("cluster.md: on one machine")
    first = machines[0]
    first.sh(CLUSTER.quoted("walrus cluster up DIR").replace("DIR", "demo") + " >up.log 2>&1 || { cat up.log; false; }")
    expect("consumed", "one", first.sh("echo one >>demo/mnt1/orders; cat demo/mnt3/.drain/orders"))
    first.sh(CLUSTER.quoted("walrus cluster down DIR").replace("DIR", "demo"))

    step("cluster.md: setting up")
    share_cluster_key(machines)
    mkdir, serve = CLUSTER.blocks("Setting up")[0].splitlines()
    on_all(machines, lambda machine: machine.sh(mkdir))

    def start(machine):
        """In the foreground of a unit, which the steps can watch and stop."""
        command = for_node(machine, serve).replace(" --background", "")
        machine.sh(f"systemd-run --collect --unit=by-hand -p KillMode=mixed sh -c {shlex.quote('exec ' + command)}")

    data, place = (re.search(rf" {flag} (\S+)", serve)[1] for flag in ("-D", "--mount"))
    on_all(machines, start)
    check_cluster(machines, place, "one")

    step("cluster.md: watching it, and looking for damage")
    status = CLUSTER.quoted("walrus cluster status DATADIR").replace("DATADIR", data)
    wait_for(lambda: len(re.findall(r":6000 .*(leader|follower)", first.sh(status))) == 3, "three voters")
    columns = CLUSTER.blocks("Watching it")[0].splitlines()[0]
    expect("the status has the page's columns", True, columns in first.sh(status))
    first.sh(f"WALRUS_DATA_DIR={data} {CLUSTER.quoted('walrus cluster verify')}")

    step("cluster.md: changing the nodes")

    def control(command, node=""):
        return first.sh(f"WALRUS_DATA_DIR={data} {CLUSTER.quoted(command).replace('ID', str(node))}")

    first.sh(f"WALRUS_DATA_DIR={data} {Page('upgrading.md').quoted('walrus cluster upgrade')}")
    control("walrus cluster transfer ID", 2)
    wait_for(lambda: "led by node 2" in first.sh(status), "node 2 to lead")
    control("walrus cluster remove ID", 3)
    wait_for(lambda: not machines[2].succeeds("systemctl is-active by-hand"), "the removed node to exit")
    machines[2].sh(f"systemctl stop by-hand || true; rm -r {data}")
    check_cluster(machines[:2], place, "two")
    start(machines[2])
    check_cluster(machines, place, "three")

    step("cluster.md: a majority is lost for good")
    on_all(machines[1:], lambda machine: machine.sh(f"systemctl stop by-hand; rm -r {data}"))
    first.sh(f"WALRUS_DATA_DIR={data} {CLUSTER.quoted('walrus cluster recover')} --yes")
    check_cluster([first], place, "four")
    on_all(machines[1:], start)
    check_cluster(machines, place, "five")
    expect("entries", "one two three four five", machines[2].sh(f"xargs <{place}/orders"))
    on_all(machines, lambda machine: machine.sh(f"systemctl stop by-hand; rm -r {data}"))


def try_node_unit(machines):
    step("running.md: a server")
    place = start_node_units(machines)
    _, _, watch = Page("guide-cluster.md").blocks("Three real machines")
    machines[0].sh(watch)
    check_cluster(machines, place, "one")
    machines[1].power_off()
    check_cluster(machines[::2], place, "two")
    machines[1].boot()
    check_cluster(machines, place, "three")


def try_outage(server, client):
    """No mount here has a timeout, so a command that waits for the server fails the campaign."""
    step("remote.md: at boot")
    unit, place, other = "walrusfs-remote@far", "/srv/walrus/far", "/mnt/far"
    url, credential = f"walrus://{server.address}:8090", "/etc/walrus/far.credential"
    server.sh("walrus cluster key far.key; systemd-run --collect --unit=far-server "
              f"walrus serve -D /root/far --client-host {server.address} --port 8090 --require-credential "
              "--cluster-key /root/far.key")
    client.sh(f"umask 077; cat >{credential}",
              input=server.sh("walrus credential create far --cluster-key far.key --rights read,write") + "\n")
    wait_for(lambda: client.succeeds(f"walrus -D {url} --credential {credential} topic ls"), "the server")
    edit_unit(client, unit, f'[Service]\nEnvironment="WALRUS_URL={url}"\n')
    client.sh("cat >>/etc/fstab", input=f"{url} {other} walrusfs credential={credential},_netdev,nofail,revive 0 0\n")
    client.sh(f"mkdir {other}; apt-get install plocate; {REMOTE.blocks('At boot')[0].splitlines()[-1]}")

    def status():
        return client.sh(f"systemctl show --value -p StatusText {unit}")

    def start_outage():
        client.sh(f"systemctl start {unit}; mountpoint -q {other} || mount {other}; echo one >>{place}/far-topic")
        server.sh("systemctl kill --signal=STOP far-server")

    def end_outage():
        server.sh("systemctl kill --signal=CONT far-server")

    step("remote.md: the host goes on while no node answers")
    start_outage()
    client.sh(f"systemctl daemon-reload; stat {place} {other}; df; cat {place}/.walrus/errors; updatedb")
    expect("topics that updatedb found", "", client.sh("plocate far-topic || true"))
    wait_for(lambda: status().startswith("no node answers since"), "the status of the outage")
    upgrade = client.sh("dpkg -i walrusfs_*.deb")
    expect("the upgrade names the cause", True, "cannot reach any node" in upgrade)
    end_outage()
    wait_for(lambda: status().startswith("serving"), "the status after the outage")
    wait_for(lambda: client.succeeds(f"journalctl -u {unit} | grep 'a node answers again'"), "the end in the journal")

    step("remote.md: a stop and a shutdown while no node answers")
    start_outage()
    client.sh(f"systemctl stop {unit}; umount {other}")
    expect("the stop", "success", client.sh(f"systemctl show --value -p Result {unit}"))
    end_outage()
    start_outage()
    client.sh(f"sed -i '\\|{other}|d' /etc/fstab")
    client.power_off()
    client.boot()
    expect("units that were killed", "", client.sh("journalctl -b -1 | grep -E 'far.*timed out' || true"))
    end_outage()
    server.sh("systemctl stop far-server")


def try_purge(machine):
    step(f"installing.md: removing the packages from machine {machine.number}")
    kept = "find /var/lib/walrus /etc/walrus -mindepth 1 -maxdepth 1 | sort"
    before = machine.sh(kept)
    machine.sh(INSTALLING.quoted("apt-get purge walrusfs walrus-tools"))
    expect("logs and keys", before, machine.sh(kept))
    expect("daemons", "", machine.sh("grep -sl walrus /proc/[0-9]*/comm || true"))
    expect("mounts", "", machine.sh("findmnt -t fuse.walrusfs || true"))
    expect("enabled units", "", machine.sh("find /etc/systemd/system -type l -name 'walrus*'"))
    expect("mount points", "", machine.sh("find /srv -mindepth 1"))


def try_pages(machines):
    step("installing.md: the packages")
    on_all(machines, install)
    for part in (try_examples, try_ordinary_user, try_unit, try_fstab):
        part(machines[0])
    try_guides(machines[2])
    try_cluster_by_hand(machines)
    try_node_unit(machines)
    try_outage(machines[1], machines[0])
    for machine in machines:
        try_purge(machine)
    # tests/fs/process checks the options and stands in for Docker.
    elsewhere = {"Options", "The image"}
    for page in (RUNNING, CLUSTER):
        expect(f"sections of {page.name} whose commands were not run", set(), page.unused - elsewhere)


PARTS = {"pages": try_pages, "upgrade": try_upgrade}


def on_new_machines(part, tree):
    with contextlib.ExitStack() as stack:
        work = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(dir=tree.parent)))
        step("booting three machines")
        machines = start_machines(stack, 3, tree, work)
        try:
            part(machines)
        except Failure as failure:
            print(f"-- {failure}", flush=True)  # a shutdown that fails too would hide it
            for machine in machines:
                if machine.init:
                    print(f"-- journal of machine {machine.number}")
                    print(machine.sh("journalctl -o cat -n 30 -u 'walrus*' -u by-hand || true"), flush=True)
            raise


def campaign(arguments):
    cache = arguments.cache.resolve()
    cache.mkdir(parents=True, exist_ok=True)
    step("debootstrap")
    kept_tree(cache / "stock", lambda tree: bootstrap(tree, "bookworm", arguments.mirror, MACHINE_PACKAGES))
    released = arguments.released or build_released(cache)
    packages = arguments.packages or build_packages(cache)
    if not arguments.packages:
        install_from_source(cache)
    tree = prepare_machine_tree(cache, packages, released)
    for name, part in PARTS.items():
        if arguments.only in (None, name):
            on_new_machines(part, tree)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--cache", type=pathlib.Path, default=pathlib.Path("/var/tmp/walrus-debian12"),
                        metavar="DIRECTORY", help="where the trees stay (default: %(default)s)")
    parser.add_argument("--mirror", metavar="URL", help="the Debian mirror (default: that of debootstrap)")
    parser.add_argument("--packages", type=pathlib.Path, metavar="DIRECTORY",
                        help="install the packages in DIRECTORY, and do not build these sources")
    parser.add_argument("--released", type=pathlib.Path, metavar="DIRECTORY",
                        help="upgrade from the packages of the last release in DIRECTORY (default: build them from the "
                             "git history, on this machine)")
    parser.add_argument("--only", choices=PARTS, help="run one part")
    arguments = parser.parse_args()
    if os.geteuid() != 0 or not all(map(shutil.which, ("debootstrap", "systemd-nspawn", "ip"))):
        print("skipped: needs root and `tools/install-packages systems`", file=sys.stderr)
        return 77
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    try:
        campaign(arguments)
    except Failure as failure:
        print(f"FAILED: {failure}", file=sys.stderr)
        return 1
    print("ok")
    return 0


sys.exit(main())
