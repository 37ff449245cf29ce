"""Starts and probes etcd, for the client files beside this one."""

from splitbrain.adapters import HttpClient, Place

port = 2379
programs = ["etcd"]


def command(place: Place) -> list[str]:
    clients = f"http://{place.address}:{port}"
    peers = {name: f"http://{address}:2380" for name, address in place.addresses.items()}
    return [
        "etcd",
        f"--name={place.name}",
        f"--data-dir={place.folder}/etcd",
        f"--listen-client-urls={clients}",
        f"--advertise-client-urls={clients}",
        f"--listen-peer-urls={peers[place.name]}",
        f"--initial-advertise-peer-urls={peers[place.name]}",
        "--initial-cluster=" + ",".join(f"{name}={url}" for name, url in peers.items()),
    ]


def ready(host: str, port: int) -> bool:
    return bool(HttpClient(host, port).get("/health")["health"] == "true")
