"""Find out how Splitbrain was installed, so that a CI workflow can install the same version."""

from __future__ import annotations

import json
from importlib.metadata import distribution, version
from pathlib import Path
from shlex import quote
from typing import NamedTuple
from urllib.request import url2pathname

FOLDER = "splitbrain"
"""where ``splitbrain init`` expects a wheel, in the user's project"""


class Origin(NamedTuple):
    """What another machine's pip needs to install the same Splitbrain.

    ``requirement``: the argument of ``pip install``. ``path``: the folder or wheel on this machine from which
    Splitbrain was installed, if other machines cannot reach it. In that case ``requirement`` names a wheel in the
    user's project, and the caller has to put the wheel there.
    """

    requirement: str
    path: str | None = None


def origin() -> Origin:
    """Return the source of this installation, from pip's ``direct_url.json`` (PEP 610)."""
    found = json.loads(distribution("splitbrain").read_text("direct_url.json") or "{}")
    url = found.get("url", "")
    wheel = f"splitbrain-{version('splitbrain')}-py3-none-any.whl"
    if not url:  # installed by name, as with --find-links; on a public index, anybody could own that name
        return Origin(f"./{FOLDER}/{wheel}", "PATH_OF_SPLITBRAINS_FOLDER")
    if url.startswith("file:"):
        path = url2pathname(url.removeprefix("file://"))
        return Origin(f"./{FOLDER}/{Path(path).name if path.endswith('.whl') else wheel}", path)
    source = found.get("vcs_info")
    return Origin(f"{source['vcs']}+{url}@{source['commit_id']}" if source else url)


def wheel_command(path: str) -> str:
    """Return the shell command that builds or copies a wheel from ``path`` into the user's project."""
    if path.endswith(".whl"):
        return f"cp {quote(path)} {FOLDER}/"
    return f"SPLITBRAIN_PURE=1 pip wheel --no-deps --wheel-dir {FOLDER} {quote(path)}"
