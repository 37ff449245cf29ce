"""Prints a verdict, and the results of the checkers that explain or limit it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from textwrap import indent

from checkers import exemptions, labels, scope
from checkers.result import Result, Verdict
from splitbrain_io.console import say
from splitbrain_io.english import listing
lazy from harness.diagnosis.severity import signatures

EXPLANATIONS_MAX = 5
SIGNS_MAX = 4


STYLES: dict[Verdict, str] = {"valid": "bold green", "invalid": "bold red", "unknown": "bold yellow"}


def say_results(
    verdict: Verdict,
    results: Sequence[Result],
    first: Sequence[str] = (),
    *,
    verbose: bool = False,
    is_run: bool = True,
) -> None:
    """Print the verdict, the lines ``first``, and the results that explain or limit it (all, if ``verbose``)."""
    for line, style in result_lines(verdict, results, first, verbose=verbose, is_run=is_run):
        say(line, style)


def result_lines(
    verdict: Verdict,
    results: Sequence[Result],
    first: Sequence[str],
    *,
    verbose: bool = False,
    is_run: bool = True,
) -> Iterator[tuple[str, str]]:
    """Yield the lines of ``say_results``, each with its style. ``is_run`` is false for ``splitbrain check``."""
    yield f"verdict: {verdict}", STYLES[verdict]
    for line in first:
        yield line.replace("\n", "\\n"), "" if line.startswith(" ") else "bold"
    if verdict == "invalid" and is_run and not verbose and first and (found := _signs(results)):
        yield f"anomalies: {listing(found, SIGNS_MAX)} (--verbose has the proofs)", ""
        return
    if verdict == "valid":
        yield from ((f"Guarantee: {held}", "") for held in scope.held(results).values())
    if verbose:
        yield from checker_lines(results)
    elif verdict == "valid":
        yield from ((line, "yellow") for line in _caveats(results, first))
    else:
        yield from checker_lines([result for result in results if result.verdict == verdict], first)
    if verbose or verdict == "valid":
        yield from ((line, "yellow") for line in exemptions.summary(results))
    yield from ((line, "yellow") for line in scope.tolerated_lines(results, is_run=is_run))


def _signs(results: Sequence[Result]) -> list[str]:
    return signatures(results)


def _caveats(results: Sequence[Result], printed: Sequence[str]) -> Iterator[str]:
    """Yield what limits a valid verdict, unless it is already in the ``printed`` lines."""
    if skipped := scope.unchecked(results):
        yield f"not checked: {', '.join(skipped)} (--verbose shows why)"
    above = "\n".join(printed).lower()
    for result in scope.remarked(results):
        if result.why.lower() not in above:
            yield f"note: {labels.label(result.checker)}: {result.why}"


def checker_lines(results: Sequence[Result], printed: Sequence[str] = ()) -> Iterator[tuple[str, str]]:
    """Yield (line, style) for each checker and its first anomalies, without explanations already ``printed``."""
    above = "\n".join(printed).lower()
    explained: set[str] = set()
    for result in results:
        shown = result.anomalies[:EXPLANATIONS_MAX]
        is_repeated = any(result.why in (anomaly.explanation, anomaly.summary) for anomaly in shown)
        why = f": {result.why}" if result.why and not is_repeated else ""
        if scope.was_idle(result):
            yield f"  {'-':<8}{result.checker}{why}", "dim"
        else:
            yield f"  {result.verdict:<8}{result.checker}{why}", STYLES[result.verdict].removeprefix("bold ")
        for anomaly in shown:
            text, background = anomaly.explanation, anomaly.explanation.removeprefix(anomaly.summary)
            text = anomaly.summary if anomaly.summary and background in explained else text
            explained.add(background)
            parts = (text,) if anomaly.facts.assertion is None else (anomaly.summary, anomaly.facts.assertion)
            text = (
                "see above"
                if text and all(str(part).rstrip(".").lower() in above for part in parts)
                else text
            )
            yield f"    {anomaly.type}: {indent(text, '      ').lstrip()}", ""
            for frame in anomaly.facts.traceback:
                yield f"      {frame}", ""
        if len(result.anomalies) > EXPLANATIONS_MAX:
            yield f"    and {len(result.anomalies) - EXPLANATIONS_MAX} more", ""
