"""What is refused in a Compose file, and what its private copy looks like. No container starts here."""

from __future__ import annotations

import socket
from pathlib import Path
from textwrap import dedent
from typing import Any

import pytest

from harness.errors import UsageError
from harness.live.compose import rewrite
from harness.systems.compose import project, safety
from harness.systems.compose.adapter import ComposeAdapter
from harness.systems.compose.project import Project

pytestmark = pytest.mark.needs("compose")


def read(folder: Path, text: str, **option: Any) -> Project:
    (folder / "compose.yaml").write_text(dedent(text).lstrip())
    settings = project.settings_of(option)
    return project.read(project.files_of(str(folder / "compose.yaml"), settings), settings)


def rewritten(found: Project) -> dict[str, Any]:
    safety.check(found)
    run = rewrite.Private("run", {}, "pod-image", "token", Path("/nodes"))
    return rewrite.rewrite(found, rewrite.replicas_of(found, {}), run)


def with_settings(found: Project, **option: Any) -> Project:
    return Project(found.files, project.settings_of(option), found.model)


@pytest.mark.parametrize(
    ("line", "option"),
    [
        ("network_mode: host", {"allow": ["host-network:app"]}),
        ("network_mode: shop_default", {"allow": ["host-network:app"]}),
        ("device_cgroup_rules: ['b 8:* rmw']", {"allow": ["privileged:app"]}),
        ("post_start: [{command: id, privileged: true}]", {"allow": ["privileged:app"]}),
        ("build: {context: ., privileged: true}", {"allow": ["privileged:app"]}),
        ("secrets: [agent]", {"allow": ["privileged:app"]}),
        ("privileged: true", {"allow": ["privileged:app"]}),
        ("cap_add: [NET_ADMIN]", {"allow": ["privileged:app"]}),
        ("volumes: ['/var/run/docker.sock:/docker.sock:ro']", {"allow": ["privileged:app"]}),
        ("volumes: ['.:/app']", {"isolate": True}),
        ("volumes: ['theirs:/data']", {"isolate": True}),
        ("volumes: ['disk:/data']", {"isolate": True}),
    ],
)
def test_a_danger_is_refused_with_its_line_and_the_option_that_accepts_it(
    tmp_path: Path, line: str, option: dict[str, Any]
) -> None:
    text = f"""
        x-shared: &shared
          {line}
        services:
          app: {{<<: *shared, image: app}}
        volumes:
          theirs: {{external: true}}
          disk: {{driver_opts: {{type: none, o: bind, device: /srv}}}}
        secrets: {{agent: {{file: agent.sock}}}}
    """
    found = read(tmp_path, text)
    with pytest.raises(UsageError, match=r"compose\.yaml:2: app") as refusal:
        safety.check(found)
    assert str(*option.get("allow", ["isolate: true"])) in str(refusal.value)
    safety.check(with_settings(found, **option))
    with pytest.raises(UsageError, match=r"compose\.yaml:2"):
        safety.check(with_settings(found, allow=["outbound"]))


def test_the_line_is_found_in_an_override_and_in_an_included_file(tmp_path: Path) -> None:
    (tmp_path / "more.yaml").write_text("services:\n  db:\n    image: db\n    pid: host\n")
    (tmp_path / "compose.override.yaml").write_text(
        "services:\n  app:\n    volumes:\n    - /a:/a:ro\n    - .:/app\n"
    )
    found = read(tmp_path, "include: [more.yaml]\nservices: {app: {image: app}}")
    with pytest.raises(UsageError, match=r"compose\.override\.yaml:5: app"):
        safety.check(found)
    with pytest.raises(UsageError, match=r"more\.yaml:4: db"):
        safety.check(with_settings(found, isolate=True))


def test_nothing_is_shared_with_a_running_copy(tmp_path: Path) -> None:
    (tmp_path / "config").write_text("")
    (tmp_path / "state").mkdir()
    text = """
        services:
          app:
            build: {context: ., tags: ["shop:prod"]}
            image: shop
            container_name: shop-app
            ports: ["80:80"]
            labels: {traefik.enable: "true"}
            networks: [proxy]
            volumes: ["named:/a", "theirs:/b", "./state:/c", "./config:/d", "./absent:/e"]
          worker: {image: "shop:latest", scale: 2, pull_policy: always}
        volumes: {named: {name: production}, theirs: {external: true}}
        networks: {proxy: {external: true}}
    """
    model = rewritten(read(tmp_path, text, isolate=True))
    app = model["services"]["app"]
    assert not {"container_name", "ports"} & app.keys()
    assert not app["labels"]
    assert "tags" not in app["build"]
    assert {model["services"][name]["image"] for name in ("app", "worker", "worker--2")} == {app["image"]}
    assert app["image"].startswith("splitbrain-build:")
    assert not any(
        {"name", "external"} & one.keys() for part in ("volumes", "networks") for one in model[part].values()
    )
    mounts = {mount["target"]: (mount["type"], mount.get("read_only")) for mount in app["volumes"]}
    assert [mounts[target] for target in ("/c", "/d", "/e")] == [
        ("volume", None),
        ("bind", True),
        ("volume", None),
    ]
    assert "shop-app" in model["services"]["app--pod"]["networks"]["proxy"]["aliases"]


