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
from harness.running.verdict.checking import run_checkers
from harness.systems.user_client import REJECTED

STRICT = {"model": CAS_REGISTER_STRICT.name}
EFFORT = 20
"""The strict check may visit this many search states for each op. It is kept cheap, as it only adds a remark."""
AMBIGUOUS = 'if `invoke` also returns False for "ask another node", raise RefusedError(11, ...) for that'


def with_rejected_cas(result: Result, record: Record) -> Result:
    """Add to a valid result of linearizability a remark on what the strict model finds. Leave other results alone."""
    model = record.options.get("model", CAS_REGISTER.name)
    if result.checker != NAME or result.verdict != "valid" or model != CAS_REGISTER.name:
        return result
    rejected = [op for op in record.history if op.type == "fail" and op.f == "cas" and is_mismatch(op.error)]
    if not rejected:
        return result
    options = {**record.options, **STRICT, "effort": EFFORT * len(record.history)}
    [strict] = run_checkers([NAME], replace(record, options=options))
    if strict.verdict == "unknown":
        what = "a compare-and-set was rejected, and it was not checked whether the value differed"
        return tolerating(result, Tolerated("unchecked-rejection", len(rejected), what, STRICT))
    what = "a key's compare-and-set was rejected although the key had the expected value"
    client_returned_false = any(f"cas {REJECTED}" in str(op.error) for op in rejected)
    advice = AMBIGUOUS if client_returned_false else ""
    return tolerating(
        result, Tolerated("stale-rejection", len(strict.anomalies), what, STRICT, example=advice)
    )
