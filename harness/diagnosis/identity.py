"""Tells the failures of real systems apart: by the anomaly, the types of request that fail, and their error.

A run shows at most two failures: wrong results, and a loss of service. The anomalies within each follow from one
another, as an outage does from a crash, or a divergence from a lost write.
"""

from __future__ import annotations

import re
import zlib
from collections.abc import Container, Iterable, Sequence

import msgspec

from checkers.declarations import Evidence, Severity
from checkers.errors import ErrorKind, classify, is_timeout
from checkers.result import Anomaly, Result
from harness.diagnosis import declared
from harness.diagnosis.severity import worst_first
from harness.systems.port import STATEMENT
from splitbrain_io.log_lines import CONTEXT, WORD

TEXT_MAX, SHOWN_MAX = 400, 160
"""how many characters of an error are stored, and shown"""
TOTAL_OUTAGE = "no-progress-after-heal"
"""All requests fail in this anomaly, so it is chance which type it names."""
DIRECTORIES = re.compile(r"(?:/[\w.-]+){2,}(?=(?:/[\w.-]+){2})")
"""the beginning of a long path, without its last two parts"""
CUT_END = re.compile(r"(?:\[[^]]*)?\S*$")
"""the end of a cut text that may be incomplete: its last word, and any bracket that is open before it"""
QUOTATION = re.compile(r'(?P<word>\w )?"(?P<text>(?:[^"\\]|\\.)*)(?:"|$)')
"""a text in double quotes, whose end may have been cut off, and the end of a word that introduces it"""
DATA_DIGITS_MIN = 10
"""A quotation with fewer digits is not taken for data. It may be the condition of an assertion."""

_Found = Sequence[tuple[Result, Anomaly]]


class Identity(msgspec.Struct, frozen=True, omit_defaults=True):
    """What distinguishes a failure. An empty field is unknown, as in the records of earlier releases."""

    sign: str
    """its worst anomaly, as ``checker:type``"""
    requests: tuple[str, ...] = ()
    """the types of request that were not served"""
    error: str = ""
    """the last error of those requests"""
    also: tuple[str, ...] = ()
    """its other anomalies"""
    crash: str = ""
    """why a node exited"""
    of_transactions: bool = False
    """whether it violates isolation, where one defect shows as different anomalies from run to run"""

    @property
    def signs(self) -> tuple[str, ...]:
        return self.sign, *self.also

    @property
    def name(self) -> str:
        """Its anomaly, and for a crash a checksum of the reason, as one word that is the same in every run."""
        if not self.crash:
            return self.sign
        return f"{self.sign}:{checksum(self.crash)}"

    def name_in(self, names: Container[str]) -> str:
        """Return ``name``, or a name that earlier releases gave it if ``names`` has that.

        Their checksums covered quoted data, and they called every crash of a real node ``startup:panic``.
        """
        signs = (self.sign, "startup:panic") if self.sign == "startup:crash" else (self.sign,)
        checksums = (_checksum_of_words(self.crash), checksum(self.crash)) if self.crash else ()
        spellings = (f"{sign}:{word}" for sign in signs for word in checksums)
        return next((name for name in spellings if name in names), self.name)

    @property
    def has_cause(self) -> bool:
        """Whether it has a crash or an error that says more than that time ran out."""
        return bool(self.crash or (self.error and not is_timeout(self.error)))

    def is_lasting_error(self, *, is_embedded: bool) -> bool:
        """Return whether all requests failed to the end, with an error that more time would not cure.

        A server may reject requests in any words while it starts, so it must say that it is broken. An embedded
        library starts inside the call that opens it, which a lack of CPU only delays.
        """
        is_total = any(sign.endswith(f":{TOTAL_OUTAGE}") for sign in self.signs)
        kind = classify(self.error)
        may_pass = kind & (ErrorKind.TIMEOUT | ErrorKind.UNAVAILABLE)
        is_broken = ErrorKind.DAMAGE in kind or (is_embedded and ErrorKind.UNOPENED in kind)
        return is_total and is_broken and not may_pass

    def matches(self, other: Identity) -> bool:
        """Return whether both are the same failure. With the same crash or error, the anomalies may differ."""
        if self.contradicts(other):
            return False
        share_error = self.error and other.error and not is_timeout(self.error)
        return bool(self.sign == other.sign or share_error or (self.crash and other.crash))

    def contradicts(self, other: Identity) -> bool:
        """Return whether their crashes, errors or requests differ. After a crash, the errors only follow from it."""
        if self.crash and other.crash:
            return _differ(self.crash, other.crash)
        if self.requests and other.requests and set(self.requests).isdisjoint(other.requests):
            return True
        if is_timeout(self.error) and is_timeout(other.error):
            return False  # it is chance which of the timeouts on a request's way expires first
        return bool(self.error and other.error) and _differ(self.error, other.error)

    def __str__(self) -> str:
        cause = self.crash or (
            self.error and f"{', '.join(self.requests) or 'requests'} fail with {self.error}"
        )
        if len(cause) > SHOWN_MAX:
            cause = without_data(cause)
        if len(cause) > SHOWN_MAX:
            cause = f"{cause[: SHOWN_MAX // 2]} ... {cause[-SHOWN_MAX // 2 :]}"
        return f"{self.sign} [{cause}]" if cause else self.sign


