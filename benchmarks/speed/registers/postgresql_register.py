"""A register in one PostgreSQL server, through psycopg. It uses nothing that release 0.5.0 lacks."""

import os
import shutil
from typing import Any

import psycopg

port = 5432
programs = ["postgres", "initdb"]
CREATE = "initdb -U postgres -A trust db && echo host all all samenet trust >> db/pg_hba.conf"
WRITE = "INSERT INTO data VALUES (%(key)s, %(value)s) ON CONFLICT (key) DO UPDATE SET value = %(value)s"
CAS = "UPDATE data SET value = %(to)s WHERE key = %(key)s AND value = %(from)s"


def command(place: Any) -> list[str]:
    serve = f"{CREATE} && exec postgres -D db -h {place.address} -k ''"
    words = ["env", f"--chdir={place.folder}", "sh", "-c", serve]
    if os.geteuid() != 0:
        return words
    shutil.chown(place.folder, "nobody")
    return ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups", "--", *words]


def connect(host: str, port: int) -> psycopg.Connection[Any]:
    try:
        return psycopg.connect(host=host, port=port, user="postgres", autocommit=True)
    except psycopg.OperationalError as e:
        raise ConnectionError(e) from e


def setup(members: dict[str, tuple[str, int]]) -> None:
    with connect(*members["n0"]) as db:
        db.execute("CREATE TABLE IF NOT EXISTS data (key bigint PRIMARY KEY, value bigint)")


class Client:
    def open(self, host: str, port: int) -> None:
        self.db = connect(host, port)

    def invoke(self, op: dict[str, Any]) -> Any:
        if op["type"] == "read":
            row = self.db.execute("SELECT value FROM data WHERE key = %(key)s", op).fetchone()
            return None if row is None else row[0]
        return self.db.execute(WRITE if op["type"] == "write" else CAS, op).rowcount == 1

    def close(self) -> None:
        self.db.close()
