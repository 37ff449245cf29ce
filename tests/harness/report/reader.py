"""Reads a page's text without a browser."""

from __future__ import annotations

import base64
import json
import zlib
from html.parser import HTMLParser
from typing import Any


class Text(HTMLParser):
    """The page's text by element, and what its elements would fetch or run."""

    def __init__(self, page: str) -> None:
        super().__init__()
        self.h1 = ""
        self.text: list[str] = []
        self.scripts: list[dict[str, str | None]] = []
        self.links: list[str] = []
        self._inside: list[str] = []
        self.feed(page)

    def handle_starttag(self, tag, attrs):
        found = dict(attrs)
        if tag == "script":
            self.scripts.append(found)
        self.links += [found[name] for name in ("src", "href", "action", "srcset") if found.get(name)]
        assert not [name for name in found if name.startswith("on")], f"{tag} has a handler: {found}"
        if tag not in ("meta", "link", "input", "br", "img"):
            self._inside.append(tag)

    def handle_endtag(self, tag):
        if tag in self._inside:
            while self._inside.pop() != tag:
                pass

    def handle_data(self, data):
        if {"h1", "hgroup"} & set(self._inside):
            self.h1 += data
        if not {"script", "style"} & set(self._inside):
            self.text.append(data)


def payload(page: str) -> dict[str, Any]:
    """Return the header of the timeline's data, for the run on which the page opens."""
    packed = page.partition(" data-payload=")[2].partition(">")[2].partition("<")[0]
    raw = zlib.decompress(base64.b64decode(packed))
    header: dict[str, Any] = json.loads(raw[4 : 4 + int.from_bytes(raw[:4], "little")])
    return header


def entries(page: str) -> list[dict[str, Any]]:
    """Return the log lines, events and messages on the timeline."""
    found: list[dict[str, Any]] = payload(page)["records"]["entries"]
    return found
