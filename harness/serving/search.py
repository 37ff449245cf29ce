"""Searches runs by free text, verdict, system, fault and date."""

from __future__ import annotations

import re
from collections.abc import Sequence
from datetime import date, datetime, timedelta
from pathlib import Path

import msgspec

from harness.serving.catalogue import View
from harness.serving.rows import UNFINISHED, Row, of_folder, words
from harness.storage.run_ids import ID, with_id
from harness.storage.store import CAMPAIGN_FILE, RUN_FILE, utc_now

STAMP = "%Y%m%dT%H%M%SZ"
VERDICTS = ("invalid", "accepted", "unknown", "valid", "expected", "missed", UNFINISHED)

_SEED = re.compile(r"\bseed (\d{1,20})\b")
_TIMES = re.compile(r"\b(today|yesterday|(?:this|last) (?:week|month))\b")
_ENDINGS = re.compile(r"(?<=\w{5})(?:ences?|ing|ed|es?|s)$")
"""endings of words that the search ignores, so that ``diverged`` also finds ``divergence``"""


class Query(msgspec.Struct, frozen=True):
    """Search filters; empty ones are ignored. ``find`` is free text, and ``campaign`` a folder or name."""

    find: str = ""
    verdict: str = ""
    system: str = ""
    fault: str = ""
    days: int = 0
    campaign: str = ""


class Found(msgspec.Struct, frozen=True):
    """Search results. ``all_words`` is False if no run matched every word and these are the best partial matches."""

    runs: list[Row]
    all_words: bool = True
    span: tuple[str, str] = ("", "")
    """the first and the last day that the words named, as in ``last week``"""


def search(root: Path, view: View, query: Query) -> Found:
    """Return the runs of the store in ``root`` that match the query, newest first.

    A word matches the beginning of a word. A verdict and ``seed N`` match only the runs that have them.
    """
    text = " ".join(query.find.casefold().split())
    now = datetime.strptime(utc_now(), STAMP)  # noqa: DTZ007 (UTC)
    first, last = _named(_TIMES.findall(text), now.date())
    terms = _SEED.sub(" ", _TIMES.sub(" ", text)).split()
    wanted = [_ENDINGS.sub("", words(term)) for term in terms if term not in VERDICTS]
    since = _ago(query.days, now) if query.days else ""
    rows = [row for row in view.runs if row.when >= since and _fits(row, query)]
    if verdicts := set(terms).intersection(VERDICTS):
        rows = [row for row in rows if row.standing in verdicts]
    if seeds := set(map(int, _SEED.findall(text))):
        rows = [row for row in rows if row.seed in seeds]
    span = ("", "")
    if first is not None:
        span = (f"{first:%Y-%m-%d}", f"{last:%Y-%m-%d}")
        rows = [row for row in rows if f"{first:%Y%m%d}" <= row.when[:8] <= f"{last:%Y%m%d}"]
    if not wanted:
        return Found(rows, span=span)
    if exact := [row for row in rows if all(word in row.text for word in wanted)]:
        return Found(exact, span=span)
    if ID.fullmatch(text) and not any(wanted[0] in row.text for row in view.runs):
        return Found(_with_id(root.resolve(), rows, text))
    return Found(_closest(view.runs, rows, wanted), all_words=False, span=span)


def _with_id(root: Path, rows: Sequence[Row], start: str) -> list[Row]:
    """Find the runs of a campaign by its id, or a run that is not listed, such as a minimized one or a gate's."""
    found: list[Row] = []
    for path in with_id(root, start, {RUN_FILE, CAMPAIGN_FILE}):
        name = path.relative_to(root).as_posix()
        if (path / RUN_FILE).is_file():
            found.append(of_folder(path, name, next(iter(re.findall(r"\d{8}T\d{6}Z", name)), "")))
        found += [row for row in rows if row.campaign == name]
    return found


def _named(phrases: Sequence[str], today: date) -> tuple[date | None, date]:
    """Convert the first date phrase, such as "last week", to (first day, last day); (None, today) without one."""
    if not phrases:
        return None, today
    last, unit = phrases[0].startswith("last"), phrases[0].rpartition(" ")[2]
    if unit in ("today", "yesterday"):
        day = today - timedelta(days=unit == "yesterday")
        return day, day
    begin = today - timedelta(days=today.weekday()) if unit == "week" else today.replace(day=1)
    if not last:
        return begin, today
    end = begin - timedelta(days=1)
    return begin - timedelta(days=7) if unit == "week" else end.replace(day=1), end


def _fits(row: Row, query: Query) -> bool:
    return (
        (not query.verdict or query.verdict == row.standing)
        and (not query.system or row.system == query.system)
        and (not query.fault or any(name.partition(":")[0] == query.fault for name in row.nemesis))
        and (not query.campaign or f"{row.campaign}/".startswith(f"{query.campaign}/"))
    )


def _closest(there: Sequence[Row], rows: Sequence[Row], wanted: Sequence[str]) -> list[Row]:
    """Return the rows that best match the search words in ``wanted``.

    Words are weighted by their rarity in ``there``, the list of all rows. Words found in over half of them are
    ignored.
    """
    counts = {word: sum(word in row.text for row in there) for word in wanted}
    weights = {word: 1 / count for word, count in counts.items() if 0 < count <= len(there) / 2}
    scores = [sum(weight for word, weight in weights.items() if word in row.text) for row in rows]
    best = max(scores, default=0)
    return [row for row, score in zip(rows, scores, strict=True) if score == best] if best else []


def _ago(days: int, now: datetime) -> str:
    try:
        return (now - timedelta(days=days)).strftime(STAMP)
    except OverflowError:
        return ""
