r"""PostgreSQL under Patroni with its default time-outs: a failover takes 20 to 40 s.

Each member runs PostgreSQL, Patroni, and one member of the etcd cluster that holds Patroni's leader key.

    apt install postgresql etcd-server
    pip install 'patroni[etcd3]' 'psycopg[binary]'
    export PATH="$PATH:$(pg_config --bindir)"

Partitions need root. PostgreSQL then runs as the user `postgres`, who must be able to reach Patroni and the store.

    splitbrain test --system examples/patroni.py --nodes 3 --workload g-set --rate 30 \
        --nemesis partition:isolated-leader --recovery-s 35

That is valid. With `--option 'config={"safe": false}'` a primary that is cut off acknowledges writes that
the next one lacks.
"""

import os
import shutil
from typing import Any

import psycopg
from psycopg import errors
from psycopg.types.json import Jsonb

from splitbrain.adapters import HttpClient, RefusedError, together, write_config

port = 5432
programs = ["patroni", "postgres", "pg_basebackup", "pg_rewind", "etcd"]
settings = {
    "safe": "true (default): strict synchronous replication, of reads too; false: asynchronous replication"
}
__splitbrain__ = {
    "workloads": ["register", "g-set", "txn-list-append", "bank"],
    "unknown_errors": (psycopg.OperationalError,),
}

API_PORT = 8008
UNAVAILABLE, CONFLICT = 11, 30  # error codes; for a `cas`, False would say that the comparison failed
UPSERT = "INSERT INTO data VALUES (%s, %s) ON CONFLICT (key) DO UPDATE SET value = excluded.value"


def configuration(place: Any) -> dict[str, Any]:
    safe = place.config.get("safe", True)
    api, sql = f"{place.address}:{API_PORT}", f"{place.address}:{port}"
    bootstrap = {
        "initdb": ["no-sync", {"wal-segsize": "1"}],
        "dcs": {
            "synchronous_mode": safe,
            "synchronous_mode_strict": safe,
            "postgresql": {"use_pg_rewind": True},
        },
    }
    return {
        "scope": "splitbrain",
        "name": place.name,
        "etcd3": {"host": f"{place.address}:2379"},
        "restapi": {"listen": api, "connect_address": api},
        "watchdog": {"mode": "off"},  # it would reset this machine
        "postgresql": {
            "listen": sql,
            "connect_address": sql,
            "data_dir": str(place.folder / "postgres"),
            "pgpass": str(place.folder / "pgpass"),
            "authentication": {
                "superuser": {"username": "postgres"},
                "replication": {"username": "replicator"},
            },
            "pg_hba": ["host all all samenet trust", "host replication all samenet trust"],
            "basebackup": {"checkpoint": "fast"},
            "parameters": {
                "shared_buffers": "16MB",
                "unix_socket_directories": "",
                "deadlock_timeout": "100ms",
            },
        },
        **({"bootstrap": bootstrap} if place.first else {}),
    }


def command(place: Any) -> list[str]:
    peers = {name: f"http://{address}:2380" for name, address in place.addresses.items()}
    etcd = [
        "etcd",
        f"--name={place.name}",
        f"--data-dir={place.folder / 'etcd'}",
        f"--listen-client-urls=http://{place.address}:2379",
        f"--advertise-client-urls=http://{place.address}:2379",
        f"--listen-peer-urls={peers[place.name]}",
        f"--initial-advertise-peer-urls={peers[place.name]}",
        "--initial-cluster=" + ",".join(f"{name}={url}" for name, url in peers.items()),
    ]
    patroni = ["patroni", write_config(place, "patroni.yaml", configuration(place))]
    if os.geteuid() == 0:  # PostgreSQL refuses to run as root
        shutil.chown(place.folder, "postgres")
        patroni = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups", "--", *patroni]
    return together(etcd, ["env", "--chdir=/", *patroni])  # postgres may not enter the current directory


def connect(host: str, port: int, user: str) -> psycopg.Connection[Any]:
    return psycopg.connect(host=host, port=port, user=user, dbname="postgres", connect_timeout=2)


def setup(members: dict[str, tuple[str, int]]) -> None:
    # Clients are no superusers, so those that hang cannot take the connections that Patroni needs.
    with connect(*members["n0"], "postgres") as db:
        if not db.execute("SELECT FROM pg_roles WHERE rolname = 'client'").rowcount:
            db.execute("CREATE ROLE client LOGIN")
            db.execute("CREATE TABLE data (key bigint PRIMARY KEY, value jsonb)")
            db.execute("GRANT ALL ON data TO client")


def ready(host: str, port: int, config: dict[str, Any]) -> bool:  # noqa: ARG001
    api = HttpClient(host, API_PORT)
    # Until etcd names a synchronous standby, Patroni would promote nobody.
    roles = {member["role"] for member in api.get("/cluster")["members"]}
    if config.get("safe", True) and "sync_standby" not in roles:
        return False
    state = api.get("/patroni")
    return bool(state.get("replication") or state.get("replication_state") == "streaming")


def leads(host: str, port: int) -> int | bool:  # noqa: ARG001
    state = HttpClient(host, API_PORT).get("/patroni")
    return state["state"] == "running" and state["role"] == "primary" and int(state["timeline"])


class Client:
    config: dict[str, Any]

    def open(self, host: str, port: int) -> None:
        self.db = connect(host, port, "client")
        self.db.isolation_level = psycopg.IsolationLevel.SERIALIZABLE

    def invoke(self, op: dict[str, Any]) -> Any:
        try:
            with self.db.transaction():
                answer = self.perform(op)
                if self.config.get("safe", True):
                    # A deposed primary still answers reads. Writing to the log makes their commit wait
                    # for the synchronous standby as well.
                    self.db.execute("SELECT pg_logical_emit_message(true, 'fence', '')")
        except errors.FeatureNotSupported as error:  # a standby has no serializable transactions
            raise RefusedError(UNAVAILABLE, "not the primary") from error
        except (errors.SerializationFailure, errors.DeadlockDetected) as error:
            raise RefusedError(CONFLICT, "rolled back") from error
        return answer

    def perform(self, op: dict[str, Any]) -> Any:
        match op:
            case {"type": "read", "key": key}:
                return self.read(key)
            case {"type": "read"}:
                return [key for (key,) in self.db.execute("SELECT key FROM data")]
            case {"type": "add", "element": element}:
                self.write(element, None)
            case {"type": "write", "key": key, "value": value}:
                self.write(key, value)
            case {"type": "cas", "key": key, "from": old, "to": new}:
                if self.read(key) != old:
                    return False
                self.write(key, new)
            case {"type": "transfer", "from": giver, "to": taker, "amount": amount}:
                if (balance := self.read(giver)) < amount:
                    return False
                self.write(giver, balance - amount)
                self.write(taker, self.read(taker) + amount)
            case {"type": "txn", "txn": steps}:
                return [self.step(*step) for step in steps]
        return True

    def step(self, kind: str, key: int, value: Any) -> list[Any]:
        if kind == "r":
            return [kind, key, self.read(key)]
        self.write(key, [*(self.read(key) or []), value] if kind == "append" else value)
        return [kind, key, value]

    def read(self, key: int) -> Any:
        row = self.db.execute("SELECT value FROM data WHERE key = %s", [key]).fetchone()
        return row[0] if row else None

    def write(self, key: int, value: Any) -> None:
        self.db.execute(UPSERT, [key, Jsonb(value)])

    def close(self) -> None:
        self.db.close()
