"""Maelstrom's ``history.edn``, which uses Jepsen's format. Its lin-kv values are ``[key value]`` pairs."""

from __future__ import annotations

from checkers.formats import edn

read = edn.read
records = edn.records
write = edn.write
