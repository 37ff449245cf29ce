"""Every kind of system resolves to one description, and the rest of the harness never asks for the kind."""

import re
from pathlib import Path

import pytest
from msgspec.structs import replace

from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test
from harness.planning.system_under_test import of_adapter, of_protocol
from harness.systems.port import Adapter, Place
from nodes.systems import RAFT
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


@pytest.mark.parametrize("name", ["bears", "tolerates"])
def test_tolerated_faults_are_read_by_either_name(name):
    adapter = type("Mine", (Adapter,), {"name": "mine", "requests": {"read"}, name: {"disk:lost"}})()
    assert of_adapter(adapter).tolerates == {"disk:lost"}
    protocol = replace(RAFT, sessions=False, hand_over="", tolerates=frozenset({"disk:lost"}))
    assert of_protocol(protocol).tolerates == {"disk:lost"}


@pytest.mark.parametrize("own", [2, ["timeouts"], lambda _self, _error: True])
def test_an_adapter_may_use_the_new_name_for_itself(own):
    adapter = type("Mine", (Adapter,), {"name": "mine", "requests": {"read"}, "tolerates": own})()
    assert of_adapter(adapter).tolerates == set()


@pytest.mark.parametrize("name", ["doors", "endpoints"])
def test_endpoints_are_read_by_either_name(name):
    place = Place("a", {"a": "inner"}, Path(), {}, **{name: {"a": {80: ("outer", 8080)}}})
    assert place.door(80) == place.endpoint(80) == ("outer", 8080)


@pytest.mark.parametrize(
    ("text", "errors", "warns"),
    [
        ("unsure = (KeyError,)", (KeyError,), False),
        ("__splitbrain__ = {'unknown_errors': KeyError}", (KeyError,), False),
        ("unknown_errors = (KeyError,)", (), True),
    ],
)
def test_unknown_errors_are_a_setting_only_if_declared(tmp_path, capsys, text, errors, warns):
    assert client_file(tmp_path, text).adapter._unknown_errors == errors
    assert ("__splitbrain__" in capsys.readouterr().err) == warns
