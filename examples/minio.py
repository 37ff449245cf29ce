"""A distributed MinIO with one drive per node. It promises read-after-write and list-after-write consistency.

Install `minio` on the PATH (conda-forge's `minio-server`). In a container, MinIO rejects loopback addresses, so
Splitbrain needs root there. docs/bugs-found.md has the findings.
"""

import hashlib
import hmac
import json
import re
import time
from http import HTTPStatus
from typing import Any

from splitbrain import Promises
from splitbrain.adapters import HttpClient, HttpError

port = 9000
programs = ["minio"]
requests = {"read", "write", "add"}
__splitbrain__ = {"workloads": ["register", "g-set"], "promises": Promises(unacknowledged_converge=False)}
USER = "splitbrain"  # also its password


def command(place: Any) -> list[str]:
    # Every node must list the same drives, so the path is relative to each process's working directory.
    drives = [f"http://{address}:{port}/proc/self/cwd/drive" for address in place.addresses.values()]
    return [
        "env",
        f"--chdir={place.folder}",
        f"MINIO_ROOT_USER={USER}",
        f"MINIO_ROOT_PASSWORD={USER}",
        "MINIO_UPDATE=off",
        "MINIO_CALLHOME_ENABLE=off",
        "MINIO_BROWSER=off",
        "MINIO_CI_CD=on",  # accept a drive on the root file system
        "minio",
        "server",
        f"--address={place.address}:{port}",
        "--certs-dir=certs",
        *(drives if len(drives) > 1 else ["drive"]),
    ]


def signed_put(host: str, port: int, path: str, query: str = "", body: bytes = b"") -> None:
    """Send a request as the root user, with an AWS version 4 signature."""
    now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    digest = hashlib.sha256(body).hexdigest()
    headers = {"host": f"{host}:{port}", "x-amz-content-sha256": digest, "x-amz-date": now}
    names, scope = ";".join(headers), f"{now[:8]}/us-east-1/s3/aws4_request"
    request = "\n".join(["PUT", path, query, *(f"{k}:{v}" for k, v in headers.items()), "", names, digest])
    text = "\n".join(["AWS4-HMAC-SHA256", now, scope, hashlib.sha256(request.encode()).hexdigest()])
    key = f"AWS4{USER}".encode()
    for part in (*scope.split("/"), text):
        key = hmac.digest(key, part.encode(), "sha256")
    headers["authorization"] = (
        f"AWS4-HMAC-SHA256 Credential={USER}/{scope}, SignedHeaders={names}, Signature={key.hex()}"
    )
    HttpClient(host, port).put(f"{path}?{query}", body, headers=headers)


def setup(members: dict[str, tuple[str, int]]) -> None:
    """Create a bucket that clients can use without signatures."""
    try:
        signed_put(*members["n0"], "/data")
    except HttpError as error:
        if error.status != HTTPStatus.CONFLICT:  # the bucket exists
            raise
    rule = {
        "Effect": "Allow",
        "Principal": "*",
        "Action": "s3:*",
        "Resource": ["arn:aws:s3:::data", "arn:aws:s3:::data/*"],
    }
    signed_put(
        *members["n0"],
        "/data",
        "policy=",
        json.dumps({"Version": "2012-10-17", "Statement": [rule]}).encode(),
    )


def ready(host: str, port: int) -> bool:
    HttpClient(host, port).request("GET", "/minio/health/cluster")
    return HttpClient(host, port).get("/data", params={"max-keys": 1}) is not None


class Client(HttpClient):
    def invoke(self, op: dict[str, Any]) -> Any:
        match op:
            case {"type": "read", "key": key}:
                try:
                    return int(self.request("GET", f"/data/{key}").content)
                except HttpError as error:
                    if "NoSuchKey" in str(error.body):
                        return None
                    raise
            case {"type": "read"}:
                names: list[str] = []
                while True:
                    page = self.request("GET", f"/data?marker={names[-1] if names else ''}").content.decode()
                    names += re.findall(r"<Key>(\d+)</Key>", page)
                    if "<IsTruncated>true" not in page:
                        return [int(name) for name in names]
            case {"type": "add", "element": element}:
                self.put(f"/data/{element}", b"1")
            case {"type": "write", "key": key, "value": value}:
                self.put(f"/data/{key}", str(value).encode())
        return True
