"""Carries values to a machine on which the same files have other paths."""

from __future__ import annotations

import io
import pickle
import re
from collections.abc import Iterable, Mapping
from pathlib import Path, PurePath
from typing import Any


def _pattern(paths: Iterable[str]) -> re.Pattern[str]:
    """Match the longest of these paths, but not within another name."""
    choices = "|".join(map(re.escape, sorted(paths, key=len, reverse=True)))
    return re.compile(rf"(?<![\w.-])(?:{choices})(?![\w.-])")


class _Packer(pickle.Pickler):
    """Marks the paths, and the texts that may contain a path or a tag, so that the receiver can replace them."""

    def persistent_id(self, value: object) -> tuple[bool, bytes] | None:
        is_path = isinstance(value, PurePath)
        if is_path or (type(value) is str and ("/" in value or ":" in value)):
            return is_path, str(value).encode(errors="surrogatepass")
        return None


def packed(value: object) -> bytes:
    """Pickle a value for ``Moves.unpacked``."""
    _Packer(data := io.BytesIO()).dump(value)
    return data.getvalue()


class Moves:
    """``places`` maps directories, programs and the tags of images to their counterparts."""

    def __init__(self, places: Mapping[str, str]) -> None:
        self.places = dict(places)
        self._pattern = _pattern(places)

    def reversed(self) -> Moves:
        return Moves({new: old for old, new in self.places.items()})

    def text(self, text: str) -> str:
        return self._pattern.sub(lambda found: self.places[found[0]], text)

    def unpacked(self, data: bytes) -> Any:
        """Return a ``packed`` value with the counterparts of the places that it names."""
        move = self.text

        class Unpacker(pickle.Unpickler):
            def persistent_load(self, marked: tuple[bool, bytes]) -> Path | str:
                is_path, text = marked
                moved = move(text.decode(errors="surrogatepass"))
                return Path(moved) if is_path else moved

        return Unpacker(io.BytesIO(data)).load()

    def value(self, value: Any) -> Any:
        return self.unpacked(packed(value))
