"""Finds credentials in text by their context: a name such as ``password``, a flag, a URL or a statement.

Every pattern either consumes what it reads or reads a bounded length, so the time is linear in that of the text.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

KEYS = (
    r"(?:api|access|private|secret|signing|master|license|account|auth|encrypt(?:ion)?|decryption|cipher|crypto|aes"
    r"|hmac|jwt|pre[_-]?shared)[_-]?key"
)
NAMES = (
    r"(?:pass(?:word|wd|phrase)|(?:require|[_-])pass(?!w|phrase)|[_-]pwd?(?![a-z])|secret|token|credentials?"
    r"|(?<=[a-z])(?<!by)(?<!com)(?<!sur)(?<!over)(?<!under)(?<!tres)(?<!multi)pass(?![a-z])"
    rf"|(?:db|root|admin|user)pwd?(?![a-z])|{KEYS}|(?-i:_KEY))"
)
"""the words that make the name of a variable, a flag, a setting or a field that of a secret"""
VAGUE_NAME = re.compile(r"(?:auth|cookie|key)\Z", re.IGNORECASE)
"""the endings of names that may also hold a mechanism, an address or a workload's key, so that the value decides"""
CERTAIN_NAME = re.compile(rf"(?:pass(?:word|wd|phrase)?|pwd?|secret|token|{KEYS})[_-]?\d*\Z", re.IGNORECASE)
"""the endings of names whose value is a secret even if it looks like a word or a number"""
CONTEXT = 200
"""how many characters before a name are read"""

