"""The read-only HTTP server for the store's pages, stored files, zip archives and comparisons.

It listens only on loopback, and rejects non-local ``Host`` headers to prevent DNS rebinding. Only reports are served
as HTML; files written by the system under test are served as plain text.

Every address begins with a random token, and the pages' links are relative. A cookie would not do, because browsers
send it to all ports of a host, and so to other users' servers.
"""

from __future__ import annotations

import os
import re
import secrets
import sys
from codecs import getincrementaldecoder
from collections.abc import Callable
from functools import partial
from hashlib import blake2b
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, quote, unquote, urlsplit

import msgspec

from harness.errors import UsageError
from harness.failures.stored_records import KNOWN_DIRECTORY
from harness.serving import files, pages
from harness.serving.catalogue import Catalogue
from harness.serving.search import Query
from harness.storage.store import Store
lazy from harness.comparing.comparison import compare
lazy from harness.comparing.html_report import comparison_page
lazy from harness.comparing.sides import side

ADDRESS = "127.0.0.1"
NAMES = frozenset({"127.0.0.1", "localhost", "[::1]"})
"""The names accepted in ``Host``, with any port: the browser's end of a tunnel may have another one."""

_PORT = re.compile(r":\d*$")

HEADERS = {
    "X-Content-Type-Options": "nosniff",
    "X-Frame-Options": "DENY",
    "Referrer-Policy": "no-referrer",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Cross-Origin-Opener-Policy": "same-origin",
}
REPORTS = (
    "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; img-src data:; base-uri 'none'; "
    "form-action 'none'"
)
"""The Content-Security-Policy sent with a report, as an upper limit. The report's own policy permits less."""
PLAIN = "default-src 'none'; sandbox"

HTML = "text/html; charset=utf-8"
TEXT = "text/plain; charset=utf-8"
BINARY = "application/octet-stream"


