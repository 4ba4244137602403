"""Turns the `console` blocks of a page into one script, and compares its output with what the page shows.

CONTRIBUTING.md says how a page writes them.
"""
import dataclasses
import difflib
import re
from collections.abc import Iterable

from blocks import Block

SEPARATOR = "\x1e"
ANY_LINES = "..."
# What differs from run to run on every page: times, and durations other than settings such as `retention=age:30d`.
VOLATILE = (r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:?\d\d)?",
            r"(?<![\w.:=])(?:\d+(?:\.\d+)? ?(?:[num]?s|m|h|d) ?)+(?= ago|$)")
# A command that has waited long says so, and goes on. A slow machine can add these lines to any output.
WAITING_NOTE = re.compile(r"walrus umount: the daemon does not answer$"
                          r"|walrus umount: unmounted( here)?, but the daemon \(process \d+\) (is )?still "
                          r"|walrus produce: still waiting: "
                          r"|walrus cluster \w+: (still waiting(:| for node) |nothing has moved for a while"
                          r"|shard \d+ (is waiting for node|has no leader; see) )")


@dataclasses.dataclass
class Step:
    command: str
    varies: tuple[str, ...]
    shown: list[str] = dataclasses.field(default_factory=list)

    def shows_output(self) -> bool:
        return any(line.strip() not in ("", ANY_LINES) for line in self.shown)


def steps_of(blocks: Iterable[Block]) -> list[Step]:
    steps: list[Step] = []
    for block in blocks:
        if not block.text.startswith("$ "):
            raise ValueError(f"{block.heading}: a console block must begin with a command")
        for line in block.text.splitlines():
            if line.startswith("$ "):
                steps.append(Step(line[2:], block.varies))
            elif re.match(r">( |$)", line) and not steps[-1].shown:
                steps[-1].command += "\n" + line[2:]
            else:
                steps[-1].shown.append(line)
    return steps


def script_of(steps: list[Step]) -> str:
    """Reports each command's exit code, and keeps it for a following `echo $?`. The last command may fail too."""
    report = f'transcript_code=$?; printf "{SEPARATOR}%s{SEPARATOR}" $transcript_code; (exit $transcript_code)'
    return "".join(f"{step.command}\n{report}\n" for step in steps) + "exit 0\n"


def comparable(lines: Iterable[str], varies: tuple[str, ...]) -> list[str]:
    """Ignores the width of columns, because that depends on the values that vary."""
    result = []
    for line in lines:
        text = " ".join(line.split())
        for pattern in (*varies, *VOLATILE):
            text = re.sub(pattern, "~", text)
        if text:
            result.append(text)
    return result


def matches(shown: list[str], printed: list[str]) -> bool:
    pattern = "".join(r"(?:.*\n)*?" if line == ANY_LINES else re.escape(line) + r"\n" for line in shown)
    return re.fullmatch(pattern, "".join(line + "\n" for line in printed)) is not None


def differences(steps: list[Step], output: str) -> list[str]:
    parts = output.split(SEPARATOR)
    found = []
    for step, printed, code in zip(steps, parts[0::2], parts[1::2], strict=False):
        shown = comparable(step.shown, step.varies)
        lines = printed.splitlines()
        without_notes = [line for line in lines if not WAITING_NOTE.match(line)]
        if not any(matches(shown, comparable(candidate, step.varies)) for candidate in (lines, without_notes)):
            changes = difflib.unified_diff(step.shown, lines, "the page", "the output", lineterm="")
            found.append("\n".join([f"$ {step.command}", *changes]))
        elif code != "0" and not step.shows_output():
            found.append(f"$ {step.command}\nended with {code}, but the page shows no error\n{printed}")
    if len(parts) // 2 < len(steps):
        found.append(f"$ {steps[len(parts) // 2].command}\ndid not finish: {parts[-1][-2000:]}")
    return found
