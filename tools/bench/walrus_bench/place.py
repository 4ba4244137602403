"""Where one side works once: an empty directory, the programs of one build, and the processes that it has started."""
import contextlib
import ctypes
import dataclasses
import json
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from .inputs import Input, Inputs
from .model import Failure, Missing, Settings, Unit

HERE = pathlib.Path(__file__).resolve().parent
START_SECONDS = 120
STOP_SECONDS = 60
WORK_SECONDS = 900  # beyond a row's duration
PR_SET_PDEATHSIG = 1
LIBC = ctypes.CDLL(None)
PACKAGES = {"redis-cli": "redis-server", "rg": "ripgrep", "rsyslogd": "rsyslog rsyslog-relp", "node": "nodejs",
            "journalctl": "systemd"}

Word = str | int | os.PathLike[str]


@dataclasses.dataclass(frozen=True)
class Build:
    walrus: pathlib.Path
    walrusfs: pathlib.Path
    loops: pathlib.Path  # the directory of walrus-loops

    @staticmethod
    def around(walrus: pathlib.Path) -> "Build":
        """The programs beside this one, in a build directory or in an installation."""
        built = walrus.parent.parent / "fs/walrusfs"
        if built.exists() or (walrus.parent / "bench").is_dir():
            return Build(walrus, built, walrus.parent / "bench")
        return Build(walrus, walrus.with_name("walrusfs"), walrus.parent.parent / "libexec/walrus")

    def is_unoptimized(self) -> bool:
        """Only a build directory can tell."""
        options = self.walrus.parent.parent / "meson-info/intro-buildoptions.json"
        return options.exists() and any(option["name"] == "optimization" and option["value"] in ("0", "g", "1")
                                        for option in json.loads(options.read_text()))


@dataclasses.dataclass(frozen=True)
class Surroundings:
    """What all sides share."""
    directory: pathlib.Path
    inputs: Inputs
    systemd: pathlib.Path  # the tree that has journald
    started_in: pathlib.Path
    is_quick: bool
    versions: dict[str, str]  # of the peers that the current case has used


class Timing(NamedTuple):
    done: int
    seconds: float
    added: int

    @property
    def rate(self) -> float:
        return self.done / self.seconds


def end_with_the_driver() -> None:
    LIBC.prctl(PR_SET_PDEATHSIG, signal.SIGTERM)


def stop(process: subprocess.Popen[bytes]) -> None:
    """Ends the process, and whatever it has left behind in its process group."""
    if process.returncode is not None:
        return
    process.terminate()
    with contextlib.suppress(subprocess.TimeoutExpired):
        process.wait(STOP_SECONDS)
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


def last_words(log: pathlib.Path) -> str:
    return "; ".join(log.read_text(errors="replace").strip().splitlines()[-3:])


def require(is_true: bool, complaint: str) -> None:
    if not is_true:
        raise Failure(complaint)


def require_count(what: str, found: int, wanted: int) -> None:
    require(found == wanted, f"there are {found} {what} instead of {wanted}")


