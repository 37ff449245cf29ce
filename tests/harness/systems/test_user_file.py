"""Systems of a dozen lines: what their files must have, and what is made of what a client does."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Any

import msgspec
import pytest

from checkers.runs.stats import refused
from harness.errors import UsageError
from harness.hunting.preparing.workload_trials import trial_of
from harness.planning.fields import resolve, resolve_base
from harness.planning.plan import make_plan
from harness.planning.promises import default_workload
from harness.planning.spec import RunSpec
from harness.planning.system_under_test import of_adapter
from harness.systems.http import code_of
from harness.systems.nats import Nats
from harness.systems.port import Adapter, NotReadyError, Place, RefusedError, UnknownError, blame
from harness.systems.user_client import ThreadedClient, reply
from tests.harness.systems.client_files import WHOLE, of


def test_a_file_with_a_client_is_an_adapter(tmp_path: Path) -> None:
    found = of(tmp_path, WHOLE)
    assert (found.name, found.image, found.port()) == ("mine", "it", 9000)
    assert found.requests == {"read", "write", "cas"}
    assert found.command(None) == []


@pytest.mark.parametrize(
    ("old", "new", "words"),
    [
        ("9000", '"9000"', "port: expected"),
        ("def close", "def shut", "missing close"),
        ("def invoke", "async def invoke", "use blocking methods"),
        ("image", "__splitbrain__ = {'nodes': 0}\nimage", "nodes: expected"),
        ("image", "command = 3\nimage", "command: expected a list"),
        (
            "image",
            "__splitbrain__ = {'unknown_errors': 3}\nimage",
            "unknown_errors: expected exception classes",
        ),
        (
            'image, port = "it", 9000\nclass Client',
            "class Other",
            "`Client`, a splitbrain.adapters.Adapter",
        ),
    ],
)
def test_what_a_file_lacks_is_named(tmp_path: Path, old: str, new: str, words: str) -> None:
    with pytest.raises(UsageError) as raised:
        of(tmp_path, WHOLE.replace(old, new))
    assert words in str(raised.value)
    assert "\n" not in str(raised.value)


def test_a_file_may_tell_its_members_clocks(tmp_path: Path) -> None:
    silent, telling = of(tmp_path, WHOLE), of(tmp_path, WHOLE + "def clock(host, port): return port + 0.5")
    place = Place("n0", {"n0": "127.0.0.1"}, tmp_path, {})
    assert asyncio.run(telling.clock(telling.client(place))) == 9000_500_000_000
    assert asyncio.run(silent.clock(silent.client(place))) is None


def test_without_a_command_there_are_no_processes(tmp_path: Path) -> None:
    with pytest.raises(ValueError, match=r"`command`.*--env docker"):
        of(tmp_path, WHOLE).runs(inside=False, image="")


@pytest.mark.parametrize(
    ("kind", "result", "fields"),
    [
        ("read", 3, {"value": 3}),
        ("read", None, {"value": None}),
        ("read", {3, 1}, {"value": [1, 3]}),
        ("txn", {"txn": []}, {"txn": []}),
        ("claim", None, {"name": None}),
        ("claim", {"name": "a", "token": 7}, {"name": "a", "token": 7}),
        ("tasks", [], {"tasks": []}),
        ("write", None, {}),
        ("cas", True, {}),
    ],
)
def test_results_become_replies(kind: str, result: Any, fields: dict[str, Any]) -> None:
    assert reply(kind, result) == fields


def test_false_says_that_it_was_not_done() -> None:
    with pytest.raises(RefusedError) as raised:
        reply("cas", False)
    assert raised.value.code == 22
    with pytest.raises(TypeError):
        reply("write", 7)


class Fickle:
    """A client that fails as it is told to, and counts its connections."""

    opened = closed = 0

    def open(self, host: str, port: int) -> None:
        del port
        if host == "nobody":
            raise ConnectionRefusedError
        Fickle.opened += 1

    def invoke(self, op: dict[str, Any]) -> Any:
        if op["key"] == "breaks":
            raise EOFError
        return op["key"]

    def close(self) -> None:
        Fickle.closed += 1


def test_a_client_that_failed_is_closed_and_not_used_again() -> None:
    async def main() -> None:
        client = ThreadedClient(Fickle, ("there", 1))
        assert await client.request({"type": "read", "key": 1}) == {"value": 1}
        assert await client.request({"type": "read", "key": 2}) == {"value": 2}
        assert (Fickle.opened, Fickle.closed) == (1, 0)
        with pytest.raises(EOFError):
            await client.request({"type": "read", "key": "breaks"})
        assert (Fickle.opened, Fickle.closed) == (1, 1)
        assert await client.request({"type": "read", "key": 3}) == {"value": 3}
        await client.close()
        assert (Fickle.opened, Fickle.closed) == (2, 2)

    asyncio.run(main())


def test_what_fails_before_it_is_asked_is_refused() -> None:
    with pytest.raises(RefusedError):
        asyncio.run(ThreadedClient(Fickle, ("nobody", 1)).request({"type": "read", "key": 1}))


def test_a_read_that_was_not_done_is_no_read_of_false() -> None:
    with pytest.raises(RefusedError) as raised:
        reply("read", False)
    assert raised.value.code == 11
    assert reply("read", {"value": False}) == {"value": False}


def test_an_answer_fills_the_field_that_the_request_asks_for() -> None:
    assert reply("dequeue", None) == {"value": None}
    assert (reply("acquire", 1), reply("acquire", True), reply("grant", "a")) == (
        {"token": 1},
        {},
        {"lease": "a"},
    )


class Session:
    """A client that remembers its requests, as a connection has a state."""

    def open(self, host: str, port: int) -> None:
        del host, port
        self.asked: list[str] = []

    def invoke(self, op: dict[str, Any]) -> Any:
        if op["type"] == "drop":
            raise KeyError(op["type"])
        self.asked.append(op["type"])
        return {"asked": list(self.asked), "workload": self.workload}  # type: ignore[attr-defined]

    def close(self) -> None: ...


def test_requests_of_one_owner_go_to_one_client_and_a_drivers_errors_may_leave_the_outcome_open() -> None:
    async def main() -> None:
        client = ThreadedClient(Session, ("there", 1), {"workload": "lock"}, unknown_errors=(KeyError,))
        for owner in ("p1", "p2"):
            assert (await client.request({"type": "acquire", "owner": owner}))["asked"] == ["acquire"]
        assert await client.request({"type": "release", "owner": "p1"}) == {
            "asked": ["acquire", "release"],
            "workload": "lock",
        }
        with pytest.raises(UnknownError, match="KeyError: 'drop'"):
            await client.request({"type": "drop", "owner": "p2"})
        assert (await client.request({"type": "release", "owner": "p2"}))["asked"] == ["release"]

    asyncio.run(main())


MORE = (
    WHOLE
    + """
