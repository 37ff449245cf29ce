"""Removes secrets, local paths and the names of this machine and its user from text that others will read."""

from __future__ import annotations

import ast
import json
import os
import re
import socket
import warnings
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from functools import cache, cached_property, lru_cache
from pathlib import Path, PurePath
from urllib.parse import quote

from harness.storage.credentials import CERTAIN_NAME, NAMES, Credential, credentials, secret_parts
from harness.storage.replacer import Replacer, spliced
from splitbrain_loader.names import ROOT

SECRET_NAME = re.compile(rf"{NAMES}|(?:^|_)(?:key|pass|pw|auth|dsn)(?:_|$)|cookie$", re.IGNORECASE)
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
JSON_STRING = re.compile(r""""[^"\\\n]*+(?:\\.[^"\\\n]*+)*+"?""")
JSON_TOKEN = re.compile(
    rf"(?P<string>{JSON_STRING.pattern})(?P<colon>\s{{0,9}}:)?|[\[\]{{}},]|(?<![\d.])\d{{4,}}(?![\d.eE])"
)
"""a string, which a damaged record may leave open; a bracket; a comma; or a number that could be a password"""
RANDOM = re.compile(r"(?=.*[\d!@#%^*+]).{6,}|.{20,}")
"""values that are unlikely to be words of a program"""
CUT_MAX = 200
"""no excerpt that ends with an ellipsis is longer"""
COMMON = re.compile(r"[a-z]{0,10}|[\d.]{0,7}|.{0,5}")
"""values that may also occur by chance. They are replaced wherever they appear only if they are certainly secrets"""
WELL_KNOWN = re.compile(
    r".{0,5}|0?123456?7?|654321|(\d)\1*0*|\d*\.[\d.]*"
    r"|password|passwd|secret|changeme|changeit|example|default|testing|(en|dis)abled|required|optional"
    r"|postgres(ql)?|mariadb|mongodb|valkey|cassandra|cockroach|rabbitmq|zookeeper|elastic|clickhouse|consul|oracle"
    r"|docker|python|database|cluster|server|client|master|replica|system|splitbrain|jepsen"
    r"|invoke|process|nemesis|register|counter|append|transfer|partition|invalid|unknown|timeout|history"
)
"""values that are too short to recognize, default passwords, and words that programs and records need"""
LOCAL_TOPS = "home|Users|root|tmp|opt|mnt|srv|media|private|var/tmp|var/folders"
MASK = "REDACTED"
PLACEHOLDER = re.compile(rf"{MASK}\(([\w.-]+)\)")
"""stands for the secret that a replay takes from this variable"""
NAMED = re.compile(rf"\$\{{[\w.-]+\}}|{PLACEHOLDER.pattern}")
GENERATED = re.compile(r"(?=.*[a-z])(?=.*[A-Z])(?=.*\d)(?=.*[A-Za-z0-9]{12})[\w+=-]{16,}", re.ASCII)
"""values of variables that are secrets under any name"""
CONFIG_SUFFIXES = ("", ".yaml", ".yml", ".conf", ".cnf", ".cfg", ".ini", ".properties", ".sh", ".env")
"""files in which a value without quotes is a literal"""
PRIVATE_FILE = re.compile(
    r"\.env(rc|[.-].*)?|.*\.(env|pem|key|p12|pfx|jks|kdbx|tfstate|tfvars)|id_(rsa|dsa|ecdsa|ed25519).*"
    r"|\.(fleet.*|ssh|aws|gnupg|kube|docker|netrc|npmrc|pypirc|pgpass|git-credentials|\w+_history)"
    r"|\.?(secrets?|credentials?)(\.(json|ya?ml|toml|txt|ini))?",
    re.IGNORECASE,
)
"""names of files and directories that usually hold secrets"""
KEY_FILE = re.compile(r"(.*[_.-])?(pass(word|wd)|secret|token|key)[_-]?(file)?(\.txt)?", re.IGNORECASE)
"""further such names of files. Directories with these names are often packages"""


