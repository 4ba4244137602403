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
# What differs from run to run on every page: times, and durations as the programs print them.
VOLATILE = (r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:?\d\d)?",
            r"\b(?:\d+(?:\.\d+)? ?(?:ms|s|m|h|d)\b ?)+(?= ago|$)")


@dataclasses.dataclass
class Step:
    command: str
    varies: tuple[str, ...]
    shown: list[str] = dataclasses.field(default_factory=list)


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
    """Reports the exit code after each command, and keeps it for a following `echo $?`."""
    report = f'transcript_code=$?; printf "{SEPARATOR}%s{SEPARATOR}" $transcript_code; (exit $transcript_code)'
    return "".join(f"{step.command}\n{report}\n" for step in steps)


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
        if not matches(comparable(step.shown, step.varies), comparable(printed.splitlines(), step.varies)):
            lines = difflib.unified_diff(step.shown, printed.splitlines(), "the page", "the output", lineterm="")
            found.append("\n".join([f"$ {step.command}", *lines]))
        elif code != "0" and not step.shown:
            found.append(f"$ {step.command}\nended with {code} and printed nothing")
    if len(parts) // 2 < len(steps):
        found.append(f"$ {steps[len(parts) // 2].command}\ndid not finish: {parts[-1][-2000:]}")
    return found
