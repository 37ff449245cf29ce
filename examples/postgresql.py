"""One PostgreSQL server. It needs `psycopg`, and the directory `pg_config --bindir` on the PATH."""

import psycopg

from splitbrain.adapters import Place, SqlClient, without_root

port = 5432
programs = ["postgres", "initdb"]
settings = {"flags": "further arguments of postgres, such as -c synchronous_commit=off"}
CREATE = "initdb -U postgres -A trust db && echo host all all samenet trust >> db/pg_hba.conf"


def command(place: Place) -> list[str]:
    flags = place.config.get("flags", "")
    # A crash during the start can leave an empty lock file. PostgreSQL asks its operator to delete that.
    serve = (
        f"find db -name postmaster.pid -empty -delete; exec postgres -D db -h {place.address} -k '' {flags}"
    )
    return without_root(place, ["sh", "-c", f"test -d db || ({CREATE}); {serve}"])


class Client(SqlClient):
    isolation = "serializable"

    def connect(self, host: str, port: int) -> psycopg.Connection:
        return psycopg.connect(host=host, port=port, user="postgres", connect_timeout=2)
