"""The published figures, and the tables and pictures of the manual that show them.

tools/bench/figures.tsv has the figures. A page has `<!-- figures: CASE... -->`, and later `<!-- end -->`, and what lies
between them is generated. CASE@WORD shows only the peers whose names begin with WORD. With `ratios` instead of
`figures`, the cases of each row become columns, and `rates` adds walrus's own figures to these. With `picture NAME`,
they are drawn. A case that has no figure yet is left out.
"""
import csv
import html
import os
import pathlib
import re
import subprocess
import textwrap
from typing import NamedTuple

from . import table
from .measure import Contest, Result
from .model import Failure
from .options import Misuse
from .row import Case

BLOCK = re.compile(r"(<!-- (figures|ratios|rates|picture \w+):([^>]*)-->\n).*?(?=<!-- end -->)", re.S)
PAGE_COLUMNS = 130
COLOURS = ["#1b6ca8", "#8c8c8c", "#b3b3b3", "#d0d0d0"]


class Figure(NamedTuple):
    """As the manual prints it."""
    case: str
    walrus: str
    peer: str
    peer_value: str
    ratio: str
    source: str  # completes "Measured"


def figure_of(result: Result, source: str) -> Figure:
    return Figure(result.row, result.figure_text(result.walrus), result.peer or "",
                  result.figure_text(result.peer_value), result.ratio_text(), source)


def source_of(contest: Contest) -> str:
    version = subprocess.run([contest.build.walrus, "version"], capture_output=True, text=True).stdout.strip()
    model = re.search(r"^model name\s*: (.*)", pathlib.Path("/proc/cpuinfo").read_text(), re.M)
    processor = " ".join(re.sub(r"\(R\)|\(TM\)|Processor|CPU", "", model[1]).split()) if model else os.uname().machine
    kernel = ".".join(os.uname().release.split(".")[:2])
    peers = "".join(f", {name} {version}" for name, version in sorted(contest.around.versions.items()))
    return f"with {version}{peers} and Linux {kernel}, on {len(os.sched_getaffinity(0))} cores ({processor})"


def table_line(*cells: str) -> str:
    return "|" + "".join(f" {cell} |" if cell else " |" for cell in cells)


def list_table(lines: list[tuple[str, Figure]]) -> list[str]:
    """Each line has a description and a figure. A further peer does not repeat them."""
    text, last = ["| row | walrus | compared with | ratio |", "|---|--:|---|---|"], ""
    for what, figure in lines:
        own = (f"`{figure.case}`: {what}", figure.walrus) if figure.case != last else ("", "")
        text.append(table_line(*own, ": ".join(filter(None, (figure.peer, figure.peer_value))), figure.ratio))
        last = figure.case
    return text


def ratio_table(lines: list[tuple[Case, Figure]], has_rates: bool) -> list[str]:
    columns = list(dict.fromkeys(case.name.partition("/")[2] for case, _ in lines))
    cells: dict[tuple[str, str], dict[str, str]] = {}
    for case, figure in lines:
        title, column = f"`{case.row.name}`: {case.what}", case.name.partition("/")[2]
        if has_rates:
            cells.setdefault((case.row.name, title), {})[column] = figure.walrus
        if figure.ratio:
            against = f"against {figure.peer}" if has_rates else f"{title}, against {figure.peer}"
            cells.setdefault((case.row.name, against), {})[column] = figure.ratio
    return [table_line("row", *columns), "|---" * (1 + len(columns)) + "|",
            *(table_line(head, *(row.get(column, "") for column in columns)) for (_, head), row in cells.items())]


def widest_source(source: str, sources: list[str]) -> str:
    """A source that only names further peers describes this one too."""
    def parts(text: str) -> set[str]:
        return set(re.split(", | and ", text))
    return max((other for other in sources if parts(source) <= parts(other)), key=len)


def sources_note(lines: list[tuple[Case, Figure]]) -> str:
    """Names the rows of each source but the most common one."""
    sources = [figure.source for _, figure in lines]
    lines = [(case, figure._replace(source=widest_source(figure.source, sources))) for case, figure in lines]
    cases: dict[str, dict[str, None]] = {}
    for case, figure in lines:
        is_whole_row = all(other.source == figure.source for sibling, other in lines if sibling.row is case.row)
        cases.setdefault(figure.source, {})[f"`{case.row.name if is_whole_row else case.name}`"] = None
    usual, *others = sorted(cases, key=lambda source: -len(cases[source]))
    text = " ".join([f"Measured {usual}.", *(f"{', '.join(cases[source])}: {source}." for source in others)])
    return textwrap.fill(text, PAGE_COLUMNS, break_on_hyphens=False)


