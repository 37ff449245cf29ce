"""A client file for a job queue with leases. To adapt it, change `command` and the paths and fields in `invoke`."""

import sys
from http.client import HTTPException
from pathlib import Path

from splitbrain.adapters import HttpClient

port = 9000
requests = {"enqueue", "dequeue", "add", "claim", "renew", "done"}
receipts = {}  # (name, token) -> receipt; global, because a worker may switch Clients


def command(place):
    return [sys.executable, Path(__file__).with_name("jobs.py"), place.address, place.folder / "jobs.db"]


class Client(HttpClient):
    def invoke(self, op):
        match op["type"]:
            case "enqueue":
                self.post("/put", {"payload": op["value"]})
            case "dequeue":  # return the job even if the ack fails
                if job := self.post("/reserve", {"lease_ms": 500}):
                    try:
                        self.post("/ack", {"receipt": job["receipt"]})
                    except (OSError, ValueError, HTTPException):  # the job may be redelivered
                        return {"value": job["payload"], "redelivered": True}
                    return job["payload"]
            case "add":
                self.post("/put", {"payload": op["name"]})
            case "claim":
                if job := self.post("/reserve", {"lease_ms": op["lease_ms"]}):
                    receipts[job["payload"], job["attempt"]] = job["receipt"]
                    return {"name": job["payload"], "token": job["attempt"]}
            case "renew":
                self.post(
                    "/extend", {"receipt": receipts[op["name"], op["token"]], "lease_ms": op["lease_ms"]}
                )
            case "done":
                self.post("/ack", {"receipt": receipts[op["name"], op["token"]]})
        return None  # success; for dequeue and claim, no job is ready
