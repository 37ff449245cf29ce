"""Each kind of secret leaves both exports, and its near neighbours stay. All secrets here are made up."""

import json
import os
from pathlib import Path

import pytest

from harness.storage.credentials import credentials
from harness.storage.launch import read_launches, record_launch
from harness.storage.redaction import Redactor, secrets_of_variables
from harness.storage.store import Store
from tests.harness.report import exports, synthetic
from tests.harness.report.exports import write
from tests.harness.storage.test_artifact import exported, leaks

HEX = "9f8e7d6c5b4a39281706f5e4d3c2b1a0"
LABELLED = [
    "Cookie: lang=en; sessionid={}",
    "Set-Cookie: session={}; Path=/orders/all; Max-Age=31536000; SameSite=Strict; HttpOnly",
    'set-cookie: session="{}"',
    'headers = {{"Cookie": "sid={}"}}',
    "[('Set-Cookie', 'sid={}')]",
    'HTTP 500: {{\\"Cookie\\": \\"sid={}\\"}}',
    "map[Cookie:[sid={}]]",
    "--cookie sid={}",
    "-setcookie {}",
    "--encryption-key {}",
    "encryption_key: {}",
    "--key={}",
    '["--gossip-key", "{}"]',
    "--auth {}",
    "-password {}",
    "--basic-auth admin:{}",
    "--user root:{}",
    "args:\n- --user\n- root:{}",
    "wsrep_sst_auth=sst:{}",
    'config={{auth: "u:{}"}}',
    "config:\n  auth: u:{}",
    "user app on >{} ~* +@all",
    '["ACL", "SETUSER", "app", ">{}", "on"]',
    "DBPASS={}",
]
NEIGHBOURS = [
    f'{{"key": "{HEX}"}}',
    f"read key={HEX} partition_key={HEX} cache-key={HEX}",
    "--key-file keys/node1 --encryption-key-file keys/node1 --keys 8",
    "--key k1 --key user:1000 --key certs/node1/server-tls --key tls.key",
    "auth: false",
    "--auth --port 27017 --auth=scram-sha-256 --auth trust --auth users.json",
    "auth_mode=cleartext author=somebody1",
    "http://auth:8080/login image: auth:1.22.333 shop::auth::Client",
    "--auth http://login1/ --auth login:8443",
    "INFO auth: session opened",
    "--user ann --user 1000:1000 --user postgres:postgres --user nobody:nogroup -u root:$PASSWORD",
    "--basic-auth admin:${PASSWORD}",
    "useradd --user app >useradd.log",
    '<td class="user" title="on">annabel</td>',
    'msg="no cookie" request=a1b2c3d4',
    'f"Cookie: sid={session}"',
    "BYPASS=everything1 compass=northwest1",
]


@pytest.mark.parametrize("form", LABELLED)
def test_a_secret_is_found_by_its_label(form):
    assert [one.value for one in credentials(form.format(HEX))] == [HEX]
    redacted = Redactor([], is_reversible=True).text(form.format(HEX))
    assert redacted == form.format("REDACTED(SECRET_1)")
    assert Redactor([], is_reversible=True).text(redacted) == redacted


@pytest.mark.parametrize("text", NEIGHBOURS)
def test_a_near_neighbour_is_no_secret(text):
    assert list(credentials(text)) == []


@pytest.mark.parametrize("part", ["auth=", "--key=a1", "cookie=a=b;", "user on >", "-u a:"])
def test_a_long_line_of_names_hides_no_later_secret(part):
    assert list(credentials(f"{part * 20_000}\npassword={HEX}"))[-1].value == HEX


def test_a_word_or_a_number_is_a_secret_only_under_a_certain_name():
    secret = {"ADMIN_PASSWORD": "zqxkvbmwrt", "PIN_SECRET": "4839201", "DBPASS": "sunflower"}
    others = {"POSTGRES_PASSWORD": "postgres", "PIN_PASSWORD": "123456", "TOKEN_TTL": "259200"}
    others |= {"PARTITION_KEY": "customer", "AUTH": "keycloak", "BYPASS": "firewall"}
    found = secrets_of_variables(secret | others | {"BASIC_AUTH": "ann:moonflower"})
    assert found.keys() == {*secret.values(), "ann:moonflower", "moonflower"}


def failed_run(files, command=(), **settings):
    """Store a failed run whose program has these files as its arguments."""
    write(Path(), {"node.sh": "#!/bin/sh\n", **files})
    Path("node.sh").chmod(0o755)
    run = Store(Path("store").absolute()).new("kv", 1)
    synthetic.make(run, "linearizability", 1000)
    spec = {"bin": "./node.sh", "env": "process", "args": [*files, *command], **settings}
    write(run, {"run.yaml": json.dumps(spec), "nodes/n0/stderr.log": ""})
    record_launch(run / "nodes/n0", ["./node.sh", *command])
    return run


def record(run, log, **fields):
    """Write a node's log, and add fields to the last operation."""
    *ops, last = map(json.loads, (run / "history.jsonl").read_text().splitlines())
    history = "".join(f"{json.dumps(op)}\n" for op in (*ops, last | fields))
    write(run, {"history.jsonl": history, "nodes/n0/stderr.log": log})


