"""What a checker needs (docs/checkers.md)."""

from splitbrain_loader.names import own_packages

with own_packages():
    from checkers import Anomaly, Checker, MalformedHistoryError, Model, Op, Record, Result, TraceEvent, check
    from checkers.declarations import (
        AMOUNT,
        ANYTHING,
        BOOLEAN,
        FRACTION,
        LIST,
        NUMBER,
        TEXT,
        TEXTS,
        Anomalies,
        AnomalyType,
        Detects,
        Evidence,
        Extent,
        Option,
        OptionType,
        Requires,
        Severity,
        Topic,
    )
    from checkers.formatting import moment, seconds
    from checkers.registry import describe, online
    from checkers.result import Tolerated
    from checkers.running import Running, conclude
    from checkers.scope import tolerating
    from checkers.stepwise import SECOND, Stepwise, number

__all__ = [
    "AMOUNT",
    "ANYTHING",
    "BOOLEAN",
    "FRACTION",
    "LIST",
    "NUMBER",
    "SECOND",
    "TEXT",
    "TEXTS",
    "Anomalies",
    "Anomaly",
    "AnomalyType",
    "Checker",
    "Detects",
    "Evidence",
    "Extent",
    "MalformedHistoryError",
    "Model",
    "Op",
    "Option",
    "OptionType",
    "Record",
    "Requires",
    "Result",
    "Running",
    "Severity",
    "Stepwise",
    "Tolerated",
    "Topic",
    "TraceEvent",
    "check",
    "conclude",
    "describe",
    "moment",
    "number",
    "online",
    "seconds",
    "tolerating",
]
