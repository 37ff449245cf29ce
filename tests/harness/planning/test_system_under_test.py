"""Every kind of system resolves to one description, and the rest of the harness never asks for the kind."""

import os
import re
from pathlib import Path

import pytest
from msgspec.structs import replace

from harness.campaigns.calibration.single_run import plan_of
from harness.planning import system_under_test
from harness.planning.fields import resolve
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test
from harness.planning.system_under_test import description_of
from harness.systems.port import Adapter
from nodes.systems import SYSTEMS
from splitbrain import Group, System
from tests.harness.hunting.scripted_hunts import CLIENT as DATABASE
from tests.harness.planning import shards
from tests.harness.planning.user_files import client_file

HARNESS = Path(__file__).parents[3] / "harness"
KIND = re.compile(
    r"\b(planned|subject|sut)\.(system|protocol|adapter)\b"
    r"|\bsystem\.(protocol|adapter)\b|isinstance\(.*Adapter\)"
    r"|\.bin is (not )?None"
    r"|system_registry import .*\b(adapter|described|protocol)\b"
)


def test_only_planning_and_the_environments_know_the_kind_of_system():
    asking = [
        f"{path.relative_to(HARNESS)}: {found[0]}"
        for path in HARNESS.rglob("*.py")
        if path.relative_to(HARNESS).parts[0] not in ("planning", "systems", "sim", "live", "vm")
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
    sut = description_of(adapter_with(tolerates={"disk:lost"}, workloads=["lin-kv"]))
    assert (sut.tolerates, sut.workloads) == ({"disk:lost"}, ("register",))


@pytest.mark.parametrize("name", ["groups", "promises", "tolerates", "version", "workloads"])
@pytest.mark.parametrize("value", [2, lambda _self: True])
def test_an_adapters_declaration_of_another_form_is_rejected(name, value):
    with pytest.raises(ValueError, match=f"^{name}: expected"):
        description_of(adapter_with(**{name: value}))


@pytest.mark.parametrize(
    ("claims", "word"),
    [
        ({"needs": len}, "needs"),
        ({"groups": [Group("a"), Group("a")]}, "twice"),
        ({"groups": [Group("a", faults=False)]}, "stand-in"),
        ({"groups": [Group("a", 3)], "may_fail": 1}, "may_fail"),
        ({"promises": {"consistency": "eventual"}}, "promises"),
    ],
)
def test_a_protocol_and_an_adapter_get_the_same_error_for_the_same_claim(claims, word):
    errors = []
    for source in (replace(shards.SYSTEM, **{"groups": (), "needs": None} | claims), adapter_with(**claims)):
        with pytest.raises(ValueError, match=word) as raised:
            description_of(source)
        errors.append(str(raised.value))
    assert errors[0] == errors[1]


@pytest.mark.parametrize(
    "text", [DATABASE, Path(shards.__file__).read_text()], ids=["client file", "protocol"]
)
def test_a_system_is_validated_once_until_its_file_changes(tmp_path, monkeypatch, text):
    validated = []
    monkeypatch.setattr(system_under_test, "check_claims", validated.append)
    file = tmp_path / "system.py"
    file.write_text(text)
    for seed in (1, 2):
        planned = plan_of(resolve({"system": str(file), "nemesis": "kill", "seed": seed}))
    assert len(validated) == 1
    os.utime(file, ns=(1, 1))
    assert under_test(planned.spec) is not planned.sut
    assert len(validated) == 2


def test_only_a_protocol_has_a_state_machine():
    assert under_test(RunSpec()).as_protocol is SYSTEMS["raft"]
    etcd = under_test(RunSpec(system="etcd"))
    assert not isinstance(etcd, System)
    assert not hasattr(etcd, "build")
