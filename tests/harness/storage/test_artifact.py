"""An artifact has no secret, and replays once they are supplied. All secrets here are made up."""

import base64
import json
import os
import re
import shutil
import zlib
from hashlib import sha256
from pathlib import Path

import pytest

import splitbrain
from harness.campaigns.output.markdown_summary import escaped
from harness.errors import UsageError
from harness.gating.versions.redacted_files import with_secrets
from harness.report import run_report
from harness.storage.gate_sources import File, Sources, read_sources, write_sources
from harness.storage.launch import read_launches, record_launch
from harness.storage.marker import PAGES
from harness.storage.store import Store
from tests.command_line import refused
from tests.harness.gating.projects import git
from tests.harness.report import synthetic
from tests.harness.report.exports import write

SECRETS = {
    "command": "Vk3pQ9zL7wXr5Tn1",
    "variable": "amber-falcon-route",
    "key file": "9f2c4e6a8b0d1f3e5a7c9b1d3f5e7a9c",
    "log line": "ghp_" + "Zq7Lm2Xv9Rt4" * 3,
    "Compose file": "maple.harbor.lantern",
}
COMPOSE = """\
secrets:
  tls: {{file: ./tls.key}}
services:
  kv:
    image: splitbrain-base
    command: [python3, /server.py, --password, {command}]
    volumes: ["./server.py:/server.py:ro"]
    expose: [9000]
    stop_signal: SIGKILL
    secrets: [tls]
    environment:
      API_TOKEN: ${{API_TOKEN}}
      DB_PASSWORD: {password}
"""
SERVER = """\
import hashlib, json, os, socketserver, sys

given = [sys.argv[2], os.environ["API_TOKEN"], open("/run/secrets/tls").read().strip(), os.environ["DB_PASSWORD"]]
if hashlib.sha256(" ".join(given).encode()).hexdigest() != "{digest}":
    sys.exit("wrong credentials")
print("starting with", *given, flush=True)
print("ERROR upstream has issued", "ghp_" + "Zq7Lm2Xv9Rt4" * 3, flush=True)

class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            self.wfile.write(json.dumps({{"echo": {reply}}}).encode() + b"\\n")

socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer(("0.0.0.0", 9000), Handler).serve_forever()
"""
CLIENT = """\
import json, socket

port = 9000
__splitbrain__ = {"workloads": ["echo"], "recovery_s": 2}

class Client:
    def open(self, host, port):
        self.lines = socket.create_connection((host, port), timeout=5).makefile("rw")
    def invoke(self, op):
        print(json.dumps(op), file=self.lines, flush=True)
        return json.loads(self.lines.readline())
    def close(self):
        self.lines.close()
"""


def contents(artifact):
    """Yield each file's path with its bytes, and with the data that is encoded in it."""
    for path in filter(Path.is_file, artifact.rglob("*")):
        data = path.read_bytes()
        yield path, data
        for payload in re.findall(rb'<script type="application/octet-stream"[^>]*>([^<]+)', data):
            yield path, zlib.decompress(base64.b64decode(payload))
        if path.name == "sources.json":
            yield from ((path, file.content) for file in read_sources(path.parent).changed.values())


def leaks(artifact, *secrets):
    return {
        (secret, path.name)
        for path, data in contents(artifact)
        for secret in secrets
        if secret.encode() in data
    }


def exported(call):
    called = call("export", "--artifact=artifact", "--include=summary.md", "--include=junit.xml")
    assert called.code == 0, called
    return Path("artifact")


