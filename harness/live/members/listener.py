"""What a node's runner and channel report to the cluster."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple


class Listener(NamedTuple):
    """The cluster's callbacks. They are called in the event loop, and all but ``failed`` get the node's name."""

    line: Callable[[str, bytes], None]
    """the node has sent a line"""
    exited: Callable[[str], None]
    """the node's process has ended, by itself or by a kill"""
    note: Callable[[str, str, dict[str, Any]], None]
    """an event of this kind and with these data belongs in the trace"""
    failed: Callable[[Exception], None]
    """the run cannot go on"""
