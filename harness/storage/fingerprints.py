"""Lets a later export recognize the secrets that a run had, although the store does not keep them.

A log may show a secret without saying what it is, and the export may lack the run's variables and files. So the run
notes a salted hash of each, with its length and first two characters. No export has this file.
"""

from __future__ import annotations

import json
import os
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from hashlib import sha256
from pathlib import Path
from urllib.parse import quote

import msgspec

from harness.storage.marker import marked_root
from splitbrain_io.stored_files import FINGERPRINTS_FILE

START = 2


class Fingerprint(msgspec.Struct, frozen=True):
    """``name`` is that of the secret's variable, or empty."""

    name: str
    start: str
    length: int
    salt: str
    digest: str


class Fingerprints:
    """The fingerprints that were noted in some directories."""

    def __init__(self, directories: Iterable[Path] = ()) -> None:
        self._by_start: dict[str, set[Fingerprint]] = {}
        for directory in directories:
            with suppress(OSError):
                for line in (directory / FINGERPRINTS_FILE).read_bytes().splitlines():
                    with suppress(ValueError, msgspec.ValidationError):
                        noted = msgspec.convert(json.loads(line), Fingerprint)
                        self._by_start.setdefault(noted.start, set()).add(noted)

    def find(self, text: str) -> Iterator[tuple[str, str]]:
        """Yield each of the secrets that ``text`` has, with its name."""
        for start, fingerprints in self._by_start.items():
            places = [*_places(text, start)]
            for length in {noted.length for noted in fingerprints}:
                candidates = {text[place : place + length] for place in places}
                for noted in (noted for noted in fingerprints if noted.length == length):
                    matching = (value for value in candidates if _digest(noted.salt, value) == noted.digest)
                    yield from ((value, noted.name) for value in matching)


def note_secrets(directory: Path, secrets: Mapping[str, str]) -> None:
    """Add the fingerprints of secrets, which are mapped to their names, and of their escaped forms."""
    forms = {
        form: name
        for value, name in secrets.items()
        for form in (value, json.dumps(value)[1:-1], quote(value, safe="", errors="replace"))
    }
    known = {value for value, _ in Fingerprints([directory]).find("\n".join(forms))}
    salt = _salt(directory)
    new = [
        Fingerprint(name if value in secrets else "", value[:START], len(value), salt, _digest(salt, value))
        for value, name in forms.items()
        if value not in known
    ]
    if new:
        lines = "".join(f"{json.dumps(msgspec.to_builtins(noted))}\n" for noted in new)
        descriptor = os.open(directory / FINGERPRINTS_FILE, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)
        with os.fdopen(descriptor, "w") as file:
            file.write(lines)


def _salt(directory: Path) -> str:
    """Return one salt for a whole store, so that an export has one fingerprint to try for the secret of many runs."""
    root = marked_root(directory) or directory
    return _digest("", str(root.resolve()))[:16]


def _places(text: str, start: str) -> Iterator[int]:
    place = text.find(start)
    while place >= 0:
        yield place
        place = text.find(start, place + 1)


def _digest(salt: str, value: str) -> str:
    return sha256((salt + value).encode(errors="surrogatepass")).hexdigest()
