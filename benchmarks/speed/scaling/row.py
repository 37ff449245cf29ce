"""What a row of the benchmark declares."""

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

VALID, INVALID, UNKNOWN, REJECTED = 0, 1, 2, 254


@dataclass(frozen=True)
class Row:
    name: str
    command: str
    """A shell command. ``$N`` is the size, and ``$PROGRAMS`` the path of ``programs.py``."""
    sizes: tuple[int, int] | None = None
    """The least size, whose cost is taken as that of starting, and the usual one. None if the work has no size."""
    unit: str = ""
    exit_code: int = VALID
    write: Callable[[Path, int], object] | None = None
    """Writes the input of a size into a directory."""
    after: Row | None = None
    """A row whose files are the input."""
    reason: str = ""
    """Why the job needs more than twelve times the time or memory."""

    def then(self, name: str, command: str, exit_code: int = VALID, reason: str = "") -> Row:
        """Return a row that works on the files which this one leaves."""
        return Row(name, command, self.sizes, self.unit, exit_code, after=self, reason=reason)
