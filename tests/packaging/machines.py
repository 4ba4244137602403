"""Debian trees from debootstrap, and machines that boot them under systemd-nspawn.

Only apt reaches the host's network, from a chroot. Machines are joined by a bridge in a network namespace of their own.
"""
import contextlib
import os
import pathlib
import select
import shutil
import signal
import subprocess

from support.checks import poll

ENVIRONMENT = {"PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/root",
               "LC_ALL": "C.UTF-8", "DEBIAN_FRONTEND": "noninteractive"}
PATIENCE = 300


class Failure(Exception):
    pass


class Refusal(Failure):
    """A command has ended with an exit code other than 0."""


def run(*command, **options):
    """Returns what the command printed. Raises Failure unless it succeeds."""
    try:
        done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace",
                              **({"stdin": subprocess.DEVNULL} if "input" not in options else {}), **options)
    except subprocess.TimeoutExpired as expired:
        raise Failure(f"{command[-1]}: did not end\n{(expired.output or b'').decode(errors='replace')}") from None
    if done.returncode != 0:
        raise Refusal(f"{command[-1]}: exit code {done.returncode}\n{done.stdout[-6000:]}")
    return done.stdout.strip()


def wait_for(condition, what):
    if not poll(condition, PATIENCE, pause=0.2, longest_pause=0.2):
        raise Failure(f"waited in vain for {what}")


def kept_tree(path, create):
    """Calls create(directory) unless an earlier run has completed the tree."""
    if not path.exists():
        partial = path.with_suffix(".partial")
        shutil.rmtree(partial, ignore_errors=True)
        create(partial)
        partial.rename(path)
    return path


def bootstrap(tree, suite, mirror, packages=()):
    """Without a mirror, debootstrap uses its own default."""
    run("debootstrap", "--variant=minbase", *([f"--include={','.join(packages)}"] if packages else []), suite, tree,
        *([mirror] if mirror else []))


def copy_tree(source, destination):
    run("cp", "-a", "--reflink=auto", source, destination)


def in_chroot(tree, script, network=False):
    """Runs a shell script in a tree, where it sees none of the host's processes."""
    return run("unshare", "--mount", "--pid", "--fork", "--kill-child", *([] if network else ["--net"]),
               f"--root={tree}", "--mount-proc", "bash", "-ec", script, env=ENVIRONMENT)


def own_cgroups():
    """This process's directory in each hierarchy that systemd uses to track processes."""
    paths = dict(line.split(":", 2)[1:] for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines())
    top = pathlib.Path("/sys/fs/cgroup")
    hybrid = {"": top / "unified", "name=systemd": top / "systemd"}
    places = {"": top} if (top / "cgroup.controllers").exists() else hybrid
    return [place / paths[name].lstrip("/") for name, place in places.items() if name in paths and place.exists()]


def remove_cgroup(path):
    for folder, _, _ in os.walk(path, topdown=False):
        os.rmdir(folder)


