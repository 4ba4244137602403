"""Sides whose work is a script, as a user would type it.

A script has the functions of functions.bash, the input as $IN (a path without spaces), its number of lines as $N, and
the settings $DURATION_US and $TOPICS. It does one thing for each line of the input, unless it sets COUNT. It can also
set FIGURE, and is then not timed. It adds the processes that it leaves running to PIDS.
"""
import dataclasses
import os
import pathlib
from collections.abc import Callable

from . import servers
from .model import Missing, Unit
from .place import HERE, Place

# The shell reads the clock itself, so that its own start does not count.
SCRIPT = """{before}
{settle}
begin=$EPOCHREALTIME
{{ {work}
}} >out
end=$EPOCHREALTIME
echo $((${{end/./}} - ${{begin/./}})) ${{COUNT:-$N}} ${{FIGURE:-}} >figure
{check}
"""


def bash(place: Place, script: str) -> str:
    place.need("bash")
    place.environment.update(IN=os.path.relpath(place.input.path), N=str(place.input.lines),
                             TOPICS=str(place.settings.topics), DURATION_US=str(round(place.settings.duration * 1e6)))
    return place.run("bash", "-c", f'. "$0"\n{script}', HERE / "functions.bash")


@dataclasses.dataclass(frozen=True)
class Plain:
    """A side without walrus. `work` is timed, and prints into the file `out`. `check` fails unless the work was done.

    It is empty only where the exit code of `work` shows that.
    """
    work: str
    check: str
    before: str = ""
    needs: tuple[str, ...] = ()  # programs
    server: Callable[[Place], object] | None = None

    def start(self, place: Place) -> None:
        if self.server is not None:
            self.server(place)

    def __call__(self, place: Place) -> float:
        place.need(*self.needs)
        self.start(place)
        settle = "" if place.around.is_quick else "sync -f ."
        bash(place, SCRIPT.format(before=self.before, settle=settle, work=self.work, check=self.check))
        microseconds, count, *figure = map(float, pathlib.Path("figure").read_text().split())
        seconds = max(microseconds, 1) / 1e6
        if figure:
            return figure[0]
        if place.unit is Unit.MILLISECONDS:
            return seconds * 1000 / count
        if place.unit is Unit.MEGABYTE_RATE:
            return place.input.bytes * count / place.input.lines / seconds / 1e6
        return count / seconds


@dataclasses.dataclass(frozen=True)
class Walrus(Plain):
    """A side with a new log, which commands reach without -D."""
    via: str = ""  # instead of the row's setting
    packed: bool = False  # the topic t has the input, packed before the daemon starts, so that nothing is decoded yet
    uses: tuple[str, ...] = ()  # options that an older walrus may lack, such as "grep --records"

    def start(self, place: Place) -> None:
        for command, option in (use.rsplit(" ", 1) for use in self.uses):
            if option not in place.run("walrus", *command.split(), "--help"):
                raise Missing(f"a walrus with `{command} {option}`")
        via = self.via or place.settings.via
        pack = 'store t; walrus compress t'
        if self.packed and via != "cluster":
            bash(place, pack)
        servers.reach(place, via)
        if self.packed and via == "cluster":
            bash(place, pack)
        super().start(place)
