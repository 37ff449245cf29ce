"""The CPU time of redacting and scanning one long line, at three sizes. It must grow linearly.

python benchmarks/export.py [MEGABYTES [KIND ...]]
"""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Callable

from harness.planning.random_streams import Stream, Streams
from harness.storage.redaction import Redactor, recorded_secrets
from harness.storage.secret_scan import scan

PIECES: dict[str, Callable[[Stream], str]] = {
    "log": lambda random: f"GET /orders/{random.below(1 << 40):x} took {random.below(999)} ms; ",
    "word": lambda random: f"{random.below(1 << 60):x}",
    "names": lambda random: random.choice(("password", "token=", "secret'", "--pass ", "://a:", "eyJ")),
    "quotes": lambda random: random.choice(('\\"', "'", "-----BEGIN PRIVATE ", "curl ", "@tcp(")),
    "tokens": lambda random: json.dumps({"access_token": f"made{random.below(1 << 60):x}"}),
}
"""the kinds of lines, each with what it is made of"""


def line(kind: str, size: int) -> str:
    random = Streams(1).stream("export")
    parts = []
    while size > 0:
        parts.append(PIECES[kind](random))
        size -= len(parts[-1])
    return "".join(parts)


def cpu_s(kind: str, size: int) -> tuple[float, float]:
    """Return the CPU seconds for redacting a line, and for scanning the result."""
    text = line(kind, size)
    began = time.process_time()
    redactor = Redactor([])
    redactor.learn(recorded_secrets(text))
    text = redactor.json(text) if kind == "tokens" else redactor.text(text)
    redacted = time.process_time()
    list(scan("run/nodes/n0/stderr.log", text))
    return redacted - began, time.process_time() - redacted


def main() -> None:
    largest_mb = float(sys.argv[1]) if len(sys.argv) > 1 else 60.0
    list(scan("", ""))  # loads the detectors
    for kind in sys.argv[2:] or PIECES:
        for megabytes in (largest_mb / 4, largest_mb / 2, largest_mb):
            redacting_s, scanning_s = cpu_s(kind, int(megabytes * 1e6))
            print(
                f"{kind:8}{megabytes:6g} MB  redact {redacting_s:6.2f} s  scan {scanning_s:6.2f} s",
                flush=True,
            )


if __name__ == "__main__":
    main()
