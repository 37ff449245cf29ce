"""Fixtures for the examples that run databases."""

import tempfile
from pathlib import Path

import pytest


@pytest.fixture
def store():
    """A store that the database's own user can reach, unlike pytest's directories."""
    with tempfile.TemporaryDirectory() as name:
        Path(name).chmod(0o755)
        yield Path(name)
