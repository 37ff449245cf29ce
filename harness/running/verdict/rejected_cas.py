"""Tells the user of a run about compare-and-sets that were rejected although the value was the expected one.

The model ``cas-register`` allows that, because many stores reject a compare-and-set on any conflict.
"""

from __future__ import annotations

from msgspec.structs import replace

from checkers.linearizability.engine_choice import NAME
from checkers.models.model import CAS_REGISTER, CAS_REGISTER_STRICT, is_mismatch
from checkers.record import Record
from checkers.result import Result, Tolerated
from checkers.scope import tolerating
from harness.running.verdict.checking import judge
from harness.systems.user_client import REJECTED

STRICT = {"model": CAS_REGISTER_STRICT.name}
EFFORT = 20
"""search states for each op of the history in the second check, which only adds a remark"""
AMBIGUOUS = 'if `invoke` also returns False for "ask another node", raise RefusedError(11, ...) for that'


def with_rejected_cas(result: Result, record: Record) -> Result:
    """Return a valid result of linearizability with what the strict model finds, and any other as it is."""
    model = record.options.get("model", CAS_REGISTER.name)
    if (result.checker, result.verdict, model) != (NAME, "valid", CAS_REGISTER.name):
        return result
    rejected = [op for op in record.history if op.type == "fail" and op.f == "cas" and is_mismatch(op.error)]
    if not rejected:
        return result
    options = {**record.options, **STRICT, "effort": EFFORT * len(record.history)}
    [strict] = judge([NAME], replace(record, options=options), ())
    if strict.verdict == "unknown":
        what = "a compare-and-set was rejected, and it was not checked whether the value differed"
        return tolerating(result, Tolerated("unchecked-rejection", len(rejected), what, STRICT))
    what = "a key's compare-and-set was rejected although the key had the expected value"
    advice = AMBIGUOUS if any(f"cas {REJECTED}" in str(op.error) for op in rejected) else ""
    return tolerating(
        result, Tolerated("stale-rejection", len(strict.anomalies), what, STRICT, example=advice)
    )
