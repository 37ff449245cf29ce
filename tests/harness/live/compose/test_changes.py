"""Which services differ between two versions of a Compose file, and the steps that deploy them. Nothing is built."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from harness.errors import UsageError
from harness.live.compose.rewrite import Private
from harness.live.compose.two_versions import TwoVersions
from harness.planning import compose_upgrades
from harness.planning.fields import resolve
from harness.planning.random_streams import Streams
from harness.planning.versions import git
from harness.systems.compose import dockerfile, project
from harness.systems.compose.old_version import Trees
from harness.systems.compose.upgrade import Upgrade, upgrade_to
from tests.harness.planning.commits import commit
from tests.harness.report.exports import write

pytestmark = pytest.mark.needs("compose", "git")

COMPOSE = """
services:
  api: {build: {target: app}, env_file: .env, ports: ["80:80"], depends_on: [db]}
  worker: {build: {target: app}, scale: 2, depends_on: [db]}
  db: {build: {target: db}, volumes: ["./data:/data"]}
  proxy: {image: "proxy:1", configs: [site], volumes: ["../shared:/shared:ro"], depends_on: [api]}
configs: {site: {file: site.conf}}
"""
FILES = {
    ".gitignore": ".env\n*.log\n",
    "shared/page": "1",
    "app/compose.yaml": COMPOSE,
    "app/Dockerfile": "FROM base AS app\nCOPY src /src\nFROM base AS db\nCOPY *.sql /\n",
    "app/.dockerignore": "**/*.md\n",
    "app/.env": "TOKEN=only-here\n",
    "app/site.conf": "1",
    "app/schema.sql": "1",
    "app/src/main.py": "1",
    "app/data/.keep": "",
}


@pytest.fixture
def root(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """A repository with one commit. Its index and refs must stay as they are."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    write(root := tmp_path / "repository", FILES)
    git(root, "init", "-q")
    commit(root)
    monkeypatch.chdir(root / "app")
    before = {path: path.read_bytes() for path in (root / ".git").rglob("*") if path.is_file()}
    yield root
    assert {path: path.read_bytes() for path in (root / ".git").rglob("*") if path.is_file()} == before


def compared(version: str = "HEAD", **option: Any) -> Upgrade:
    settings = project.settings_of(option or {"isolate": True})
    return compose_upgrades.compared(
        project.read(project.files_of("compose.yaml", settings), settings), version
    )


def composed(old: str, new: str) -> dict[str, str]:
    assert old in COMPOSE
    return {"app/compose.yaml": COMPOSE.replace(old, new)}


@pytest.mark.nightly_except("edits0-changes0", "edits1-changes1")
@pytest.mark.parametrize(
    ("edits", "changes"),
    [
        ({"app/src/new.py": ""}, {"api": "app/src/new.py", "worker": "app/src/new.py"}),
        ({"app/schema.sql": "2", "shared/page": "2"}, {"db": "app/schema.sql", "proxy": "shared/page"}),
        (
            {"app/Dockerfile": FILES["app/Dockerfile"] + "USER db\n", "app/site.conf": "2"},
            {"db": "Dockerfile", "proxy": "app/site.conf"},
        ),
        (composed("proxy:1", "proxy:2"), {"proxy": "`image`"}),
        (composed("  worker:", "  runner:"), {"runner": "added", "worker": "removed"}),
    ],
)
def test_only_the_services_that_use_a_change_differ(
    root: Path, edits: dict[str, str], changes: dict[str, str]
) -> None:
    write(root, edits)
    assert compared().changes == changes


def test_an_upgrade_that_changes_no_container_is_rejected(root: Path) -> None:
    unused = ("app/test_stack.py", "app/src/notes.md", "app/src/debug.log", "app/src/__pycache__/main.pyc")
    stored = "app/src/store/compose/20260101T000000Z-1/run.yaml"
    write(root, dict.fromkeys((*unused, stored), "new") | composed("80:80", "81:80"))
    with pytest.raises(UsageError, match=r"upgrade_from.*nothing"):
        compared()


