"""The ways to run the witness, and one run in each."""

from __future__ import annotations

import shutil
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any, NamedTuple

from checkers import history as histories
from checkers.faults import faults as recorded_faults
from harness.cli.fault_support import COLUMNS, Column
from harness.planning.spec import RunSpec
from harness.running.run import execute
from nemeses import registry
from tests.harness.live.sshd import loopback_hosts
from tests.harness.witness import log, schedules
from tests.harness.witness.rules import NODES, RULES, Record, Run

WITNESS = Path(__file__).parent / "node"
PROTOCOL, CLIENT, MAELSTROM = "Protocol", "Client file", "Maelstrom node"
SIMULATED_SLACK_S, REAL_SLACK_S = 0.1, 1.2
OPTIONS = {"checker": {"allowance_s": 0.2}, "init_timeout_s": 60}
"""The verdict does not matter here, so a run need not wait for recovery. A busy machine may start nodes slowly."""
NO_UPGRADE = {
    (PROTOCOL, "process"): "only a built-in protocol can run another version as processes",
    (CLIENT, "docker"): "the old version would have to be another image",
}
"""where the witness cannot experience an upgrade although the product has one -> why"""
UNREACHABLE = {"no-environment": ("clock",), "files-elsewhere": ("power-loss", "disk")}
"""a case of start.sh -> the fault types that miss a program which is started so"""


class Setup(NamedTuple):
    system: str
    env: str
    start: str = "direct"
    """``direct``, or a case of start.sh"""

    @property
    def name(self) -> str:
        return f"{self.system.split()[0].lower()}/{self.env}/{self.start}"

    @property
    def column(self) -> Column:
        env = "process" if self.env == "vm" else self.env
        return next(c for c in COLUMNS if c.system == self.system and env in c.environments)

    def rules(self) -> list[str]:
        """Name the rules whose faults work here. A start that some faults miss gets only these, and kills."""
        names = []
        for name, rule in RULES.items():
            family, shape = registry.parse(rule.variant)
            is_wanted = self.start not in UNREACHABLE or family.name in ("kill", *UNREACHABLE[self.start])
            is_wanted &= name != "upgrade" or (self.system, self.env) not in NO_UPGRADE
            is_wanted &= name != "fast" or self.env != "vm"  # the guest skews only the wall clock
            is_wanted &= name != "fast-wall" or self.system != PROTOCOL
            if is_wanted and self.column.has(family.interfaces(shape)):
                names.append(name)
        return names

    def fields(self, directory: Path) -> dict[str, Any]:
        elsewhere = str(directory / "elsewhere")
        if self.system == PROTOCOL:
            return {"system": str(WITNESS / "protocol.py")}
        if self.system == CLIENT:
            config = {"start": self.start, "elsewhere": elsewhere}
            return {"system": str(WITNESS / "client.py"), "options": {**OPTIONS, "config": config}}
        if self.start == "direct":
            return {"bin": str(WITNESS / "program.py")}
        return {"bin": str(WITNESS / "start.sh"), "args": [self.start, elsewhere]}


SETUPS = {
    setup.name: setup
    for setup in (
        *(Setup(PROTOCOL, env) for env in ("sim", "process", "docker", "ssh")),
        *(
            Setup(system, env, start)
            for system, env in ((CLIENT, "process"), (CLIENT, "docker"), (MAELSTROM, "process"))
            for start in ("direct", "script", *UNREACHABLE)
            # A restart replaces a container, and so always loses the files outside its data directory.
            if (env, start) != ("docker", "files-elsewhere")
        ),
        *(Setup(system, "process", "daemon") for system in (CLIENT, MAELSTROM)),
        *(Setup(CLIENT, env, "forking") for env in ("process", "docker")),
        *(Setup(system, "vm") for system in (CLIENT, MAELSTROM)),
    )
}


def witnessed(setup: Setup, schedule: str, directory: Path) -> tuple[list[Record], Run]:
    """Run a schedule in an empty directory. Return the recorded faults in the order of their starts, and the logs."""
    planned = schedules.parse(schedule)
    with ExitStack() as stack:
        fields = {"options": OPTIONS, **setup.fields(directory)}
        if setup.env == "ssh":
            fields["hosts"] = str(stack.enter_context(loopback_hosts(directory, len(NODES))))
        if any(fault.rule == "upgrade" for fault in planned):
            fields["upgrade_from"] = str(shutil.copytree(WITNESS, directory / "old"))
        spec = RunSpec(
            env=setup.env,
            workload="echo",
            nodes=len(NODES),
            faults=[fault.fault() for fault in planned],
            time_limit=schedules.TIME_LIMIT_S,
            rate=40,
            op_timeout=0.3,
            quiet=1.5,
            checkers=["echo"],
            **fields,
        )
        execute(spec, directory / "run", report=False)
    return _read(setup, planned, directory / "run")


def _read(setup: Setup, planned: Sequence[schedules.Planned], folder: Path) -> tuple[list[Record], Run]:
    history = list(histories.read(folder / "history.jsonl"))
    is_program = setup.system != PROTOCOL
    logs = log.of_program(folder, NODES, history) if is_program else log.of_protocol(folder, NODES)
    started = {fault.start.index: fault for fault in recorded_faults(history) if fault.start is not None}
    records = []
    for _, fault in sorted(started.items()):
        plan = planned[fault.number]
        records.append(Record(fault, RULES[plan.rule], plan.stop_s - plan.start_s))
    out_of_reach = UNREACHABLE.get(setup.start, ())
    slack = SIMULATED_SLACK_S if setup.env == "sim" else REAL_SLACK_S
    return records, Run(logs, history, slack, is_program, out_of_reach)