def test_a_socket_in_a_read_only_directory_is_refused_or_left_behind(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "run" / "db").mkdir(parents=True)
    text = f"""
        services: {{app: {{image: app, volumes: ["./run:/a:ro", "disk:/b:ro"]}}}}
        volumes: {{disk: {{driver_opts: {{type: none, o: bind, device: {tmp_path}/run}}}}}}
    """
    found = read(tmp_path, text)
    model = rewritten(found)
    bind, volume, _ = model["services"]["app"]["volumes"]
    assert bind["type"] == "bind"
    assert "driver_opts" in model["volumes"]["disk"]
    assert volume["volume"]["nocopy"]  # or the engine would write the image's files into it

    monkeypatch.chdir(tmp_path)  # a socket's path must be short
    with socket.socket(socket.AF_UNIX) as server:
        server.bind("run/db/.s.PGSQL.5432")
    assert [danger.permission for danger in safety.dangers(found)] == ["bind-mounts", "external-volumes"]
    model = rewritten(with_settings(found, isolate=True))
    assert model["services"]["app"]["volumes"][0]["type"] == "volume"
    assert "driver_opts" not in model["volumes"]["disk"]


def test_a_path_with_a_dollar_sign_is_found(tmp_path: Path) -> None:
    (tmp_path / "a$b").mkdir()
    found = read(tmp_path, "services: {app: {image: app, volumes: ['./a$$b:/data']}}")
    with pytest.raises(UsageError, match=r"/a\$b"):
        safety.check(found)
    pod = rewritten(with_settings(found, isolate=True))["services"]["app--pod"]
    assert pod["volumes"][0]["source"].endswith("/a$$b")


def test_labels_stay_only_for_a_proxy_in_the_stack_and_ipv6_stays_off(tmp_path: Path) -> None:
    text = """
        services:
          app:
            build: {context: ., labels: {routed: "yes"}}
            labels: {routed: "yes"}
            cap_add: [NET_ADMIN]
            sysctls: {net.ipv6.conf.all.disable_ipv6: 0, net.core.somaxconn: 9}
    """
    found = read(tmp_path, text, allow=["privileged"])
    found.services["app"]["label_file"] = ["labels"]  # older versions of Compose reject this key
    services = rewritten(found)["services"]
    assert "label_file" not in services["app"]
    assert "labels" not in services["app"]["build"]
    assert not services["app"]["labels"]
    assert list(services["app--pod"]["sysctls"]) == ["net.core.somaxconn"]
    found.services["app"]["volumes"] = [{"type": "bind", "source": "/run/docker.sock", "target": "/engine"}]
    assert rewritten(found)["services"]["app"]["labels"]


def test_a_build_without_an_image_name_replaces_only_the_name_that_compose_gives_it(tmp_path: Path) -> None:
    text = "name: shop\nservices: {redis: {build: .}, same: {image: shop-redis}, cache: {image: redis}}"
    services = rewritten(read(tmp_path, text))["services"]
    assert services["same"]["image"] == services["redis"]["image"]
    assert services["cache"]["image"] == "redis"


@pytest.mark.parametrize("name", ["app--2", "app--pod", ".."])
def test_a_service_name_that_the_copy_cannot_have_is_refused(tmp_path: Path, name: str) -> None:
    found = read(tmp_path, f"services: {{app: {{image: app, scale: 2}}, '{name}': {{image: other}}}}")
    with pytest.raises(UsageError, match=f"'{name}'"):
        rewritten(ComposeAdapter(found, None).project)


def test_profiles_variables_and_dependencies_on_replicas_are_honoured(tmp_path: Path) -> None:
    (tmp_path / ".env").write_text("COPIES=2\n")
    text = """
        services:
          db:
            image: db
            deploy: {replicas: "${COPIES}"}
            healthcheck: {test: "true", interval: 1m30s, retries: 2}
          admin: {image: admin, profiles: [tools], depends_on: [db]}
          debug: {image: debug, profiles: [debug]}
    """
    services = rewritten(read(tmp_path, text, profiles=["tools"]))["services"]
    assert {name for name in services if not name.endswith("--pod")} == {"db", "db--2", "admin"}
    assert set(services["admin"]["depends_on"]) == {"db", "db--2"}
    assert services["db"]["healthcheck"] | {"test": 0} == {"test": 0, "interval": "2s", "retries": 90}


def test_a_mistake_in_the_file_gives_composes_own_message(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="imagee"):
        read(tmp_path, "services: {app: {imagee: app}}")


def test_without_compose_the_message_says_what_to_install(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(UsageError, match="Install"):
        read(tmp_path, "services: {app: {image: app}}")