settings = {"sync": "what is synced"}
def command(place): return ["it", place.config["sync"]]
def setup(members): members["n0"][2]
def ready(host, port): return port == 9000
def leads(host, port, workload): return len(workload) if host == "10.0.0.1" else False
"""
)


def test_a_file_may_tell_of_its_cluster(tmp_path: Path) -> None:
    found = of(tmp_path, MORE)
    addresses = {"n0": "10.0.0.1", "n1": "10.0.0.2"}
    places = {name: Place(name, addresses, tmp_path, {"sync": "all"}, workload="txn") for name in addresses}
    assert found.command(places["n0"]) == ["it", "all"]

    async def main() -> None:
        seen = {name: {e.kind: e.data for e in await found.probe(at, None)} for name, at in places.items()}
        assert [seen[name]["role"] for name in places] == [
            {"role": "leader", "term": 3},
            {"role": "follower", "term": 0},
        ]
        assert found.formed(seen)
        assert not found.formed({"n0": seen["n0"], "n1": {}})
        with pytest.raises(IndexError) as raised:
            await found.setup(places)
        assert "(mine.py, line 10)" in blame("setup", raised.value)

    asyncio.run(main())


def test_setup_can_hand_a_token_to_later_starts(tmp_path: Path) -> None:
    hooks = """
def setup(members, folders):
    (folders["n0"] / "token").write_text("abc")

def command(place):
    return ["echo", (place.folder / "token").read_text()]