class Server(ThreadingHTTPServer):
    """The HTTP server for one store. Port 0 picks a free port. Raises UsageError if the port is in use."""

    def __init__(self, root: Path, port: int) -> None:
        self.catalogue = Catalogue(root)
        self.token = secrets.token_hex(16)
        try:
            super().__init__((ADDRESS, port), partial(Handler, root, self.catalogue, self.token))
        except OSError as e:
            raise UsageError(
                f"--port: {port}: {(e.strerror or str(e)).lower()}; use --port 0 to pick a free port"
            ) from e
        self.catalogue.view(0)  # start indexing before the first request

    @property
    def url(self) -> str:
        return f"http://{ADDRESS}:{self.server_address[1]}/{self.token}/"

    def server_close(self) -> None:
        super().server_close()
        self.catalogue.close()

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Report errors as usual, except client disconnects and timeouts."""
        if not isinstance(sys.exception(), ConnectionError | TimeoutError):
            super().handle_error(request, client_address)


class _Chunks:
    """A writer of HTTP chunked encoding. Unless ``close`` is called, the client sees the response as truncated."""

    def __init__(self, write: Callable[[bytes], int]) -> None:
        self._write = write

    def write(self, data: bytes) -> int:
        if data:
            self._write(b"%x\r\n%b\r\n" % (len(data), data))
        return len(data)

    def flush(self) -> None:
        """Do nothing: every chunk is sent at once."""

    def close(self) -> None:
        """Write the terminating chunk."""
        self._write(b"0\r\n\r\n")


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server_version = "splitbrain"
    sys_version = ""
    timeout = 60

    def __init__(self, root: Path, catalogue: Catalogue, token: str, *arguments: Any) -> None:
        self._root = root
        self._catalogue = catalogue
        self._token = token
        super().__init__(*arguments)

    def log_message(self, format: str, *args: Any) -> None:  # noqa: A002 (the base class names it so)
        """Suppress access logging."""

    def do_HEAD(self) -> None:
        self.do_GET()

    def do_GET(self) -> None:
        if _PORT.sub("", self.headers.get("Host", "")).lower() not in NAMES:
            self._refuse(
                HTTPStatus.FORBIDDEN,
                "The server does not accept this host name; open http://localhost instead.",
            )
            return
        asked = urlsplit(self.path)
        token, slash, path = asked.path.lstrip("/").partition("/")
        if not secrets.compare_digest(token.encode(), self._token.encode()):
            self._refuse(HTTPStatus.FORBIDDEN, "Open the whole address that `splitbrain serve` has printed.")
            return
        if not slash:
            self._redirect("/")
            return
        values = dict(parse_qsl(asked.query))
        place, _, name = path.partition("/")
        answers: dict[str, Callable[[], None]] = {
            KNOWN_DIRECTORY: lambda: self._failure(unquote(name).removesuffix(".html")),
            "store": lambda: self._open(unquote(name, errors="surrogateescape")),
            "zip": lambda: self._pack(unquote(name, errors="surrogateescape").removesuffix(".zip")),
            "compare": lambda: self._compare(values),
        }
        answers.get(place, lambda: self._list(path, values))()

    def _site(self) -> pages.Site:
        return pages.Site(self._root, self._catalogue.view())

    def _list(self, page: str, values: dict[str, str]) -> None:
        """Serve one of the pages that list failures, executions or runs."""
        try:
            query = msgspec.convert({**values, "days": int(values.get("days") or 0)}, Query)
            first = max(0, int(values.get("from", 0)))
        except ValueError, msgspec.ValidationError:
            self._explain(HTTPStatus.BAD_REQUEST, "Wrong address", "`days` and `from` must be integers.")
            return
        renderers: dict[str, Callable[[pages.Site], str]] = {
            pages.FAILURES: pages.Site.failures_page,
            pages.EXECUTIONS: pages.Site.executions_page,
            pages.SINGLE_RUNS: lambda site: site.single_runs_page(first),
            pages.ALL_RUNS: lambda site: site.all_runs_page(query, first),
        }
        if render := renderers.get(page or pages.FAILURES):
            self._page(render(self._site()), HTML)
        else:
            self._missing()

    def _failure(self, name: str) -> None:
        site = self._site()
        if name in site.failures:
            self._page(site.failure_page(site.failures[name]), HTML)
        else:
            self._explain(HTTPStatus.NOT_FOUND, "Not found", "No known failure has this id.")

    def _open(self, name: str) -> None:
        """Serve a file or a folder listing from the store."""
        path = files.inside(self._root, name)
        if path is None:
            self._missing()
        elif path == self._root.resolve():
            self._redirect("/")
        elif path.is_dir():
            if not self.path.partition("?")[0].endswith("/"):
                # redirect to the address with a slash at the end, so that the page's links are relative to the folder
                self._redirect(f"/store/{quote(os.fsencode(name))}/")
                return
            self._page(self._site().directory_page(path), HTML)
        else:
            self._file(path)

    def _file(self, path: Path) -> None:
        file = files.opened(self._root, path)
        if file is None:
            self._missing()
            return
        with file:
            size = path.stat().st_size
            report = path.name == files.PAGE and files.is_ours(self._root, path.parent)
            text = report or _is_text(file.read(8192))
            file.seek(0)
            headers = {"Content-Security-Policy": REPORTS if report else PLAIN, "Content-Length": str(size)}
            if not text:
                headers["Content-Disposition"] = "attachment"
            self._begin(HTTPStatus.OK, HTML if report else TEXT if text else BINARY, headers)
            if self.command == "HEAD":
                return
            while size and (block := file.read(min(size, files.BLOCK))):
                self.wfile.write(block)
                size -= len(block)
            # If the file shrank while being sent, close the connection so the client does not wait for the rest.
            self.close_connection |= bool(size)

    def _pack(self, name: str) -> None:
        """Serve a folder as a zip archive."""
        folder = files.inside(self._root, name)
        if folder is None or not folder.is_dir() or folder == self._root.resolve():
            self._missing()
            return
        title = "".join(c if c.isascii() and (c.isalnum() or c in "._-") else "-" for c in folder.name)
        # HTTP/1.0 has no chunks: the end of the connection marks the end of the body.
        chunked = self.request_version >= "HTTP/1.1"
        framing = {"Transfer-Encoding": "chunked"} if chunked else {"Connection": "close"}
        self._begin(
            HTTPStatus.OK,
            "application/zip",
            {"Content-Disposition": f'attachment; filename="{title}.zip"', **framing},
        )
        if self.command == "HEAD":
            return
        if chunked:
            chunks = _Chunks(self.wfile.write)
            files.archive(self._root, folder, chunks)
            chunks.close()
        else:
            files.archive(self._root, folder, self.wfile)

    def _compare(self, values: dict[str, str]) -> None:
        names = [values.get(name, "").partition(":") for name in ("first", "second")]
        places = [files.inside(self._root, name) for name, _, _ in names]
        if None in places:
            self._missing()
            return
        store = Store(self._root)
        try:
            first, second = (
                side(store, f"{place}{mark}{choice}")
                for place, (_, mark, choice) in zip(places, names, strict=True)
            )
            found = compare(first, second)
        except UsageError as e:
            self._explain(HTTPStatus.BAD_REQUEST, "These cannot be compared", f"{str(e).rstrip('.')}.")
            return
        links = [f"{pages.ALL_RUNS}?campaign={quote(name)}" for name, _, _ in names]
        self._page(comparison_page(found, (links[0], links[1]), f"store/{quote(names[1][0])}"), HTML)

    def _missing(self) -> None:
        self._explain(
            HTTPStatus.NOT_FOUND, "Not found", "The store has no such file. It may have been pruned."
        )

    def _explain(self, status: HTTPStatus, title: str, text: str) -> None:
        depth = urlsplit(self.path).path.lstrip("/").count("/") - 1
        self._page(self._site().message_page(title, text, depth), HTML, status)

    def _redirect(self, to: str) -> None:
        self._begin(
            HTTPStatus.MOVED_PERMANENTLY, TEXT, {"Location": f"/{self._token}{to}", "Content-Length": "0"}
        )

    def _refuse(self, status: HTTPStatus, why: str) -> None:
        self.close_connection = True
        self._page(why, TEXT, status)

    def _page(self, text: str, kind: str, status: HTTPStatus = HTTPStatus.OK) -> None:
        """Send ``text``, or 304 Not Modified if the client's ETag matches."""
        data = text.encode("utf-8", "replace")
        mark = f'"{blake2b(data, digest_size=12).hexdigest()}"'
        headers = {"ETag": mark, "Cache-Control": "no-cache"}
        if status == HTTPStatus.OK and self.headers.get("If-None-Match") == mark:
            self._begin(HTTPStatus.NOT_MODIFIED, kind, headers)
            return
        self._begin(status, kind, {**headers, "Content-Length": str(len(data))})
        if self.command != "HEAD":
            self.wfile.write(data)

    def _begin(self, status: HTTPStatus, kind: str, headers: dict[str, str]) -> None:
        self.send_response(status)
        for name, value in {"Content-Type": kind, **HEADERS, **headers}.items():
            self.send_header(name, value)
        self.end_headers()


def _is_text(data: bytes) -> bool:
    """Return whether ``data``, the start of a file, is UTF-8 text. A truncated last character is allowed."""
    try:
        return "\0" not in getincrementaldecoder("utf-8")().decode(data)
    except UnicodeDecodeError:
        return False
