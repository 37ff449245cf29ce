"""A run's private Docker network, and the containers in it. They are removed by their labels (engine.py)."""

from __future__ import annotations

import os
import secrets
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from harness.live.containers import engine
from harness.live.containers.log_copy import ROTATION
from harness.planning.subject import Subject

FIRST_ADDRESS = 10
"""the first node's address in a subnet ends with this number, as in 198.18.0.10"""
SLEEP = ["sleep", "1000000000"]
"""the entry point of a container that only holds an address"""


class RunNetwork:
    """A new network with an address for each node. The constructor and all methods block."""

    def __init__(self, client: Any, subject: Subject, folder: Path) -> None:
        self.name = f"splitbrain-{os.getpid()}-{secrets.token_hex(3)}"
        self.labels = engine.labels(**{engine.RUN: str(folder.absolute())})
        _, prefix = engine.make_network(client, self.name, self.labels)
        self.gateway = f"{prefix}.1"
        self.addresses = {n: f"{prefix}.{i}" for i, n in enumerate(subject.spec.node_names(), FIRST_ADDRESS)}
        self._client = client

    def create(self, node: str, image: str, **options: Any) -> Any:
        """Create a container without capabilities that has the node's name and address."""
        at = self._client.api.create_endpoint_config(ipv4_address=self.addresses[node], aliases=[node])
        joined: dict[str, Any] = {
            "hostname": node,
            "network": self.name,
            "networking_config": {self.name: at},
        }
        return self.create_apart(node, image, "", cap_drop=["ALL"], **joined, **options)

    def create_apart(
        self, node: str, image: str, suffix: str, marks: Mapping[str, str] | None = None, **options: Any
    ) -> Any:
        """Create a container of the node that has no address of its own. Its name ends with ``suffix``.

        ``marks`` are further labels.
        """
        return self._client.containers.create(
            image,
            name=f"{self.name}-{node}{suffix}",
            labels={**self.labels, engine.NODE: node, **(marks or {})},
            security_opt=["no-new-privileges"],
            log_config={"type": "json-file", "config": ROTATION},
            use_config_proxy=False,  # the nodes would send their peers' traffic to it
            healthcheck={"test": ["NONE"]},
            **options,
        )