"""
    found, place = of(tmp_path, WHOLE + hooks), Place("n0", {"n0": "10.0.0.1"}, tmp_path, {})
    asyncio.run(found.setup({"n0": place}))
    assert "abc" in found.command(place)


def test_a_command_that_fails_is_named(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match=r"its command raised KeyError: 'sync' \(mine.py, line 9\)"):
        of(tmp_path, MORE).command(Place("n0", {"n0": "10.0.0.1"}, tmp_path, {}))


@pytest.mark.parametrize(
    ("status", "code"), [(421, 11), (409, 11), (307, 11), (303, 1303), (408, 1408), (499, 1499), (503, 1503)]
)
def test_an_http_status_is_an_answer(status: int, code: int) -> None:
    assert code_of(status) == code
    assert refused([code, "words"])


def test_a_register_without_compare_and_set_is_asked_none(tmp_path: Path) -> None:
    path = tmp_path / "client.py"
    path.write_text(f'requests, command = {{"read", "write"}}, ["true"]\n{WHOLE}')
    spec = RunSpec(system=str(path), env="process")
    assert make_plan(spec).workload_options == {"cas_percent": 0}
    asks = msgspec.structs.replace(spec, options={"workload": {"cas_percent": 5}})
    with pytest.raises(UsageError, match="sends cas, which"):
        make_plan(asks)


def test_a_file_may_import_modules_beside_it(tmp_path: Path) -> None:
    (tmp_path / "driver_beside_the_client.py").write_text("PORT = 9123")
    assert of(tmp_path, WHOLE + "from driver_beside_the_client import PORT as port").port() == 9123


def test_an_error_of_the_driver_leaves_the_clock_unknown(tmp_path: Path) -> None:
    found = of(
        tmp_path,
        WHOLE + "__splitbrain__ = {'unknown_errors': KeyError}\ndef clock(host, port): raise KeyError(host)",
    )
    with pytest.raises(UnknownError):
        asyncio.run(found.clock(found.client(Place("n0", {"n0": "127.0.0.1"}, tmp_path, {}))))


def test_offsets_and_echoes_may_be_returned_as_plain_values() -> None:
    assert (reply("send", 0), reply("echo", "hi")) == ({"offset": 0}, {"echo": "hi"})


@pytest.mark.parametrize(
    ("ready", "leads", "expected"),
    [
        ("return False", "return False", ["ready", "role"]),
        ("import time; time.sleep(0.5)", "return True", ["role"]),
        ("raise ConnectionRefusedError", "return True", NotReadyError),
        ("return False", "raise ConnectionRefusedError", NotReadyError),
        ("return True", "raise ConnectionRefusedError", ConnectionRefusedError),
    ],
)
def test_one_hook_does_not_hide_what_the_other_says(tmp_path, monkeypatch, ready, leads, expected) -> None:
    monkeypatch.setattr("harness.systems.user_file.READY_TIMEOUT_S", 0.2 if "sleep" in ready else 10)
    made = of(tmp_path, f"{WHOLE}def ready(host, port): {ready}\ndef leads(host, port): {leads}")
    probe = made.probe(Place("n0", {"n0": "127.0.0.1"}, tmp_path, {}), None)
    if isinstance(expected, list):
        assert [event.kind for event in asyncio.run(probe)] == expected
    else:
        with pytest.raises(expected):
            asyncio.run(probe)


@pytest.mark.parametrize("own", [5, ["a", "b"]])
def test_an_adapters_own_default_nodes_do_not_size_the_cluster(own):
    class Own(Adapter):
        name = "own"
        requests = frozenset({"read"})
        default_nodes = own

    assert "nodes" not in of_adapter(Own()).run_defaults


def test_a_system_that_only_adds_and_reads_gets_the_workload_of_a_set():
    assert default_workload(of_adapter(Nats())) == "g-set"


def test_a_file_states_its_number_of_nodes(tmp_path: Path) -> None:
    (file := tmp_path / "client.py").write_text(f"{WHOLE}\n__splitbrain__ = {{'nodes': 4}}")
    fields = {"system": str(file), "env": "docker"}
    hunted = resolve_base(fields)[0]
    assert hunted.nodes == trial_of(hunted, "register").nodes == resolve(fields).nodes == 4
    assert resolve_base(fields | {"nodes": 2})[0].nodes == 2


def test_a_bare_number_of_nodes_gets_a_warning(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert of(tmp_path, f"{WHOLE}\nnodes = 1").default_nodes is None
    assert "__splitbrain__" in capsys.readouterr().err
