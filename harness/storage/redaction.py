"""Removes secrets, local paths and the names of this machine and its user from text that others will read."""

from __future__ import annotations

import json
import os
import re
import socket
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from functools import cache, cached_property, lru_cache
from pathlib import Path
from urllib.parse import quote

from harness.storage.credentials import NAMES, credentials
from harness.storage.replacer import Replacer, spliced
from splitbrain_loader.names import ROOT

SECRET_NAME = re.compile(rf"{NAMES}|(?:^|_)(?:key|pass|pw|auth|dsn)(?:_|$)", re.IGNORECASE)
SECRET_FIELD = re.compile(
    rf"(?:{NAMES}|(?<![a-z])(?:pwd?|pass|auth|jwt|dsn)|authorization|cookie|session[_-]?(?:id|key))"
    r"""(?:s|[_-]?(?:key|base|value|hash)){0,3}"\s{0,9}:""",
    re.IGNORECASE,
)
"""the end of the name of a JSON field that holds secrets"""
PRIVATE_KEY = re.compile(
    r"-----BEGIN [A-Z ]{0,30}PRIVATE KEY[A-Z ]{0,30}-----.*?(?:-----END [A-Z ]{0,60}-----|\Z)"
    r"|\A(?![0-9a-f]+\Z)[A-Za-z0-9+/]{64,70}\Z",
    re.DOTALL,
)
"""a whole key, or one of its lines"""
JSON_TOKEN = re.compile(
    r"""(?P<string>"[^"\\\n]*+(?:\\.[^"\\\n]*+)*+"?)(?P<colon>\s{0,9}:)?|[\[\]{},]|(?<![\d.])\d{4,}(?![\d.eE])"""
)
"""a string, which a damaged record may leave open; a bracket; a comma; or a number that could be a password"""
RANDOM = re.compile(r"(?=.*[\d!@#%^*+]).{6,}|.{20,}")
"""values that are unlikely to be words of a program"""
CUT_MAX = 200
"""no excerpt that ends with an ellipsis is longer"""
COMMON = re.compile(r"[a-z]{0,10}|[\d.]{0,7}|.{0,5}")
"""values that also occur by chance, and so cannot be replaced wherever they appear"""
LOCAL_TOPS = "home|Users|root|tmp|opt|mnt|srv|media|private|var/tmp|var/folders"
MASK = "REDACTED"
NAMED = re.compile(r"\$\{[\w.-]+\}")


def secrets_among(variables: Mapping[str, str]) -> dict[str, str]:
    """Return the variables whose names suggest secrets, except those that name files."""
    return {
        name: value
        for name, value in variables.items()
        if SECRET_NAME.search(name) and len(value) > 3 and not (value[0] == "/" and os.path.lexists(value))
    }


def with_names(text: str, variables: Mapping[str, str]) -> str:
    """Replace the values of variables by ``${NAME}``, also if they are escaped or were cut short with an ellipsis.

    A common value is replaced only if it is the whole text.
    """
    return _Names(variables)(text)


class _Names:
    """``with_names`` for many texts."""

    def __init__(self, variables: Mapping[str, str]) -> None:
        self._whole = {value: f"${{{name}}}" for name, value in variables.items() if SECRET_NAME.search(name)}
        self._rare = {
            value: f"${{{name}}}"
            for name, value in reversed(list(variables.items()))
            if not COMMON.fullmatch(value)
        }
        forms = {
            form: name
            for value, name in self._rare.items()
            for form in (value, json.dumps(value)[1:-1], quote(value, safe="", errors="replace"))
        }
        self._replace = Replacer(forms)

    @cached_property
    def _replace_cut(self) -> Replacer:
        return Replacer(
            {
                f"{value[:n]}…": name
                for value, name in self._rare.items()
                for n in range(6, min(len(value), CUT_MAX))
            }
        )

    def __call__(self, text: str) -> str:
        if text and text in self._whole:
            return self._whole[text]
        text = self._replace(text)
        return self._replace_cut(text) if "…" in text else text


