"""Upgrades of stand-in services, and jobs that nothing awaits."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any
from urllib.request import urlopen

import pytest
import yaml

import splitbrain
from harness.planning.versions import git
from tests.harness.live.compose.stacks import MOUNT, engine, rewrite, stack  # noqa: F401 (fixtures)
from tests.harness.planning.commits import commit

# ruff: noqa: F811 (the fixtures)

pytestmark = [pytest.mark.nightly, pytest.mark.needs("compose", "apt", "git")]
OPTIONS = {"eventually_s": 5, "settling_s": 0.5}
AWAITED = {"migrate": {"condition": "service_completed_successfully"}}


def noting(word: str, then: str = "exec python3 /server.py", **more: Any) -> dict[str, Any]:
    """Return a service that appends a word to a shared file whenever it starts."""
    return {
        "command": ["sh", "-c", f"echo {word} >>/log/starts; {then}"],
        "volumes": [MOUNT, "./absent:/log"],
        **more,
    }


def request(stack: Any, _n: int) -> None:
    urlopen(f"http://{stack['app'].address(8000)}/", timeout=2).close()


def upgraded(stack: Path, **fields: Any) -> tuple[splitbrain.Outcome, list[str]]:
    """Deploy the working tree over the last commit. Return the outcome, and the words that the services noted."""
    starts: list[str] = []

    def read(stack: Any, _calls: object) -> None:
        starts[:] = stack["db"].exec("cat", "/log/starts").split()

    fields = {"time_limit": 4, "options": OPTIONS, "store": stack.parents[1] / "store"} | fields
    return splitbrain.run(stack, upgrade_from="HEAD", drivers=[request], eventually=[read], **fields), starts


@pytest.fixture
def committed(stack: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("XDG_CACHE_HOME", str(stack.parents[1] / "cache"))
    rewrite(
        stack,
        db=noting("db", expose=[8000]),
        migrate=noting("migrate-1", "true", depends_on=["db"]),
        app=noting("app-1", expose=[8000], depends_on=AWAITED),
        cron=noting("cron", expose=[8000], depends_on=["app"]),
    )
    git(stack.parent, "init", "-q")
    commit(stack.parent)
    return stack


def test_a_deployment_migrates_replaces_adds_and_removes_and_rolls_back(committed: Path) -> None:
    rewrite(
        committed,
        db=noting("db", expose=[8000]),
        migrate=noting("migrate-2", "sleep 1; echo migrated >>/log/starts", depends_on=["db"]),
        app=noting("app-2", expose=[8000], depends_on=AWAITED),
        mailer=noting("mailer", expose=[8000]),
    )
    outcome, starts = upgraded(committed, nemesis=["upgrade:rollback"])
    outcome.assert_valid()
    assert sorted(starts[:4]) == ["app-1", "cron", "db", "migrate-1"]
    assert starts[4:8] == ["migrate-2", "migrated", "mailer", "app-2"]
    assert sorted(starts[8:]) == ["app-1", "cron"]
    assert outcome.directory is not None
    assert "stopped gracefully" in (outcome.directory / "nodes/cron/stderr.log").read_text()


def test_a_failed_migration_stops_the_deployment_and_fails_the_run(committed: Path) -> None:
    text = (
        committed.read_text().replace("app-1", "app-2").replace("; true", "; echo error: NO_COLUMN; exit 3")
    )
    committed.write_text(text)
    outcome, starts = upgraded(committed)
    assert outcome.signs == ["health:unhealthy"]
    assert "NO_COLUMN" in outcome.diagnosis
    assert "app-2" not in starts


def test_dependents_that_ask_for_it_restart_with_a_service_or_a_job(committed: Path) -> None:
    check = {"test": ["CMD", "test", "-e", "/ready"], "interval": "1s", "retries": 60}
    slowly = "sleep 5; echo ready >>/log/starts; touch /ready; exec python3 /server.py"
    rewrite(
        committed,
        db=noting("db", expose=[8000], depends_on={"migrate": AWAITED["migrate"] | {"restart": True}}),
        migrate=noting("migrate-1", "true"),
        app=noting("app-1", slowly, expose=[8000], healthcheck=check),
        proxy=noting(
            "proxy", expose=[8000], depends_on={"app": {"condition": "service_healthy", "restart": True}}
        ),
    )
    commit(committed.parent)
    committed.write_text(committed.read_text().replace("-1 ", "-2 "))
    outcome, starts = upgraded(committed)
    outcome.assert_valid()
    assert starts[5:] == ["migrate-2", "db", "app-2", "ready", "proxy"]


def test_a_migration_alone_is_deployed(committed: Path) -> None:
    committed.write_text(committed.read_text().replace("migrate-1", "migrate-2"))
    outcome, starts = upgraded(committed)
    outcome.assert_valid()
    assert starts[4:] == ["migrate-2", "app-1", "cron"]


def test_changed_and_added_configs_are_deployed(committed: Path) -> None:
    def deployed(word: str, *names: str) -> None:
        reader = noting("$$(cat /word)", expose=[8000], configs=["word"])
        rewrite(committed, db=noting("db", expose=[8000]), **dict.fromkeys(names, reader))
        model = yaml.safe_load(committed.read_text()) | {"configs": {"word": {"content": word}}}
        committed.write_text(json.dumps(model))

    deployed("old", "app")
    commit(committed.parent)
    deployed("new", "app", "mailer")
    outcome, starts = upgraded(committed)
    outcome.assert_valid()
    assert sorted(starts) == ["db", "new", "new", "old"]


def test_a_hunt_gives_no_faults_to_jobs_that_nothing_awaits(stack: Path) -> None:
    jobs = {
        "migrate": {"command": ["sleep", "6"]},
        "load": {"command": ["sleep", "2"], "restart": "on-failure"},
    }
    rewrite(stack, app={"expose": [8000]}, **jobs)
    store = stack.parents[1] / "store"
    splitbrain.hunt(
        stack, drivers=[request], runs=1, time_limit=8, nemesis="kill", store=store
    ).assert_valid()
    (run,) = store.glob("*/2*/runs/**/run.yaml")
    assert [path.parent.name for path in run.parent.glob("nodes/*/launch.json")] == ["app"]


def test_a_worker_that_gives_up_after_a_fault_is_no_job(stack: Path) -> None:
    worker = {"command": ["sh", "-c", "test -e /ran && exit; touch /ran; exec sleep 600"]}
    rewrite(stack, app={"expose": [8000]}, worker=worker, seed={"command": ["sleep", "3"]})
    outcome = splitbrain.run(stack, nemesis=["kill:worker"], time_limit=5, store=stack.parents[1] / "store")
    assert outcome.signs == ["health:unhealthy"]
    assert outcome.directory is not None
    assert json.loads((outcome.directory / "results.json").read_text())["summary"]["world"]["one_shot"] == [
        "seed"
    ]
