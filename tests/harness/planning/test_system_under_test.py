"""Every kind of system resolves to one description, and the rest of the harness never asks for the kind."""

import re
from pathlib import Path

import pytest

from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test
from harness.planning.system_under_test import of_adapter
from harness.systems.port import Adapter
from tests.harness.planning.user_files import client_file

HARNESS = Path(__file__).parents[3] / "harness"
KIND = re.compile(
    r"\b(planned|subject|sut)\.(system|protocol|adapter)\b"
    r"|\.bin is (not )?None"
    r"|system_registry import .*\b(adapter|described|protocol)\b"
)


def test_only_planning_and_the_environments_know_the_kind_of_system():
    asking = [
        f"{path.relative_to(HARNESS)}: {found[0]}"
        for path in HARNESS.rglob("*.py")
        if path.relative_to(HARNESS).parts[0] not in ("planning", "sim", "live", "vm")
        if (found := KIND.search(path.read_text()))
    ]
    assert asking == []


def test_each_kind_says_what_the_harness_must_find_out(tmp_path):
    kinds = [under_test(RunSpec(**given)) for given in ({}, {"system": "etcd"}, {"bin": "./node"})]
    kinds.append(client_file(tmp_path))
    assert ["may_fail" in sut.stated for sut in kinds] == [True, True, False, False]
    assert [sut.can_simulate for sut in kinds] == [True, False, False, False]
    assert all({"startup", "progress"} <= set(sut.monitors) for sut in kinds)


@pytest.mark.parametrize(
    ("text", "errors", "warns"),
    [
        ("__splitbrain__ = {'unknown_errors': KeyError}", (KeyError,), False),
        ("unknown_errors = (KeyError,)", (), True),
    ],
)
def test_unknown_errors_are_a_setting_only_if_declared(tmp_path, capsys, text, errors, warns):
    assert client_file(tmp_path, text).adapter._unknown_errors == errors
    assert ("__splitbrain__" in capsys.readouterr().err) == warns


def adapter_with(**declared):
    return type("Mine", (Adapter,), {"name": "mine", "requests": {"read"}, **declared})()


def test_an_adapter_declares_faults_and_workloads():
    sut = of_adapter(adapter_with(tolerates={"disk:lost"}, workloads=["lin-kv"]))
    assert (sut.tolerates, sut.workloads) == ({"disk:lost"}, ("register",))


@pytest.mark.parametrize("name", ["groups", "promises", "tolerates", "version", "workloads"])
@pytest.mark.parametrize("value", [2, lambda _self: True])
def test_an_adapters_declaration_of_another_form_is_rejected(name, value):
    with pytest.raises(ValueError, match=f"^{name}: expected"):
        of_adapter(adapter_with(**{name: value}))