def identities(results: Sequence[Result]) -> list[Identity]:
    """Return the unrelated failures of a run, the worst first.

    Beside wrong results, only an outage or a crash is a second failure. A lagging replica, say, is not.
    """
    found = worst_first(results)
    wrong = [pair for pair in found if not _is_of_service(*pair)]
    service = [pair for pair in found if _is_of_service(*pair)]
    if wrong and service:
        second = _identity(service)
        if second.error or second.crash:
            return [_identity(wrong), second]
    return [_identity(found)] if found else []


def _is_of_service(result: Result, anomaly: Anomaly) -> bool:
    return declared.anomaly_type(result, anomaly.type).severity in (Severity.CRASH, Severity.LIVENESS)


def _identity(found: _Found) -> Identity:
    sign, *also = dict.fromkeys(f"{result.checker}:{anomaly.type}" for result, anomaly in found)
    service = [(result, anomaly) for result, anomaly in found if _is_of_service(result, anomaly)]
    outages = [
        a for result, a in service if declared.anomaly_type(result, a.type).evidence is Evidence.OUTAGE
    ]
    requests = {a.facts.requests for a in outages if a.type != TOTAL_OUTAGE and a.facts.error}
    return Identity(
        sign,
        requests=tuple(sorted(requests)),
        error=_first(_error(anomaly) for anomaly in outages),
        also=tuple(also),
        crash=_first(anomaly.facts.exception or anomaly.facts.exit for _, anomaly in service),
        of_transactions=bool(found[0][1].facts.txns),
    )


def _error(anomaly: Anomaly) -> str:
    """Return an outage's error with short paths, so that the run's directory does not use up ``TEXT_MAX``."""
    return DIRECTORIES.sub("/...", anomaly.facts.error.partition(STATEMENT)[0])


def _first(texts: Iterable[str]) -> str:
    return " ".join(next(filter(None, texts), "").split())[:TEXT_MAX]


def checksum(error: str) -> str:
    """Return one word for an error, which is the same in every run."""
    return _checksum_of_words(without_data(error))


def _checksum_of_words(error: str) -> str:
    return f"{zlib.crc32(b' '.join(_words(error))):08x}"


def without_data(error: str) -> str:
    """Replace the data that an error quotes, such as a torn record, with an ellipsis.

    A quotation is data if it stands within a sentence and has more digits than letters of words. Other quotations
    may be the reason itself, as in ``err="disk full"`` or ``assertion "size > 0" failed``.
    """

    def shown(quotation: re.Match[str]) -> str:
        text = quotation["text"]
        digits = sum(map(str.isdigit, text))
        letters = sum(map(len, WORD.findall(text.encode(errors="replace"))))
        is_data = quotation["word"] and digits >= DATA_DIGITS_MIN and digits > letters
        return f'{quotation["word"]}"\u2026"' if is_data else quotation[0]

    return QUOTATION.sub(shown, error)


def _differ(one: str, other: str) -> bool:
    """Return whether two stored errors have different words. One that was cut need only begin like the other."""
    # The same quotation can count as data in only one of them, if its numbers are longer there.
    if _words(one) == _words(other) or _words(without_data(one)) == _words(without_data(other)):
        return False
    return not (_is_cut_from(one, other) or _is_cut_from(other, one))


def _is_cut_from(text: str, whole: str) -> bool:
    if len(text) < TEXT_MAX:
        return False
    beginning = CUT_END.sub("", text)
    return _begins_with(whole, beginning) or _begins_with(without_data(whole), without_data(beginning))


def _begins_with(text: str, beginning: str) -> bool:
    words = _words(beginning)
    return bool(words) and _words(text)[: len(words)] == words


def _words(text: str) -> list[bytes]:
    """Return an error without what varies from run to run, such as numbers, nodes, dates and paths."""
    return WORD.findall(CONTEXT.sub(b" ", text.encode(errors="replace")))
