"""``python -m tests.nodes.fuzz PARSER [libFuzzer's flags]``: fuzz a property of ``parsers.py``. Needs ``atheris``."""

from __future__ import annotations

import asyncio
import sys
from functools import partial
from pathlib import Path

import atheris

with atheris.instrument_imports(include=["nodes", "fleet"]):
    from tests.nodes.parsers import TARGETS


def main() -> None:
    if len(sys.argv) < 2 or sys.argv[1] not in TARGETS:
        sys.exit(f"usage: python -m tests.nodes.fuzz {'|'.join(TARGETS)} [-max_total_time=600] [CRASH_FILE]")
    name, *arguments = sys.argv[1:]
    corpus = Path("build", "fuzz", name)
    corpus.mkdir(parents=True, exist_ok=True)
    for number, seed in enumerate(TARGETS[name].seeds):
        (corpus / f"seed-{number}").write_bytes(seed)
    if all(argument.startswith("-") for argument in arguments):
        arguments.append(str(corpus))
    flags = [f"-artifact_prefix={corpus}-", "-max_len=1024", "-print_final_stats=1", *arguments]
    atheris.Setup([sys.argv[0], *flags], partial(TARGETS[name].run, asyncio.new_event_loop()))
    atheris.Fuzz()


if __name__ == "__main__":
    main()
