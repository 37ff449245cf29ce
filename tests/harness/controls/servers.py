"""The servers of the controls: how each one runs, and the words in which its own log reports a fault."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any


@dataclass(frozen=True, eq=False)
class Server:
    name: str
    """also that of its file in systems/, and of its campaign in examples/controls/"""
    title: str
    environments: tuple[str, ...] = ("process",)
    nodes: int = 1
    workload: str = "g-set"
    isolation_s: float = 5
    """how long a partition must last for the server to give up on its peers"""
    unsynced: Mapping[str, Any] = field(default_factory=dict)
    """the settings with which it writes its data at once, but does not sync it"""
    recovery: str = ""
    """its log's words for a crash recovery, if no setting makes it write without syncs"""
    damage: str = ""
    """its log's words for a damaged file"""
    restored: str = ""
    """its log's words for the amount of data that it found, if it drops damaged records silently"""
    file: str = ""
    """the file to damage, if it also reads files whose damage it cannot notice; otherwise Splitbrain chooses"""
    has_checksums: bool = True
    """Without them, it could not notice a flipped bit, so a sector is zeroed instead."""
    log_time: str = ""
    """its log's timestamp, if the log must show a clock fault too"""
    verbose: Mapping[str, Any] = field(default_factory=dict)
    """the settings with which it logs all the time"""


SERVERS = (
    Server(
        "postgresql",
        "PostgreSQL",
        ("process", "vm"),
        unsynced={"flags": "-c fsync=off"},
        file="db/pg_wal/0*",
        # Even an intact log ends with a record of length 0, or with a page of zeros.
        damage=r"incorrect resource manager data checksum|invalid resource manager|incorrect prev-link"
        r"|invalid magic number (?!0000)|invalid record length.*got [1-9]|could not locate a valid checkpoint",
    ),
    Server(
        "mariadb",
        "MariaDB",
        unsynced={"flags": "--innodb-flush-log-at-trx-commit=2 --innodb-flush-log-at-timeout=600"},
        file="db/ib_logfile0",
        damage=r"(?i)corrupt|checksum mismatch|missing FILE_CHECKPOINT|no valid checkpoint|incorrect information",
    ),
    Server(
        "redis",
        "Redis",
        ("process", "docker", "vm"),
        nodes=3,
        isolation_s=8,
        unsynced={"appendfsync": "no"},
        file="appendonlydir/*.incr.aof",
        damage=r"Bad file format|Unexpected end of file|short read|Wrong RDB checksum|FATAL CONFIG FILE ERROR"
        r"|Invalid AOF manifest|Wrong signature",
        has_checksums=False,
    ),
    Server(
        "etcd",
        "etcd",
        ("process", "docker", "vm"),
        nodes=3,
        workload="register",
        unsynced={"flag": "--unsafe-no-fsync"},
        # A record is parsed before its checksum is compared.
        damage=r'crc mismatch|failed to read WAL|failed to repair|repaired|"error":"proto: ',
        log_time=r'"ts":"(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)',
        verbose={"flag": "--log-level=debug"},
    ),
    Server(
        "zookeeper",
        "ZooKeeper",
        nodes=3,
        workload="register",
        isolation_s=8,
        unsynced={"flag": "-Dzookeeper.forceSync=no"},
        file="version-2/log.*",
        damage=r"CRC check failed|Unable to load database|Last transaction was partial|invalid magic number",
    ),
    Server(
        "nats",
        "NATS",
        nodes=3,
        isolation_s=22,
        file="jetstream/$G/streams/elements/msgs/*.blk",
        restored=r"Restored (\d+) messages",
        log_time=r"\] (\d{4}/\d\d/\d\d \d\d:\d\d:\d\d)",
        verbose={"flag": "--debug"},
    ),
    Server(
        "mongodb",
        "MongoDB",
        nodes=3,
        isolation_s=16,
        recovery=r"Detected unclean shutdown",
        file="journal/WiredTigerLog.*",
        damage=r"(?i)checksum (?:error|mismatch)|block checksum|hardware corruption|corrupted|WT_TRY_SALVAGE",
    ),
    Server("beanstalkd", "beanstalkd", unsynced={"flags": "-F"}, file="binlog.*", has_checksums=False),
)