@pytest.mark.nightly
@pytest.mark.needs("compose", "git")
def test_the_artifact_of_a_failed_gate_has_none_of_five_secrets_and_replays(call, tmp_path, monkeypatch):
    ci, laptop = tmp_path / "ci", tmp_path / "laptop"
    given = [SECRETS[name] for name in ("command", "variable", "key file", "Compose file")]
    digest = sha256(" ".join(given).encode()).hexdigest()
    compose = COMPOSE.format(command=SECRETS["command"], password=SECRETS["Compose file"])
    server = SERVER.format(digest=digest, reply='json.loads(line)["echo"]')
    key = {"tls.key": f"{SECRETS['key file']}\n"}
    write(
        ci,
        {"compose.yaml": compose, "server.py": server, "client.py": CLIENT, ".gitignore": "tls.key\n", **key},
    )
    git(ci, "init", "--quiet", "--initial-branch=main")
    git(ci, "add", "--all")
    git(ci, "commit", "--quiet", "--message=base")
    git(ci, "clone", "--quiet", ".", str(laptop))
    git(ci, "checkout", "--quiet", "-b", "change")
    broken = SERVER.format(digest=digest, reply='" ".join(given)')
    write(ci, {"server.py": broken, "compose.yaml": f"{compose}      WORKERS: 2\n"})
    git(ci, "commit", "--quiet", "--all", "--message=change")
    monkeypatch.chdir(ci)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("API_TOKEN", SECRETS["variable"])
    flags = "--workload=echo --nemesis=kill --minutes=0.3 --time-limit=1 --rate=20 --seed=1 --clusters=1"
    others = ("--option=compose={client: client.py}", "--junit=junit.xml", "--summary=summary.md")
    failed = call("gate", "--base=main", "--system=compose.yaml", *flags.split(), *others)
    assert failed.code == 1, failed
    assert {secret for secret, _ in leaks(ci / "store", *SECRETS.values())} == set(SECRETS.values())

    monkeypatch.delenv("API_TOKEN")  # another step of the job makes the artifact
    (ci / "tls.key").unlink()
    artifact = exported(call)
    assert leaks(artifact, *SECRETS.values()) == set()

    shutil.copytree(artifact, laptop, dirs_exist_ok=True)
    monkeypatch.chdir(laptop)
    shutil.rmtree(ci)
    shutil.rmtree(tmp_path / "cache")
    run = re.findall(r"splitbrain replay (\w+)", Path("summary.md").read_text())[0]
    lacking = call("replay", run)
    refused(lacking, "compose.yaml")
    wanted = {line: name for name, line in re.findall(r"(\w+) \(compose.yaml:(\d+)\)", lacking.err)}
    assert wanted.keys() == {"6", "13"}
    monkeypatch.setenv(wanted["6"], SECRETS["command"])
    monkeypatch.setenv(wanted["13"], SECRETS["Compose file"])
    monkeypatch.setenv("API_TOKEN", SECRETS["variable"])
    write(laptop, key)
    replayed = call("replay", run)
    assert replayed.code == 1, replayed
    assert "tls.key" in replayed.out


@pytest.fixture
def run(call):
    """A failed run of a real cluster."""
    del call  # for its directory
    directory = Store(Path("store").absolute()).new("kv", 1)
    synthetic.make(directory, "linearizability", 1000)
    (directory / "nodes/n0/data").mkdir(parents=True)
    return directory


def test_a_launch_names_its_secrets_without_their_values(run):
    node = run / "nodes/n0"
    pem = "-----BEGIN PRIVATE KEY-----\nMadeUpKey1\n-----END PRIVATE KEY-----\n"
    write(
        node, {"data/tls": pem, "data/raw": "Inv3nted1", "data/kv.conf": "sync = on\nmasterauth Inv3nted2\n"}
    )
    command = ["kv", f"--cert={node}/data/tls", "--key-file", f"{node}/data/raw", f"{node}/data/kv.conf"]
    command += ["--password", "Inv3nted3 'and' more", "--secret=shop", "--user=ann", "--join", "Inv3nted4"]
    command += ["--peer", "amqp://a:Inv3nted5@b", SECRETS["log line"], "--token-ttl", "3600"]
    record_launch(node, command, environment={"JOIN_TOKEN": "Inv3nted4", "TERM": "xterm"})
    assert not leaks(node.parent, SECRETS["log line"], "more", "secret=shop")
    assert {name for _, name in leaks(node, "Inv3nted", "MadeUpKey")} == {"tls", "raw", "kv.conf"}
    launch = read_launches(run)["n0"]
    assert {"--user=ann", "${JOIN_TOKEN}", "3600"} <= set(launch.command)
    assert list(launch.files) == ["data/kv.conf"]
    assert "sync = on" in launch.files["data/kv.conf"]
    assert {(secret.kind, secret.name) for secret in launch.needs} == {
        ("variable", "JOIN_TOKEN"),
        *(("file", f"data/{name}") for name in ("tls", "raw", "kv.conf")),
        *(("argument", flag) for flag in ("--password", "--secret", "--peer", "")),
    }


