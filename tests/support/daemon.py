"""What a server, a node and a remote mount have in common."""
import signal
import subprocess

from support.checks import PATIENCE_SECONDS, expect, wait_until

CRASHES = (signal.SIGABRT, signal.SIGBUS, signal.SIGFPE, signal.SIGILL, signal.SIGSEGV, signal.SIGSYS)


class Daemon:
    """A process in the foreground that can be started again and again.

    Its messages are in a file log-*, where the cluster looks for the reports of sanitizers.
    """

    def __init__(self, cluster, name, has_mount=True):
        self.cluster = cluster
        self.log = cluster.root / f"log-{name}"
        self.mount = cluster.root / f"mnt-{name}" if has_mount else None
        self.process = None
        if has_mount:
            self.mount.mkdir()

    def spawn(self, command, **options):
        with open(self.log, "a") as log:
            self.log_start = log.tell()
            self.process = subprocess.Popen([str(word) for word in command], stderr=log, stdin=subprocess.DEVNULL,
                                            **options)

    def messages(self):
        return self.log.read_text(errors="replace")

    def messages_of_this_run(self):
        with open(self.log, errors="replace") as log:
            log.seek(self.log_start)
            return log.read()

    def is_running(self):
        return self.process is not None and self.process.poll() is None

    def await_start(self):
        wait_until(lambda: not self.is_running() or "serving" in self.messages_of_this_run(), f"{self} serves")
        expect(self.is_running(), f"{self} did not start: {self.messages_of_this_run()}")

    def stop(self):
        self.process.send_signal(signal.SIGTERM)
        code = self.process.wait(PATIENCE_SECONDS)
        self.after_exit()
        expect(code == 0, f"{self} exited with {code}: {self.messages_of_this_run()[-2000:]}")

    def freeze(self):
        """Sends SIGSTOP, and waits for its effect: the process goes on until one of its threads takes the signal."""
        self.process.send_signal(signal.SIGSTOP)
        wait_until(lambda: not self.is_running() or self.is_frozen(), f"{self} stops")

    def is_frozen(self):
        """A thread that is still in a system call will not return from it to the program."""
        with open(f"/proc/{self.process.pid}/status") as status:
            return "State:\tT" in status.read()

    def stop_if_running(self):
        if self.is_running():
            self.stop()

    def kill(self):
        if self.process is not None:
            self.process.kill()
            if -self.process.wait() in CRASHES:
                self.cluster.crashes[self.process.pid] = (f"{self} has crashed with {self.process.returncode}: "
                                                          f"{self.messages_of_this_run()[-2000:]}")
            self.after_exit()
        if self.mount:
            subprocess.run(["fusermount3", "-uzq", self.mount], stderr=subprocess.DEVNULL)

    def after_exit(self):
        """A subclass removes here what its process leaves behind."""
