"""How a campaign numbers its runs on the console."""

from __future__ import annotations

import io
import re
from contextlib import redirect_stdout
from pathlib import Path

import msgspec
from rich.console import Console

from harness.campaigns.output.display import CampaignProgress, show_table
from harness.campaigns.output.fault_table import Cell, Column, FaultTable
from harness.executing.entries.journal_entry import Entry
from splitbrain_io.console import verbosity


def test_a_run_has_the_number_of_its_directory_in_the_progress_the_table_and_the_footnotes():
    required = {field.name: "" for field in msgspec.structs.fields(Entry) if field.required}
    known = {"number": 5, "folder": "runs/00006-bft", "verdict": "valid", "operations": 9, "expect": "valid"}
    entry = Entry(**required | known)
    out = io.StringIO()
    with redirect_stdout(out), verbosity(verbose=True):
        CampaignProgress().finished(entry, remaining=2)
    table = FaultTable([Column("bft", ())], {"Crashes": [Cell("valid", "valid", [], entry)]})
    show_table(Console(file=out), table, Path("store"))
    assert re.findall(r"\[(\d+)\]", out.getvalue()) == ["6", "6", "6"]
