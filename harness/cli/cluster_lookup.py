"""Finds the cluster that a subcommand of ``splitbrain cluster`` names."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path
from typing import Annotated

import typer

from harness.errors import UsageError, nearest
from harness.planning.traits import TRAITS, traits_of
from harness.storage.store import slug
lazy from harness.live.containers.engine import Engine
lazy from harness.live.playground.supervised import Supervised, in_containers

NameOption = Annotated[str, typer.Option(help="Name of the cluster.", metavar="NAME")]
EnvOption = Annotated[
    str,
    typer.Option(
        help="Where to look if the store has no such cluster: `docker` or `process`.", metavar="ENV"
    ),
]


def check_env(env: str) -> None:
    if not traits_of(env).can_stay_up:
        able = sorted(name for name, traits in TRAITS.items() if traits.can_stay_up)
        raise UsageError(f"cluster: --env: expected {' or '.join(able)}, got {env!r}{nearest(env, able)}")


def supervised(name: str, store: Path) -> Supervised:
    """Return the cluster of this name in the store. It need not exist."""
    return Supervised(store / "clusters" / slug(name))


def located(name: str, env: str, store: Path) -> Supervised:
    """Like ``supervised``, but a reference cluster in containers is also found from outside its store."""
    check_env(env)
    cluster = supervised(name, store)
    if cluster.folder.exists() or not traits_of(env).has_containers:
        return cluster
    with _engine() as host:
        return in_containers(host, slug(name)) or cluster


def _engine() -> closing[Engine]:
    try:
        return closing(Engine())
    except UsageError as e:
        raise UsageError(f"{e}; `--env process` works without a container engine") from e
