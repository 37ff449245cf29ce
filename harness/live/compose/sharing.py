"""Finds a directory whose files containers can write.

An engine in a virtual machine or a sandbox shares only some directories. Given any other path, it may silently
mount a new directory of its own.
"""

from __future__ import annotations

import os
import shutil
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any

import docker.errors

from harness.errors import UsageError
from harness.live.containers import engine
from harness.live.leftovers import scratch_prefix, sweep_files


@contextmanager
def shared(client: Any, image: str, labels: Mapping[str, str], wanted: Path) -> Iterator[Path]:
    """Yield ``wanted`` if the engine shares it, or else a temporary directory that it shares. Raises UsageError.

    On exit, the files in the latter replace those in ``wanted``. A container with ``labels`` tries each directory.
    """
    wanted.mkdir(parents=True, exist_ok=True)
    if not (why := _trouble(client, image, labels, wanted)):
        yield wanted
        return
    cache = Path(os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")) / "splitbrain"  # noqa: PTH111
    with ExitStack() as leaving:
        other = None
        with suppress(OSError):
            cache.mkdir(parents=True, exist_ok=True)
            sweep_files(cache)
            other = Path(
                leaving.enter_context(tempfile.TemporaryDirectory(prefix=scratch_prefix(), dir=cache))
            )
        if other is None or _trouble(client, image, labels, other):
            raise UsageError(
                f"docker: containers cannot write to {wanted} or {cache}; share one of them with the engine, "
                f"or set XDG_CACHE_HOME to a shared directory ({why})"
            )
        leaving.callback(_bring_back, other, wanted)
        yield other


def _trouble(client: Any, image: str, labels: Mapping[str, str], directory: Path) -> str:
    """Say why a container's write to a file in ``directory`` does not arrive there; "" if it does."""
    with tempfile.NamedTemporaryFile(dir=directory) as file, ExitStack() as leaving:
        path = Path(file.name)
        path.chmod(0o666)
        try:
            container = client.containers.create(
                image,
                entrypoint=["sh", "-c", "echo >/probe"],
                mounts=[engine.mount(path, "/probe")],
                labels=dict(labels),
                network_mode="none",
                security_opt=["label=disable"],
            )
            leaving.callback(engine.remove, partial(container.remove, force=True, v=True))
            container.start()
            container.wait()
        except docker.errors.APIError as e:
            return " ".join(str(e.explanation).split())
        return "" if path.stat().st_size else "a test write did not arrive"


def _bring_back(other: Path, wanted: Path) -> None:
    for file in other.glob("*/*"):
        with suppress(FileNotFoundError):  # the directory of an interactive cluster may have been deleted
            link = wanted / file.relative_to(other)
            link.unlink()
            shutil.copyfile(file, link)
