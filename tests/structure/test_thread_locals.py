#!/usr/bin/env python3
"""Checks that service/ and network/ have only the thread-local variables that service.md lists, and four at most.

test_thread_locals.py ROOT
"""
import pathlib
import re
import sys

MOST = 4
DECLARATION = re.compile(r"\b(?:_Thread_local|thread_local|__thread)\b([^;=]*)[;=]")


def main(root):
    page = (root / "docs/internals/service.md").read_text()
    listed = set(re.findall(r"^\| `(\w+)` in `([\w/.]+)` \|", page, re.M))
    found, faults = set(), []
    for path in sorted(path for block in ("service", "network") for path in (root / block).rglob("*.[ch]")):
        source, text = path.relative_to(root).as_posix(), path.read_text()
        if re.search(r"\b(?:pthread_key_create|tss_create)\b", text):
            faults.append(f"{source}: a key is a thread-local variable too")
        for declaration in DECLARATION.findall(text):
            found.add((re.findall(r"\w+", declaration)[-1], source))
            if re.search(r"[,\[{]", declaration) or "struct" in declaration and "*" not in declaration:
                faults.append(f"{source}: '{declaration.strip()}' holds more than one value")
    faults += [f"{source}: '{name}' is thread-local; pass it with the call" for name, source in sorted(found - listed)]
    faults += [f"{source}: service.md lists '{name}', which is gone" for name, source in sorted(listed - found)]
    if len(found) > MOST:
        faults.append(f"there are {len(found)} thread-local variables; {MOST} are allowed")
    return "\n".join(faults) or 0


if __name__ == "__main__":
    sys.exit(main(pathlib.Path(sys.argv[1])))
