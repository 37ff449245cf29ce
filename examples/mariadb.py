"""MariaDB at repeatable read. It needs `pymysql`, and Debian's `mariadb-server-core` and `-client-core`."""

from typing import Any

import pymysql

from splitbrain import Promises
from splitbrain.adapters import Place, SqlClient, without_root

port = 3306
programs = ["mariadbd", "mariadb-install-db"]
settings = {"flags": "further arguments of mariadbd, such as --innodb-snapshot-isolation=ON"}
# InnoDB shows a commit to other sessions before its log is on disk.
__splitbrain__ = {"promises": Promises(unacknowledged_converge=False)}
COMMON = "--no-defaults --datadir=$PWD/db --innodb-log-file-size=8M --innodb-buffer-pool-size=32M"


def command(place: Place) -> list[str]:
    create = f"mariadb-install-db {COMMON} --skip-name-resolve"
    listen = f"--bind-address={place.address} --socket= --skip-grant-tables --skip-name-resolve"
    serve = f"exec mariadbd {COMMON} {listen} {place.config.get('flags', '')}"
    return without_root(place, ["sh", "-c", f"test -d db || {create} && {serve}"])


class Client(SqlClient):
    isolation = "repeatable read"

    def connect(self, host: str, port: int) -> Any:
        return pymysql.connect(host=host, port=port, database="test", connect_timeout=2)
