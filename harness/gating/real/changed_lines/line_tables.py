"""Finds the instructions at which source lines begin, in the DWARF line tables of a program or library."""

from __future__ import annotations

import os
import re
import time
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from elftools.elf.constants import SH_FLAGS
from elftools.elf.elffile import ELFFile

from harness.gating.real.changed_lines import debug_info
from harness.live.processes.tracer import TRAP, Breakpoint
from harness.sim.probes import Statement

MAGIC = b"\x7fELF"
LOADER, LOADER_HOOK = "/lib64/ld-linux-x86-64.so.2", "_dl_debug_state"
FIRST_WITH_ENTRY_ZERO = 5
"""the version of DWARF from which files and directories count from 0"""
LOCAL_GO_MODULE = re.compile(r"^dep\t(\S+)\t(\S+).*\n=>\t[./]", re.MULTILINE)
"""in a program's build information, a module and its version, which a directory has replaced"""


@dataclass
class Table:
    """What one program has of the wanted lines."""

    program: Path
    breakpoints: list[Breakpoint] = field(default_factory=list)
    sources: set[str] = field(default_factory=set)
    """the wanted files that it names"""
    lines: set[Statement] = field(default_factory=set)
    """the lines of those files that have instructions, even if no statement begins there"""
    loader: str = ""
    """the dynamic loader that it asks for"""
    is_library: bool = False


def is_loadable(path: Path) -> bool:
    """Return whether a file is a program or a shared library for x86-64."""
    try:
        with path.open("rb") as file:
            if file.read(len(MAGIC)) != MAGIC:
                return False
            elf = ELFFile(file)
            return elf["e_type"] in ("ET_EXEC", "ET_DYN") and elf["e_machine"] == "EM_X86_64"
    except Exception:  # noqa: BLE001 (pyelftools raises errors of many types for a malformed file)
        return False


def read(program: Path, names: Mapping[str, str], numbers: Mapping[Statement, int], until: float) -> Table:
    """Return breakpoints for the lines that have ``numbers``. ``names`` maps the paths in a table to their files.

    Raises TimeoutError at the monotonic time ``until``, and any error if the program is malformed.
    """
    with program.open("rb") as file:
        elf = debug_info.Program(file)
        code = [one for one in elf.iter_sections() if one["sh_flags"] & SH_FLAGS.SHF_EXECINSTR]
        table = Table(program)
        table.loader = next((one.get_interp_name() for one in elf.iter_segments("PT_INTERP")), "")  # type: ignore[attr-defined]
        table.is_library = elf["e_type"] == "ET_DYN" and not table.loader
        offsets: dict[int, set[int]] = {}
        beginnings: dict[int, set[int]] = {}
        dwarf = debug_info.dwarf_of(elf, program)
        for line_program, sources in _line_programs(dwarf, _with_go_versions(elf, names), until):
            table.sources.update(sources.values())
            for offset, row in _rows(line_program, code):
                if row.file in sources:
                    table.lines.add(line := (sources[row.file], row.line))
                    if line in numbers:
                        (beginnings if row.is_stmt else offsets).setdefault(numbers[line], set()).add(offset)
        # Other instructions may have been moved before their condition. But g++ marks no statements in templates.
        for offset, found in sorted(_by_offset(offsets | beginnings).items()):
            if (original := os.pread(file.fileno(), 1, offset)) != TRAP:
                table.breakpoints.append(Breakpoint(str(program), offset, original, frozenset(found)))
    return table


def _with_go_versions(elf: ELFFile, names: Mapping[str, str]) -> dict[str, str]:
    """Add the paths that ``-trimpath`` gives to the repository's other modules: ``MODULE@VERSION/FILE``."""
    section = elf.get_section_by_name(".go.buildinfo")
    modules = LOCAL_GO_MODULE.findall(os.fsdecode(section.data())) if section else []
    found = dict(names)
    for module, version in modules:
        inside = (path for path in names if path.startswith(f"{module}/"))
        found |= {f"{module}@{version}{path.removeprefix(module)}": names[path] for path in inside}
    return found


def _by_offset(offsets: Mapping[int, set[int]]) -> dict[int, set[int]]:
    lines: dict[int, set[int]] = {}
    for number, some in offsets.items():
        for offset in some:
            lines.setdefault(offset, set()).add(number)
    return lines


def loader_breakpoints(loader: str) -> Iterator[Breakpoint]:
    """Yield the breakpoint that tells when a dynamic loader has mapped libraries, if it has one."""
    path = Path(loader).resolve()
    if not is_loadable(path):
        return
    with path.open("rb") as file:
        elf = ELFFile(file)
        for symbols in elf.iter_sections("SHT_DYNSYM"):
            for symbol in symbols.get_symbol_by_name(LOADER_HOOK) or ():  # type: ignore[attr-defined]
                for offset in elf.address_offsets(symbol["st_value"]):
                    yield Breakpoint(str(path), offset, os.pread(file.fileno(), 1, offset), frozenset())


def _line_programs(
    dwarf: Any, names: Mapping[str, str], until: float
) -> Iterator[tuple[Any, dict[int, str]]]:
    """Yield the line programs that name wanted files, with the numbers of those. Decoding all would be slow."""
    if dwarf is None:
        return
    plain_names = {os.fsencode(Path(path).name) for path in names}
    for unit in dwarf.iter_CUs():
        if time.monotonic() > until:
            raise TimeoutError
        if (program := debug_info.line_program(dwarf, unit)) is not None:
            paths = _paths(unit, program, plain_names)
            if sources := {number: names[path] for number, path in paths if path in names}:
                yield program, sources


def _paths(unit: Any, program: Any, plain_names: Collection[bytes]) -> Iterator[tuple[int, str]]:
    """Yield the number and path of each file of a line program that has one of these names."""
    first = 0 if program["version"] >= FIRST_WITH_ENTRY_ZERO else 1
    directories = [b""] * first + list(program["include_directory"])
    for number, entry in enumerate(program["file_entry"], first):
        if entry.name.rpartition(b"/")[2] in plain_names:
            start = unit.get_top_DIE().attributes.get("DW_AT_comp_dir")
            parts = (start.value if start else b"", directories[entry.dir_index], entry.name)
            path = Path(*map(os.fsdecode, parts))
            yield number, os.path.realpath(path) if path.is_absolute() else os.path.normpath(path)


def _rows(program: Any, code: Collection[Any]) -> Iterator[tuple[int, Any]]:
    """Yield each row after its offset in the file, if it is in a section of ``code``."""
    sequence: list[Any] = []
    for row in (entry.state for entry in program.get_entries() if entry.state):
        if not row.end_sequence:
            sequence.append(row)
            continue
        for section in code if sequence else ():
            start = section["sh_addr"]
            # The rows of a function that the linker has dropped count from 0, and may reach into other code.
            if start <= sequence[0].address and row.address <= start + section["sh_size"]:
                rows = (one for one in sequence if one.address < row.address)
                yield from ((one.address - start + section["sh_offset"], one) for one in rows)
        sequence = []