def test_secrets_of_a_node_are_found_wherever_they_are_quoted(call, run):
    node, odd = run / "nodes/n0", 'Inv3<n>"t*e_@d&'
    write(node, {"data/cluster.key": SECRETS["key file"]})
    command = ["kv", "--password", odd, f"{node}/data/cluster.key"]
    record_launch(node, command, environment={"API_TOKEN": SECRETS["variable"]})
    said = f"{odd} {SECRETS['key file']} {SECRETS['variable']} {SECRETS['log line']}"
    (node / "stderr.log").write_bytes(b"\0\xff\nERROR " + said.encode() + b"\n")
    *ops, last = map(json.loads, (run / "history.jsonl").read_text().splitlines())
    write(run, {"history.jsonl": "".join(f"{json.dumps(op)}\n" for op in (*ops, last | {"error": said}))})
    write(Path(), {"summary.md": f"## Failed\n\n{escaped(said)}\n"})
    page = run_report(run).read_text()
    secrets = ("Inv3", SECRETS["key file"], SECRETS["variable"], SECRETS["log line"])
    assert {secret for secret, name in leaks(run, *secrets) if name == "report.html"} == set(secrets)

    artifact = exported(call)
    assert leaks(artifact, *secrets) == set()
    copy = artifact / run.relative_to(Path.cwd())
    assert b"\nERROR REDACTED(" in (copy / "nodes/n0/stderr.log").read_bytes()
    assert read_launches(copy)["n0"].needs == read_launches(run)["n0"].needs
    assert page[page.rindex("<script>") :] in (copy / "report.html").read_text()
    assert not [
        path for path in artifact.rglob("*") if path.name in ("data", "latest") or path.name[0] == "."
    ]
    assert call("check", str(copy)).code == call("check", str(run)).code

    converted = call("export", str(run), "--format=edn")
    assert "REDACTED(API_TOKEN)" in converted.out
    assert not any(secret in converted.out for secret in secrets)


def test_a_store_without_secrets_is_copied_as_it_is_and_replays(call, recall):
    recall(
        "test", "--bug=short-read-quorum", "--nemesis=partition", "--nodes=3", "--time-limit=3", "--seed=1"
    )
    artifact = exported(call)
    copies = [
        path
        for path in artifact.rglob("*.*")
        if path.is_file()
        and path.name not in ("redacted.json", "run.yaml", *PAGES)
        and path.parent.name != "known"
    ]
    assert {"report.html", "history.jsonl", "trace.jsonl", "results.json"} <= {path.name for path in copies}
    assert [path for path in copies if path.read_bytes() != path.relative_to(artifact).read_bytes()] == []
    [run] = artifact.glob("store/*/2*")
    assert re.search("(?m)^identical", call("replay", str(run)).out)


