"""The options of a run that all live environments read."""

from __future__ import annotations

import msgspec

from harness.errors import as_usage_error
from harness.live.links.stdio_network import Latency
from harness.planning.spec import RunSpec
from harness.planning.timeouts import INIT_TIMEOUT_S
from harness.user_input import decode


def latency(spec: RunSpec) -> Latency:
    """Return the configured base latency of links between nodes. Raises UsageError."""
    given = spec.options.get("latency", {})
    return decode(given, Latency, "options.latency", lambda _: Latency.__struct_fields__)


def init_timeout_s(spec: RunSpec) -> float:
    """Read how long a member may take to answer its first request. Raises UsageError."""
    with as_usage_error(msgspec.ValidationError, "options.init_timeout_s: "):
        return msgspec.convert(spec.options.get("init_timeout_s", INIT_TIMEOUT_S), float, strict=False)
