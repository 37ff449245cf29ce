"""Drives a headless Chromium over a pipe, by its DevTools protocol, to open a file and inspect it."""

from __future__ import annotations

import base64
import contextlib
import fcntl
import json
import os
import select
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

FLAGS = (
    "--headless=new",
    "--no-sandbox",
    "--disable-gpu",
    "--disable-dev-shm-usage",
    "--disable-background-networking",
    "--disable-component-update",
    "--no-first-run",
    "--remote-debugging-pipe",
)
PATIENCE_S = 120
OVERFLOWING = """[...document.querySelectorAll("main *")].filter((e) => {
  if (!e.checkVisibility() || e.closest(".scroll, .skip, select, .log, #selected")) return false;
  const box = e.getBoundingClientRect();
  const isCut = e.clientWidth > 0 && e.scrollWidth > e.clientWidth + 1;
  return box.left < 0 || box.right > document.documentElement.clientWidth || isCut;
}).map((e) => e.outerHTML.slice(0, 80))"""
BECOME = "import os, sys; a = sys.argv; os.dup2(int(a[1]), 3); os.dup2(int(a[2]), 4); os.execvp(a[3], a[3:])"


class Page:
    """A tab. ``requests`` has the requests that the page makes, ``errors`` the errors of its script."""

    def __init__(self, write: int, read: int) -> None:
        self._write, self._read = write, read
        self._buffer = b""
        self._last = 0
        self._session: str | None = None
        self.requests: list[str] = []
        self.errors: list[str] = []
        target = self.call("Target.createTarget", url="about:blank")["targetId"]
        self._session = self.call("Target.attachToTarget", targetId=target, flatten=True)["sessionId"]
        for domain in ("Page", "Runtime", "Network", "Log"):
            self.call(f"{domain}.enable")

    def call(self, method: str, **params: Any) -> dict[str, Any]:
        self._last += 1
        message: dict[str, Any] = {"id": self._last, "method": method, "params": params}
        if self._session is not None:
            message["sessionId"] = self._session
        os.write(self._write, json.dumps(message).encode() + b"\0")
        while True:
            answer = self._receive()
            if answer.get("id") == self._last:
                assert "error" not in answer, f"{method}: {answer['error']}"
                result: dict[str, Any] = answer["result"]
                return result

    def _receive(self) -> dict[str, Any]:
        while b"\0" not in self._buffer:
            ready, _, _ = select.select([self._read], [], [], PATIENCE_S)
            assert ready, f"the browser has said nothing for {PATIENCE_S} s"
            data = os.read(self._read, 1 << 20)
            assert data, "the browser has gone"
            self._buffer += data
        line, _, self._buffer = self._buffer.partition(b"\0")
        message: dict[str, Any] = json.loads(line)
        method, params = message.get("method"), message.get("params", {})
        if method == "Network.requestWillBeSent":
            self.requests.append(params["request"]["url"])
        elif method == "Runtime.exceptionThrown":
            self.errors.append(
                params["exceptionDetails"].get("text", "")
                + str(params["exceptionDetails"].get("exception", {}).get("description"))
            )
        elif method == "Log.entryAdded" and params["entry"]["level"] == "error":
            self.errors.append(params["entry"]["text"])
        self._event = message
        return message

    def open(self, path: Path, width: int = 1280, height: int = 900, *, dark: bool = False) -> None:
        """Open a file."""
        self.visit(path.resolve().as_uri(), width, height, dark=dark)

    def visit(self, url: str, width: int = 1280, height: int = 900, *, dark: bool = False) -> None:
        """Open a page. If it has a script that reports when it is ready, wait for that."""
        self.requests.clear()
        self.errors.clear()
        self.screen(width, height, dark=dark)
        if "loaderId" in self.call("Page.navigate", url=url):  # or else only the fragment has changed
            while self._receive().get("method") != "Page.loadEventFired":
                pass
        self.eval("window.splitbrain?.ready ? window.splitbrain.ready.then(() => true) : true")
        self.settle()

    def screen(self, width: int, height: int = 900, *, dark: bool = False) -> None:
        """Change the size of the window and its theme."""
        self.call(
            "Emulation.setDeviceMetricsOverride",
            width=width,
            height=height,
            deviceScaleFactor=1,
            mobile=width < 600,
        )
        scheme = {"name": "prefers-color-scheme", "value": "dark" if dark else "light"}
        self.call("Emulation.setEmulatedMedia", features=[scheme])

    def settle(self) -> None:
        """Wait until the browser has drawn all changes."""
        self.eval(
            "new Promise((f) => requestAnimationFrame(() => requestAnimationFrame(f)))"
            ".then(() => window.splitbrain?.panel?.()).then(() => new Promise((f) => setTimeout(f, 90)))"
        )

    def eval(self, expression: str) -> Any:
        """Return the JSON value of a JavaScript expression. Promises are awaited."""
        out = self.call("Runtime.evaluate", expression=expression, awaitPromise=True, returnByValue=True)
        assert "exceptionDetails" not in out, out["exceptionDetails"].get("exception", {}).get("description")
        return out["result"].get("value")

    def click(self, selector: str) -> None:
        """Click in the middle of an element with the mouse."""
        box = self.eval(
            f"(() => {{ const e = document.querySelector({json.dumps(selector)});"
            " e.scrollIntoView({block: 'center'});"
            " const b = e.getBoundingClientRect(); return [b.x + b.width / 2, b.y + b.height / 2]; })()"
        )
        self.mouse(*box)

    def mouse(self, x: float, y: float) -> None:
        for kind in ("mousePressed", "mouseReleased"):
            self.call("Input.dispatchMouseEvent", type=kind, x=x, y=y, button="left", clickCount=1)
        self.settle()

    def type(self, selector: str, value: str) -> None:
        """Set a field to ``value``, with the events of typing or choosing."""
        self.eval(
            f"(() => {{ const e = document.querySelector({json.dumps(selector)}); e.value = {json.dumps(value)};"
            " for (const name of ['input', 'change']) e.dispatchEvent(new Event(name, {bubbles: true})); })()"
        )
        self.settle()

    def key(self, key: str) -> None:
        for kind in ("keyDown", "keyUp"):
            self.call(
                "Input.dispatchKeyEvent",
                type=kind,
                key=key,
                text={"Enter": "\r"}.get(key, key if len(key) == 1 else "") if kind == "keyDown" else "",
            )
        self.settle()

    def screenshot(self, path: Path, *, whole: bool = False) -> None:
        params: dict[str, Any] = {"format": "png"}
        if whole:
            size = self.call("Page.getLayoutMetrics")["cssContentSize"]
            params["captureBeyondViewport"] = True
            params["clip"] = {"x": 0, "y": 0, "width": size["width"], "height": size["height"], "scale": 1}
        path.write_bytes(base64.b64decode(self.call("Page.captureScreenshot", **params)["data"]))


