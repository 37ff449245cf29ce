"""What a checker needs (docs/checkers.md)."""

from splitbrain_loader.names import own_packages

with own_packages():
    from checkers import Anomaly, Checker, Model, Op, Record, Result, TraceEvent, check
    from checkers.declarations import (
        AMOUNT,
        BOOLEAN,
        FRACTION,
        NUMBER,
        TEXT,
        TEXTS,
        Anomalies,
        AnomalyType,
        Option,
        OptionType,
        Severity,
    )
    from checkers.formatting import moment, seconds
    from checkers.registry import online
    from checkers.running import Running, conclude
    from checkers.stepwise import SECOND, Stepwise, number

__all__ = [
    "AMOUNT",
    "BOOLEAN",
    "FRACTION",
    "NUMBER",
    "SECOND",
    "TEXT",
    "TEXTS",
    "Anomalies",
    "Anomaly",
    "AnomalyType",
    "Checker",
    "Model",
    "Op",
    "Option",
    "OptionType",
    "Record",
    "Result",
    "Running",
    "Severity",
    "Stepwise",
    "TraceEvent",
    "check",
    "conclude",
    "moment",
    "number",
    "online",
    "seconds",
]
