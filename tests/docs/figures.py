#!/usr/bin/env python3
"""Checks that the manual's tables and pictures show tools/bench/figures.tsv, and that the README quotes them.

figures.py ROOT
"""
import pathlib
import re
import shutil
import sys
import tempfile

ROOT = pathlib.Path(sys.argv[1]).resolve()
sys.path.insert(0, str(ROOT / 'tools/bench'))
from walrus_bench import pages  # noqa: E402

FIGURES = 'tools/bench/figures.tsv'
# Rates and sizes with a comma, ratios with two decimals, and factors.
QUOTED = r'\d+(?:,\d{3})+|\d+\.\d\d\b|[\d.]+(?= times| [kM]B)'


def check_generated():
    files = [ROOT / 'README.md', ROOT / FIGURES, *ROOT.glob('docs/**/*.md'), *ROOT.glob('docs/pictures/*.svg')]
    with tempfile.TemporaryDirectory() as directory:
        copies = {file: directory / file.relative_to(ROOT) for file in files}
        for file, copy in copies.items():
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(file, copy)
        manual = pages.Manual(pathlib.Path(directory))
        manual.redraw()
        for file, copy in copies.items():
            if file.read_bytes() != copy.read_bytes():
                yield f'{file.relative_to(ROOT)} does not show {FIGURES}; run `walrus bench --redraw=.`'
        for case in sorted({figure.case for figure in manual.figures} - manual.shown()):
            yield f'no page shows {case}; delete it from {FIGURES}'


def check_readme():
    speed = (ROOT / 'README.md').read_text().partition('\n## Speed\n')[2].split('\n## ')[0]
    published = ''.join((ROOT / page).read_text() for page in ('docs/benchmarks.md', 'docs/comparison.md', FIGURES))
    known = set(re.findall(r'\d+(?:[,.]\d+)*', published))
    quoted = re.findall(QUOTED, re.sub(r'\d\.\d to \d\.\d', '', pages.BLOCK.sub('', speed)))
    if not speed:
        yield 'README.md has no section "Speed"'
    for number in quoted:
        if number not in known:
            yield f'README.md quotes {number}, which is no published figure'


def main():
    problems = [*check_generated(), *check_readme()]
    for problem in problems:
        print(problem)
    return bool(problems)


if __name__ == '__main__':
    sys.exit(main())
