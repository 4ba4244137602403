"""What a row is: some work, its settings, and the sides that do it."""
import dataclasses
import itertools
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from .model import MIB, Settings, Unit
from .place import Place

# With --quick, no setting is larger than this.
QUICK = dict(runs=1, duration=0.05, lines=2000, size=300_000, entries=300, bytes=8 * MIB, topics=20, groups=5, nodes=4,
             shards=4)

# The ways to reach a log, for rows that use a mount's files and for rows that use commands.
FILES = ("mount", "remote", "cluster")
COMMANDS = ("daemon", "direct", "url", "cluster")

# A side does its work in an empty directory, checks it, and returns its figure in the row's unit.
Side = Callable[[Place], float]


class Row:
    """`settings` are members of Settings. One that is a tuple gives the row a case for each value.

    `what` may name settings in braces. `target` is the lowest ratio that we aim at, or without peers
    the highest figure.
    """

    def __init__(self, name: str, what: str, ours: Side, peers: Mapping[str, Side] | None = None,
                 unit: Unit = Unit.RATE, target: float | None = None, **settings: Any):
        self.name, self.what, self.ours, self.peers = name, what, ours, dict(peers or {})
        self.unit, self.target, self.settings = unit, target, settings

    def cases(self, options: Mapping[str, Any]) -> Iterator["Case"]:
        """Of an option with several values, a row takes them only if it has that setting."""
        chosen = dict(self.settings)
        for name, value in options.items():
            if name == "via":
                chosen[name] = tuple(via for via in value if via in self.ways())
            elif name in chosen or not isinstance(value, tuple):
                chosen[name] = value
        lists = {name: value if isinstance(value, tuple) else (value,) for name, value in chosen.items()}
        own = {name: value for name, value in self.settings.items() if isinstance(value, tuple)}
        named = [name for name, values in lists.items() if len(values) > 1 or own.get(name, values) != values]
        for values in itertools.product(*lists.values()):
            settings = Settings(**dict(zip(lists, values)))
            yield Case("/".join([self.name, *(str(getattr(settings, name)) for name in named)]), self, settings)

    def ways(self) -> tuple[str, ...]:
        """A row that lists its ways also works through the others of their kind."""
        via = self.settings.get("via", Settings.via)
        if not isinstance(via, tuple):
            return (via,)
        return FILES if via[0] in FILES else COMMANDS


@dataclasses.dataclass(frozen=True)
class Case:
    name: str  # such as jobs-single/8
    row: Row
    settings: Settings

    @property
    def what(self) -> str:
        return self.row.what.format_map(vars(self.settings))

    def made_quick(self) -> "Case":
        limited = {name: min(getattr(self.settings, name), most) for name, most in QUICK.items()}
        limited["size"] = limited["size"] or QUICK["size"]
        return Case(self.name, self.row, Settings(**(vars(self.settings) | limited)))
