"""Drives a headless Firefox by its protocol Marionette, with the interface of ``chromium.Page``."""

from __future__ import annotations

import contextlib
import json
import os
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from tests.harness.report import chromium

PREFERENCES = {
    "marionette.port": 0,
    "network.dns.disabled": True,
    "network.captive-portal-service.enabled": False,
    "network.connectivity-service.enabled": False,
    "datareporting.policy.dataSubmissionEnabled": False,
    "datareporting.healthreport.uploadEnabled": False,
    "toolkit.telemetry.enabled": False,
}
KEYS = {"ArrowLeft": "\ue012", "ArrowUp": "\ue013", "ArrowRight": "\ue014", "ArrowDown": "\ue015"}
NOTE_ERRORS = """(window.errors ??= [], onerror = (text) => void errors.push(text),
  onunhandledrejection = (event) => errors.push(String(event.reason)), true)"""


class Page(chromium.Page):
    """The browser's only tab. It does not see the page's requests, and always has the light theme."""

    def __init__(self, connection: socket.socket) -> None:
        self._stream = connection.makefile("rwb")
        self.requests, self.errors = [], []
        self._receive()
        self.call("WebDriver:NewSession")

    def _receive(self) -> Any:
        length = b""
        while (byte := self._stream.read(1)) not in (b":", b""):
            length += byte
        assert length, "the browser has gone"
        return json.loads(self._stream.read(int(length)))

    def call(self, method: str, **params: Any) -> Any:
        message = json.dumps([0, 1, method, params]).encode()
        self._stream.write(b"%d:%s" % (len(message), message))
        self._stream.flush()
        _, _, error, result = self._receive()
        assert error is None, f"{method}: {error['message']}"
        return result

    def eval(self, expression: str) -> Any:
        return self.call("WebDriver:ExecuteScript", script=f"return ({expression});", args=[])["value"]

    def visit(self, url: str, width: int = 1280, height: int = 900, *, dark: bool = False) -> None:
        assert not dark
        more_x, more_y = self.eval("[outerWidth - innerWidth, outerHeight - innerHeight]")
        self.call("WebDriver:SetWindowRect", width=width + more_x, height=height + more_y)
        self.call("WebDriver:Navigate", url=url)
        self.eval(NOTE_ERRORS)
        self.eval("window.splitbrain?.ready")
        self.settle()

    def settle(self) -> None:
        super().settle()
        self.errors = self.eval("window.errors ?? []")

    def mouse(self, x: float, y: float) -> None:
        presses = [{"type": kind, "button": 0} for kind in ("pointerDown", "pointerUp")]
        self._perform("pointer", [{"type": "pointerMove", "x": int(x), "y": int(y)}, *presses])

    def key(self, key: str) -> None:
        self._perform("key", [{"type": kind, "value": KEYS.get(key, key)} for kind in ("keyDown", "keyUp")])

    def _perform(self, device: str, actions: list[dict[str, Any]]) -> None:
        self.call("WebDriver:PerformActions", actions=[{"type": device, "id": device, "actions": actions}])
        self.settle()


@contextlib.contextmanager
def browser() -> Iterator[Page]:
    """Run a browser with its own profile, and end it afterwards."""
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as profile:
        settings = (f"user_pref({json.dumps(name)}, {json.dumps(v)});\n" for name, v in PREFERENCES.items())
        Path(profile, "user.js").write_text("".join(settings))
        with subprocess.Popen(
            ["firefox-esr", "--headless", "--marionette", "--no-remote", "--profile", profile],
            # Like Chromium's, its sandbox cannot start as root without capabilities, which is how tests may run.
            env=os.environ | {"HOME": profile, "MOZ_DISABLE_CONTENT_SANDBOX": "1"},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        ) as child:
            try:
                address = "127.0.0.1", _port(Path(profile, "MarionetteActivePort"))
                with socket.create_connection(address, chromium.PATIENCE_S) as connection:
                    yield Page(connection)
            finally:
                child.terminate()


def _port(announcement: Path) -> int:
    deadline = time.monotonic() + chromium.PATIENCE_S
    while not (announcement.exists() and announcement.read_text().strip()):
        assert time.monotonic() < deadline, "Firefox has not started"
        time.sleep(0.1)
    return int(announcement.read_text())