@pytest.mark.parametrize(
    ("edits", "option", "words"),
    [
        (composed('image: "proxy:1"', 'image: "proxy:1", network_mode: none'), {}, "network_mode.*proxy"),
        ({"app/data/seed": ""}, {"allow": ["bind-mounts"]}, "db.*old version.*isolate"),
    ],
)
def test_a_change_that_cannot_be_deployed_gets_one_line(
    root: Path, edits: dict[str, str], option: dict[str, Any], words: str
) -> None:
    write(root, edits)
    with pytest.raises(UsageError, match=f"upgrade_from: HEAD: .*{words}"):
        compared(**option)


def made_outside(directory: Path, volume: str, old_mode: str, **option: Any) -> TwoVersions:
    """Return two versions, of which the new one defines the volume ``data`` like this, and only reads it."""
    text = "services: {db: {image: db, volumes: ['data:/data:MODE']}}\nvolumes: {data: VOLUME}"
    old = text.replace("MODE", old_mode).replace("VOLUME", "{}")
    new = text.replace("MODE", "ro").replace("VOLUME", volume)
    write(directory, {"old/compose.yaml": old, "new/compose.yaml": new})
    trees = Trees(directory / "old", directory / "new")
    found = project.read([trees.new / "compose.yaml"], project.settings_of(option))
    upgrade = upgrade_to(found, trees.old / "compose.yaml", trees, lambda _: ())
    return TwoVersions(upgrade, {}, Private("run", {}, "pod-image", "token", Path("/nodes")))


@pytest.mark.nightly
@pytest.mark.parametrize("volume", ["{external: true}", "{driver_opts: {o: bind, device: /absent}}"])
def test_the_old_version_cannot_write_to_a_volume_that_becomes_real(tmp_path: Path, volume: str) -> None:
    with pytest.raises(UsageError, match=r"db.*write.*data.*isolate"):
        made_outside(tmp_path, volume, "rw")
    assert made_outside(tmp_path, volume, "rw", isolate=True).model["volumes"]["data"] == {"labels": {}}


def test_the_old_image_does_not_fill_a_real_volume_that_both_versions_read(tmp_path: Path) -> None:
    model = made_outside(tmp_path, "{external: true}", "ro").model
    assert model["volumes"]["data"]["external"]
    assert model["services"]["db"]["volumes"][0]["volume"]["nocopy"]


def test_a_version_without_the_file_is_rejected(root: Path) -> None:
    with pytest.raises(UsageError, match=r"no app/compose\.yaml"):
        compared(str(root / "shared"))


def test_the_versions_share_data_and_ignored_files_but_no_code(root: Path) -> None:
    write(root, {"app/src/main.py": "2", "app/site.conf": "2", "app/schema.sql": "2"})
    both = TwoVersions(compared(), {}, Private("run", {}, "pod-image", "token", Path("/nodes")))
    old, new = both.definitions.values()
    assert all(both.model["services"][name] is old[name] for name in ("api", "worker--2", "db", "proxy"))
    assert old["api"]["image"] != new["api"]["image"]
    assert old["api"]["environment"]["TOKEN"] == "only-here"
    assert old["db"]["volumes"] == new["db"]["volumes"]
    sites = [both.model["configs"][one["proxy"]["configs"][0]["source"]]["file"] for one in (old, new)]
    assert [Path(site).read_text() for site in sites] == ["1", "2"]
    assert old["proxy"]["configs"][0]["target"] == "/site"


