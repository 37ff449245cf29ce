"""The store over HTTP: what a browser gets, and what nobody gets."""

from __future__ import annotations

import io
import os
import re
import socket
import threading
import zipfile
from contextlib import chdir
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import urljoin

import msgspec
import pytest

from harness.errors import UsageError
from harness.serving import search
from harness.serving.catalogue import Catalogue
from harness.serving.server import Server
from harness.storage import locks
from harness.storage.run_ids import id_in_store
from tests.harness.comparing.fake_campaigns import campaign, run
from tests.text import mentions


class Browser:
    """Asks a server for pages by HTTP, as it stands in the request."""

    def __init__(self, server: Server) -> None:
        self.port = server.server_address[1]
        self.top = f"/{server.token}"

    def get(self, path, method="GET", **headers):
        connection = HTTPConnection("127.0.0.1", self.port, timeout=30)
        connection.request(
            method,
            self.top + path,
            headers={name.replace("_", "-"): value for name, value in headers.items()},
        )
        answer = connection.getresponse()
        body = answer.read()
        connection.close()
        return answer.status, dict(answer.headers), body

    def text(self, path):
        status, _, body = self.get(path)
        assert status == 200, body
        return body.decode()


@pytest.fixture
def store(tmp_path: Path) -> Path:
    root = tmp_path / "store"
    runs = [run(n) for n in range(3)]
    worst = "<script>alert(1)</script> members diverged"
    runs.append(run(3, verdict="invalid", sign="state-divergence:state-divergence", why=worst, seed=777))
    campaign(root, "nightly", runs)
    return root


@pytest.fixture(autouse=True)
def whole_scans(monkeypatch):
    """Make each request wait for its scan, however busy the machine is, and leave no scan in the background."""
    view = Catalogue.view
    monkeypatch.setattr(Catalogue, "view", lambda self, *_: view(self, 30))


@pytest.fixture
def browser(store: Path):
    with Server(store, 0) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        yield Browser(server)
        server.shutdown()


@pytest.mark.parametrize(
    ("query", "count"),
    [
        ("find=members+divergence", 1),
        ("find=seed+777", 1),
        ("find=seed+77", 0),
        ("find=valid", 3),
        ("find=invalid+raft", 1),
        (f"find={id_in_store('nightly/20261122T174500Z-1/runs/3')}", 1),
        (f"find={id_in_store('nightly/20261122T174500Z-1')[:5]}", 4),
        ("verdict=valid", 3),
        ("fault=kill&system=raft", 4),
        ("fault=pause", 0),
        ("campaign=nightly", 4),
        ("campaign=night", 0),
        ("find=2026-11-22", 4),
    ],
)
def test_runs_are_found(browser, query, count) -> None:
    page = browser.text(f"/runs.html?{query}")
    assert (f"{count} of 4 runs" if count else "No match among 4 runs") in page


@pytest.mark.parametrize(
    ("words", "found"),
    [
        ("last week", "1 of 5 runs, from 2026-11-16 to 2026-11-22"),
        ("this week", "1 of 5 runs, from 2026-11-23 to 2026-11-25"),
        ("yesterday", "1 of 5 runs, from 2026-11-24"),
        ("today", "runs from 2026-11-25"),
        ("last month", "1 of 5 runs, from 2026-10-01 to 2026-10-31"),
        ("this month", "3 of 5 runs, from 2026-11-01 to 2026-11-25"),
    ],
)
def test_words_for_a_time_mean_it(tmp_path, monkeypatch, words, found) -> None:
    monkeypatch.setattr(search, "utc_now", lambda: "20261125T120000Z")  # a Wednesday
    for day in ("0930", "1031", "1101", "1122", "1124"):
        campaign(tmp_path, "nightly", [run(0)], when=f"2026{day}T174500Z")
    with Server(tmp_path, 0) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        assert found in Browser(server).text(f"/runs.html?find={words.replace(' ', '+')}")
        server.shutdown()


def test_a_campaign_counts_failures_as_its_gate_does(browser, store) -> None:
    caught = [run(n, expect="invalid", verdict="invalid") for n in range(7)]
    campaign(store, "bugs", [*caught, run(7, verdict="invalid")])
    page = browser.text("/hunts.html")
    assert mentions(page, "8 runs", "1 invalid, 7")


def test_an_inconclusive_campaign_is_not_listed_as_failed(browser, store) -> None:
    file = campaign(store, "open", [run(0, verdict="unknown")]) / "campaign.json"
    gate = {"passed": False, "lines": ["NOT MET: unknown runs: 1"]}
    file.write_bytes(msgspec.json.encode(msgspec.json.decode(file.read_bytes()) | {"code": 2, "gate": gate}))
    assert mentions(browser.text("/hunts.html"), '"tag unknown">inconclusive<', "Unknown runs: 1")


def test_if_no_run_has_all_words_the_closest_are_shown(browser) -> None:
    page = browser.text("/runs.html?find=the+replicas+diverged")
    assert "No run matches all" in page
    assert "1 of 4 runs" in page