def is_recognizable(value: str, *, is_certain: bool) -> bool:
    """Return whether a secret can be replaced wherever it appears, and not only where it is named."""
    return not COMMON.fullmatch(value) or (is_certain and not WELL_KNOWN.fullmatch(value))


def is_recognizable_variable(name: str, value: str) -> bool:
    return is_recognizable(value, is_certain=bool(SECRET_NAME.search(name) and CERTAIN_NAME.search(name)))


def recognizable_credentials(text: str) -> Iterator[str]:
    """Yield the credentials of a command or its configuration that can be replaced wherever they appear."""
    return (one.value for one in credentials(text) if is_recognizable(one.value, is_certain=one.is_certain))


def secrets_among(variables: Mapping[str, str]) -> dict[str, str]:
    """Return the variables whose names suggest secrets, except those that name files."""
    return {
        name: value
        for name, value in variables.items()
        if SECRET_NAME.search(name) and len(value) > 3 and not (value[0] == "/" and os.path.lexists(value))
    }


def secrets_of_variables(variables: Mapping[str, str]) -> dict[str, str]:
    """Map the secrets in variables to the variables' names, or to "" if they are only a part, as in a URL."""
    named = secrets_among(variables)
    found = {part: "" for value in variables.values() for part in recognizable_credentials(value)}
    for name, value in named.items():
        parts = secret_parts(name, value)
        found |= {part: "" for part in parts if is_recognizable(part, is_certain=part != value)}
    found |= {value: name for name, value in variables.items() if GENERATED.fullmatch(value)}
    return found | {value: name for name, value in named.items() if is_recognizable_variable(name, value)}


def is_private_file(name: str) -> bool:
    """Return whether a file's own name says that it holds secrets."""
    last = PurePath(name).name
    return bool(PRIVATE_FILE.fullmatch(last) or KEY_FILE.fullmatch(last))


def secrets_of_file(text: str) -> Iterator[str]:
    """Yield the secrets in a private file: its credentials, and the lines that are a value alone."""
    yield from recognizable_credentials(text)
    values = re.findall(r"(?m)^[ \t]*(?![\w.-]+=[^=\s]|\[.*\]$)(\S+)[ \t\r]*$", text)
    is_whole_file = values == [text.strip()]
    yield from (value for value in values if is_recognizable(value, is_certain=is_whole_file))


def spelled_credentials(name: str, text: str) -> list[Credential]:
    """Find the credentials that a file spells out, as opposed to expressions that compute them."""
    found = [*credentials(text)]
    suffix = PurePath(name).suffix
    constants = "\n".join(_python_strings(text)) if found and suffix == ".py" else ""
    spelled = {credential.value for credential in credentials(constants)}
    return [
        credential
        for credential in found
        if credential.is_literal or suffix in CONFIG_SUFFIXES or credential.value in spelled
    ]


def _python_strings(source: str) -> Iterator[str]:
    with suppress(SyntaxError, ValueError, RecursionError), warnings.catch_warnings(action="ignore"):
        for node in ast.walk(ast.parse(source)):
            if isinstance(node, ast.Constant) and isinstance(node.value, str):
                yield node.value