class Place:
    """The side's directory is the working directory."""

    def __init__(self, around: Surroundings, build: Build, settings: Settings, unit: Unit,
                 ending: contextlib.ExitStack):
        self.around, self.build, self.settings, self.unit, self.ending = around, build, settings, unit, ending
        self.started: dict[subprocess.Popen[bytes], pathlib.Path] = {}  # with their logs
        self.ports: set[int] = set()
        # Without the user's variables, walrus has its defaults. Debian puts servers into /usr/sbin.
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith("WALRUS_")}
        self.environment.update(PATH=f"{build.walrus.parent}:{os.environ.get('PATH', os.defpath)}:/usr/sbin",
                                LC_ALL="C", WALRUS_DATA_DIR="data", WALRUS_BACKEND=settings.backend)

    @property
    def input(self) -> Input:
        return self.around.inputs.get(self.settings)

    def need(self, *programs: str) -> None:
        for program in programs:
            if shutil.which(program, path=self.environment["PATH"]) is None:
                raise Missing(f"{program} in PATH (apt-get install {PACKAGES.get(program, program)})")

    def port(self) -> int:
        while True:
            with socket.socket() as probe:
                probe.bind(("127.0.0.1", 0))
                port: int = probe.getsockname()[1]
            if port not in self.ports:
                self.ports.add(port)
                return port

    def launch(self, words: tuple[Word, ...], log: pathlib.Path, output: pathlib.Path) -> subprocess.Popen[bytes]:
        """In a session of its own, as a daemon is. In the caller's session, the scheduler makes a mount look faster."""
        with output.open("ab") as stdout, log.open("ab") as stderr:
            process = subprocess.Popen([str(word) for word in words], stdin=subprocess.DEVNULL, stdout=stdout,
                                       stderr=stderr, env=self.environment, start_new_session=True,
                                       preexec_fn=end_with_the_driver)
        self.ending.callback(stop, process)
        return process

    def start(self, *words: Word) -> subprocess.Popen[bytes]:
        """Starts a server, which runs until the side is done."""
        log = pathlib.Path(f"server-{len(self.started)}.log")
        process = self.launch(words, log, log)
        self.started[process] = log
        return process

    def wait_until(self, what: str, is_ready: Callable[[], object], pause_seconds: float = 0.01) -> None:
        deadline = time.monotonic() + START_SECONDS
        while not is_ready():
            for process, log in self.started.items():
                if process.returncode is None and process.poll() is not None:
                    raise Failure(f"a server has ended before {what}: {last_words(log)}")
            require(time.monotonic() < deadline, f"{START_SECONDS} seconds have passed before {what}")
            time.sleep(pause_seconds)

    def attempt(self, *words: Word) -> tuple[int, str]:
        """Returns the command's exit code, and what it has printed or else its complaint."""
        output, log = pathlib.Path("command.out"), pathlib.Path("command.log")
        output.unlink(missing_ok=True)
        log.unlink(missing_ok=True)
        process = self.launch(words, log, output)
        try:
            code = process.wait(WORK_SECONDS + self.settings.duration)
        except subprocess.TimeoutExpired:
            raise Failure(f"{words[0]} does not end") from None
        return code, output.read_text(errors="replace") if code == 0 else last_words(log)

    def run(self, *words: Word) -> str:
        code, text = self.attempt(*words)
        require(code == 0, f"{os.path.basename(str(words[0]))} exited with {code}: {text}")
        return text

    def settle(self) -> None:
        """Writes back what the preparation has left, so that the timed work does not pay for it."""
        if not self.around.is_quick:
            self.run("sync", "-f", ".")

    def loop(self, name: str, **plan: Any) -> Timing:
        """Runs a timed loop in C. Those of the library contain the engine, so they come from the measured build."""
        program = (self.build.loops if name.startswith("library") else HERE.parent) / "walrus-loops"
        if not program.exists():
            raise Missing(f"{program}, which walrus has since 0.5.0")
        if name != "library-open":  # which must find the log as a killed process has left it
            self.settle()
        code, text = self.attempt(program, name, *plan_words(plan))
        if code == os.EX_UNAVAILABLE:
            raise Missing(text.partition(": ")[2])
        require(code == 0, text or f"the loop {name} exited with {code}")
        return timing_of(text)

    def plan(self) -> dict[str, Any]:
        """The settings of a loop that appends."""
        given = self.settings
        return dict(threads=given.threads, batch=given.batch, entries=given.entries, fsync=given.fsync,
                    duration_ms=max(round(given.duration * 1000), 1), min_bytes=given.min_size,
                    max_bytes=given.max_size)


def plan_words(plan: dict[str, Any]) -> list[str]:
    return [f"{name}={value if isinstance(value, str) else int(value)}" for name, value in plan.items()]


def timing_of(text: str) -> Timing:
    done, seconds, added = text.split()
    return Timing(int(done), float(seconds), int(added))


@contextlib.contextmanager
def new_place(around: Surroundings, build: Build, settings: Settings, unit: Unit) -> Iterator[Place]:
    with (tempfile.TemporaryDirectory(dir=around.directory) as directory, contextlib.chdir(directory),
          contextlib.ExitStack() as ending):
        yield Place(around, build, settings, unit, ending)
