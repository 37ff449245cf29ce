"""Redacts the files that leave a store: CI's artifact, a bug report and a converted history.

A secret that one file reveals may be in any other without a name. So all files are studied first, and then
``Publisher.redacted`` rewrites each according to its format.
"""

from __future__ import annotations

import base64
import html
import json
import re
import zlib
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import cache
from pathlib import Path, PurePath

from harness.storage.credentials import credentials
from harness.storage.fingerprints import Fingerprints
from harness.storage.marker import marked_root
from harness.storage.redaction import (
    RANDOM,
    Redactor,
    is_private_file,
    is_recognizable,
    json_strings,
    recorded_secrets,
    secrets_of_file,
    spelled_credentials,
)
from harness.storage.secret_scan import secrets_by_form
from splitbrain_io.text_files import NotTextError, as_text

RECORDS, PAGES, SETTINGS = (".json", ".jsonl"), (".html", ".xml"), (".yaml", ".yml")
HAS_DIGESTS = re.compile(r".*[.-]lock(\.\w+)?|go\.(work\.)?sum|.*\.(crt|cer|pub|svg)")
"""source files whose random strings are public"""
PAGE_PART = re.compile(
    r"(?P<bundled><script>.*?</script>|<style>.*?</style>)"
    r'|(?P<opening><script type="application/octet-stream"[^>]*>)(?P<payload>[^<]*)'
    r"|(?P<tag><[^>]*>)|[^<]+",
    re.DOTALL,
)
ATTRIBUTE = re.compile(r'(?<==")[^"]*(?=")')
MARKDOWN_ESCAPE = re.compile(r"\\(?=[^\w\s]|_)|[\u200b-\u200d\u2060]")
HEADER_LENGTH_BYTES = 4
NOT_TEXT = "it is not UTF-8 text, so it cannot be scanned for secrets"
UNDECODED = re.compile("[\0\udc80-\udcff]")
"""what is left of bytes that are not text, after decoding with ``surrogateescape``"""


def is_scannable(data: bytes) -> bool:
    """Return whether the secrets in a file can be found. If not, it must not be published."""
    try:
        as_text(data)
    except NotTextError:
        return False
    return True


def scannable_lines(log: str) -> str:
    """Replace the lines of a log that are not text. A node may write any bytes, and its other lines are evidence."""
    omitted = f"splitbrain: a line was left out here: {NOT_TEXT}"
    return "\n".join(omitted if UNDECODED.search(line) else line for line in log.split("\n"))


def fingerprints_of(run: Path) -> Fingerprints:
    """Return the fingerprints of a run's nodes and of its store."""
    root = marked_root(run)
    return Fingerprints([*run.glob("nodes/*/"), *([root] if root else [])])


class Publisher:
    """Finds the secrets of some files, and removes them with ``redactor``.

    A file's name says how it is read. A *source* is a program or its configuration, which must still work.
    """

    def __init__(self, redactor: Redactor, fingerprints: Fingerprints) -> None:
        self._redactor = redactor
        self._fingerprints = fingerprints

    def study(self, name: str, text: str, *, is_source: bool = False) -> None:
        """Learn the secrets that a file reveals."""
        path = PurePath(name)
        if is_source or path.suffix in SETTINGS:
            with_random = is_source and not HAS_DIGESTS.fullmatch(path.name) and "-----BEGIN" not in text
            self._learn(text, _spelled(name, text), with_random=with_random)
            self._redactor.learn(secrets_of_file(text) if is_private_file(name) else ())
        elif path.suffix in RECORDS:  # its random strings are clients' values, signatures and digests
            self._redactor.learn(recorded_secrets(text))
            strings = "\n".join(map(_unquoted, json_strings(text)))
            self._learn(strings, _unusual(strings), with_random=False)
        elif path.suffix in (*PAGES, ".md"):  # other files have what it quotes, unescaped
            self._learn(MARKDOWN_ESCAPE.sub("", html.unescape(text)) if path.suffix != ".html" else "", ())
        else:
            self._learn(text, _unusual(text), with_random=True)

    def _learn(self, text: str, named: Iterable[str], *, with_random: bool = False) -> None:
        for value, name in sorted(self._fingerprints.find(text)):
            self._redactor.learn([value], name)
        self._redactor.learn([*named, *secrets_by_form(text, with_random=with_random)])

    def redacted(self, name: str, text: str, *, is_source: bool = False) -> str:
        """Return a file without the secrets that are known, and without what its own text marks as one."""
        redactor, suffix = self._redactor, PurePath(name).suffix
        if is_source and is_private_file(name) and (content := text.rstrip("\n")):
            return redactor.mask(content) + text.removeprefix(content)
        if is_source or suffix in SETTINGS:
            return redactor.source(name, text)
        if suffix in RECORDS:
            return redactor.json(text)
        if suffix in PAGES:
            return _page(text, redactor)
        if suffix == ".md":
            text = re.sub(r"\S*[\\&\u200b-\u200d\u2060]\S*", lambda word: _markdown(word[0], redactor), text)
        return redactor.text(text)


def _unusual(text: str) -> list[str]:
    """Return the credentials that are no ordinary words, and so can be replaced wherever they are."""
    values = (credential.value for credential in credentials(text))
    return [value for value in values if RANDOM.fullmatch(value) and not value.isdigit()]


def _spelled(name: str, text: str) -> list[str]:
    return [
        value
        for value, _, is_password, _, is_certain in spelled_credentials(name, text)
        if (RANDOM.fullmatch(value) and not value.isdigit())
        or (is_password and is_recognizable(value, is_certain=is_certain))
    ]


def _unquoted(literal: str) -> str:
    if "\\" in literal:
        with suppress(ValueError):
            return str(json.loads(literal))
    return literal.strip('"')


def _markdown(word: str, redactor: Redactor) -> str:
    """Redact a word whose escapes may hide a secret."""
    plain = MARKDOWN_ESCAPE.sub("", html.unescape(word))
    new = redactor.text(plain)
    return word if new == plain else re.sub(r"[^\w\s()]", r"\\\g<0>", new)


def _page(page: str, redactor: Redactor) -> str:
    """Redact the text, the attributes and the compressed data of HTML or XML. Its scripts must keep their hash."""

    @cache
    def escaped(text: str) -> str:
        plain = html.unescape(text)
        new = redactor.text(plain)
        return text if new == plain else html.escape(new)

    def tag(text: str) -> str:
        return ATTRIBUTE.sub(lambda value: escaped(value[0]), text)

    def part(found: re.Match[str]) -> str:
        if found["bundled"]:
            return found[0]
        if found["opening"]:
            return tag(found["opening"]) + _payload(
                found["payload"], redactor.json, "data-payload" in found["opening"]
            )
        return tag(found[0]) if found["tag"] else escaped(found[0])

    return PAGE_PART.sub(part, page)


def _payload(packed: str, redact: Callable[[str], str], has_columns: bool) -> str:
    """Redact a report's steps, which are JSON, or its history, whose texts are in a JSON header before columns."""
    try:
        data = zlib.decompress(base64.b64decode(packed))
        start = HEADER_LENGTH_BYTES if has_columns else 0
        end = start + int.from_bytes(data[:start], "little") if has_columns else len(data)
        header = redact(data[start:end].decode()).encode()
    except ValueError, zlib.error:
        return ""
    if header == data[start:end]:
        return packed
    length = len(header).to_bytes(start, "little") if has_columns else b""
    return base64.b64encode(zlib.compress(length + header + data[end:])).decode()
