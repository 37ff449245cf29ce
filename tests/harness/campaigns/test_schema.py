"""The JSON Schemas of campaign and schedule files agree with what Splitbrain accepts."""

from __future__ import annotations

import json
from functools import cache
from pathlib import Path

import pytest
from jsonschema import Draft7Validator

from harness.campaigns.defining.campaign import FIXED, ready
from harness.campaigns.defining.schema import campaign_schema, schedule_schema
from harness.cli.init_templates import CAMPAIGN
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from nemeses import registry as nemeses
from nemeses.schedule import MalformedScheduleError, parse_yaml, to_yaml
from splitbrain_io import strict_yaml
from splitbrain_loader.names import ROOT
from tests.command_line import Call, refused
from tests.docs import pages


@cache
def validator(kind: str) -> Draft7Validator:
    return Draft7Validator({"campaign": campaign_schema, "schedule": schedule_schema}[kind]())


def problems(kind: str, text: str) -> list[str]:
    return [f"{one.json_path}: {one.message}" for one in validator(kind).iter_errors(strict_yaml.load(text))]


def campaigns() -> dict[str, str]:
    """Return the campaigns that are built in, among the examples and benchmarks, or shown in the manual."""
    others = (path for name in ("examples", "benchmarks") for path in (ROOT / name).rglob("*.yaml"))
    texts = {str(path.relative_to(ROOT)): path.read_text("utf-8") for path in (*ready().values(), *others)}
    for page in ("../README.md", *(path.name for path in pages.DOCS.glob("*.md"))):
        texts |= {f"{page}: {name}": text for name, text in pages.files(page).items() if ".yaml" in name}
    keys = ("\ndefaults:", "\nmatrix:", "\nruns:")
    found = {name: text for name, text in texts.items() if any(key in text for key in keys)}
    return {**found, "init": CAMPAIGN}


def test_every_built_in_and_example_campaign_is_accepted() -> None:
    texts = campaigns()
    assert sum(name.startswith("examples/") for name in texts) >= 10
    assert len(texts) > len(ready()) + 10
    assert {name: found for name, text in texts.items() if (found := problems("campaign", text))} == {}


@pytest.mark.parametrize(
    "text",
    [
        "defaults: {nemesis: 'kill:n1:2s, partition:n0/n1', checkers: 'growth,./own.py', bug: null}",
        "defaults: {nemesis: none, system: ./client.py, promises: {skip: 'a,b'}}",
        "matrix: {nemesis: [kill, [kill, 'faults/own.py:one'], [], 'kill,pause'], concurrency: [3, 2n]}",
    ],
)
def test_other_spellings_are_accepted(text: str) -> None:
    assert problems("campaign", f"name: c\n{text}") == []


KILL = "start_ms: 1, stop_ms: 2, family: kill"


@pytest.mark.parametrize(
    "text",
    [
        "sedes: 3",
        "seeds: 0",
        "nodes: 3",
        "expect: fail",
        "runs: 5",
        "runs: [{name: a, criteria: {}}]",
        "runs: [{defaults: {nodes: 0}}]",
        "criteria: {min_ok_fraction: 50}",
        "defaults: {time_limt: 5}",
        "defaults: {seed: 5}",
        "defaults: {time_limit: 10s}",
        "defaults: {system: [raft, bft]}",
        "defaults: {system: rafft}",
        "defaults: {workload: regster}",
        "defaults: {env: kubernetes}",
        "defaults: {nemesis: [partiton]}",
        "defaults: {nemesis: 'kill,crash'}",
        "defaults: {nemesis: [{kill: leader}]}",
        "defaults: {faults: [kill]}",
        "defaults: {options: {agree: 3}}",
        "defaults: {options: {burst: 0}}",
        "defaults: {promises: {consistancy: eventual}}",
        "matrix: {system: raft}",
        "matrix: {nodes: []}",
        f"defaults: {{faults: [{{{KILL}, shape: halves, target: one}}]}}",
    ],
)
def test_a_mistake_in_a_campaign_is_rejected_by_both(call: Call, text: str) -> None:
    Path("c.yaml").write_text(f"name: c\n{text}")
    assert problems("campaign", f"name: c\n{text}")
    refused(call("run", "c.yaml", "--dry-run"))


@pytest.mark.parametrize(
    "fault",
    [
        f"{KILL}, shape: one",
        f"{KILL}, shape: ledaer, target: one",
        f"{KILL}, shape: one, target: n1",
        f"{KILL}, shape: one, target: []",
        f"{KILL}, shape: one, target: one, parameters: {{signal: 9}}",  # data
        f"{KILL}, shape: one, target: one, trigger: {{event: role}}",  # data
        "start_ms: 1, stop_ms: 2, family: crash, shape: one, target: one",  # data
        "start_ms: 1.5, stop_ms: 2, family: kill, shape: one, target: one",  # data
        "start_ms: 1, stop_ms: 2, family: link, shape: loss, target: one",  # data
        "start_ms: 1, stop_ms: 2, family: partition, shape: one-way, target: one, parameters: {direction: up}",
    ],
)
def test_a_mistake_in_a_schedule_is_rejected_by_both(fault: str) -> None:
    text = f"faults: [{{{fault}}}]"
    assert problems("schedule", text)
    with pytest.raises(MalformedScheduleError):
        parse_yaml(text)


def test_generated_and_documented_schedules_are_accepted() -> None:
    for name in nemeses.FAMILIES:
        schedule = make_plan(RunSpec(nemesis=[name], time_limit=15)).schedule
        assert schedule.faults
        assert problems("schedule", to_yaml(schedule)) == []
    shown = pages.text("campaigns.md").partition("```yaml\nformat: 1\n")[2].partition("```")[0]
    assert "between" in shown
    assert problems("schedule", shown) == []


def test_the_command_prints_a_schema_that_explains_every_field(call: Call) -> None:
    for kind in ("schedule", "campaign"):
        schema = json.loads(call("schema", kind).out)
        Draft7Validator.check_schema(schema)
    assert json.loads(call("schema").out) == schema
    fields = [name for name in RunSpec.__struct_fields__ if name not in FIXED]
    assert [name for name in fields if not schema["definitions"][f"field-{name}"].get("description")] == []
    assert [key for key, value in schema["properties"].items() if not value.get("description")] == []
    refused(call("schema", "campain"), "campaign")