def picture(lines: list[tuple[Case, Figure]]) -> str:
    """A group of bars for each case, all on one scale."""
    groups: dict[str, dict[str, str]] = {}
    for case, figure in lines:
        groups.setdefault(f"{case.name}: {case.what}", {"walrus": figure.walrus})[figure.peer] = figure.peer_value
    values = {text: float(re.sub(r"[^\d.]", "", text)) for bars in groups.values() for text in bars.values()}
    parts, y = [], 4
    for title, bars in groups.items():
        y += 26
        parts.append(f'<text x="10" y="{y - 6}" font-weight="bold">{html.escape(title.replace("`", ""))}</text>')
        for colour, (name, text) in zip(COLOURS, bars.items()):
            width = max(round(480 * values[text] / max(values.values())), 1)
            parts.append(f'<text x="130" y="{y + 13}" text-anchor="end">{html.escape(name)}</text>'
                         f'<rect x="138" y="{y}" width="{width}" height="16" fill="{colour}"/>'
                         f'<text x="{144 + width}" y="{y + 13}">{html.escape(text)}</text>')
            y += 20
    return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" width="720" height="{y + 8}" font-family="sans-serif" '
                      'font-size="13">', '<rect width="100%" height="100%" fill="white"/>', *parts, "</svg>\n"])


def replace_text(path: pathlib.Path, text: str) -> None:
    if not path.exists() or path.read_text() != text:
        new = path.with_name(path.name + ".new")
        new.write_text(text)
        new.replace(path)


class Manual:
    def __init__(self, source: pathlib.Path):
        self.root, self.path = source, source / "tools/bench/figures.tsv"
        if not self.path.is_file():
            raise Misuse(f"{source} is not the source tree of walrus, because it has no tools/bench/figures.tsv")
        self.pages = [source / "README.md", *sorted(source.glob("docs/**/*.md"))]
        self.cases = {case.name: case for case in table.choose(["all"], {})}
        with self.path.open(newline="") as file:
            self.figures = [Figure(**line) for line in csv.DictReader(file, dialect="excel-tab", restval="")]

    def cases_of(self, word: str) -> list[Case]:
        name = word.partition("@")[0]
        cases = [case for case in self.cases.values() if name in (case.name, case.row.name)]
        if not cases:
            raise Failure(f"the manual shows '{name}', which `walrus bench --list` does not have")
        return cases

    def shown(self) -> set[str]:
        words = [word for page in self.pages for block in BLOCK.finditer(page.read_text()) for word in block[3].split()]
        return {case.name for word in words for case in self.cases_of(word)}

    def generate(self, page: pathlib.Path, block: re.Match[str]) -> str:
        lines = [(case, figure) for word in block[3].split() for case in self.cases_of(word) for figure in self.figures
                 if figure.case == case.name and figure.peer.startswith(word.partition("@")[2])]
        kind, _, name = block[2].partition(" ")
        if not lines:
            return block[1]
        if kind == "picture":
            path = self.root / f"docs/pictures/{name}.svg"
            replace_text(path, picture(lines))
            sides = ", ".join(dict.fromkeys(figure.peer for _, figure in lines))
            return f"{block[1]}![The rates of walrus and of {sides}]({os.path.relpath(path, page.parent)})\n"
        if kind == "figures":
            text = list_table([(case.what, figure) for case, figure in lines])
        else:
            text = ratio_table(lines, has_rates=kind == "rates")
        return block[1] + "\n".join(["", *text, "", sources_note(lines), ""])

    def redraw(self) -> None:
        for page in self.pages:
            replace_text(page, BLOCK.sub(lambda block: self.generate(page, block), page.read_text()))

    def publish(self, results: list[Result], source: str) -> None:
        """Replaces the figures of one case."""
        figures = [figure for figure in self.figures if figure.case != results[0].row]
        self.figures = sorted(figures + [figure_of(result, source) for result in results],
                              key=lambda figure: figure.case)
        replace_text(self.path, "".join("\t".join(line) + "\n" for line in [Figure._fields, *self.figures]))
        self.redraw()
