"""Breakpoints for the controls, like those with which a gate observes changed lines.

Packaged servers have no line tables. So their entry points and some exported functions stand for changed lines.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator
from itertools import islice
from pathlib import Path

from elftools.elf.elffile import ELFFile

from harness.gating.real.changed_lines import line_tables
from harness.live.processes import tracer
from harness.live.processes.breakpoints import write_plan
from harness.live.processes.tracer import Breakpoint
from tests.harness.controls.servers import Server

PROGRAMS = {
    "postgresql": "postgres",
    "mariadb": "mariadbd",
    "redis": "redis-server",
    "zookeeper": "java",
    "nats": "nats-server",
    "mongodb": "mongod",
}
"""those that do not have their server's name"""
FUNCTIONS = 200
NEVER_RUN = Breakpoint("/nonexistent", 0, b"\0", frozenset([0]))
"""keeps the nodes traced to the end"""


def prepare(server: Server, directory: Path) -> None:
    """Make ``directory`` the value of the option ``breakpoints``."""
    search = os.pathsep.join([*os.get_exec_path(), *map(str, Path("/usr/lib/postgresql").glob("*/bin"))])
    found = shutil.which(PROGRAMS.get(server.name, server.name), path=search)
    programs = [Path(found).resolve()] if found else []
    places = [(program, *place) for program in programs for place in _functions(program)]
    breakpoints = [
        Breakpoint(str(program), offset, byte, frozenset([number]))
        for number, (program, offset, byte) in enumerate(places, 1)
    ]
    write_plan(directory, [NEVER_RUN, *breakpoints, *line_tables.loader_breakpoints(line_tables.LOADER)])


def lack(directory: Path) -> str:
    """Return why the run does not count as observed, or ""."""
    if refusals := tracer.read_log(str(directory), tracer.REFUSED):
        return f"tracing was refused: {refusals[0]}"
    return "" if tracer.read_log(str(directory), tracer.RAN) else "no breakpoint was hit"


def _functions(program: Path) -> Iterator[tuple[int, bytes]]:
    """Yield the offset and the first byte of some functions."""
    with program.open("rb") as file:
        elf = ELFFile(file)
        symbols = (one for table in elf.iter_sections("SHT_DYNSYM") for one in table.iter_symbols())
        defined = (one for one in symbols if one["st_info"]["type"] == "STT_FUNC" and one["st_size"])
        for address in {elf["e_entry"], *(one["st_value"] for one in islice(defined, FUNCTIONS))}:
            for offset in list(elf.address_offsets(address)):
                file.seek(offset)
                yield offset, file.read(1)
