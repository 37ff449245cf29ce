"""Makes campaigns in a store without running them."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import msgspec

from harness.campaigns.results.journal import Header
from harness.executing.entries.journal_entry import Entry
from tests.harness.campaigns.entries import entry


def run(
    number: int,
    *,
    latency_ms: float = 5.0,
    answered: float = 0.99,
    gap_ms: float = 300,
    summary=None,
    **fields,
):
    """Return a run's entry and its results."""
    made = entry(number, **fields)
    stats = {"latency_ms": {"p50": latency_ms, "p99": 10 * latency_ms}, "ok_ppm": round(answered * 1_000_000)}
    results = [
        {"verdict": made.verdict, "checker": "stats", "coverage": stats},
        {"verdict": "valid", "checker": "availability", "coverage": {"longest_gap_ms": gap_ms}},
    ]
    return made, {"verdict": made.verdict, "seed": made.seed, "results": results, "summary": summary or {}}


def campaign(
    store: Path,
    name: str,
    runs: Sequence[tuple[Entry, dict]],
    *,
    when: str = "20261122T174500Z",
    state="finished",
    **spec,
) -> Path:
    """Write a campaign's folder. ``spec`` are fields of each run's ``run.yaml``; a callable gets the entry."""
    folder = store / name / f"{when}-1"
    folder.mkdir(parents=True)
    lines = [msgspec.json.encode(Header(name, "digest", when))]
    for made, results in runs:
        place = folder / made.folder
        place.mkdir(parents=True)
        fields = {key: value(made) if callable(value) else value for key, value in spec.items()}
        content = {
            "system": made.system,
            "workload": made.workload,
            "nemesis": made.nemesis,
            "seed": made.seed,
        }
        (place / "run.yaml").write_bytes(
            msgspec.yaml.encode({**content, "env": made.env, "bug": made.bug, **fields})
        )
        (place / "results.json").write_bytes(msgspec.json.encode(results))
        lines.append(msgspec.json.encode(made))
    (folder / "runs.jsonl").write_bytes(b"\n".join(lines) + b"\n")
    gate = {
        "passed": all(made.verdict == "valid" for made, _ in runs),
        "lines": ["met: invalid runs 0, at most 0"],
    }
    summary = {"name": name, "state": state, "started": when, "seeds": "1..9", "gate": gate}
    (folder / "campaign.json").write_bytes(
        msgspec.json.encode({**summary, "runs": [made for made, _ in runs]})
    )
    return folder