_NAME = re.compile(
    rf"(?=[pr_stcamldehjku-])(?P<word>{NAMES}|(?<![a-z])(?-i:Pwd|pwd)|(?<![a-z])pass(?![a-z])|masterauth"
    r"|(?P<vague>auth|cookie|(?<=-)key)(?=[\s\"'\\=<>\]]|:[\s=]))"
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
_FLAG = r"(?:(?:--|(?<![\w-])-)[\w-]*|requirepass|masterauth)\Z"
_GETTER = r"""(?:env\w*|\.(?:get\w*|fetch|setdefault|set|put))\(\s*["'][\w.-]*\Z"""


class Credential(NamedTuple):
    """A value and its place. Unless it ``is_literal``, it may be an expression if the text is a program.

    It ``is_certain`` if its context leaves no doubt, as that of ``password = x`` does, unlike ``password_hash = x``.
    """

    value: str
    start: int
    is_password: bool
    is_literal: bool
    is_certain: bool = False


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
_OF_USER = re.compile(r"(?P<user>[\w.@-]{0,40}):(?P<value>.*)", re.DOTALL)
_USER_FLAG = re.compile(
    rf"""-(?<![\w-]-)(?:u|-user(?:name)?)(?:=|{_ARGUMENT})["']?(?P<pair>[\w.@-]{{0,40}}:[^\s"']{{1,500}})"""
)
_NO_PASSWORD = re.compile(r"|\d{1,5}(?:/.*)?|[/${%<].*|root|nogroup|nobody|users|staff|wheel", re.DOTALL)
"""what follows the colon in an address, a template, or a pair of a user and a group"""
_SETTING = re.compile(
    r".{0,5}|[/~.$].*|.*\.(?:json|ya?ml|toml|conf|txt|pem|key|py)"
    r"|(?:en|dis)abled?|required|optional|default|anonymous|password|digest|bearer|native|simple|static|internal"
    r"|external|kerberos|gssapi|oauth2|keyfile|certificate|(?:scram|sasl|mysql|caching|mongodb)[\w-]*",
    re.IGNORECASE | re.DOTALL,
)
"""values that say how to authenticate"""
_KEY = re.compile(r"(?=.*\d)(?=.*[A-Za-z])[A-Za-z0-9+][A-Za-z0-9+/_-]{15,}={0,2}")
_PROSE = re.compile(r"[A-Za-z]+ [A-Za-z]")
_COOKIES = re.compile(
    rf"""cookie(?:{_CLOSE}[:=,][ ]?|(?<=-cookie){_ARGUMENT})\[?[bf]?(?:\\?["'])?"""
    r"""(?P<pairs>[\w.-]{1,99}=(?:[^\n"'\\]|(?<==)\\?"){1,4096})""",
    re.IGNORECASE,
)
_COOKIE = re.compile(
    r"""(?:\A|;[ ]?)(?!(?:path|domain|expires|max-age|samesite|priority)=)[\w.-]{1,99}=(?:\\?")?"""
    r"""(?![${])(?P<value>[^\s;,"'\\\]<)]{6,})""",
    re.IGNORECASE,
)
_ACL = re.compile(r"[Uu](?i:ser)\b[^\n]{1,2000}")
_ACL_RULE = re.compile(r"""[ "'](?:on|off|reset|[+-]@\w+)(?![^\s"'])""")
_ACL_PASSWORD = re.compile(r"""(?:[ ]|[ ,]["'])>(?![/&>=${])(?P<value>[^\s"']+)""")
"""a user of Redis has rules such as ``on >password +@all``"""


def secret_parts(name: str, value: str) -> list[str]:
    """Return the secrets in the whole value of a variable or a flag that has a vague name, such as ``--auth``."""
    vague = VAGUE_NAME.search(name)
    if vague is None:
        return []
    if cookies := [found.value for found in _cookies(f"{name}={value}")]:
        return cookies
    return [*filter(None, [_secret_end(vague[0], value)])]


def _secret_end(word: str, value: str) -> str:
    """Return the end of a value that is secret under a vague name, such as the password of ``user:password``."""
    if word.lower() == "key":
        return value if _KEY.fullmatch(value) and len(max(re.split(r"[/_-]", value), key=len)) > 11 else ""
    if word.lower() == "cookie" and re.match(r"[\w.-]+=(?!=*\Z)", value):
        return ""  # a header, whose cookies are found one by one
    if pair := _OF_USER.fullmatch(value):
        return "" if _NO_PASSWORD.fullmatch(pair["value"]) else pair["value"]
    return "" if _SETTING.fullmatch(value) else value


def credentials(text: str) -> Iterator[Credential]:
    """Yield the credentials in order, without overlaps. A number counts only as a password, not as a token."""
    end = 0
    for found in sorted(
        [*_named(text), *_unnamed(text), *_of_users(text), *_cookies(text)], key=lambda one: one.start
    ):
        is_counter = found.value.isdigit() and not found.is_password
        if found.start >= end and found.value and not (is_counter or _NO_SECRET.fullmatch(found.value)):
            end = found.start + len(found.value)
            yield found


def _named(text: str) -> Iterator[Credential]:
    position = 0
    vague_end = 0  # the value of a vague name may contain other names, but is read only once
    while name := _NAME.search(text, position):
        position = name.end()
        if name["vague"] and position < vague_end:
            continue
        is_password = bool(_PASSWORD.search(name["word"]))
        suffix = name["suffix"] or ""
        if _ABOUT.search(suffix) or not (is_password or _OF_TOKEN.fullmatch(suffix)):
            position = name.end("word")
            continue
        for form in _FORMS:
            found = form.after.match(text, position)
            if found and (not form.before or form.before.search(text, max(0, position - CONTEXT), position)):
                credential = _credential(found, form, is_password=is_password)
                if name["vague"]:
                    yield from _if_secret(name, credential)
                    vague_end = found.end()
                else:
                    yield credential._replace(is_certain=bool(CERTAIN_NAME.search(name[0])))
                    position = found.end()
                break


def _if_secret(name: re.Match[str], found: Credential) -> Iterator[Credential]:
    """Yield the secret that follows a vague name. A sentence is none, as in ``auth: login failed``."""
    text = name.string
    if name["vague"].lower() == "key" and not re.search(
        _FLAG, text[max(0, name.end() - CONTEXT) : name.end()]
    ):
        return  # outside a flag, it is more likely a workload's
    is_prose = text[name.end() : found.start] == ": " and _PROSE.match(text, found.start)
    if not is_prose and (value := _secret_end(name["vague"], found.value)):
        start = found.start + len(found.value) - len(value)
        yield Credential(value, start, True, found.is_literal, is_certain=value != found.value)


def _of_users(text: str) -> Iterator[Credential]:
    for found in _USER_FLAG.finditer(text):
        user, _, password = found["pair"].partition(":")
        if password != user and not _NO_PASSWORD.fullmatch(password):
            yield _password(password, found.end() - len(password))
    for line in _ACL.finditer(text) if ">" in text else ():
        if _ACL_RULE.search(line[0]):
            for found in _ACL_PASSWORD.finditer(line[0]):
                yield _password(found["value"], line.start() + found.start("value"))


def _cookies(text: str) -> Iterator[Credential]:
    for header in _COOKIES.finditer(text) if "cookie" in text.lower() else ():
        for found in _COOKIE.finditer(header["pairs"]):
            start = header.start("pairs") + found.start("value")
            yield Credential(found["value"], start, is_password=True, is_literal=True)


def _password(value: str, start: int) -> Credential:
    return Credential(value, start, is_password=True, is_literal=True, is_certain=True)


def _unnamed(text: str) -> Iterator[Credential]:
    for form in _UNNAMED:
        for found in form.after.finditer(text):
            yield _credential(found, form, is_password=form.is_literal)._replace(is_certain=form.is_literal)
    for address in _GO_ADDRESS.finditer(text):
        if user := _GO_USER.search(text, max(0, address.start() - CONTEXT), address.start()):
            yield _password(user["value"], user.start("value"))


def _credential(found: re.Match[str], form: _Form, *, is_password: bool) -> Credential:
    value, start = found["value"], found.start("value")
    if form.is_literal:
        return Credential(value, start, is_password, is_literal=True)
    if not any(bracket in value for bracket in "([{"):
        value = value.rstrip(")]}")
    line = found.string[max(0, start - CONTEXT) : start].rpartition("\n")[2]
    is_in_string = any(line.count(quote) % 2 for quote in "\"'`")
    return Credential(value, start, is_password, is_in_string)
