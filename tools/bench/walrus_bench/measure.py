"""Runs the sides of a case in turn, and sums up their figures."""
import dataclasses
import math
import statistics
import sys

from .model import Failure, Missing, Unfit, Unit
from .place import Build, Surroundings, new_place, require
from .row import Case, Side

WALRUS = "walrus"


@dataclasses.dataclass(frozen=True)
class Result:
    """One case against one peer. The members are those of --json."""
    row: str
    what: str
    unit: str
    runs: int
    walrus: float
    peer: str | None = None
    peer_value: float | None = None
    ratio: float | None = None
    ratio_low: float | None = None
    ratio_high: float | None = None
    target: float | None = None

    def is_short(self) -> bool:
        if self.target is None:
            return False
        return self.walrus > self.target if self.ratio is None else self.ratio < self.target

    def figure_text(self, figure: float | None) -> str:
        return "" if figure is None else rounded(figure) + ("" if self.unit == Unit.RATE.value else " ") + self.unit

    def ratio_text(self) -> str:
        if self.ratio is None or self.ratio_low is None or self.ratio_high is None:
            return ""
        spread = f" ({rounded(self.ratio_low)} to {rounded(self.ratio_high)})"
        return rounded(self.ratio) + (spread if self.runs > 1 else "")


def rounded(number: float) -> str:
    """Three digits, or two below 1."""
    if number <= 0:
        return "0"
    decimals = (2 if number >= 1 else 1) - math.floor(math.log10(number))
    return f"{round(number, decimals):,.{max(decimals, 0)}f}"


@dataclasses.dataclass(frozen=True)
class Contest:
    """Who takes part in each case."""
    around: Surroundings
    build: Build
    against: Build | None  # replaces the peers
    left_out: tuple[str, ...]  # how the names of unwanted peers begin

    def sides(self, case: Case) -> dict[str, tuple[Side, Build]]:
        sides = {WALRUS: (case.row.ours, self.build)}
        if self.against is not None:
            return sides | {"the other build": (case.row.ours, self.against)}
        return sides | {name: (side, self.build) for name, side in case.row.peers.items()
                        if not name.startswith(self.left_out)}

    def once(self, case: Case, name: str, side: Side, build: Build) -> float:
        try:
            with new_place(self.around, build, case.settings, case.row.unit) as place:
                figure = side(place)
            require(figure > 0, f"its figure is {figure}")
        except (Failure, OSError) as error:
            raise Failure(f"{name}: {error}") from None
        return figure

    def measure(self, case: Case) -> tuple[list[Result], bool]:
        """Also returns whether every peer took part. Raises Missing if walrus itself cannot."""
        sides = self.sides(case)
        figures: dict[str, list[float]] = {name: [] for name in sides}
        self.around.versions.clear()
        for run in range(case.settings.runs):
            for name in list(reversed(figures) if run % 2 else figures):
                try:
                    figures[name].append(self.once(case, name, *sides[name]))
                except Unfit:
                    del figures[name], sides[name]
                except Missing as missing:
                    if name == WALRUS:
                        raise
                    print(f"walrus: {case.name} is not compared with {name}, which needs {missing}", file=sys.stderr)
                    del figures[name]
        is_whole = len(figures) == len(sides)
        return self.summarize(case, figures.pop(WALRUS), figures), is_whole

    def summarize(self, case: Case, ours: list[float], peers: dict[str, list[float]]) -> list[Result]:
        row = case.row
        alone = Result(case.name, case.what, row.unit.value.strip(), len(ours), statistics.median(ours))
        target = row.target if self.against is None and not self.around.is_quick else None
        results = []
        for name, theirs in peers.items():
            ratios = [row.unit.ratio(*pair) for pair in zip(ours, theirs, strict=True)]
            results.append(dataclasses.replace(alone, peer=name, peer_value=statistics.median(theirs), target=target,
                                               ratio=statistics.median(ratios), ratio_low=min(ratios),
                                               ratio_high=max(ratios)))
        return results or [dataclasses.replace(alone, target=None if row.peers else target)]
