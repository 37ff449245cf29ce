"""A single SeaweedFS server, through its S3 API. Each register is an object."""

from hashlib import md5
from typing import Any

from splitbrain.adapters import HttpClient, HttpError, together, write_config

port = 8333
programs = ["weed"]
__splitbrain__ = {"workloads": ["register"]}
BUCKET = "/registers"


def command(place: Any) -> Any:
    address, folder = place.address, place.folder
    ip, master = f"-ip={address}", f"-master={address}:9333"
    users = write_config(place, "s3.json", {"identities": [{"name": "anonymous", "actions": ["Admin"]}]})
    gateway = [f"-ip.bind={address}", f"-filer={address}:8888", f"-config={users}", "-port.iceberg=0"]
    # The Unix sockets are abstract, because other clusters would share their default paths.
    return together(
        [
            "weed",
            "master",
            ip,
            f"-mdir={folder}",
            "-peers=none",
            "-telemetry=false",
            "-volumeSizeLimitMB=256",
        ],
        ["weed", "volume", ip, f"-dir={folder}", master, "-max=0"],
        ["weed", "filer", ip, f"-defaultStoreDir={folder}", master, "-localSocket=@filer"],
        ["weed", "s3", *gateway, "-localSocket=@s3"],
    )


def setup(members: dict[str, tuple[str, int]]) -> None:
    [(host, port)] = members.values()
    filer = HttpClient(host, 8888)
    # What `fs.configure -locationPrefix=/buckets/ -fsync -apply` stores
    filer.put("/etc/seaweedfs/filer.conf", {"locations": [{"locationPrefix": "/buckets/", "fsync": True}]})
    try:
        HttpClient(host, port).put(BUCKET, b"")
    except HttpError as error:
        if error.status != 409:  # the bucket exists
            raise


def ready(host: str, port: int) -> bool:
    HttpClient(host, port).put(f"{BUCKET}/ready", b"1")
    return True


class Client(HttpClient):
    def invoke(self, op: dict[str, Any]) -> Any:
        path = f"{BUCKET}/{op['key']}"
        if op["type"] == "read":
            value = self.get(path)
            return None if value is None else int(value)
        if op["type"] == "write":
            self.put(path, str(op["value"]).encode())
        else:  # an object's ETag is the MD5 of its content
            etag = md5(str(op["from"]).encode()).hexdigest()
            self.put(path, str(op["to"]).encode(), headers={"If-Match": f'"{etag}"'})
        return None
