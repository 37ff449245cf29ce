"""What is refused in a Compose file, and what its private copy looks like. No container starts here."""

from __future__ import annotations

import json
import os
import socket
from pathlib import Path
from typing import Any

import pytest

from harness.cli import init_compose
from harness.errors import UsageError
from harness.live.compose import rewrite
from harness.live.compose.images import Images
from harness.live.third_party import agent
from harness.systems.compose import advertised, project, safety
from harness.systems.compose.adapter import ComposeAdapter
from tests.harness.live.compose.files import read, rewritten, with_settings

pytestmark = pytest.mark.needs("compose")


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
    found = read(tmp_path, text, isolate=True)
    model = rewritten(found)
    app = model["services"]["app"]
    assert not {"container_name", "ports"} & app.keys()
    assert not app["labels"]
    assert "tags" not in Images(found).model(tmp_path)["services"]["app"]["build"]
    assert {model["services"][name]["image"] for name in ("app", "worker", "worker--2")} == {app["image"]}
    assert app["image"].startswith("splitbrain-build:")
    assert not any({"name", "external"} & one.keys() for one in model["volumes"].values())
    assert all(one["name"].startswith("run-") and "external" not in one for one in model["networks"].values())
    mounts = {mount["target"]: (mount["type"], mount.get("read_only")) for mount in app["volumes"]}
    assert [mounts[target] for target in ("/c", "/d", "/e")] == [
        ("volume", None),
        ("bind", True),
        ("volume", None),
    ]
    assert "shop-app" in model["services"]["app--pod"]["networks"]["proxy"]["aliases"]


def test_names_also_resolve_with_the_name_that_their_network_has_outside_a_run(tmp_path: Path) -> None:
    text = """
        name: shop
        services: {db: {image: db, container_name: meta, networks: [default, back]}}
        networks: {default: {name: corp.test}, back: {}}
    """
    networks = rewritten(read(tmp_path, text))["services"]["db--pod"]["networks"]
    assert {"db.corp.test", "meta.corp.test"} <= set(networks["default"]["aliases"])
    assert "db.shop_back" in networks["back"]["aliases"]
    assert "db.corp.test" not in networks["back"]["aliases"]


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
    assert "labels" not in Images(found).model(tmp_path)["services"]["app"]["build"]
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


@pytest.mark.parametrize(
    ("actual", "expected"),
    [
        ({"Interval": 300 * 10**9}, {"interval": "2s", "retries": 450}),
        ({"Retries": 1}, {"interval": "2s", "retries": 15}),
        (
            {"Interval": 10**9, "StartPeriod": 7, "StartInterval": 300 * 10**9},
            {"start_interval": "2s", "start_period": "7ns"},
        ),
        ({"Interval": 2 * 10**9}, None),
        ({"Test": ["NONE"]}, None),
        ({"Test": None}, None),
    ],
)
def test_a_slow_health_check_of_an_image_is_hastened(actual: dict[str, Any], expected: object) -> None:
    service: dict[str, Any] = {}
    assert rewrite.hasten_inherited(service, {"Test": ["CMD", "true"]} | actual) == bool(expected)
    assert service.get("healthcheck") == expected


def test_pods_have_their_own_platform_and_the_name_servers_inside_the_stack(tmp_path: Path) -> None:
    text = """
        services:
          resolver: {image: dns, networks: {default: {ipv4_address: 198.18.0.9}}}
          inside: {image: app, dns: 198.18.0.9}
          mixed: {image: app, dns: [127.0.0.1, 192.0.2.1, 198.18.0.1]}
        networks: {default: {ipam: {config: [{subnet: 198.18.0.0/24}]}}}
    """
    services = rewritten(read(tmp_path, text))["services"]
    assert services["resolver--pod"]["platform"] == "linux/arm64"
    assert "platform" not in services["resolver"]
    assert services["resolver--pod"]["dns"] == [agent.NAME_SERVER]
    assert services["inside--pod"]["dns"] == ["198.18.0.9"]
    assert services["mixed--pod"]["dns"] == ["127.0.0.1", agent.NAME_SERVER]


