"""Finds a running fleet: the addresses of its members and their shared key.

``splitbrain fleet up`` writes both to a ``.fleet`` directory. Like ``.git``, it is also found from subdirectories.
"""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Mapping
from typing import Any

from fleet import keyfile
from fleet.errors import MALFORMED, UNREACHABLE, Refused
from fleet.home import original_of

FOLDER = ".fleet"
FORMAT = 1
OBSERVER = "observer.json"
"""in the directory of a ``bft`` fleet: a key file without rights, which can ask the validators for evidence"""
ANONYMOUS = "(observer)"
"""the name in that file"""
FLEET_VARIABLE = "SPLITBRAIN_FLEET"
"""environment variable with the fleet's folder, or with its members' addresses, separated by commas"""
KEY_VARIABLE = "SPLITBRAIN_KEY_FILE"
IDENTITY_VARIABLE = "SPLITBRAIN_IDENTITY"
"""environment variable with the path of an identity's key file"""

Address = tuple[str, int]


class Cluster:
    """Connection settings for a fleet. ``addresses`` is a function because the membership can change."""

    def __init__(
        self, addresses: Callable[[], list[Address]], secret: bytes, identity: keyfile.Identity | None = None
    ) -> None:
        self.addresses = addresses
        self.secret = secret
        """the key that members and clients share; empty if there is none, or the client has only its identity"""
        self.identity = identity.admitted_by(secret) if identity and secret else identity
        self.chain = identity.chain if identity else ""
        self.validators: Mapping[str, Any] = identity.validators if identity else {}
        self.is_observer = identity is not None and identity.name == ANONYMOUS
        self.session_prefix = f"key:{identity.fingerprint}:" if identity else "f-"
        """how the names of this client's sessions must begin"""
        self.agent = identity.name if identity and identity.name != keyfile.OPERATOR else ""
        """the name of the identity, if that may change only its own tasks"""
        self.unnamed_key = ""
        """the path of the operator's key file, if the client uses that although nobody named it"""


def locate(address: str | None = None, key_file: str | None = None, identity: str | None = None) -> Cluster:
    """Return the settings for a client, or raise Refused.

    The fleet is at ``address``, ``$SPLITBRAIN_FLEET``, the identity's addresses or the nearest ``.fleet``. The
    identity is in the file ``identity`` or, unless the caller names a shared ``key_file``, in
    ``$SPLITBRAIN_IDENTITY`` or this user's file for the fleet's operator.
    """
    path = os.environ.get(IDENTITY_VARIABLE) if identity is None and not key_file else identity
    if path == "":
        source = f"${IDENTITY_VARIABLE}" if identity is None else "the identity"
        raise Refused(MALFORMED, f"{source} is empty; expected the path of a key file")
    own = read_identity(path) if path else None
    location = address or os.environ.get(FLEET_VARIABLE) or (",".join(own.addresses) if own else "")
    location = location or find_project_dir()
    cluster = _locate(location, key_file)
    for kept in (keyfile.operator_path(cluster.secret), f"{_data_dir(location)}/{OBSERVER}"):
        if not (own or key_file) and os.path.exists(kept):  # noqa: PTH110
            own = read_identity(kept)
    found = Cluster(cluster.addresses, cluster.secret, own)
    if own and not path and not found.is_observer:
        found.unnamed_key = keyfile.operator_path(cluster.secret)
    return found


def read_identity(path: str) -> keyfile.Identity:
    return keyfile.decode(_read(path), path)


def _locate(location: str, key_file: str | None) -> Cluster:
    if os.path.isdir(location):  # noqa: PTH112  pathlib is slow to import
        folder = _data_dir(location)
        key_file = key_file or os.path.join(folder, "key")  # noqa: PTH118
        return Cluster(lambda: _read_addresses(folder), _read(key_file).strip())
    known = [parse_address(part) for part in location.split(",")]
    key_file = key_file or os.environ.get(KEY_VARIABLE)
    return Cluster(lambda: known, _read(key_file).strip() if key_file else b"")


def find_project_dir() -> str:
    """Search upwards from the working directory for one that contains ``.fleet``. Raises Refused if none does."""
    folder = start = os.getcwd()  # noqa: PTH109
    while not os.path.isdir(os.path.join(folder, FOLDER)):  # noqa: PTH112, PTH118
        parent = os.path.dirname(folder)  # noqa: PTH120
        if parent == folder:
            text = (
                f"no fleet found: there is no {FOLDER} in {start} or its parent directories; "
                "`splitbrain fleet up` starts one"
            )
            raise Refused(UNREACHABLE, text)
        folder = parent
    return folder


def _data_dir(folder: str) -> str:
    """Return the folder's ``.fleet`` if there is one, else the folder itself."""
    inner = os.path.join(folder, FOLDER)  # noqa: PTH118
    return inner if os.path.isdir(inner) else folder  # noqa: PTH112


def _read_addresses(folder: str) -> list[Address]:
    if original := original_of(folder):
        raise Refused(
            MALFORMED, f"{folder} is a copy of {original}; run `splitbrain fleet up` in the copy first"
        )
    path = os.path.join(folder, "fleet.json")  # noqa: PTH118
    try:
        described = json.loads(_read(path))
        if described["format"] != FORMAT:
            text = f"{path}: the file is in format {described['format']}; this version reads format {FORMAT}"
            raise Refused(MALFORMED, text)
        return [parse_address(member["client"]) for member in described["members"].values()]
    except (ValueError, KeyError, TypeError, AttributeError) as e:
        text = f"{path}: expected a node list written by `splitbrain fleet up`: {e!r}"
        raise Refused(MALFORMED, text) from e


def parse_address(text: str) -> Address:
    host, colon, port = text.strip().rpartition(":")
    if not (host and colon and port.isdecimal() and 0 < int(port) < 1 << 16):
        raise Refused(MALFORMED, f"expected a fleet's directory or HOST:PORT[,HOST:PORT], got {text!r}")
    return host.strip("[]"), int(port)


def _read(path: str) -> bytes:
    try:
        with open(path, "rb") as file:  # noqa: PTH123
            return file.read()
    except OSError as e:
        raise Refused(UNREACHABLE, f"{path}: {e.strerror}") from e
