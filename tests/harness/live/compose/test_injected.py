"""The secrets and configs that are copied into a container. No container starts here."""

from __future__ import annotations

import io
import tarfile
from pathlib import Path
from unittest.mock import Mock

import pytest

from harness.errors import UsageError
from harness.live.compose import injected
from harness.systems.compose import project
from tests.harness.live.compose.files import read

pytestmark = pytest.mark.needs("compose")

COMPOSE = """
    services:
      app:
        image: app
        configs: [{source: site, target: /etc/site, uid: "7", gid: "8", mode: 0440}, mounted]
        secrets: [token]
    configs:
      site: {content: "root $$uri"}
      mounted: {file: compose.yaml}
    secrets:
      token: {environment: APP_TOKEN}
"""


def test_the_files_come_from_the_model(tmp_path: Path) -> None:
    (tmp_path / ".env").write_text("PART='a$$b'\nAPP_TOKEN=${PART}-c\n")
    found = read(tmp_path, COMPOSE)
    container = Mock()
    injected.copy_files(container, found, found.model, "app")
    with tarfile.open(fileobj=io.BytesIO(container.put_archive.call_args.args[1])) as archive:
        files = {one.name: (archive.extractfile(one).read(), one.mode, one.uid, one.gid) for one in archive}
    assert files == {"etc/site": (b"root $uri", 0o440, 7, 8), "run/secrets/token": (b"a$$b-c", 0o444, 0, 0)}


def test_a_variable_that_is_not_set_is_named(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="APP_TOKEN"):
        project.variable(read(tmp_path, COMPOSE), "APP_TOKEN")
