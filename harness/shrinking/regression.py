"""Generates a regression test from a minimized failing run."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from textwrap import indent
from typing import Any

import msgspec

from harness.errors import one_line
from harness.planning.fields import fields_of
from harness.planning.rounds import rounds_of
from harness.planning.run_options import GUEST_SEED
from harness.planning.spec import RunSpec
from workloads import registry as workloads

FILE = "test_shrunk.py"

_TEMPLATE = '''"""Regression test for {sign} in {what}. It fails until the bug is fixed or accepted."""

import splitbrain

{steps}RUN = {run}
WITHOUT_FAULTS = {control}


def test_{name}() -> None:
{body}
    # The anomaly is also absent if nothing works, so the whole workload must pass without faults.
    splitbrain.run(**RUN | WITHOUT_FAULTS).assert_valid()
'''

_BODY = """\
    outcome = splitbrain.run(**RUN)
    outcome.assert_valid(allow_unknown=True)  # a minimized run may give some checkers too little to check"""
_OTHER_TIMINGS = """\
    # The first seed repeats the failure exactly, but only until the program or the machine changes.
    for seed in {seeds}:
        timing = {{"options": RUN.get("options", {{}}) | {{"guest_seed": seed}}}}
"""
CONTROL_S, DAY_S = 5.0, 86_400.0
"""the shortest and the longest run without faults"""
CONTROL_RECOVERIES = 20
CONTROL_OPERATIONS = 100
"""It has at least this many operations, so that each kind succeeds. Drivers keep their pace."""
_DISTURBING = ("nemesis", "faults", "heal", "swarm", "liars", "operations", "overrides", "upgrade_from")
"""the fields that it resets"""


def regression(spec: RunSpec, sign: str, repeats: int = 1) -> str:
    """Return the source of a pytest module that runs ``spec`` and asserts that it has no failure but accepted ones.

    The test runs it ``repeats`` times, because a real cluster may not fail every time. It also requires a working
    system: the workload must be valid without faults. ``sign`` is the anomaly after which the test is named.
    """
    given = fields_of(spec)
    what = f"{spec.system} with {spec.bug}" if spec.bug else spec.bin or spec.system
    called = spec.bug or Path(spec.bin or spec.system).stem
    name = "".join(c if c.isalnum() else "_" for c in f"{called}_{sign.partition(':')[2]}")
    body = _BODY
    if spec.traits.has_seeded_timing:
        seeds = [spec.options.get(GUEST_SEED.name, spec.seed), *range(1, repeats)]
        body = _OTHER_TIMINGS.format(seeds=seeds) + indent(body.replace("**RUN", "**RUN | timing"), "    ")
    elif repeats > 1:
        body = f"    for _ in range({repeats}):\n{indent(body, '    ')}"
    return _TEMPLATE.format(
        what=what.replace("\\", "/").replace('"', "'"),
        sign=sign,
        steps=_story(spec),
        run=_format_dict(given),
        name=name.lower(),
        control=_format_dict(_control(spec, given)),
        body=body,
    )


def is_regression_run(module: Mapping[str, Any], seed: int | None) -> bool:
    """Return whether a call from ``module`` with this seed is that of a generated regression test.

    Such a test lists a run that was already adjusted, but releases before 0.10.0 did not write ``exact`` into it.
    """
    listed = module.get("RUN")
    is_generated = "WITHOUT_FAULTS" in module or str(module.get("__doc__")).startswith("Regression test for ")
    return is_generated and isinstance(listed, dict) and seed is not None and listed.get("seed") == seed


def _control(spec: RunSpec, given: dict[str, Any]) -> dict[str, Any]:
    """Return the fields that turn the minimized run into one of its whole workload, without faults."""
    time_limit = (
        max(CONTROL_S, min(DAY_S, round(CONTROL_OPERATIONS / spec.rate, 3))) if spec.simulated else CONTROL_S
    )
    usual = RunSpec()
    changed = {name: getattr(usual, name) for name in _DISTURBING if name in given}
    changed["time_limit"] = time_limit
    if rounds_of(spec) is not None:  # its steps send the requests, so its own rate is next to none
        changed["time_limit"] = max(CONTROL_S, CONTROL_RECOVERIES * (spec.recovery_s or 0.0))
        changed["rate"] = round(CONTROL_OPERATIONS / changed["time_limit"], 3)
    if spec.rate * time_limit < CONTROL_OPERATIONS and not spec.simulated and not spec.functions:
        changed["rate"] = CONTROL_OPERATIONS / time_limit
    is_compared = (
        spec.workload in workloads.names() and "convergence" in workloads.get(spec.workload).checkers
    )
    if is_compared and spec.nodes == 1 and not spec.groups:
        changed["nodes"] = 3  # one replica has no other to agree with
    if spec.clients() < spec.nodes and not spec.functions:  # the final reads need a client for each node
        changed["concurrency"] = usual.concurrency
    if "short" in spec.options:
        changed["options"] = {name: value for name, value in given["options"].items() if name != "short"}
    return changed


def _story(spec: RunSpec) -> str:
    """Return the definition of ``STEPS``, with a sentence above each step, if the run has written steps."""
    rounds = rounds_of(spec)
    if rounds is None or not rounds.steps:
        return ""
    lines = [
        "# After each step, messages arrive and syncs complete in order. No timer fires by itself.",
        "STEPS = [",
    ]
    for step in rounds.steps:
        lines.append(f"    # {step.at_us / 1e6:.3f} s: {one_line(str(step))}")
        lines.append(f"    {msgspec.to_builtins(step)!r},")
    return "\n".join([*lines, "]", ""])


def _format_element(element: dict[str, Any]) -> str:
    fields = (
        f"{name!r}: {'STEPS' if name == 'steps' and value else repr(value)}"
        for name, value in element.items()
    )
    return f"{{{', '.join(fields)}}}"


def _format_dict(given: dict[str, Any]) -> str:
    """Write a dict as source text, with one line for each field and for each element of a list."""
    lines = ["{"]
    for name, value in given.items():
        if isinstance(value, list) and value and isinstance(value[0], dict):
            lines += [
                f"    {name!r}: [",
                *(f"        {_format_element(element)}," for element in value),
                "    ],",
            ]
        else:
            lines.append(f"    {name!r}: {value!r},")
    return "\n".join([*lines, "}"])