class Machine:
    """A booted copy of a tree, with the address 192.0.2.NUMBER. Everything is undone when `stack` closes."""

    def __init__(self, stack, number, tree, work, switch):
        self.number, self.address = number, f"192.0.2.{number}"
        self.name = f"{switch}-{number}"
        self.root = work / self.name
        self.console = work / f"{self.name}.log"
        self.network = network_namespace(stack, self.name)
        run("ip", "-n", switch, "link", "add", f"port{number}", "type", "veth", "peer", "eth0", "netns", self.name)
        run("ip", "-n", switch, "link", "set", f"port{number}", "master", "bridge0", "up")
        run("ip", "-n", self.name, "address", "add", f"{self.address}/24", "dev", "eth0")
        run("ip", "-n", self.name, "link", "set", "eth0", "up")
        run("ip", "-n", self.name, "link", "set", "lo", "up")
        stack.callback(self.delete)
        copy_tree(tree, self.root)
        (self.root / "etc/machine-id").write_text(os.urandom(16).hex() + "\n")
        (self.root / "etc/resolv.conf").write_text("")
        # udev gives the device this mode on a real system, but does not run in a container.
        self.fuse = work / f"{self.name}.fuse"
        run("mknod", "-m", "666", self.fuse, "c", "10", "229")
        # Without a manager on the host to separate them, all machines would share one cgroup.
        self.cgroups = [parent / self.name for parent in own_cgroups()]
        for cgroup in self.cgroups:
            cgroup.mkdir()
            stack.callback(remove_cgroup, cgroup)
        self.nspawn = self.init = None
        self.shells = []
        stack.callback(self.power_off)
        self.boot()

    def enter_cgroups(self):
        for cgroup in self.cgroups:
            (cgroup / "cgroup.procs").write_text("0")

    def find_init(self):
        if self.nspawn.poll() is not None:
            raise Failure(f"systemd-nspawn has exited:\n{self.console.read_text(errors='replace')[-3000:]}")
        for child in pathlib.Path(f"/proc/{self.nspawn.pid}/task/{self.nspawn.pid}/children").read_text().split():
            with contextlib.suppress(OSError):
                if pathlib.Path(f"/proc/{child}/comm").read_text() == "systemd\n":
                    self.init = child
        return self.init

    def boot(self):
        self.start()
        self.await_boot()

    def start(self):
        with open(self.console, "a") as console:
            self.nspawn = subprocess.Popen(
                ["systemd-nspawn", "--boot", "--register=no", "--keep-unit", "--console=read-only", "--resolv-conf=off",
                 "--link-journal=no", f"--directory={self.root}", f"--network-namespace-path={self.network}",
                 f"--bind={self.fuse}:/dev/fuse"],
                stdin=subprocess.DEVNULL, stdout=console, stderr=console, preexec_fn=self.enter_cgroups)

    def await_boot(self):
        """The boot of a cluster node ends only when a majority runs."""
        wait_for(self.find_init, "systemd to start")
        wait_for(lambda: self.succeeds("systemctl is-system-running | grep -xE 'running|degraded'"), "the boot")

    def power_off(self):
        while self.shells:  # systemd is not their parent, and would wait 90 s for their end
            self.shells.pop().process.stdin.close()
        if self.nspawn is not None and self.nspawn.poll() is None:
            self.nspawn.terminate()
            try:
                self.nspawn.wait(PATIENCE)
            except subprocess.TimeoutExpired:
                os.kill(int(self.init or self.nspawn.pid), signal.SIGKILL)
                self.nspawn.wait()
                raise Failure(f"machine {self.number} did not shut down") from None
        self.init = None

    def delete(self):
        subprocess.run(["chattr", "-R", "-f", "-i", self.root / "srv"], check=False)
        shutil.rmtree(self.root, ignore_errors=True)

    def bash(self):
        return ["nsenter", f"--target={self.init}", "--mount", "--uts", "--ipc", "--net", "--pid", "--root", "--wd",
                "bash", "-e"]

    def sh(self, script, **options):
        """Runs a shell script as root. Returns what it printed."""
        return run(*self.bash(), "-c", f"cd /root; {script}", env=ENVIRONMENT, timeout=PATIENCE, **options)

    def succeeds(self, script):
        try:
            self.sh(script)
        except Refusal:
            return False
        return True

    def write(self, path, text):
        self.sh(f"mkdir -p {os.path.dirname(path)}; cat >{path}", input=text)


class Shell:
    """A shell on a machine that keeps its files open between scripts. It ends with the machine at the latest."""

    END = b"end of the script\n"

    def __init__(self, machine):
        self.process = subprocess.Popen(machine.bash(), stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        stderr=subprocess.STDOUT, env=ENVIRONMENT, bufsize=0)
        machine.shells.append(self)

    def sh(self, script):
        self.process.stdin.write(f"{script}\necho ".encode() + self.END)
        output = b""
        while not output.endswith(self.END):
            if not select.select([self.process.stdout], [], [], PATIENCE)[0]:
                raise Failure(f"{script}: did not end")
            if not (piece := self.process.stdout.read(4096)):
                raise Failure(f"{script}: exit code {self.process.wait()}\n{output.decode(errors='replace')}")
            output += piece
        return output.removesuffix(self.END).decode(errors="replace").strip()

    def close(self):
        self.process.communicate(timeout=PATIENCE)


def network_namespace(stack, name):
    run("ip", "netns", "add", name)
    stack.callback(run, "ip", "netns", "delete", name)
    return f"/run/netns/{name}"


def start_machines(stack, count, tree, work):
    switch = f"walrus{os.getpid()}"
    network_namespace(stack, switch)
    run("ip", "-n", switch, "link", "add", "bridge0", "up", "type", "bridge")
    return [Machine(stack, number, tree, work, switch) for number in range(1, count + 1)]
