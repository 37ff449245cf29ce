"""``nodes/NODE/launch.json``: how a real node was first started."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import pairwise
from pathlib import Path
from typing import Literal

import msgspec

from harness.storage.credentials import CERTAIN_NAME, credentials, secret_parts
from harness.storage.fingerprints import note_secrets
from harness.storage.redaction import (
    MASK,
    PRIVATE_KEY,
    Redactor,
    is_private_file,
    is_recognizable,
    recognizable_credentials,
    secrets_among,
    secrets_of_file,
    secrets_of_variables,
)
from harness.storage.secret_scan import secrets_by_form
from harness.storage.store import write_atomic

LAUNCH_FILE = "launch.json"
CONFIG_BYTES = 8192
FLAG = re.compile(r"--?[A-Za-z][\w.-]{0,40}")
NUMBERED = re.compile(r"\$\{SECRET_\d+\}")
KEY_FLAG = re.compile(r"-.*(key|secret|token|pass(word|wd)|credentials?)[_.-]?(file|path)?", re.IGNORECASE)


class Secret(msgspec.Struct, frozen=True):
    """Where a node had a secret. An argument is named by its flag, if it has one."""

    kind: Literal["variable", "argument", "file"]
    name: str

    def __str__(self) -> str:
        return f"the {self.kind} {self.name}" if self.name else f"an {self.kind}"


class Launch(msgspec.Struct, kw_only=True):
    """A node's command and image. ``files`` has the text files in its folder that the command names.

    It holds no secret. ``needs`` says which ones the node had, and so what a replay must be given. ``variables``
    names the variables of a Compose project that were set.
    """

    command: list[str]
    image: str = ""
    files: dict[str, str] = {}
    variables: list[str] = []
    needs: list[Secret] = []


def record_launch(
    folder: Path,
    command: Sequence[str],
    image: str = "",
    variables: Mapping[str, str] = {},
    environment: Mapping[str, str] = {},
    mounted: Iterable[Path] = (),
) -> None:
    """Record a node's first start in its ``folder``, and the fingerprints of its secrets.

    ``variables`` are a Compose project's. The node gets ``environment``, and the files of secrets in ``mounted``.
    """
    if (folder / LAUNCH_FILE).exists():
        return
    words = [os.fsencode(word).decode(errors="replace") for word in command]
    given = secrets_of_variables({**environment, **variables})
    secrets = [
        Secret("variable", name) for name in sorted({*given.values(), *secrets_among(environment)} - {""})
    ]
    values: list[str] = []
    files = {}
    for path, is_key in (_named_files(folder, words) | dict.fromkeys(mounted, True)).items():
        name = path.relative_to(folder).as_posix() if path.is_relative_to(folder) else path.name
        text = _small_text(path)
        if is_key or PRIVATE_KEY.search(text):
            secrets.append(Secret("file", name))
            values += secrets_of_file(text)
        elif text:
            files[name] = text
            secrets += [Secret("file", name)] if any(_secrets_in(text)) else []
            values += _recognizable_in(text)
    of_flags = dict(_secret_arguments(words))
    of_arguments = [*of_flags, *_secrets_in(" ".join(words))]
    values += [
        value for value, is_certain in of_flags.items() if is_recognizable(value, is_certain=is_certain)
    ]
    values += _recognizable_in(" ".join(words))
    note_secrets(folder, dict.fromkeys(values, "") | given)

    redactor = Redactor([], variables, keeps_places=True)
    for value, name in given.items():
        redactor.learn([value], name)
    redactor.learn(values)
    shown = [_shown(word, of_arguments, redactor) for word in words]
    for before, word in pairwise(["", *words]):
        if any(value in word for value in of_arguments if value not in given):
            secrets.append(Secret("argument", _flag(before, word)))
    launch = Launch(
        command=shown,
        image=image,
        files={name: _redacted(text, redactor) for name, text in files.items()},
        variables=sorted(variables),
        needs=list(dict.fromkeys(secrets)),
    )
    write_atomic(folder / LAUNCH_FILE, msgspec.json.encode(launch))


def _named_files(folder: Path, words: Sequence[str]) -> dict[Path, bool]:
    """Map the files that a command names in ``folder``, and its keys anywhere, to whether they are keys."""
    names = re.findall(re.escape(f"{folder}/") + r"([\w./-]+)", " ".join(words))
    found = {folder / name: is_private_file(name) for name in names}
    for before, word in pairwise(words):
        path = Path(word.rpartition("=")[2])
        if is_private_file(path.name) or KEY_FLAG.fullmatch(_flag(before, word)):
            found[path] = True
    return {path: is_key for path, is_key in found.items() if os.path.isfile(path)}  # noqa: PTH113 (never raises)


def _flag(before: str, word: str) -> str:
    """Return the flag whose value is, or is in, ``word``; "" if there is none."""
    own = FLAG.match(word)
    if own and word.startswith("=", own.end()):
        return own[0]
    return before if FLAG.fullmatch(before) else ""


def _small_text(path: Path) -> str:
    with suppress(OSError, UnicodeDecodeError):
        if path.is_file() and path.stat().st_size <= CONFIG_BYTES:
            return path.read_text("utf-8")
    return ""


def _secret_arguments(words: Sequence[str]) -> Iterator[tuple[str, bool]]:
    """Yield the whole secret of each flag such as ``--password``, and whether it is certainly one."""
    for before, word in pairwise(words):
        flag = _flag(before, word)
        value = word.removeprefix(f"{flag}=")
        if not value or value.startswith("--") or os.path.lexists(value):
            continue
        if any(credentials(f"{flag} value")):  # too short for a vague name
            yield value, bool(CERTAIN_NAME.search(flag))
        elif not FLAG.match(value):
            yield from ((part, True) for part in secret_parts(flag, value))


def _secrets_in(text: str) -> Iterator[str]:
    yield from (credential.value for credential in credentials(text))
    yield from secrets_by_form(text, with_random=True)


def _recognizable_in(text: str) -> list[str]:
    return [*recognizable_credentials(text), *secrets_by_form(text, with_random=True)]


def _shown(word: str, secrets: Sequence[str], redactor: Redactor) -> str:
    """Redact an argument. A secret that is a common word is known only by its place."""
    for start in ("", word[:2], f"{word.partition('=')[0]}="):
        if word.removeprefix(start) in secrets:
            rest = _redacted(word.removeprefix(start), redactor)
            return start + (MASK if rest in secrets else rest)
    return _redacted(word, redactor)


def _redacted(text: str, redactor: Redactor) -> str:
    """Redact a text without numbering its secrets, because an export gives them other numbers."""
    return NUMBERED.sub(MASK, redactor.text(text))


def read_launches(run: Path) -> dict[str, Launch]:
    """Return each node's start. Simulated runs and those of releases before 0.5.0 have none."""
    found = {}
    for path in sorted(run.glob(f"nodes/*/{LAUNCH_FILE}")):
        with suppress(OSError, msgspec.MsgspecError):
            found[path.parent.name] = msgspec.json.decode(path.read_bytes(), type=Launch)
    return found
