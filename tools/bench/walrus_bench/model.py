"""What every module shares: the settings, the units, and the ways in which a side can end without a figure."""
import dataclasses
import enum

MIB = 1 << 20


class Failure(Exception):
    """A side has failed, or has not done all its work."""


class Missing(Exception):
    """A side needs something that is not here. The argument completes "it needs"."""


class Unfit(Exception):
    """A peer cannot do the work of this case, wherever it runs."""


class Unit(enum.Enum):
    RATE = "/s"
    MEGABYTE_RATE = " MB/s"
    MILLISECONDS = " ms"
    KILOBYTES = " kB"
    MEGABYTES = " MB"
    MEBIBYTES = " MiB"
    CORE_PERCENT = " % of a core"
    OF_THE_IDEAL = " times the ideal"

    def ratio(self, ours: float, theirs: float) -> float:
        """Above 1, walrus is better."""
        return ours / theirs if self in (Unit.RATE, Unit.MEGABYTE_RATE) else theirs / ours


@dataclasses.dataclass(frozen=True)
class Settings:
    """How one case is measured. options.py explains the members that are options."""
    runs: int = 3
    duration: float = 2
    input: str = "short"  # a kind that inputs.py makes
    lines: int = 1_000_000
    size: int = 100_000_000  # 0: the log as it is
    via: str = "mount"
    transport: str = "auto"
    workers: int = 1
    threads: int = 1
    batch: int = 1
    entries: int = 0  # 0: until the duration is over
    min_size: int = 500
    max_size: int = 1024
    fsync: str = "every:200ms"
    backend: str = "fd"
    retries: bool = True
    ack_on_read: bool = False
    consistency: str = "strict"
    bytes: int = 1000 * MIB
    topics: int = 1000
    groups: int = 1000
    nodes: int = 3
    shards: int = 12
