"""Why a hunt of a client file lacks some fault types."""

import pytest

from harness.hunting.space import never_generated, search_space
from harness.planning.spec import RunSpec
from tests.harness.systems.client_files import WHOLE
from tests.text import mentions


@pytest.mark.needs("namespaces", "faketime")
def test_each_fault_type_has_its_true_reason(tmp_path):
    (file := tmp_path / "client.py").write_text(f"{WHOLE}\ncommand = ['true']\n")
    lines = never_generated(search_space(RunSpec(system=str(file), env="process"), ["register"]))
    assert any(mentions(line, "second-failure", "--nemesis") for line in lines)
    assert any(mentions(line, "clock", "`programs") for line in lines)