def test_a_run_that_ends_is_shown(browser, store) -> None:
    folder = campaign(store, "live", [run(0)], state="running", when="20261123T000000Z")
    with locks.take(folder / "runs.jsonl"):
        assert mentions(browser.text("/"), ">running<", "<progress")
    assert ">stopped<" in browser.text("/hunts.html")
    made, _ = run(1, seed=4242)
    with (folder / "runs.jsonl").open("ab") as journal:
        line = msgspec.json.encode(made)
        journal.write(line[:50])
        journal.flush()
        assert "5 of 5 runs" in browser.text("/runs.html")
        journal.write(line[50:] + b"\n")
    assert "4242" in browser.text("/runs.html")


def test_what_systems_wrote_stays_text(browser, store) -> None:
    page = browser.text("/runs.html")
    assert "<script>alert(1)" not in page
    assert "&lt;script&gt;alert(1)" in page
    place = store / "nightly/20261122T174500Z-1/runs/3"
    (place / "report.html").write_text("<title>a report</title>")
    member = place / "nodes" / "n0"
    member.mkdir(parents=True)
    for name in ("report.html", "run.yaml", "<b>.log"):
        (member / name).write_text("<script>alert(1)</script>")
    (member / "data").write_bytes(b"\x00\x01")
    base = "/store/nightly/20261122T174500Z-1/runs/3"
    kinds = {
        name: browser.get(f"{base}/{name}")[1]
        for name in ("report.html", "nodes/n0/report.html", "nodes/n0/%3Cb%3E.log", "nodes/n0/data")
    }
    assert [headers["Content-Type"].partition(";")[0] for headers in kinds.values()] == [
        "text/html",
        "text/plain",
        "text/plain",
        "application/octet-stream",
    ]
    assert {headers["X-Content-Type-Options"] for headers in kinds.values()} == {"nosniff"}
    assert "sandbox" in kinds["nodes/n0/report.html"]["Content-Security-Policy"]
    assert "&lt;b&gt;.log" in browser.text(f"{base}/nodes/n0/")


def test_no_path_leads_out_of_the_store(browser, store, tmp_path) -> None:
    secret = tmp_path / "secret"
    secret.mkdir()
    (secret / "run.yaml").write_text("outside-the-store")
    (store / "link").symlink_to(secret)
    (store / "nightly" / "file").symlink_to(secret / "run.yaml")
    os.mkfifo(store / "nightly" / "pipe")
    with socket.socket(socket.AF_UNIX) as listening, chdir(store / "nightly"):
        listening.bind("socket")  # the path of a socket must be short
    paths = [
        "../secret/run.yaml",
        "%2e%2e/secret/run.yaml",
        "nightly/../../secret/run.yaml",
        f"/{secret}/run.yaml",
    ]
    paths += [
        "link/run.yaml",
        "link/",
        "nightly/file",
        "nightly/pipe",
        "nightly/socket",
        "nightly/%00",
        "nothing",
    ]
    for path in paths:
        for place in ("store", "zip"):
            status, _, body = browser.get(f"/{place}/{path}")
            assert status == 404, path
            assert b"outside-the-store" not in body
    status, _, packed = browser.get("/zip/nightly.zip")
    assert status == 200
    assert {"link", "file", "pipe", "socket"}.isdisjoint(
        name.rpartition("/")[2] for name in zipfile.ZipFile(io.BytesIO(packed)).namelist()
    )


def test_an_http_1_0_client_gets_a_zip_without_chunks(browser) -> None:
    with socket.create_connection(("127.0.0.1", browser.port), timeout=30) as connection:
        connection.sendall(
            b"GET %b/zip/nightly.zip HTTP/1.0\r\nHost: 127.0.0.1\r\nConnection: keep-alive\r\n\r\n"
            % browser.top.encode()
        )
        head, _, body = connection.makefile("rb").read().partition(b"\r\n\r\n")
    assert b"chunked" not in head
    assert body.startswith(b"PK")
    assert zipfile.ZipFile(io.BytesIO(body)).testzip() is None


def test_a_run_is_one_download(browser, store) -> None:
    place = store / "nightly/20261122T174500Z-1/runs/3"
    (place / "history.jsonl").write_bytes(os.urandom(300_000))
    status, headers, packed = browser.get("/zip/nightly/20261122T174500Z-1/runs/3.zip")
    assert (status, headers["Content-Type"]) == (200, "application/zip")
    archive = zipfile.ZipFile(io.BytesIO(packed))
    assert archive.testzip() is None
    assert {name.partition("/")[2]: archive.read(name) for name in archive.namelist()} == {
        path.name: path.read_bytes() for path in place.iterdir()
    }


@pytest.mark.parametrize(
    ("host", "status"),
    [
        ("localhost:9", 200),
        ("127.0.0.1", 200),
        ("[::1]:8080", 200),
        ("store.example", 403),
        ("store.example:80", 403),
        ("", 403),
    ],
)
def test_only_this_machines_names_are_answered(browser, host, status) -> None:
    assert browser.get("/", Host=host)[0] == status


