"""Provides the container engine to one test module at a time."""

from __future__ import annotations

import fcntl
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import docker
import docker.errors
import pytest


@contextmanager
def held_engine(factory: pytest.TempPathFactory) -> Iterator[Any]:
    """Yield the engine, locked: tests that count containers need it for themselves."""
    client = docker.from_env()
    with (factory.getbasetemp().parent / "engine.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield client
    client.close()
