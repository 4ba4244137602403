#!/usr/bin/env python3
"""Checks that the programs send signals only through service/base/signals.h, which refuses an unknown process.

test_signals.py ROOT
"""
import pathlib
import re
import sys

from test_includes import COMMENT_OR_STRING, read_tree

BARE_CALL = re.compile(r"(?<![\w.>])(kill|killpg|sigqueue)\s*\(|\bSYS_kill\b")
HEADER = "service/base/signals.h"


def main(root):
    callers = {name for name, text in read_tree(root).items() if BARE_CALL.search(COMMENT_OR_STRING.sub("", text))}
    if HEADER not in callers:
        return f"the check does not even find the calls in {HEADER}"
    return "\n".join(f"{name}: use signal_process() of {HEADER}" for name in sorted(callers - {HEADER})) or 0


if __name__ == "__main__":
    sys.exit(main(pathlib.Path(sys.argv[1])))
