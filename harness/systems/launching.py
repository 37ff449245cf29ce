"""What a ``command`` often needs: a configuration file, one command line for several programs, and another user."""

from __future__ import annotations

import json
import os
import shlex
import shutil
import textwrap
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from harness.systems.port import Place


def write_config(place: Place, name: str, content: str | Mapping[str, Any], *, once: bool = False) -> Path:
    """Write a file into the node's data directory, and return its path.

    Text loses its common indentation. A mapping is written as JSON, YAML or TOML, as the end of ``name`` says. With
    ``once``, an existing file is kept, for a program that rewrites its own configuration.
    """
    path = place.folder / name
    if once and path.exists():
        return path
    text = textwrap.dedent(content).lstrip("\n") if isinstance(content, str) else _formatted(path, content)
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("w", encoding="utf-8") as file:
        file.write(text)
        if once:  # no later start would replace a file that a power loss has torn
            file.flush()
            os.fsync(file.fileno())
    return path


def _formatted(path: Path, content: Mapping[str, Any]) -> str:
    plain = json.loads(json.dumps(content, default=os.fspath))
    match path.suffix:
        case ".json":
            return json.dumps(plain, indent=2) + "\n"
        case ".yaml" | ".yml":
            import yaml  # noqa: PLC0415  an embedded node's Python may lack it

            return yaml.safe_dump(plain, sort_keys=False)
        case ".toml":
            return "".join(f"{_toml(key)} = {_toml(value)}\n" for key, value in plain.items())
    raise ValueError(f"{path.name}: expected text, or a name that ends in .json, .yaml, .yml or .toml")


def _toml(value: Any) -> str:
    if value is None:
        raise ValueError("TOML has no value for None; leave the key out")
    if isinstance(value, Mapping):
        return "{" + ", ".join(f"{_toml(key)} = {_toml(one)}" for key, one in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(map(_toml, value)) + "]"
    return json.dumps(value, ensure_ascii=False)


def together(*commands: Iterable[object]) -> list[str]:
    """Return a command line that runs several programs at once, as one node. It needs only ``sh``.

    The last program is the node's main process. The node ends when that exits, or when another one fails.
    """
    if not commands or any(isinstance(command, str) for command in commands):
        raise TypeError("together: expected a list of arguments for each program")
    *others, main = ([str(word) for word in command] for command in commands)
    # The first process of a container ignores SIGKILL from inside it, so it gets SIGTERM too.
    stop = 'echo "error: $1 exited with status $?" >&2; kill $$; kill -9 $$ 2>/dev/null'
    script = [f'run() {{ "$@" || {{ {stop}; }}; }};', *(f"run {shlex.join(other)} &" for other in others)]
    return ["sh", "-c", " ".join([*script, f"exec {shlex.join(main)}"])]


def without_root(place: Place, command: Iterable[object], user: str = "nobody") -> list[str]:
    """Return a command line that runs ``command`` in the node's data directory, and not as root.

    If Splitbrain runs as root, ``user`` gets the directory and runs the command. Otherwise the user stays the same.
    """
    if isinstance(command, str):
        raise TypeError("without_root: expected a list of arguments")
    words = ["env", f"--chdir={place.folder}", *map(str, command)]
    if os.geteuid() != 0:
        return words
    import pwd  # noqa: PLC0415  Windows has none

    account = pwd.getpwnam(user)
    shutil.chown(place.folder, account.pw_uid)
    place.folder.chmod(0o700)
    return [
        "setpriv",
        f"--reuid={account.pw_uid}",
        f"--regid={account.pw_gid}",
        "--clear-groups",
        "--",
        *words,
    ]
