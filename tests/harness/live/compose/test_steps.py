"""A `pre_start` step gets the checks and the isolation of a service. The models are as Compose 5.6 resolves them."""

import pytest

from harness.errors import UsageError
from harness.systems.compose import safety
from harness.systems.compose.project import Project, Settings
from tests.harness.live.compose.files import rewritten, with_settings

FILE = """\
services:
  app:
    image: app
    pre_start:
    - command: check
    - {KEY: /data}
"""


def project_with(directory, step, service=None, key="volumes", **settings):
    file = directory / "compose.yaml"
    file.write_text(FILE.replace("KEY", key))
    app = {"image": "app", **(service or {}), "pre_start": [{"image": "app", "command": ["migrate"], **step}]}
    model = {"name": "shop", "services": {"app": app}, "volumes": {"theirs": {"external": True}}}
    return Project((file,), Settings(**settings), model)


def bind(source, **more):
    return {"type": "bind", "source": str(source), "target": "/data", **more}


@pytest.mark.parametrize(
    ("key", "value", "permission"),
    [
        ("network_mode", "host", "host-network"),
        ("privileged", True, "privileged"),
        ("devices", [{"source": "/dev/fuse"}], "privileged"),
        ("cap_add", ["NET_ADMIN"], "privileged"),
        ("pid", "host", "privileged"),
        ("volumes", [bind("/run/docker.sock", read_only=True)], "privileged"),
        ("volumes", [bind("/")], "privileged"),
        ("volumes", [{"type": "volume", "source": "theirs", "target": "/data"}], "external-volumes"),
        ("teleport", "home", "privileged"),
    ],
)
def test_a_dangerous_step_is_rejected_with_its_line(tmp_path, key, value, permission):
    found = project_with(tmp_path, {key: value}, key=key)
    with pytest.raises(UsageError, match=r"compose\.yaml:6: app .*pre_start"):
        safety.check(found)
    safety.check(with_settings(found, allow=[f"{permission}:app"]))


def test_what_a_step_inherits_is_one_danger(tmp_path):
    assert len(safety.dangers(project_with(tmp_path, {"pid": "host"}, {"pid": "host"}))) == 1


@pytest.mark.parametrize(
    "service", [{"teleport": 1}, {"post_start": [{"teleport": 1}]}, {"pre_stop": [{"teleport": 1}]}]
)
def test_an_unknown_key_is_rejected_but_an_extension_is_not(tmp_path, service):
    with pytest.raises(UsageError, match="teleport"):
        safety.check(project_with(tmp_path, {}, service))
    safety.check(project_with(tmp_path, {"x-note": 1}, {"x-note": 1}))


def test_a_step_writes_to_the_copy_that_its_service_reads(tmp_path):
    found = project_with(
        tmp_path, {"volumes": [bind(tmp_path)]}, {"volumes": [bind(tmp_path, read_only=True)]}
    )
    with pytest.raises(UsageError, match="isolate: true"):
        safety.check(found)
    app = rewritten(with_settings(found, isolate=True))["services"]["app"]
    [written], read = app["pre_start"][0]["volumes"], app["volumes"][0]
    assert written["type"] == "volume"
    assert written["source"] == read["source"]


def test_a_step_gets_an_empty_volume_for_an_external_one(tmp_path):
    mount = {"type": "volume", "source": "theirs", "target": "/data"}
    model = rewritten(project_with(tmp_path, {"volumes": [mount]}, isolate=True))
    assert not safety.is_outside(model["volumes"]["theirs"])


def test_a_step_cannot_leave_its_pod_or_replace_an_image(tmp_path):
    inherited = {
        "networks": {"default": None},
        "dns": ["192.0.2.1"],
        "labels": {"traefik.enable": "true"},
        "logging": {"driver": "syslog"},
        "pull_policy": "always",
    }
    app = rewritten(project_with(tmp_path, inherited, inherited))["services"]["app"]
    assert app["network_mode"] == "container:run-app--pod-1"
    assert "app--pod" in app["depends_on"]
    assert app["pre_start"] == [{"image": "app", "command": ["migrate"], "pull_policy": "missing"}]
