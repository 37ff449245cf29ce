"""The rows that check or convert a history."""

from collections.abc import Callable
from functools import lru_cache, partial
from pathlib import Path

from benchmarks.speed.scaling import formats, services
from benchmarks.speed.scaling.clients import NODES, TURN_NS, Load, Violations
from benchmarks.speed.scaling.row import INVALID, REJECTED, VALID, Row

SIZES = (400, 5_000)
CASES: dict[Violations, str] = {"none": "valid", "late": "late violation", "many": "many violations"}
CLOCKS = "each operation has a vector clock, which every timeout widens by a process"
BISECTION = "the earliest violation is found by bisection, which checks more prefixes of a longer history"

REGISTERS = Load(services.registers)
ONE_REGISTER = Load(partial(services.registers, keys=1))
CAS_REGISTERS = Load(partial(services.registers, cas=0.5))
JEPSEN_REGISTERS = Load(services.small_registers)
CROWDED_REGISTER = Load(partial(services.registers, keys=1, cas=0.5), clients=200, timeouts=0.1)
LISTS = Load(services.transactions)
TRANSACTIONS = Load(partial(services.transactions, write="w"))
SET = Load(services.collection, final_reads=True)
OR_SET = Load(partial(services.collection, removes=0.3), final_reads=True)

operations = lru_cache(maxsize=6)(Load.operations)


def history_row(
    name: str,
    command: str,
    load: Load,
    violations: Violations,
    *,
    writer: Callable[[Path, formats.Operations], None] = formats.jsonl,
    file: str = "history.jsonl",
    exit_code: int | None = None,
    reason: str = "",
) -> Row:
    """Return a row whose command reads a history from ``file``."""
    return Row(
        name,
        command,
        SIZES,
        "ops",
        exit_code if exit_code is not None else VALID if violations == "none" else INVALID,
        lambda directory, size: writer(directory / file, operations(load, size, violations)),
        reason=reason,
    )


def checked(
    name: str, flags: str, load: Load, invalid: Violations, reasons: tuple[str, str] = ("", "")
) -> list[Row]:
    """Return the rows of a checker: a valid history and an invalid one, each with its reason."""
    command = f"splitbrain check history.jsonl {flags}"
    cases: tuple[Violations, Violations] = "none", invalid
    return [
        history_row(f"check {name}, {CASES[case]}", command, load, case, reason=reason)
        for case, reason in zip(cases, reasons, strict=True)
    ]


def imported(
    name: str, writer: Callable[[Path, formats.Operations], None], file: str, load: Load, flags: str = ""
) -> list[Row]:
    """Return the rows of a format: a valid history and an invalid one."""
    command = f"splitbrain check {file} {flags}"
    return [
        history_row(f"format {name}, {CASES[case]}", command, load, case, writer=writer, file=file)
        for case in ("none", "late")
    ]


