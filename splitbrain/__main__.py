"""The commands ``splitbrain`` and ``splitbrain-mcp``. They start even if a user's modules hide our packages."""

import atexit
import gc
import os
import sys

from splitbrain_io.errors import USAGE
from splitbrain_loader.installations import OverwrittenError, reject_overwritten
from splitbrain_loader.names import own_packages


def _tune_for_check() -> None:
    """Skip work that is a large part of a short check. Other commands pass their environment on to nodes."""
    os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")  # numpy would start a thread for each core
    gc.set_threshold(500_000)  # most of what a checker makes lives until its end


def _exit_if_overwritten() -> None:
    try:
        reject_overwritten()
    except OverwrittenError as e:
        sys.stderr.write(f"splitbrain: {e}\n")
        sys.exit(USAGE)


def main() -> int:
    _exit_if_overwritten()
    gc.set_threshold(30_000)  # imports make many objects and little garbage
    if sys.argv[1:2] == ["check"]:
        _tune_for_check()
    if sys.argv[1:2] in (["check"], ["test"]):
        atexit.register(gc.freeze)  # no last collection
    with own_packages():
        from harness import cli  # noqa: PLC0415

        return cli.main()


def mcp() -> None:
    _exit_if_overwritten()
    with own_packages():
        from fleet.mcp import main  # noqa: PLC0415

        main()


if __name__ == "__main__":
    sys.exit(main())