def quiet(page: Page) -> None:
    """Check that the page fetched nothing and that no script failed."""
    assert page.errors == []
    assert [url for url in page.requests if not url.startswith(("file:", "data:"))] == []


@contextlib.contextmanager
def browser() -> Iterator[Page]:
    """Run a browser with its own profile, and end all its processes afterwards."""
    to_read, to_write = os.pipe()
    from_read, from_write = os.pipe()
    # Chromium speaks on descriptors 3 and 4: a small program moves ours there, then executes it
    inner = [fcntl.fcntl(fd, fcntl.F_DUPFD, 10) for fd in (to_read, from_write)]
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as profile:
        child = subprocess.Popen(
            [
                sys.executable,
                "-c",
                BECOME,
                *map(str, inner),
                "chromium",
                *FLAGS,
                f"--user-data-dir={profile}",
            ],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            pass_fds=inner,
        )
        for fd in (to_read, from_write, *inner):
            os.close(fd)
        try:
            page = Page(to_write, from_read)
            yield page
            page._session = None
            with contextlib.suppress(AssertionError, OSError):
                page.call("Browser.close")
        finally:
            os.close(to_write)
            os.close(from_read)
            try:
                child.wait(10)
            except subprocess.TimeoutExpired:
                child.kill()
                child.wait()
