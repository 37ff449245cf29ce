"""Finds the container engine as the ``docker`` command does.

DOCKER_HOST comes first, then DOCKER_CONTEXT, then the context in use. This module reads contexts from the files of
the ``docker`` command, because the Python SDK finds contexts only if there is a ``config.json``.
"""

from __future__ import annotations

import os
import ssl
from hashlib import sha256
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import docker
import docker.errors
import msgspec
from docker.tls import TLSConfig
from requests.adapters import HTTPAdapter
from urllib3.util import create_urllib3_context

from harness.errors import UsageError, one_line


class _DockerVerification(HTTPAdapter):
    """Verifies the engine's certificate and name as the ``docker`` command does.

    Python also demands extensions that RFC 5280 asks for, and which the certificates of Docker's own guide lack.
    """

    def init_poolmanager(self, *arguments: Any, **keywords: Any) -> None:
        context = create_urllib3_context()
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        super().init_poolmanager(*arguments, **keywords, ssl_context=context)


class Certificates(TLSConfig):  # type: ignore[misc]  # the SDK has no types
    """A Docker TLS configuration whose certificates take precedence over the REQUESTS_CA_BUNDLE variable."""

    def configure_client(self, client: Any) -> None:
        super().configure_client(client)
        client.trust_env = False
        if self.verify:
            client.mount("https://", _DockerVerification())


class _Config(msgspec.Struct):
    """The relevant part of Docker's ``config.json``."""

    currentContext: str = ""  # noqa: N815  its own spelling


class _Endpoint(msgspec.Struct, rename="pascal"):
    host: str
    skip_tls_verify: bool = msgspec.field(default=False, name="SkipTLSVerify")


class _Meta(msgspec.Struct, rename="pascal"):
    """The relevant part of a Docker context's ``meta.json``."""

    endpoints: dict[str, _Endpoint]


def where() -> tuple[str | None, Certificates | None]:
    """Return the Docker engine's URL and TLS certificates, each None to use the SDK's default. Raises UsageError."""
    host = os.environ.get("DOCKER_HOST")
    try:
        if host:
            return (None, None) if host.startswith("unix:") else (host, _of_environment())
        return _of_context()
    except docker.errors.DockerException as e:
        raise UsageError(f"docker: certificates: {one_line(str(e))}") from e


def is_here(url: str | None) -> bool:
    """Return whether the engine runs on this machine, or shares its files and ports as Docker Desktop does."""
    return url is None or urlsplit(url).scheme in ("unix", "npipe", "http+unix")


def _of_environment() -> Certificates | None:
    """Return the TLS configuration given by DOCKER_TLS_VERIFY and DOCKER_CERT_PATH, or None if there is none."""
    tls = docker.utils.kwargs_from_env().get("tls")
    return Certificates(tls.cert, tls.ca_cert, tls.verify) if tls else None


def _of_context() -> tuple[str | None, Certificates | None]:
    folder = Path(os.environ.get("DOCKER_CONFIG") or Path.home() / ".docker")
    name = os.environ.get("DOCKER_CONTEXT") or _in_use(folder / "config.json")
    if name in ("", "default"):
        return None, None
    number = sha256(name.encode()).hexdigest()
    try:
        text = (folder / "contexts" / "meta" / number / "meta.json").read_bytes()
        endpoint = msgspec.json.decode(text, type=_Meta).endpoints["docker"]
    except FileNotFoundError as e:
        raise UsageError(f"docker: context: unknown context {name!r}; see: docker context ls") from e
    except (OSError, msgspec.MsgspecError, KeyError) as e:
        raise UsageError(f"docker: context {name!r}: {one_line(str(e))}") from e
    held = folder / "contexts" / "tls" / number / "docker"
    if not held.is_dir():
        return endpoint.host, None
    ca, *client = (
        str(held / file) if (held / file).exists() else None for file in ("ca.pem", "cert.pem", "key.pem")
    )
    return endpoint.host, Certificates(
        tuple(client) if all(client) else None, ca, not endpoint.skip_tls_verify
    )


def _in_use(config: Path) -> str:
    try:
        return msgspec.json.decode(config.read_bytes(), type=_Config).currentContext
    except OSError, msgspec.MsgspecError:
        return ""