def test_dependencies_are_deployed_first_and_the_seed_orders_the_rest(root: Path) -> None:
    write(root, {"app/src/main.py": "2", "app/schema.sql": "2"})
    fields = {"system": "compose.yaml", "upgrade_from": "HEAD", "options": {"compose": {"isolate": True}}}
    spec = resolve(fields)

    def order(shape: str, seed: int = 1, aimed: tuple[str, ...] = ()) -> str:
        steps = compose_upgrades.steps(spec, shape, aimed, Streams(seed).stream("test"))
        return " ".join("+".join(step.nodes) for step in steps)

    assert {order("rolling", seed) for seed in range(20)} == {
        "db api worker0 worker1",
        "db worker0 worker1 api",
    }
    assert order("all") == "db api+worker0+worker1"
    assert order("rollback", aimed=("db", "api")) == "db api api db"
    assert order("canary", aimed=("worker0", "worker1")) == "worker0"
    with pytest.raises(UsageError, match=r"proxy.*not change"):
        order("rolling", aimed=("proxy",))


@pytest.mark.parametrize(
    ("line", "paths"),
    [
        ("COPY --chown=app a ./b/ \\\n /c/*.py /app/", ["a", "b", "c/*.py"]),
        ('ADD ["a b", "/app"]', ["a b"]),
        ("COPY . .", ["**"]),
        ("COPY $SOURCE /app", ["**"]),
        ("COPY --from=other /a /a", []),
        ("RUN --mount=type=cache,target=/c --mount=source=lock,target=/l make", ["lock"]),
        ("RUN --mount=type=bind,target=. make", ["**"]),
    ],
)
def test_the_paths_that_a_dockerfile_reads(line: str, paths: list[str]) -> None:
    assert dockerfile.context_paths(f"FROM base\n{line}\nRUN cp x y\n") == paths


def differences(**option: Any) -> Upgrade:
    settings = project.settings_of({"isolate": True} | option)
    return compose_upgrades.differences(
        project.read(project.files_of("compose.yaml", settings), settings), "HEAD"
    )


@pytest.mark.parametrize(
    ("edits", "changes"),
    [
        ({"app/compose.override.yaml": "services: {db: {command: 'false'}}"}, {"db": "`command`"}),
        ({"app/.dockerignore": "*.sql\n"}, dict.fromkeys(("api", "worker", "db"), ".dockerignore")),
    ],
)
def test_the_old_version_has_its_own_overrides_and_exclusions(
    root: Path, edits: dict[str, str], changes: dict[str, str]
) -> None:
    write(root, edits)
    found = differences()
    assert (found.changes, found.shared) == (changes, [])


def test_a_new_file_that_the_options_name_is_shared(root: Path) -> None:
    write(root, {"app/test.yaml": "services: {db: {command: 'false'}}"})
    found = differences(files=["test.yaml"])
    assert (found.changes, found.shared) == ({}, ["the file app/test.yaml"])


def test_the_differences_that_the_old_version_does_not_reproduce_are_listed(tmp_path: Path) -> None:
    old = """
    services:
      api: {image: api, scale: 3, depends_on: [db], ports: ["80:80"], logging: {driver: none}}
      db: {image: db, volumes: ["data:/data", "./conf:/conf:ro"], hostname: a}
      gone: {image: gone}
    volumes: {data: {}}
    """
    new = """
    services:
      api: {image: api, ports: ["81:80"]}
      db: {image: db, volumes: ["data:/data", "./conf:/conf:ro"], hostname: b, expose: [1]}
      cache: {image: cache}
    volumes: {data: {driver_opts: {type: tmpfs, device: tmpfs}}}
    networks: {default: {internal: true}}
    """
    write(tmp_path, {"old/app/compose.yaml": old, "new/app/compose.yaml": new, "new/app/conf/a": ""})
    found = project.read([tmp_path / "new/app/compose.yaml"], project.Settings())
    assert set(compose_upgrades.differences(found, str(tmp_path / "old/app")).shared) == {
        *("the replicas of api", "`depends_on` of api", "`hostname` of db", "the ports of db"),
        *("the added service cache", "the removed service gone"),
        *("the volume data", "the network default", "the file app/conf"),
    }
