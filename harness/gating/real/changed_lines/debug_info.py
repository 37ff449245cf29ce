"""Opens a program's DWARF data also in the forms that pyelftools cannot read by itself."""

from __future__ import annotations

import os
import zlib
from compression import zstd
from copy import copy
from io import BytesIO
from pathlib import Path
from typing import Any

from elftools.dwarf.structs import DWARFStructs
from elftools.elf.elffile import ELFFile
from elftools.elf.sections import Section

ELFCOMPRESS_ZSTD = 2
DWARF64_MARK = b"\xff" * 4
"""how a table in the 64-bit format begins"""


class _ZstdSection(Section):
    def data(self) -> bytes:
        header_bytes = self.structs.Elf_Chdr.sizeof()
        self.stream.seek(self["sh_offset"] + header_bytes)
        return zstd.decompress(self.stream.read(self["sh_size"] - header_bytes))


class Program(ELFFile):
    """An ELF file whose sections may be compressed with Zstandard."""

    def get_section_by_name(self, name: str) -> Section | None:
        section = super().get_section_by_name(name)
        if section is None or not section.compressed:
            return section
        self.stream.seek(section["sh_offset"])
        is_zstd = self.structs.Elf_Chdr.parse_stream(self.stream)["ch_type"] == ELFCOMPRESS_ZSTD
        return _ZstdSection(section.header, name, self) if is_zstd else section


def dwarf_of(elf: Program, path: Path) -> Any:
    """Return the DWARF data in a program or in its separate debug file; None if it has none."""
    source = elf if elf.has_dwarf_info(strict=True) else _debug_file(elf, path)
    return source and source.get_dwarf_info(relocate_dwarf_sections=False, follow_links=False)


def _debug_file(elf: Program, path: Path) -> Program | None:
    """Return the file that ``.gnu_debuglink`` names, if it is beside the program and has the right checksum."""
    if (link := elf.get_dwarf_link()) is None:
        return None
    for directory in (path.parent, path.parent / ".debug"):
        file = directory / os.fsdecode(link.filename)
        if file.is_file() and zlib.crc32(content := file.read_bytes()) == link.checksum:
            return Program(BytesIO(content))
    return None


def line_program(dwarf: Any, unit: Any) -> Any:
    """Return a unit's line program, or None. The assembler may write it in 32 bits for a unit of 64."""
    start = unit.get_top_DIE().attributes.get("DW_AT_stmt_list")
    if start is None:
        return None
    dwarf.debug_line_sec.stream.seek(start.value)
    bits = 64 if dwarf.debug_line_sec.stream.read(len(DWARF64_MARK)) == DWARF64_MARK else 32
    reader = copy(unit)
    reader.structs = DWARFStructs(dwarf.config.little_endian, bits, unit["address_size"], unit["version"])
    return dwarf.line_program_for_CU(reader)