@pytest.mark.parametrize("top", ["", "/" + "0" * 32, "/%C3%A4"])
def test_nothing_is_served_without_the_token(browser, top) -> None:
    token, browser.top = browser.top[1:], top
    run = "nightly/20261122T174500Z-1"
    for path in (
        "/",
        "/runs.html",
        "/store/nightly",
        f"/store/{run}/runs.jsonl",
        f"/zip/{run}.zip",
        "/compare",
        "/known/1234567.html",
    ):
        for method in ("GET", "HEAD"):
            status, headers, body = browser.get(path, method)
            assert status == 403, path
            assert not any(word in f"{headers}{body}" for word in (token, "nightly"))


def test_links_and_redirects_keep_the_token(browser) -> None:
    assert browser.get("")[1]["Location"] == f"{browser.top}/"
    assert browser.get("/store/nightly")[1]["Location"] == f"{browser.top}/store/nightly/"
    for path in (
        "/",
        "/hunts.html",
        "/runs.html",
        "/store/nightly/",
        "/store/nightly/20261122T174500Z-1/runs/3/",
    ):
        links = re.findall(r'(?:href|action)="(?!data:)([^"]*)"', browser.text(path))
        assert links
        assert all(urljoin(browser.top + path, link).startswith(f"{browser.top}/") for link in links)


def test_each_server_has_its_own_token(store) -> None:
    with Server(store, 0) as first, Server(store, 0) as second:
        assert first.token in first.url
        assert first.token != second.token


def test_it_only_reads(browser, store) -> None:
    before = sorted(store.rglob("*"))
    assert browser.get("/", "POST")[0] == 501
    assert browser.get("/", "DELETE")[0] == 501
    status, headers, body = browser.get("/store/nightly/", "HEAD")
    assert (status, body) == (200, b"")
    assert int(headers["Content-Length"]) > 0
    assert sorted(store.rglob("*")) == before


def test_an_unchanged_page_is_not_sent_again(browser) -> None:
    mark = browser.get("/")[1]["ETag"]
    assert browser.get("/", If_None_Match=mark)[0] == 304


def test_bad_requests_are_refused(browser) -> None:
    assert browser.get("/?days=many")[0] == 400
    assert browser.get("/compare?first=nightly/20261122T174500Z-1&second=nothing")[0] == 404
    assert (
        browser.get("/compare?first=nightly/20261122T174500Z-1:bin=x&second=nightly/20261122T174500Z-1")[0]
        == 400
    )


def test_two_campaigns_are_compared(browser, store) -> None:
    campaign(store, "branch", [run(n, latency_ms=80) for n in range(4)])
    page = browser.text("/compare?first=nightly/20261122T174500Z-1&second=branch/20261122T174500Z-1")
    assert mentions(page, "Too few runs", "branch", "nightly")


def test_only_a_comparison_that_works_is_offered(browser, store) -> None:
    campaign(store, "nightly", [run(0, workload="set")], when="20261123T000000Z")
    assert "compare?" not in browser.text("/hunts.html")
    campaign(store, "nightly", [run(0, workload="set")], when="20261124T000000Z")
    [link] = re.findall(r'href="(compare\?[^"]*)"', browser.text("/hunts.html"))
    assert browser.get("/" + link.replace("&amp;", "&"))[0] == 200
    campaign(store, "empty", [])
    status, _, page = browser.get("/compare?first=nightly/20261122T174500Z-1&second=empty/20261122T174500Z-1")
    assert status == 400
    assert mentions(page.decode(), "cannot be compared", 'href="./hunts.html"')


def test_a_taken_port_is_one_line(store) -> None:
    with (
        Server(store, 0) as server,
        pytest.raises(UsageError, match=r"--port: .*--port 0"),
    ):
        Server(store, server.server_address[1])


def test_an_empty_store_says_so(tmp_path) -> None:
    with Server(tmp_path / "nothing", 0) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        assert "No known failures" in Browser(server).text("/")
        assert "No runs yet" in Browser(server).text("/runs.html")
        server.shutdown()


def test_the_list_marks_a_weak_pass(store, browser) -> None:
    file = campaign(store, "unprivileged", [run(0)]) / "campaign.json"
    state = msgspec.json.decode(file.read_bytes())
    state["gate"]["weak"] = ["could not inject <partition>"]
    file.write_bytes(msgspec.json.encode(state))
    assert mentions(browser.text("/hunts.html"), "Weak evidence", "&lt;partition&gt;")


@pytest.mark.parametrize(
    ("directory", "kind"),
    [
        ("gate/abc/20261122T120000Z-1", "text/html"),
        ("gate/abc/20261122T120000Z-1/raft/nodes/n0", "text/plain"),
        ("gate/20261122T120000Z-1/nodes", "text/plain"),
        ("raft/20261122T120000Z-1/nodes/n0/gate/abc/20261122T120000Z-1", "text/plain"),
    ],
)
def test_only_a_real_gate_has_a_page(browser, store, directory, kind) -> None:
    (store / directory).mkdir(parents=True)
    for name in ("gate.json", "change.txt", "report.html"):
        (store / directory / name).write_text("{}")
    assert browser.get(f"/store/{directory}/report.html")[1]["Content-Type"].startswith(kind)