def test_overlapping_mounts_share_one_copy(tmp_path: Path) -> None:
    (tmp_path / "app" / "media").mkdir(parents=True)
    (tmp_path / "app" / "file").touch()
    (tmp_path / "app" / "elsewhere").symlink_to(Path(agent.__file__).parent)
    (tmp_path / "link").symlink_to("app")
    text = """
        services:
          web: {image: app, volumes: ["./app/media:/m:ro", "./app/file:/f", "./link:/l", "./app:/a"]}
          above: {image: app, volumes: [".:/one:ro", ".:/two:ro", "/two/app", "./app/elsewhere:/out:ro"]}
    """
    services = rewritten(read(tmp_path, text, isolate=True))["services"]
    web, above = ({m["target"]: m for m in services[name]["volumes"]} for name in ("web", "above"))
    copy = web["/a"]["source"]
    assert web["/l"]["source"] == above["/one/app"]["source"] == copy
    assert web["/m"]["source"].endswith(f"/run_{copy}/_data/media")
    assert web["/f"]["source"].endswith(f"/run_{copy}/_data/file")
    assert [one.get("read_only") for one in (web["/m"], web["/f"], above["/one/app"])] == [True, None, True]
    assert "source" not in above["/two/app"]
    assert above["/out"]["source"].endswith("/app/elsewhere")


def test_a_read_only_directory_is_copied_only_with_isolate(tmp_path: Path) -> None:
    found = read(tmp_path, "services: {app: {image: app, volumes: ['.:/all:ro', './absent:/new']}}")
    for isolate, kind in ((False, "bind"), (True, "volume")):
        assert (
            rewritten(with_settings(found, isolate=isolate))["services"]["app"]["volumes"][0]["type"] == kind
        )


def test_a_mount_that_only_the_engine_can_reach_is_taken_to_exist(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    found = read(tmp_path, "services: {app: {image: app, volumes: ['/closed/a:/a:ro', '/closed/b:/b']}}")
    real_stat = os.stat

    def stat(path: Any, **options: Any) -> os.stat_result:  # no mode stops root
        if str(path).startswith("/closed/"):
            raise PermissionError(13, "Permission denied")
        return real_stat(path, **options)

    monkeypatch.setattr(os, "stat", stat)
    assert [danger.word for danger in safety.dangers(found)] == ["/b"]
    mounts = rewritten(with_settings(found, isolate=True))["services"]["app"]["volumes"]
    assert [mount["type"] for mount in mounts[:2]] == ["bind", "volume"]


def test_files_are_chosen_as_compose_chooses_them(tmp_path: Path) -> None:
    for name in ("docker-compose.yaml", "docker-compose.yml", "other.yaml"):
        (tmp_path / name).touch()
    assert init_compose.compose_file(tmp_path) == tmp_path / "docker-compose.yml"
    for name in ("docker-compose.override.yaml", "docker-compose.override.yml", "compose.override.yaml"):
        (tmp_path / name).write_text(f"services: {{app: {{hostname: {name}}}}}")
        assert read(tmp_path, "services: {app: {image: app}}").services["app"]["hostname"] == name
    assert len(project.files_of(str(tmp_path / "other.yaml"), project.Settings())) == 1


@pytest.mark.parametrize("ssh", ["[default]", "[default, key=./key, agent=]"])
def test_compose_reads_back_what_it_prints(tmp_path: Path, ssh: str) -> None:
    text = f"""
        services:
          app:
            build: {{ssh: {ssh}, ulimits: {{core: 0}}}}
            ulimits: {{core: 0, nofile: {{soft: 0, hard: 5}}, memlock: -1}}
            memswap_limit: -1
            mem_swappiness: 10
            blkio_config: {{weight: 300, device_read_bps: [{{path: /dev/sda, rate: 1mb}}]}}
            environment: {{A: "=", B: "<<", C: "on", D: "2001-12-14 21:59:43.10 -5"}}
    """
    first = read(tmp_path, text)
    app = first.services["app"]
    assert app["ulimits"] == {"core": {"soft": 0, "hard": 0}, "nofile": {"soft": 0, "hard": 5}, "memlock": -1}
    assert list(app["environment"].values())[:3] == ["=", "<<", "on"]
    assert (f"key={tmp_path}/key" in app["build"]["ssh"]) == ("key" in ssh)
    assert read(tmp_path, json.dumps(first.model)).model == first.model


@pytest.mark.parametrize(
    ("service", "expected"),
    [
        ({"environment": {"KAFKA_ADVERTISED_LISTENERS": "A://broker:1, B://localhost:29092"}}, {9092: 29092}),
        ({"command": ["start", "--advertise-kafka-addr", "127.0.0.1:29092"]}, {9092: 29092}),
        ({"environment": {"KAFKA_ADVERTISED_LISTENERS": "A://broker:29092", "UI": "localhost:29092"}}, {}),
    ],
)
def test_a_broker_that_advertises_this_machine_is_found(service: dict[str, Any], expected: object) -> None:
    assert advertised.redirects(service | {"ports": [{"target": 9092, "published": "29092"}]}) == expected


def test_a_mistake_in_the_file_gives_composes_own_message(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="imagee"):
        read(tmp_path, "services: {app: {imagee: app}}")


def test_without_compose_the_message_says_what_to_install(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(UsageError, match="Install"):
        read(tmp_path, "services: {app: {image: app}}")
