"""The SQL client on real servers: every workload passes at a level that holds, and a weaker level is caught."""

from pathlib import Path

import pytest

pytestmark = pytest.mark.nightly

EXAMPLES = Path(__file__).parents[2] / "examples"
LOAD = ("--rate", "300", "--concurrency", "8", "--time-limit", "3")
SNAPSHOTS = ("--option", 'config={"flags": "--innodb-snapshot-isolation=ON"}')
SYSTEMS = [
    pytest.param("postgresql", (), marks=pytest.mark.needs("postgresql", "namespaces")),
    pytest.param("mariadb", SNAPSHOTS, marks=pytest.mark.needs("mariadb", "namespaces")),
    pytest.param("sqlite", ()),
]


@pytest.mark.parametrize(("name", "flags"), SYSTEMS)
@pytest.mark.parametrize(
    "workload", ["register", "store", "g-set", "bank", "txn-list-append", "txn-rw-register"]
)
def test_a_correct_database_is_valid(call, store, name, flags, workload):
    system = f"{EXAMPLES / name}.py"
    called = call("test", "--system", system, "--workload", workload, "--store", str(store), *LOAD, *flags)
    assert called.code == 0, called


@pytest.mark.needs("mariadb", "namespaces")
def test_repeatable_read_without_snapshot_isolation_is_invalid(call, store):
    system = str(EXAMPLES / "mariadb.py")
    workload = ("--workload", "txn-list-append")
    called = call("test", "--system", system, *workload, "--store", str(store), "--verbose", *LOAD)
    assert called.code == 1, called
    assert "snapshot-isolation" in called.out


WALL_CLOCK = """
    def invoke(self, op):
        with self.connect(*self.server) as connection:
            [now] = connection.execute("select clock_timestamp()").fetchone()
        with open(__file__ + ".offsets", "a") as file:
            print(now.timestamp() - __import__("time").time(), file=file)
        return super().invoke(op)

    def open(self, *server):
        self.server = server
        super().open(*server)
"""


@pytest.mark.needs("postgresql", "namespaces", "clocks")
def test_the_clock_of_postgresql_jumps(call, store, tmp_path):
    system = tmp_path / "client.py"
    system.write_text((EXAMPLES / "postgresql.py").read_text() + WALL_CLOCK)
    faults = (
        "--nemesis",
        "clock:jump",
        "--interval",
        "1",
        "--time-limit",
        "8",
        "--seed",
        "1",
        "--rate",
        "10",
    )
    called = call("test", "--system", str(system), "--workload", "register", "--store", str(store), *faults)
    assert called.code == 0, called
    assert max(abs(float(line)) for line in Path(f"{system}.offsets").read_text().split()) > 3
