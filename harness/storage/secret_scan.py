"""Scans a finished archive for what may still be a secret, with the detectors of detect-secrets.

Only their ``analyze_string`` is called, which compares text with patterns. The library's verification, which would
send a suspect to its provider, is never reached. Nor are its comments that exempt a line.
"""

from __future__ import annotations

import re
import tarfile
from collections.abc import Callable, Iterable, Iterator
from functools import cache, partial
from io import BytesIO
from typing import NamedTuple

from harness.storage.redaction import MASK
from splitbrain_io.text_files import as_text

WINDOW, OVERLAP = 1024, 256
"""Long lines are scanned in overlapping windows, because some patterns take quadratic time in what they are given."""
REMOVED = re.compile(rf"{MASK}|dummy\d+x*|\ba{{8,}}\d+\b|\$\{{\w+\}}")
"""what redaction leaves in place of a secret"""
DIGEST = re.compile(r"(?:\bsha\d+|\bh1|\bchecksum|\bintegrity)\W{1,5}[\w+/=-]+", re.IGNORECASE)
DIGITS = re.compile(r"\d+")
WORD = re.compile(r"[\w+/=-]{23,}", re.ASCII)
"""no shorter word reaches the entropy at which it counts as random"""
KEYWORD = re.compile(r"key|pass|pwd|secret|contrase", re.IGNORECASE)
LONG_WORD = re.compile(r"(\w{20})\w{20,}(\w{20})")
SIGNED = ("run/trace.jsonl", "run/results.json")
"""files whose random strings are a protocol's signatures and digests"""

Detector = Callable[[str], bool]


class Suspect(NamedTuple):
    """A line of a file in the archive that may hold a secret of this ``kind``."""

    file: str
    line: int
    kind: str


def suspects(archive: bytes) -> Iterator[Suspect]:
    """Yield the suspects in a gzipped tar file. Files are named without the archive's top directory."""
    with tarfile.open(fileobj=BytesIO(archive)) as tar:
        for member in tar:
            if file := tar.extractfile(member):
                yield from scan(member.name.partition("/")[2], as_text(file.read()))


def scan(name: str, text: str) -> Iterator[Suspect]:
    """Yield the suspects in one file.

    Logs and records repeat themselves, so a line is skipped if it differs only in its numbers from a clean one.
    """
    detectors = _detectors() | (
        {} if name in SIGNED else _random_strings(is_source=name.startswith("project/"))
    )
    clean: set[str] = set()
    for number, line in enumerate(text.split("\n"), 1):
        kinds: dict[str, None] = {}
        for window in _windows(line):
            if (shape := DIGITS.sub("0", window)) in clean:
                continue
            rest = DIGEST.sub("$", REMOVED.sub("$", window))
            found = [kind for kind, detects in detectors.items() if detects(rest)]
            kinds |= dict.fromkeys(found)
            if not found:
                clean.add(shape)
        yield from (Suspect(name, number, kind) for kind in kinds)


def _windows(line: str) -> Iterator[str]:
    for start in range(0, max(1, len(line) - OVERLAP), WINDOW - OVERLAP):
        yield line[start : start + WINDOW]


def _any(analyze: Callable[[str], Iterable[str]], text: str) -> bool:
    return any(analyze(text))


@cache
def _detectors() -> dict[str, Detector]:
    """Return the detectors of known formats and of names, by the kind of secret."""
    from detect_secrets import plugins  # noqa: PLC0415 (only an export pays for the library)
    from detect_secrets.plugins.base import RegexBasedDetector  # noqa: PLC0415
    from detect_secrets.plugins.keyword import KeywordDetector  # noqa: PLC0415
    from detect_secrets.util.importlib import import_types_from_package  # noqa: PLC0415

    classes = import_types_from_package(
        plugins, filter=lambda one: not (isinstance(one, type) and issubclass(one, RegexBasedDetector))
    )
    formats = [one() for one in classes if one.__name__ not in ("RegexBasedDetector", "IPPublicDetector")]
    keywords = KeywordDetector()

    def is_named(text: str) -> bool:
        # The pattern for ``"x" == password`` takes quadratic time in the length of a word.
        return bool(KEYWORD.search(text)) and any(keywords.analyze_string(LONG_WORD.sub(r"\1\2", text)))

    found: dict[str, Detector] = {one.secret_type: partial(_any, one.analyze_string) for one in formats}
    return dict(sorted(found.items())) | {"Password": is_named}


def _random_strings(*, is_source: bool) -> dict[str, Detector]:
    """Return the detector of random strings. In logs and records, hexadecimal ones are mostly ids and digests."""
    from detect_secrets.plugins import high_entropy_strings  # noqa: PLC0415

    base64 = high_entropy_strings.Base64HighEntropyString()
    hexadecimal = high_entropy_strings.HexHighEntropyString()

    def is_random(text: str) -> bool:
        for word in WORD.findall(text):
            value = word.rstrip("=").rpartition("=")[2]
            if base64.calculate_shannon_entropy(value) > base64.entropy_limit and not _is_path(value):
                return True
            is_hexadecimal = is_source and len(value) >= 32 and not value.strip(hexadecimal.charset)
            if is_hexadecimal and hexadecimal.calculate_shannon_entropy(value) > hexadecimal.entropy_limit:
                return True
        return False

    return {"Random String": is_random}


def _is_path(word: str) -> bool:
    """Return whether separators divide a word into short parts, as in a path or the name of a run."""
    return max(map(len, re.split("[/_-]", word))) <= 16
