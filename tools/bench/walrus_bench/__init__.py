"""One driver for all benchmarks.

table.py lists the rows, which the rows_*.py define. measure.py runs each side of a row in a new place (place.py), where
it starts what it needs (servers.py) and times a script (shell.py) or a loop in C (../loops). pages.py puts the results
into the manual.
"""
