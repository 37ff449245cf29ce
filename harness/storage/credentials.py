"""Finds credentials in text by their context: a name such as ``password``, a flag, a URL or a statement.

Every pattern either consumes what it reads or reads a bounded length, so the time is linear in that of the text.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

NAMES = (
    r"(?:pass(?:word|wd|phrase)|(?:require|[_-])pass(?!w|phrase)|[_-]pwd?(?![a-z])|secret|token|credentials?"
    r"|(?:api|access|private|secret|signing|master|license|account)[_-]?key|(?-i:_KEY))"
)
"""the words that make a name that of a secret"""
CONTEXT = 200
"""how many characters before a name are read"""

_NAME = re.compile(
    rf"(?=[pr_stcaml-])(?P<word>{NAMES}|(?<![a-z])(?-i:Pwd|pwd)|(?<![a-z])pass(?![a-z])|masterauth)"
    r"(?P<suffix>[.-](?:key|base|value)\b|(?-i:[_A-Z\d])\w{0,40})?",
    re.IGNORECASE,
)
_PASSWORD = re.compile(r"pass|pw|secret|auth", re.IGNORECASE)
_OF_TOKEN = re.compile(r"(?:[_.-]?(?:key|base|value|secret|\d+))*", re.IGNORECASE)
_ABOUT = re.compile(
    r"(?:file|path|dir|ur[li]|name|type|id|ttl|len|length|size|count|timeout|policy|method|encryption|header|field"
    r"|env|var|required|enabled|authentication|expir[a-z]*|regex|pattern|prompt|label|error|_at|_m?s)s?\Z",
    re.IGNORECASE,
)
"""the endings of names that describe a secret without holding it"""

_QUOTED = (
    r"""[bru@]?(?P<quote>\\?["'`])(?![/{\[(<+,;)\s-]|\$\D)"""
    r"""(?P<value>(?:(?!(?P=quote))(?:\\.|[^\n\\])){1,4096}(?=(?P=quote))|[^\s"'`\\,;&]+)"""
)
_BARE = r"""(?![$/{\[()<>+=|*-])(?P<value>[^\s"'`\\,;&]+)"""
_CLOSE = r"""(?:\\?["'])?\]?[ \t]{0,40}"""
_ASSIGN = r"(?:=>|={1,3}|!==?|:=?)[ \t]{0,40}"
_TYPE = r"(?::[ ]?[\w\[\]|&.<>? ]{1,40}|string[ ])=[ ]?"
_FALLBACK = r"""["']?[)\]]?[ ]?(?:or|\|\||\?\?)[ ]?"""
_ARGUMENT = r"""(?:[ \t]{1,40}|["'],\s{0,80}|\n[ ]{0,40}-[ ])"""
_DEFAULT = r"""(?P<value>[^\s{}$"']{1,500})(?=\})"""
_FLAG = r"(?:--[\w-]*|requirepass|masterauth)\Z"
_GETTER = r"""(?:env\w*|\.(?:get\w*|fetch|setdefault|set|put))\(\s*["'][\w.-]*\Z"""


class Credential(NamedTuple):
    """A value and its place. Unless it ``is_literal``, it may be an expression if the text is a program."""

    value: str
    start: int
    is_password: bool
    is_literal: bool


class _Form(NamedTuple):
    """What follows a name, and what the text up to the name's end must end with."""

    after: re.Pattern[str]
    before: re.Pattern[str] | None
    is_literal: bool


def _form(after: str, before: str = "", *, is_literal: bool = True) -> _Form:
    return _Form(re.compile(after), re.compile(before, re.IGNORECASE) if before else None, is_literal)


_FORMS = (
    _form(rf"(?::?-|:?=){_DEFAULT}", r"\$\{\w*\Z"),
    _form(rf"""{_CLOSE}{_ASSIGN}["']?\$\{{\w{{1,80}}:?[-=]{_DEFAULT}"""),
    _form(rf"(?:{_CLOSE}(?:{_TYPE}|{_ASSIGN})|{_FALLBACK}){_QUOTED}"),
    _form(rf"""["'],[ ]?(?:default=)?{_QUOTED}""", _GETTER),
    _form(rf"\({_QUOTED}", r"\b(?:set|with)\w*\Z"),
    _form(rf"[ \t]{{1,40}}{_QUOTED}", r"(?:\bpassword|_password|_secret)\Z"),  # SQL, and configuration files
    _form(rf"""["']?,?\s{{1,80}}"?value"?[:=][ ]?{_QUOTED}"""),  # a name and its value in two fields
    _form(rf"""["']?\s{{1,80}}value:[ ]?{_BARE}"""),
    _form(r">(?![$/{\[<])(?P<value>[^\s<>]{1,500})(?=</)", r"<[\w:.-]*\Z"),
    _form(rf"{_ARGUMENT}{_QUOTED}", _FLAG),
    _form(rf"{_ARGUMENT}{_BARE}", _FLAG, is_literal=False),
    _form(rf"[ ]{{1,40}}{_BARE}", r"(?m:^)(?-i:ENV) \w*\Z"),
    _form(rf"{_CLOSE}{_ASSIGN}{_BARE}", is_literal=False),
)
_UNNAMED = (
    _form(r"://[^\s/:@]{0,99}:(?![${])(?P<value>[^\s/]{1,500})@"),
    _form(rf"(?i:identified (?:with \w{{1,40}} )?by) {_QUOTED}"),
    _form(
        rf"(?i:\bbearer|authorization\W{{1,9}}(?:basic|token)){_ARGUMENT}(?![a-z]{{1,10}}\.?(?:[\s\"]|\Z)){_BARE}",
        is_literal=False,
    ),
    _form(r"""curl [^\n]{0,200}?(?:-u|--user)[ =]?["']?[\w.@-]{0,99}:(?![${])(?P<value>[^\s"']{1,500})"""),
    _form(r"""(?:mysql|mariadb)[\w-]{0,9} [^\n]{0,200}?(?<= )-p["']?(?![${])(?P<value>[^\s"']{1,500})"""),
    _form(r"""redis-cli [^\n]{0,200}?(?<= )-a ["']?(?![${])(?P<value>[^\s"']{1,500})"""),
    # The same commands as lists of arguments, and a pair of a user and a password.
    _form(r"""(?:mysql|mariadb)[\w-]{0,9}["'],[^\n]{0,200}?["']-p(?![${])(?P<value>[^\s"']{1,500})"""),
    _form(rf"""redis-cli["'],[^\n]{{0,200}}?["']-a["'],[ ]?{_QUOTED}"""),
    _form(rf"""(?i:auth["']?[ ]?[:=][ ]?|(?:basic|digest)_?auth)\(["'][^\n"']{{0,99}}["'],[ ]?{_QUOTED}"""),
)
_GO_ADDRESS = re.compile(r"@(?:tcp[46]?|unix)\(")
_GO_USER = re.compile(r"""\w:(?![${%])(?P<value>[^\s"'`:]+)\Z""")
"""a connection string of Go's MySQL driver, ``user:password@tcp(host)``, has no scheme"""
_NO_SECRET = re.compile(r"true|false|null|none|nil|\d{1,3}|%\(?\w*\)?[sv]", re.IGNORECASE)


def credentials(text: str) -> Iterator[Credential]:
    """Yield the credentials in order, without overlaps. A number counts only as a password, not as a token."""
    end = 0
    for found in sorted([*_named(text), *_unnamed(text)], key=lambda one: one.start):
        is_counter = found.value.isdigit() and not found.is_password
        if found.start >= end and found.value and not (is_counter or _NO_SECRET.fullmatch(found.value)):
            end = found.start + len(found.value)
            yield found


def _named(text: str) -> Iterator[Credential]:
    position = 0
    while name := _NAME.search(text, position):
        position = name.end()
        is_password = bool(_PASSWORD.search(name["word"]))
        suffix = name["suffix"] or ""
        if _ABOUT.search(suffix) or not (is_password or _OF_TOKEN.fullmatch(suffix)):
            position = name.end("word")
            continue
        for form in _FORMS:
            found = form.after.match(text, position)
            if found and (not form.before or form.before.search(text, max(0, position - CONTEXT), position)):
                yield _credential(found, form, is_password=is_password)
                position = found.end()
                break


def _unnamed(text: str) -> Iterator[Credential]:
    for form in _UNNAMED:
        for found in form.after.finditer(text):
            yield _credential(found, form, is_password=form.is_literal)
    for address in _GO_ADDRESS.finditer(text):
        if user := _GO_USER.search(text, max(0, address.start() - CONTEXT), address.start()):
            yield Credential(user["value"], user.start("value"), is_password=True, is_literal=True)


def _credential(found: re.Match[str], form: _Form, *, is_password: bool) -> Credential:
    value, start = found["value"], found.start("value")
    if form.is_literal:
        return Credential(value, start, is_password, is_literal=True)
    if not any(bracket in value for bracket in "([{"):
        value = value.rstrip(")]}")
    line = found.string[max(0, start - CONTEXT) : start].rpartition("\n")[2]
    is_in_string = any(line.count(quote) % 2 for quote in "\"'`")
    return Credential(value, start, is_password, is_in_string)
