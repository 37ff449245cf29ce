"""The example's MariaDB with an observer."""

from __future__ import annotations

import pymysql
from observer import TIMEOUT_S, Status, example, observed


class Probe:
    def __init__(self, host: str, port: int) -> None:
        self.connection = pymysql.connect(
            host=host, port=port, database="test", read_timeout=TIMEOUT_S, autocommit=True
        )

    def status(self) -> Status:
        with self.connection.cursor() as cursor:
            cursor.execute("SELECT UNIX_TIMESTAMP(), COUNT(*) FROM splitbrain_elements")
            [(clock, rows)] = cursor.fetchall()
        return {"clock": clock, "stored": rows}

    def close(self) -> None:
        self.connection.close()


mariadb = example("mariadb")
globals().update(observed(mariadb, {mariadb.port: Probe}))
