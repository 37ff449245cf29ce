"""Writes the logs of nodes."""

from __future__ import annotations

from harness.storage import logs

SECOND = 1_000_000_000
TRACEBACK = (
    "Traceback (most recent call last):",
    '  File "node.py", line 14, in serve',
    "    body[name]",
    "KeyError: leader_hint",
)
JSON_WARNING = '{"level":"warn","ts":"2025-01-31T12:00:00Z","peer":"n2","msg":"peer is slow"}'


def write_log(run, timed, *, has_times=True):
    node = run / "nodes" / "n0"
    node.mkdir(parents=True)
    text, sizes = "", []
    for at, line in timed:
        text += f"{line}\n"
        sizes.append((int(at * SECOND), len(text)))
    (node / logs.LOG_FILE).write_text(text)
    if has_times:
        logs.write_times(node, sizes)
