"""A replica finds out which of the members it is."""

from __future__ import annotations

from pathlib import Path

import pytest

from nodes.bft.ed25519 import public_key
from nodes.bft.keys import read
from nodes.replica import has_keys, identity, size_warning

VARIABLES = {"SPLITBRAIN_REPLICAS": "3", "SPLITBRAIN_REPLICA_NAMES": "play-raft-{}"}
ADDRESSES = {"play-raft-1": {"10.0.0.5"}, "play-raft-2": {"10.0.0.3"}}


def lookup(name: str) -> set[str]:
    return ADDRESSES.get(name, set())


def test_the_replica_whose_name_is_our_address_is_we() -> None:
    book = "n0=play-raft-1:7100,n1=play-raft-2:7100,n2=play-raft-3:7100"
    assert identity(VARIABLES, {"10.0.0.3"}, lookup) == {"SPLITBRAIN_NODE": "n1", "SPLITBRAIN_PEERS": book}


def test_a_replica_without_a_name_waits_for_one() -> None:
    assert identity(VARIABLES, {"10.0.0.9"}, lookup) is None


@pytest.mark.parametrize("change", [{"SPLITBRAIN_REPLICAS": "many"}, {"SPLITBRAIN_REPLICA_NAMES": "play"}])
def test_what_it_needs_to_be_told_is_one_line(change: dict[str, str]) -> None:
    with pytest.raises(ValueError, match="expected SPLITBRAIN_REPLICAS=NUMBER"):
        identity({**VARIABLES, **change}, set(), lookup)


def test_replicas_that_sign_start_when_all_public_keys_are_there(tmp_path: Path) -> None:
    """The private keys stay where they were made."""
    book = "n0=a:7100,n1=b:7100"
    shared = tmp_path / "shared"
    shared.mkdir()
    places = {name: tmp_path / name for name in ("n0", "n1")}

    def start(name: str) -> bool:
        variables = {"SPLITBRAIN_PUBLIC_KEYS": str(shared), "SPLITBRAIN_SIGNING_KEYS": str(places[name])}
        return has_keys(variables, {"SPLITBRAIN_NODE": name, "SPLITBRAIN_PEERS": book})

    assert not start("n0")
    assert start("n1")
    assert start("n0")
    (public, mine), (other, _) = (read(place) for place in places.values())
    assert public == other
    assert public.members["n0"] == public_key(mine)
    assert (places["n0"] / "private.key").stat().st_mode & 0o777 == 0o600
    assert sorted(path.name for path in shared.iterdir()) == ["clients.public", "n0.public", "n1.public"]
    assert has_keys({}, {})
    (shared / "n1.public").write_text(public_key(mine))
    assert start("n0")
    assert read(places["n0"])[0] == public, "a member that overwrites another's public key is not believed"


@pytest.mark.parametrize(
    ("system", "count", "warns"), [("bft", 3, True), ("bft", 4, False), ("raft", 3, False)]
)
def test_only_a_bft_cluster_that_tolerates_no_fault_gets_a_warning(
    system: str, count: int, warns: bool
) -> None:
    assert ("NODES=4" in size_warning(system, {"SPLITBRAIN_REPLICAS": str(count)})) is warns