def test_a_simulation_replays_identically_once_its_settings_are_supplied(call, monkeypatch):
    Path("secret_check.py").write_text(
        "def never(nodes):\n    import os\n    return os.environ['API_TOKEN']\n"
    )
    monkeypatch.setenv("API_TOKEN", "Inv3nted1")
    splitbrain.run(invariants=["secret_check.py:never"], nodes=1, time_limit=0.3, name="Inv3nted1")
    Path("store/Inv3nted1").rename("store/kv")
    monkeypatch.delenv("API_TOKEN")
    assert leaks(exported(call), "Inv3nted1") == set()
    [run] = Path("artifact/store/kv").iterdir()
    refused(call("replay", str(run)), "API_TOKEN (run.yaml:")
    monkeypatch.setenv("API_TOKEN", "Inv3nted1")
    replayed = call("replay", str(run))
    assert (replayed.code, bool(re.search("(?m)^identical", replayed.out))) == (1, True)


@pytest.mark.needs("git")
def test_redacted_sources_come_from_git_or_else_from_variables(call, run, monkeypatch):
    texts = {
        "compose.yaml": "image: postgres\nPOSTGRES_PASSWORD: postgres\nOTHER_PASSWORD: ${OTHER_PASSWORD}\n",
        "settings.py": 'password = read_password()\nAPI_KEY = "Inv3nted1"\n',
        "cluster.key": "Inv3nted2\n",
        "plain.py": "token = next(tokens)\n",
    }
    changed = {name: File(text.encode(), "file") for name, text in texts.items()}
    fields = {"gate": "", "root": "", "inside": ".", "base": "0" * 40, "base_directory": ""}
    write_sources(run, Sources(**fields, changed=changed, deleted=[], untracked=[], imports=[], builds=[]))
    assert leaks(exported(call), "Inv3nted", "PASSWORD: postgres") == set()
    redacted = read_sources(Path("artifact") / run.relative_to(Path.cwd()))
    assert redacted.changed["plain.py"] == changed["plain.py"]
    git(Path(), "init", "--quiet")
    write(Path(), {"cluster.key": texts["cluster.key"]})
    git(Path(), "add", "cluster.key")
    with pytest.raises(UsageError) as error:
        with_secrets(redacted, Path(), run)
    wanted = {place: name for name, place in re.findall(r"(\w+) \(([^)]+)\)", str(error.value))}
    assert wanted.keys() == {"compose.yaml:2", "settings.py:2"}
    monkeypatch.setenv(wanted["compose.yaml:2"], "postgres")
    monkeypatch.setenv(wanted["settings.py:2"], "Inv3nted1")
    assert with_secrets(redacted, Path(), run).changed == changed


def test_an_artifact_replaces_nothing_and_takes_nothing_from_a_directory_that_is_no_store(call):
    write(Path(), {"store/db.go": "", "summary.md": "failed", "mine/notes.txt": ""})
    refused(call("export", "--artifact=mine"), "mine")
    refused(call("export", "--artifact=artifact", "--include=summary.md"), "db.go")
    assert os.listdir("artifact") == ["summary.md"]  # noqa: PTH208
    refused(call("export", "latest", "--artifact=other"), "--artifact")
    refused(call("export"), "HISTORY")


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "cp1252"])
def test_what_cannot_be_decoded_is_left_out(call, run, encoding):
    hidden = "größe Inv3nted\n".encode(encoding)
    (run / "nodes/n0").mkdir(parents=True, exist_ok=True)
    (run / "nodes/n0/stderr.log").write_bytes(b"before\n" + hidden + b"\nafter\n")
    (run / "notes.txt").write_bytes(hidden)
    Path("extra.txt").write_bytes(hidden)
    called = call("export", "--artifact", "artifact", "--include", "extra.txt")
    assert "Left out extra.txt" in called.out
    copy = Path("artifact") / run.relative_to(Path.cwd())
    assert not (copy / "notes.txt").exists()
    assert not Path("artifact/extra.txt").exists()
    first, *omitted, last = (copy / "nodes/n0/stderr.log").read_text().split("\n")[:-1]
    assert (first, last) == ("before", "after")
    assert "UTF-8" in omitted[0]
    assert "Inv3" not in "".join(omitted).replace("\0", "")
