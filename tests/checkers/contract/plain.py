"""Checks records with uncompiled kernels: ``python -m tests.checkers.contract.plain DIRECTORY``.

It reads the pickled argument of ``results`` from standard input, and prints the pickled answer.
"""

import pickle
import sys
from importlib.util import spec_from_file_location
from pathlib import Path

from msgspec.structs import replace

from tests.kernels import KERNELS


def results(jobs, directory):
    """Check each (checker, record, file). If ``file`` is not None, it has the history."""
    from checkers import formats, registry  # noqa: PLC0415 (after the choice of the kernels)

    found = []
    for name, record, file in jobs:
        history = record.history
        if file is not None:
            (directory / "history").write_bytes(file)
            meant = formats.Meant(keys=any(op.key is not None for op in history))
            history = formats.read(directory / "history", meant=meant)
        found.append(replace(registry.create(name).check(replace(record, history=history)), cost=None))
    return found


class Sources:
    @staticmethod
    def find_spec(name, *_):
        package, _, kernel = name.rpartition(".")
        return (
            spec_from_file_location(name, KERNELS / f"{kernel}.py") if package == "checkers.kernels" else None
        )


if __name__ == "__main__":
    sys.meta_path.insert(0, Sources)
    from checkers import kernels

    kernels.COMPILED = False
    answer = results(pickle.load(sys.stdin.buffer), Path(sys.argv[1]))
    used = [module for name, module in sys.modules.items() if name.startswith("checkers.kernels.")]
    assert {Path(module.__file__).suffix for module in used} == {".py"}
    pickle.dump(answer, sys.stdout.buffer)
