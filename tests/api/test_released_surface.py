"""What programs could reach in the last release is still there, with its arguments in the same positions."""

import re
import subprocess
import sys
from enum import EnumType
from pathlib import Path
from pkgutil import resolve_name

import pytest

ROOT = Path(__file__).resolve().parents[2]
RELEASED = ROOT.parent / "shared" / "released"


def is_parameter_of_enum(difference):
    """Return whether a difference is in the signature of an enum, which is Python's own and has changed."""
    found = re.fullmatch(r"\w+: (\S+): parameter \w+ is gone", difference)
    return bool(found) and isinstance(resolve_name(found[1]), EnumType)


def test_only_the_parameters_of_enums_may_differ():
    assert is_parameter_of_enum("api: splitbrain.checkers:Topic: parameter value is gone")  # data
    assert not is_parameter_of_enum("api: splitbrain:run: parameter seed is gone")  # data
    assert not is_parameter_of_enum("api: splitbrain.checkers:Topic is gone")  # data


@pytest.mark.external
@pytest.mark.skipif(not RELEASED.is_dir(), reason="the list of released names is not beside this checkout")
def test_no_released_name_is_gone_or_changed():
    command = [sys.executable, RELEASED / "surface.py", "check", RELEASED / "surface-0.8.0.txt"]
    checked = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert "gone or changed" in checked.stdout, checked.stderr
    *differences, _total = checked.stdout.splitlines()
    assert [line for line in differences if not is_parameter_of_enum(line)] == []
