"""A clustered database in a Compose file, tested with an ordinary client file and a built-in workload."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

import splitbrain

CLIENT = """
import json
from base64 import b64decode, b64encode
from urllib.request import urlopen

port = 2379
requests = ["read", "write"]


def post(host, port, path, **fields):
    with urlopen(f"http://{host}:{port}/v3/{path}", json.dumps(fields).encode(), timeout=1) as response:
        return json.load(response)


def leads(host, port):
    status = post(host, port, "maintenance/status")
    return status.get("leader") == status["header"]["member_id"]


class Client:
    def open(self, host, port):
        self.at = host, port

    def invoke(self, op):
        key = b64encode(str(op["key"]).encode()).decode()
        if op["type"] == "write":
            post(*self.at, "kv/put", key=key, value=b64encode(json.dumps(op["value"]).encode()).decode())
            return None
        found = post(*self.at, "kv/range", key=key, serializable=STALE).get("kvs")
        return json.loads(b64decode(found[0]["value"])) if found else None

    def close(self):
        pass
"""
MEMBERS = ("etcd1", "etcd2", "etcd3")


def member(name: str) -> dict[str, object]:
    return {
        "image": "splitbrain-base",
        "volumes": [f"{Path(str(shutil.which('etcd'))).resolve()}:/etcd:ro"],
        "command": ["/etcd"],
        "expose": [2379],
        "environment": {
            "ETCD_NAME": name,
            "ETCD_LISTEN_PEER_URLS": "http://0.0.0.0:2380",
            "ETCD_LISTEN_CLIENT_URLS": "http://0.0.0.0:2379",
            "ETCD_ADVERTISE_CLIENT_URLS": f"http://{name}:2379",
            "ETCD_INITIAL_ADVERTISE_PEER_URLS": f"http://{name}:2380",
            "ETCD_INITIAL_CLUSTER": ",".join(f"{one}=http://{one}:2380" for one in MEMBERS),
        },
    }


@pytest.mark.nightly
@pytest.mark.needs("compose", "apt", "etcd")
@pytest.mark.parametrize("stale", [False, True])
def test_only_local_reads_of_an_isolated_member_are_stale(tmp_path: Path, stale: bool) -> None:
    bystander = {"image": "splitbrain-base", "command": ["sleep", "600"]}
    services = {name: member(name) for name in MEMBERS} | {"bystander": bystander}
    (tmp_path / "compose.yaml").write_text(repr({"services": services}))
    (tmp_path / "client.py").write_text(CLIENT.replace("STALE", str(stale)))
    outcome = splitbrain.run(
        tmp_path / "compose.yaml",
        options={"compose": {"client": str(tmp_path / "client.py")}},
        nemesis=["partition:isolated-leader", "kill:etcd2"],
        recovery_s=2,
        time_limit=16,
        rate=40,
        store=tmp_path / "store",
    )
    assert outcome.verdict == ("invalid" if stale else "valid"), outcome.diagnosis
    assert any(sign.startswith("linearizability") for sign in outcome.signs) == stale
