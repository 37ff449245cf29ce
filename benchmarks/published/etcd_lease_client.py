"""Keys that are held under the leases of an etcd cluster, through its JSON gateway.

A new leader restarts the timers of all leases, so they may expire late: set the checker option `grace_ms`.
"""

from base64 import b64encode
from http import HTTPStatus
from math import ceil
from typing import Any

from etcd_server import command, port, programs, ready  # noqa: F401  Splitbrain reads them

from splitbrain.adapters import HttpClient, HttpError

__splitbrain__ = {"workloads": ["lease"], "may_fail": lambda size: (size - 1) // 2}


def leads(host: str, client_port: int) -> int | bool:
    status = HttpClient(host, client_port).post("/v3/maintenance/status", {})
    return status.get("leader") == status["header"]["member_id"] and int(status["raftTerm"])


class Client(HttpClient):
    def invoke(self, op: dict[str, Any]) -> Any:
        key = b64encode(str(op["key"]).encode()).decode()
        match op["type"]:
            case "grant":
                return self.grant(key, op["ttl_ms"])
            case "renew":
                return self.renew(op["lease"])
            case "use":
                return self.put_if(key, op["lease"], {"target": "LEASE", "lease": str(op["lease"])})
        return self.revoke(op["lease"])

    def grant(self, key: str, ttl_ms: int) -> dict[str, int] | bool:
        granted = self.post("/v3/lease/grant", {"TTL": ceil(ttl_ms / 1000)})
        lease = int(granted["ID"])
        if self.put_if(key, lease, {"target": "CREATE", "create_revision": 0}):
            return {"lease": lease, "ttl_ms": 1000 * int(granted["TTL"])}
        self.revoke(lease)
        return False

    def renew(self, lease: int) -> bool:
        answer = self.post("/v3/lease/keepalive", {"ID": str(lease)})
        if not isinstance(answer, dict) or "result" not in answer:  # a stream has its errors in the body
            raise OSError(f"the renewal failed: {answer}")
        return int(answer["result"].get("TTL", 0)) > 0

    def put_if(self, key: str, lease: int, condition: dict[str, Any]) -> bool:
        """Write a key under a lease, if the key meets a condition."""
        compare = {"key": key, "result": "EQUAL", **condition}
        put = {"requestPut": {"key": key, "lease": str(lease)}}
        return bool(self.post("/v3/kv/txn", {"compare": [compare], "success": [put]}).get("succeeded"))

    def revoke(self, lease: int) -> bool:
        try:
            self.post("/v3/lease/revoke", {"ID": str(lease)})
        except HttpError as error:
            if error.status == HTTPStatus.NOT_FOUND:
                return False
            raise
        return True
