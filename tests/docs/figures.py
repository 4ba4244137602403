#!/usr/bin/env python3
"""Checks that the README and docs/benchmarks.md give the ratios that the bars of peers.svg show.

figures.py ROOT
"""
import pathlib
import re
import sys

WALRUS_COLOUR = 'rgb( 27, 108, 168)'


def ratios_of(picture):
    """For each group of bars, how many times as long as each other bar the bar of walrus is."""
    groups = []
    for colour, left, right in re.findall(r"<polygon fill = '(rgb[^']*)' points = '([\d.]+),[\d.]+ ([\d.]+),", picture):
        if colour == WALRUS_COLOUR:
            groups.append([])
        groups[-1].append(float(right) - float(left))
    return [[rounded(bars[0] / other) for other in bars[1:]] for bars in groups]


def rounded(ratio):
    return f'{ratio:.1f}' if ratio < 9.95 else f'{ratio:.0f}'


def main():
    root = pathlib.Path(sys.argv[1])
    shown = ratios_of((root / 'docs/pictures/peers.svg').read_text())
    single, _, single_synced, _ = shown
    section = (root / 'docs/benchmarks.md').read_text().split('## Against other logs')[1].split('\n## ')[0]
    table = [re.findall(r'\| ([\d.]+) ', row) for row in re.findall(r'^\|.*', section, re.M)[2:]]
    readme = re.findall(r'([\d.]+)\s+times\s+as\s+fast', (root / 'README.md').read_text())
    failed = False
    for page, found, wanted in ('docs/benchmarks.md', table, shown), ('README.md', readme, single + single_synced):
        if found != wanted:
            print(f'{page} says {found}, but the picture shows {wanted}')
            failed = True
    return failed


if __name__ == '__main__':
    sys.exit(main())