def exported_without(call, run, *secrets):
    """Return the run's copy in an artifact, and the files of its bug report."""
    artifact, files = exported(call), exports.exported(run, Path("issue"))
    assert leaks(artifact, *secrets) == set()
    assert [(secret, name) for secret in secrets for name, text in files.items() if secret in text] == []
    return artifact / run.relative_to(Path.cwd()), files


def test_the_variable_files_of_the_working_directory_are_remembered(call):
    variables = 'DB_PASSWORD=inv3nted1\nexport API_TOKEN="inv3nted2"\nLOGIN=Inv3nted3x\nHOST=db1.internal\n'
    write(Path(), {".env": variables, ".env.local": "DB_PASSWORD=inv3nted4", ".envs/notes": ""})
    os.mkfifo(".env.pipe")
    run = failed_run({})
    Path(".env").unlink()
    Path(".env.local").unlink()
    record(run, "login failed for app/inv3nted1 inv3nted2 Inv3nted3x inv3nted4 at db1.internal\n")
    copy, _ = exported_without(call, run, "nv3nted")
    log = (copy / "nodes/n0/stderr.log").read_text()
    assert "app/REDACTED(DB_PASSWORD) REDACTED(API_TOKEN)" in log
    assert "db1.internal" in log


def test_cookies_leave_logs_replies_and_the_client(call):
    run = failed_run({"client.py": 'headers = {"Cookie": "sid=inv3nted1; lang=en"}\n'})
    log = f"Cookie: sessionid=inv3nted2\nSet-Cookie: session={HEX}; Path=/\nexpired: {HEX} inv3nted4\n"
    record(run, log, error="HTTP 500: Cookie: sid=inv3nted3", headers={"Cookie": "sid=inv3nted4"})
    _, files = exported_without(call, run, "inv3nted", HEX)
    assert files["project/client.py"].endswith('; lang=en"}\n')


def test_flags_and_settings_leave_the_launch_and_the_exports(call):
    kept = ["--key-file", "keys/node1", "--keys", "8", "--proxy-auth", "trust"]
    command = ["--encryption-key", HEX[:20], f"--key={HEX[12:]}", "--auth", "inv3nted1", *kept]
    command += ["--basic-auth", "admin:inv3nted2", "--user", "root:zqxkvbmwrt", "--password", "sunflower"]
    files = {"my.cnf": "wsrep_sst_auth=sst:inv3nted3\n", "users.acl": "user app on >inv3nted4 ~*\n"}
    run = failed_run(files, command, options={"config": {"auth": "u:inv3nted5", "peer": {"auth": False}}})
    secrets = ("inv3nted", HEX[:20], HEX[12:], "zqxkvbmwrt", "sunflower")
    assert not any(secret in (run / "nodes/n0/launch.json").read_text() for secret in secrets)
    launch = read_launches(run)["n0"]
    assert " ".join(kept) in " ".join(launch.command)
    flags = {"--encryption-key", "--key", "--auth", "--basic-auth", "--user", "--password"}
    assert {secret.name for secret in launch.needs} == flags
    record(run, f"tried inv3nted1 inv3nted2 inv3nted5 zqxkvbmwrt sunflower {HEX[:20]} {HEX[12:]}\n")
    copy, _ = exported_without(call, run, *secrets)
    assert "auth: false" in (copy / "run.yaml").read_text()


def test_weak_passwords_leave_the_logs_and_the_history_keeps_its_numbers(call, monkeypatch):
    variables = {"ADMIN_PASSWORD": "zqxkvbmwrt", "PIN_SECRET": "4839201", "DBPASS": "sunflower"}
    with monkeypatch.context() as step:
        for name, value in (variables | {"POSTGRES_PASSWORD": "postgres"}).items():
            step.setenv(name, value)
        run = failed_run({})
    kept = "postgres at 17.4839201 wrote 148392010"
    record(run, f"tried zqxkvbmwrt, 4839201. sunflower\n{kept}\n", offset=4839201, shard={"key": HEX})
    copy, files = exported_without(call, run, "zqxkvbmwrt", "sunflower", "4839201. ")
    assert kept in (copy / "nodes/n0/stderr.log").read_text()
    assert kept in files["run/nodes/n0/stderr.log"]
    history = (run / "history.jsonl").read_text()
    assert (copy / "history.jsonl").read_text() == files["run/history.jsonl"] == history


def test_a_store_within_another_is_exported_with_the_fingerprints_of_the_outer_one(call, monkeypatch):
    failed_run({})
    with monkeypatch.context() as step:
        step.setenv("API_TOKEN", "inv3nted1")
        write(Store(Path("store/inner").absolute()).new("kv", 1), {"nodes/n0/stderr.log": "got inv3nted1"})
    assert call("export", "--artifact=artifact", "--store=store/inner").code == 0
    assert [log.read_text() for log in Path("artifact").rglob("*.log")] == ["got REDACTED(API_TOKEN)"]