def write_decisions(directory: Path, size: int, *, diverging: bool) -> None:
    """Write the trace of nodes that decide and apply a log, and perhaps disagree about its last tenth."""
    formats.jsonl(directory / "history.jsonl", REGISTERS.operations(100))
    events = []
    for number in range(size // 2):
        position, node = divmod(number, NODES)
        value = -position if diverging and node == 0 and number > size * 0.45 else position
        for kind, field in (("decide", "value"), ("apply", "state")):
            data = {"index": position + 1, field: value}
            events.append(
                {
                    "index": len(events),
                    "time": number * TURN_NS,
                    "node": f"n{node}",
                    "kind": kind,
                    "data": data,
                }
            )
    formats.write_json_lines(directory / "trace.jsonl", events)


def traced(checker: str) -> list[Row]:
    command = f"splitbrain check history.jsonl --trace trace.jsonl --checker {checker}"
    return [
        Row(
            f"check {checker}, {CASES['many' if diverging else 'none']}",
            command,
            (400, 10_000),
            "events",
            INVALID if diverging else VALID,
            partial(write_decisions, diverging=diverging),
        )
        for diverging in (False, True)
    ]


def container(order: str) -> Load:
    return Load(partial(services.container, order=order))


CHECKERS = [
    *checked("register", "--model cas-register", CAS_REGISTERS, "many"),
    *checked("register of 200 clients", "--model cas-register", CROWDED_REGISTER, "late"),
    *checked("register of 5 values", "--model cas-register", JEPSEN_REGISTERS, "many"),
    *checked("kv with deletes", "--model kv", Load(services.deletable), "late"),
    *checked("fifo-queue", "--model fifo-queue", container("fifo"), "late"),
    *checked("stack", "--model stack", container("lifo"), "late", ("", BISECTION)),
    *checked("priority-queue", "--model priority-queue", container("priority"), "late"),
    *checked("counter model", "--model counter", Load(partial(services.counter, highest=1)), "late"),
    *checked("counter model, any amounts", "--model counter", Load(services.counter, timeouts=0), "late"),
    *checked("mutex", "--model mutex", Load(partial(services.locks, fenced=False), timeouts=0), "many"),
    *checked("append-list", "--model append-list", Load(partial(services.collection, add="append")), "late"),
    *checked("sessions", "--checker sessions", REGISTERS, "many"),
    *checked("causal", "--checker causal", REGISTERS, "many", (CLOCKS, CLOCKS)),
    *checked(
        "causal-reverse", "--checker causal-reverse", Load(partial(services.collection, add="write")), "many"
    ),
    *checked(
        "causal-register", "--checker causal-register", Load(services.causal_registers, timeouts=0), "many"
    ),
    *checked("monotonic", "--checker monotonic --option realtime=true", Load(services.timestamps), "many"),
    *checked("list-append", "--checker list-append", LISTS, "many"),
    *checked("list-append, snapshots", "--model strong-session-snapshot-isolation", LISTS, "many"),
    *checked("rw-register", "--checker rw-register", TRANSACTIONS, "many"),
    *checked("bank", "--checker bank --option balance=10", Load(services.bank, final_reads=True), "many"),
    *checked("long-fork", "--checker long-fork", Load(services.key_groups), "many"),
    *checked("adya-g2", "--checker adya-g2", Load(services.inserts), "many"),
    *checked("set-full", "--checker set-full", SET, "many"),
    *checked("or-set", "--workload or-set", OR_SET, "many"),
    *checked("counter", "--checker counter", Load(services.counter), "many"),
    *checked(
        "pn-counter",
        "--checker pn-counter",
        Load(partial(services.counter, lowest=-5), final_reads=True),
        "late",
    ),
    *checked(
        "total-queue",
        "--checker total-queue",
        Load(partial(services.container, timeouts_take=False), final_reads=True),
        "many",
    ),
    *checked("kafka", "--checker kafka", Load(services.logs, timeouts=0, final_reads=True), "many"),
    *checked("lock", "--checker lock", Load(services.locks), "many"),
    *checked("leases", "--checker leases", Load(services.leases, timeouts=0), "many"),
    *checked("tasks", "--checker tasks", Load(services.tasks, timeouts=0), "many"),
    *checked("unique-ids", "--checker unique-ids", Load(services.ids), "many"),
    *checked("echo", "--checker echo", Load(services.echoes), "many"),
    *traced("agreement"),
    *traced("state-divergence"),
]

FORMATS = [
    *imported("jsonl.gz", formats.gzipped, "history.jsonl.gz", REGISTERS),
    *imported("records", formats.records, "history.jsonl", REGISTERS),
    *imported("csv", formats.csv, "history.csv", REGISTERS),
    *imported("logfmt", formats.logfmt, "history.log", REGISTERS),
    *imported("jepsen-log", formats.jepsen_log, "jepsen.log", JEPSEN_REGISTERS),
    *imported("maelstrom", formats.edn, "history.edn", JEPSEN_REGISTERS, "--format maelstrom"),
    *imported("edn", formats.edn, "history.edn", LISTS),
    *imported("elle-json", formats.elle_json, "history.json", LISTS),
    *imported("porcupine-kv", formats.porcupine_kv, "history.txt", Load(services.strings, timeouts=0)),
    *imported("call-log", formats.call_log, "history.log", ONE_REGISTER),
    *imported("etcd", formats.etcd, "report", Load(services.registers, timeouts=0)),
    history_row(
        "format jsonl, damaged line",
        "splitbrain check history.jsonl",
        REGISTERS,
        "none",
        writer=formats.damaged,
        exit_code=REJECTED,
    ),
]


def exported(name: str, file: str, load: Load) -> Row:
    command = f"splitbrain export history.jsonl --format {name} -o {file}"
    return history_row(f"export {name}", command, load, "late", exit_code=VALID)


def program(name: str, load: Load, violations: Violations) -> Row:
    return history_row(f"api {name}, {CASES[violations]}", f'python -P "$PROGRAMS" {name}', load, violations)


COLUMNS = exported("columns", "history.npz", REGISTERS)
ROWS = [
    *CHECKERS,
    *FORMATS,
    COLUMNS,
    COLUMNS.then("format columns, late violation", "splitbrain check history.npz", INVALID),
    exported("porcupine", "history.txt", REGISTERS),
    exported("edn", "history.edn", REGISTERS),
    history_row("check --report", "splitbrain check history.jsonl --report out.html", REGISTERS, "many"),
    history_row("check - --json", "splitbrain check - --json < history.jsonl", REGISTERS, "many"),
    program("check", REGISTERS, "many"),
    program("checkers.check", REGISTERS, "none"),
    program("checkers.online", REGISTERS, "none"),
    exported("elle-json", "history.json", LISTS),
]
