"""What ``splitbrain init`` learns about a stack. No container starts here."""

from __future__ import annotations

from pathlib import Path

import pytest

from harness.errors import UsageError
from harness.planning.fields import resolve_base
from harness.systems.compose import jobs
from harness.systems.compose.project import Project, Settings
from tests.command_line import Call

COMPOSE = """
services:
  adminer: {image: adminer, ports: ["8080:8080"]}
  db: {image: postgres, ports: ["5432:5432"], volumes: [".:/data"]}
  docs: {image: nginx, ports: ["81:80"]}
  migrate: {build: .}
  web: {build: ., ports: ["8000:8000"]}
"""


@pytest.mark.needs("compose")
def test_a_hunt_gets_the_settings_of_the_starter_unless_it_states_others(call: Call) -> None:
    Path("compose.yaml").write_text(COMPOSE)
    assert "migrate" in call("init").out
    assert 'stack["web"].address(8000)' in Path("test_stack.py").read_text()
    fields = {"system": "compose.yaml", "checks": str(Path("test_stack.py").absolute())}
    spec = resolve_base(fields)[0]
    assert spec.options["compose"]["isolate"]
    assert list(spec.groups) == ["adminer", "db", "docs", "web"]
    spec = resolve_base(fields | {"options": {"compose": {"one_shot": ["docs"]}}})[0]
    assert spec.options["compose"] == {"isolate": True, "one_shot": ["docs"]}


def test_a_misspelt_setting_names_its_file(tmp_path: Path) -> None:
    (tmp_path / "checks.py").write_text('__splitbrain__ = {"compose": {"isolated": True}}')
    with pytest.raises(UsageError, match=r"checks\.py.*isolated"):
        resolve_base({"system": "compose.yaml", "checks": str(tmp_path / "checks.py")})[0]


@pytest.mark.parametrize(
    ("name", "service", "is_job"),
    [
        ("db-migrations", {"restart": "on-failure"}, True),
        ("initdb", {}, True),
        ("schema", {"command": ["sh", "-c", "wait-for db && python manage.py migrate --noinput"]}, True),
        ("worker", {"command": ["sh", "-c", "python manage.py migrate && celery worker"]}, False),
        ("seed", {"expose": [9042]}, False),
        ("setup", {"restart": "always"}, False),
        ("minitor", {}, False),
    ],
)
def test_which_services_look_like_jobs(name: str, service: dict[str, object], is_job: bool) -> None:
    assert bool(jobs.likely_jobs(Project((), Settings(), {"services": {name: service}}))) == is_job
