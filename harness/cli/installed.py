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
    """The source from which pip can install this Splitbrain version on another machine.

    ``requirement`` is the argument for ``pip install``. ``path`` is set if Splitbrain was installed from a local
    folder or wheel; the caller must then provide a wheel at ``requirement``, inside the user's project.
    """

    requirement: str
    path: str | None = None


def origin() -> Origin:
    """Return the source of this installation, from pip's ``direct_url.json`` (PEP 610)."""
    found = json.loads(distribution("splitbrain").read_text("direct_url.json") or "{}")
    url = found.get("url", "")
    wheel = f"splitbrain-{version('splitbrain')}-py3-none-any.whl"
    # If pip recorded no source URL, require a local wheel: anyone could publish "splitbrain" on a public index.
    if not url:
        return Origin(f"./{FOLDER}/{wheel}", "PATH_TO_SPLITBRAIN_SOURCE")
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