class Redactor:
    """Redacts text from a run whose files were in ``folders``. ``variables`` are private, as are the secret ones
    of this process. Names in ``public``, such as those of nodes, are kept even if this machine has the same name.
    """

    def __init__(
        self, folders: Iterable[Path], variables: Mapping[str, str] = {}, public: Iterable[str] = ()
    ) -> None:
        self.variables = {**secrets_among(os.environ), **variables}
        self._with_names = _Names(self.variables)
        self._learned = 0
        self.names = {socket.gethostname(), socket.gethostname().partition(".")[0], Path.home().name}
        self.names -= {*public, "localhost", "root", "user", "test", "node", "admin"}
        places = [path.absolute() for path in (*folders, Path.home(), Path.cwd(), ROOT)]
        whole = sorted({str(path)[1:] for path in places if len(path.parts) > 2}, key=len, reverse=True)
        tops = {path.parts[1] for path in places if len(path.parts) > 1} - {"usr", "var"}
        starts = "|".join([*map(re.escape, (*whole, *sorted(tops))), LOCAL_TOPS])
        self._local = re.compile(
            rf"(?:(?<![\w.~…}}-])|(?<=\\[nt])|(?<=\W-\w))/(?:{starts})(?![\w.-])((?:/[\w.+@~-]+)*)"
        )

    def paths(self, text: str) -> str:
        return self._local.sub(_last_part, text)

    def learn(self, values: Iterable[str]) -> None:
        """Treat these values as private from now on. Each gets a name of its own, so that they stay distinct."""
        known = set(self.variables.values())
        new = [value for value in dict.fromkeys(values) if value not in known]
        for value in new:
            self._learned += 1
            self.variables[f"SECRET_{self._learned}"] = value
        if new:
            self._with_names = _Names(self.variables)

    def text(self, text: str) -> str:
        """Remove what is known to be private, and what looks like a credential."""
        text = self._with_names(PRIVATE_KEY.sub(MASK, text))
        text = self.paths(spliced(text, ((found.start, found.value, MASK) for found in credentials(text))))
        for name in sorted(self.names, key=len, reverse=True):
            if len(name) > 3:
                text = re.sub(rf"(?<![A-Za-z0-9]){re.escape(name)}(?![A-Za-z0-9])", MASK, text)
        return text

    def json(self, text: str) -> str:
        """Redact each string in JSON text, and all values of fields with names such as ``password``.

        The structure and other numbers are kept, so it stays valid.
        """

        @cache
        def redacted(literal: str, *, is_secret: bool) -> str:
            if literal.isdigit():
                return "0"
            try:
                value = json.loads(literal)
            except ValueError:  # a damaged record
                return f'"{MASK}' if is_secret else self.text(literal)
            new = self.text(value)
            if is_secret and value and not value.isdigit() and not NAMED.fullmatch(new):
                new = MASK
            return literal if new == value else json.dumps(new)

        edits = (
            (start, old, redacted(old, is_secret=is_secret)) for start, old, is_secret in _literals(text)
        )
        return spliced(text, (edit for edit in edits if edit[1] != edit[2]))


def recorded_secrets(text: str) -> Iterator[str]:
    """Yield the strings in JSON text that their field's name marks as secret, unless they are ordinary words."""
    if SECRET_FIELD.search(text):
        for _, literal, is_secret in _literals(text):
            if is_secret and not literal.isdigit():
                with suppress(ValueError):
                    value = json.loads(literal)
                    if RANDOM.fullmatch(value) and not value.isdigit():
                        yield value


def _literals(text: str) -> Iterator[tuple[int, str, bool]]:
    """Yield the position of each string in JSON text, the string, and whether it is a value in a secret field.

    Numbers are yielded only if they are passwords. Others, such as fencing tokens, are evidence.
    """
    field = ""  # the name of the secret field that the text is in
    depth = 0
    for token in JSON_TOKEN.finditer(text):
        if token["colon"]:
            yield token.start(), token["string"], False
            if not field and _is_secret_field(token[0]):
                field = token["string"]
        elif token["string"]:
            yield token.start(), token[0], bool(field)
        elif not field:
            continue
        elif token[0].isdigit():
            if not depth and "pass" in field.lower():
                yield token.start(), token[0], True
        elif token[0] in "[{":
            depth += 1
        elif not depth:
            field = ""
        elif token[0] != ",":
            depth -= 1


@lru_cache(maxsize=4096)
def _is_secret_field(name: str) -> bool:
    return bool(SECRET_FIELD.search(name[-CUT_MAX:]))


def _last_part(found: re.Match[str]) -> str:
    """Shorten a local path to its part within a run's folder, or else to its last name."""
    _, nodes, rest = found[0].rpartition("/nodes/")
    return f"…{nodes}{rest}" if nodes else "…" + "".join(found[1].rpartition("/")[1:])