class _Names:
    """Replaces the values of variables by their ``label``, also if they are escaped or were cut with an ellipsis.

    With ``has_common``, a common value is replaced too, but only if it is the whole text.
    """

    def __init__(
        self, variables: Mapping[str, str], label: Callable[[str], str], *, has_common: bool
    ) -> None:
        named = {value: label(name) for name, value in variables.items() if SECRET_NAME.search(name)}
        self._whole = named if has_common else {}
        self._rare = {
            value: label(name)
            for name, value in reversed(list(variables.items()))
            if is_recognizable_variable(name, value)
        }
        forms = {
            form: name
            for value, name in self._rare.items()
            for form in (
                json.dumps(value)[1:-1],
                quote(value, safe="", errors="replace"),
                value.replace("'", "''"),  # YAML and SQL
            )
        }
        self._replace = Replacer(forms | self._rare)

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

    With ``keeps_places``, paths and names stay. With ``is_reversible`` they do too, and each secret becomes a
    ``PLACEHOLDER``, which a replay can fill.
    """

    def __init__(
        self,
        folders: Iterable[Path],
        variables: Mapping[str, str] = {},
        public: Iterable[str] = (),
        *,
        keeps_places: bool = False,
        is_reversible: bool = False,
    ) -> None:
        self.variables = {**secrets_among(os.environ), **variables}
        self._is_reversible = is_reversible
        self._keeps_places = keeps_places or is_reversible
        self._numbered: dict[str, str] = {}
        """secret -> name, for those that are no variable's"""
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

    @cached_property
    def _with_names(self) -> _Names:
        return _Names(self.variables, self._label, has_common=not self._is_reversible)

    def _label(self, name: str) -> str:
        return f"{MASK}({name})" if self._is_reversible else f"${{{name}}}"

    def _name_of(self, value: str) -> str:
        return self._numbered.setdefault(value, f"SECRET_{len(self._numbered) + 1}")

    def mask(self, value: str) -> str:
        """Return what stands for a secret in one place. Different secrets stay different if that is reversible."""
        return self._label(self._name_of(value)) if self._is_reversible else MASK

    def learn(self, values: Iterable[str], name: str = "") -> None:
        """Treat these values as private from now on. Each gets a name of its own, so that they stay distinct."""
        known = set(self.variables.values())
        for value in dict.fromkeys(values):
            if value not in known and not NAMED.search(value):
                self.variables[name if name and name not in self.variables else self._name_of(value)] = value
                self.__dict__.pop("_with_names", None)

    def source(self, name: str, text: str) -> str:
        """Remove the secrets from a program or its configuration, and keep the expressions that compute them."""
        text = self._with_names(self._without_keys(text))
        found = spelled_credentials(name, text)
        return self._masked(text, (credential for credential in found if credential.is_password))

    def _without_keys(self, text: str) -> str:
        return PRIVATE_KEY.sub(lambda key: self.mask(key[0]), text)

    def _masked(self, text: str, found: Iterable[Credential]) -> str:
        kept = NAMED.match  # a credential may end within a placeholder
        return spliced(
            text, ((start, value, self.mask(value)) for value, start, *_ in found if not kept(text, start))
        )

    def text(self, text: str) -> str:
        """Remove what is known to be private, and what looks like a credential."""
        text = self._with_names(self._without_keys(text))
        text = self._masked(text, credentials(text))
        if self._keeps_places:
            return text
        text = self.paths(text)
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
                new = self.mask(value)
            return literal if new == value else json.dumps(new)

        strings = json_strings(text)
        if not _has_secret_field(strings) and all(redacted(old, is_secret=False) == old for old in strings):
            return text  # most records have no secret, and this is much faster
        edits = (
            (start, old, redacted(old, is_secret=is_secret)) for start, old, is_secret in _literals(text)
        )
        return spliced(text, (edit for edit in edits if edit[1] != edit[2]))


def json_strings(text: str) -> Iterable[str]:
    """Return the distinct strings of JSON text, as they are written."""
    return dict.fromkeys(JSON_STRING.findall(text))


def recorded_secrets(text: str) -> Iterator[str]:
    """Yield the strings in JSON text that their field's name marks as secret, unless they are ordinary words."""
    if _has_secret_field(json_strings(text)):
        for _, literal, is_secret in _literals(text):
            if is_secret and not literal.isdigit():
                with suppress(ValueError):
                    value = json.loads(literal)
                    parts = (
                        value,
                        *secret_parts("cookie", value),
                    )  # a header's cookies, or a user's password
                    yield from (part for part in parts if RANDOM.fullmatch(part) and not part.isdigit())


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


def _has_secret_field(strings: Iterable[str]) -> bool:
    return any(_is_secret_field(f"{string}:") for string in strings)


@lru_cache(maxsize=4096)
def _is_secret_field(name: str) -> bool:
    return bool(SECRET_FIELD.search(name[-CUT_MAX:]))


def _last_part(found: re.Match[str]) -> str:
    """Shorten a local path to its part within a run's folder, or else to its last name."""
    _, nodes, rest = found[0].rpartition("/nodes/")
    return f"…{nodes}{rest}" if nodes else "…" + "".join(found[1].rpartition("/")[1:])
