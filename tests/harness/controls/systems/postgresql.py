"""The example's PostgreSQL with an observer."""

from __future__ import annotations

import psycopg
from observer import TIMEOUT_S, Status, example, observed


class Probe:
    def __init__(self, host: str, port: int) -> None:
        self.connection = psycopg.connect(
            host=host, port=port, user="postgres", connect_timeout=TIMEOUT_S, autocommit=True
        )

    def status(self) -> Status:
        query = "SELECT extract(epoch FROM clock_timestamp()), count(*) FROM splitbrain_elements"
        [(clock, rows)] = self.connection.execute(query)
        return {"clock": float(clock), "stored": rows}

    def close(self) -> None:
        self.connection.close()


postgresql = example("postgresql")
globals().update(observed(postgresql, {postgresql.port: Probe}))
