"""``splitbrain export --issue`` removes secrets. All secrets here are made up."""

from __future__ import annotations

import json
import socket
from pathlib import Path

import pytest

from harness.errors import UsageError
from harness.storage import archive, logs
from harness.storage.credentials import credentials
from harness.storage.redaction import Redactor
from harness.storage.replacer import Replacer
from harness.storage.secret_scan import secrets_by_form
from tests.harness.report import synthetic
from tests.harness.report.exports import exported, write

SPELLED = {
    "getenv.py": 'a = os.getenv("QUEUE_PASSWORD", "{}")',
    "fallback.py": "a = os.environ.get('API_TOKEN') or '{}'",
    "typed.py": 'admin_password: str | None = "{}"',
    "subscript.py": "settings['SIGNING_KEY'] = b'{}'",
    "compare.py": 'ok = password == "{}"',
    "fallback.js": 'const p = process.env.DB_PASS ?? "{}";',
    "setter.java": 'source.setPassword("{}");',
    "short.go": 'dbPassword := "{}"',
    "arrow.php": "['password' => '{}']",
    "default.yaml": "DB_PASSWORD: ${{DB_PASSWORD:-{}}}",
    "other-default.yaml": 'DB_PASSWORD: "${{GIVEN-{}}}"',
    "suffix.yaml": "JWT_SECRET_CURRENT: {}",
    "list.yaml": "environment: [MARIADB_PWD={}]",
    "pod.yaml": "- name: DB_PASSWORD\n  value: {}",
    "dsn.yaml": "source: shop:{}@tcp(db:3306)/shop",
    "url.yaml": "url: amqp://shop:{}@broker",
    "role.sql": "ALTER ROLE shop ENCRYPTED PASSWORD '{}';",
    "user.sql": "CREATE USER shop IDENTIFIED BY '{}';",
    "dotnet.json": '{{"Shop": "Host=db;Pwd={};Pooling=true"}}',
    "server.xml": "<password>{}</password>",
    "Dockerfile": "ENV ROOT_PASSWORD {}",
    "curl.sh": "curl -s -u shop:{} localhost",
    "mysql.sh": "mysqladmin ping -uroot -p{}",
    "redis.conf": "masterauth {}",
    "mysql.py": 'run(["mysql", "-uroot", "-p{}"])',
    "cli.py": 'run(["redis-cli", "-h", host, "-a", "{}"])',
    "pair.py": 'get(url, auth=("admin", "{}"))',
    "basic.go": 'request.SetBasicAuth("admin", "{}")',
}


@pytest.fixture
def export(tmp_path, monkeypatch):
    """Return a function that exports a failed run whose program has these files as its arguments."""
    project, run = tmp_path / "mine", tmp_path / "run"
    write(project, {"node.sh": "#!/bin/sh\n"})
    (project / "node.sh").chmod(0o755)
    monkeypatch.chdir(project)
    synthetic.make(run, "linearizability", 1000)

    def export(files, log="", value=None):
        for name, content in files.items():
            Path(name).write_bytes(content if isinstance(content, bytes) else content.encode())
        (run / "run.yaml").write_text(json.dumps({"bin": "./node.sh", "env": "process", "args": [*files]}))
        write(run, {"nodes/n0/stderr.log": log})
        if value is not None:
            *ops, last = map(json.loads, (run / "history.jsonl").read_text().splitlines())
            write(
                run,
                {"history.jsonl": "".join(f"{json.dumps(op)}\n" for op in (*ops, last | {"value": value}))},
            )
        return exported(run, tmp_path / "out")

    return export


def test_passwords_in_files_become_dummies_and_leave_the_logs(export):
    secrets = {name: f"Inv3nted{number:02}q" for number, name in enumerate(SPELLED)}
    files = export(
        {name: text.format(secrets[name]) for name, text in SPELLED.items()}, " ".join(secrets.values())
    )
    assert [name for name, text in files.items() if "Inv3nted" in text] == []
    for name, text in SPELLED.items():
        before, after = text.format("\0").split("\0")
        dummy = files[f"project/{name}"].removeprefix(before).removesuffix(after)
        assert (dummy[:5], len(dummy)) == ("dummy", len(secrets[name])), name


@pytest.mark.parametrize(
    "text",
    [
        'columns = ["password", "created_at1"]',
        'PASSWORD_FILE = "pw1.txt"',
        'token_type = "bearer2"',
        'tokenizer = "base-768"',
        'log("bad password: " + user + "!")',
        'getpass("Enter 2nd: ")',
        "password_encryption = scram-sha-256",
        "PASSWORD: ${PASSWORD}",
        "use_password: false",
        "Bearer token",
        'require_auth("role", "admin1")',
        'run(["mysql", "-p", database])',
        "fencing_token=123456",
    ],
)
def test_what_only_describes_a_secret_is_kept(text):
    assert list(credentials(text)) == []


def test_recorded_values_are_removed_by_the_name_of_their_field(export):
    login = {
        "user": "ann",
        "refreshToken": "Inv3nted1",
        "credentials": {"a": ["plainword"]},
        "password": 481516,
    }
    files = export({}, "issued Inv3nted1\n", [login, {"token": 4711, "key": "k12345x", "echo": "Inv3nted1"}])
    assert not any(
        secret in text for text in files.values() for secret in ("Inv3nted", "plainword", "481516")
    )
    login, other = json.loads(files["run/history.jsonl"].splitlines()[-1])["value"]
    assert login["user"] == "ann"
    assert other == {"token": 4711, "key": "k12345x", "echo": login["refreshToken"]}


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_byte_order_mark_hides_no_variable(export, encoding):
    files = export(
        {"db.env": "FIRST=Inv3nted1\r\nLAST=Inv3nted2\r\n".encode(encoding)}, "Inv3nted1 Inv3nted2"
    )
    assert files["run/nodes/n0/stderr.log"] == "${FIRST} ${LAST}"


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "cp1252"])
def test_a_file_that_cannot_be_decoded_is_left_out(export, encoding, capsys):
    files = export({"a.conf": "# größe\npassword = Inv3nted1\n".encode(encoding), "b.conf": "# größe\n"})
    assert "project/a.conf" not in files
    assert "project/b.conf" in files
    assert "Left out a.conf" in capsys.readouterr().out


def test_secrets_without_a_name_are_removed_without_a_connection(export, monkeypatch, capsys):
    monkeypatch.setattr(socket.socket, "connect", lambda *_: pytest.fail("the scan used the network"))
    key, random = "AKIA" + "MADEUP0NOTREAL00", "q8Zr1LmW0xYv7TbK3nHs9DfJ2cGp5AeU6oRi"
    log = (
        "".join(f"request {n} to /srv/shop/orders-and-invoices/2024-Q3\n" for n in range(50))
        + f"got {random}\n"
    )
    files = export(
        {"a.conf": f"port 1\nid {key} # pragma: allowlist secret\nuser = shop\npassword = shop\n"}, log
    )
    assert not any(secret in text for text in files.values() for secret in (key, random, "password = shop"))
    assert "user = shop" in files["project/a.conf"]
    assert files["run/nodes/n0/stderr.log"].count("2024-Q3") == 50
    assert "Check a.conf" in capsys.readouterr().out


def test_a_token_is_found_whole_and_digests_are_kept():
    token, digest = "ghp_" + "Zq7Lm2Xv9Rt4" * 3, "q8Zr1LmW0xYv7TbK3nHs9DfJ2cGp5AeU6oRi"
    text = (
        f"{' ' * 5000}id={token}. sha512-{digest} {'0123456789abcdef' * 4} AbstractSingletonProxyFactoryBean2"
    )
    assert list(secrets_by_form(text, with_random=True)) == [token]


def test_a_file_of_the_user_is_not_replaced(export, tmp_path):
    write(tmp_path, {"out/issue.md": "mine"})
    with pytest.raises(UsageError, match="-o"):
        export({})
    assert (tmp_path / "out/issue.md").read_text() == "mine"


def test_the_limit_of_a_log_leaves_no_part_of_a_secret(export, monkeypatch):
    monkeypatch.setattr(archive, "LOG_BYTES", 20_000)
    files = export({"db.env": "A=Inv3nted-and-long\n"}, "x " * 9995 + "Inv3nted-and-long" + " y" * 9999)
    assert 0 < len(files["run/nodes/n0/stderr.log"]) < 20_000
    assert "Inv3" not in files["run/nodes/n0/stderr.log"]


def test_a_long_log_keeps_the_part_around_the_failure_and_no_rest_of_a_key(export, tmp_path, monkeypatch):
    monkeypatch.setattr(archive, "LOG_BYTES", 2000)
    key = "-----BEGIN PRIVATE KEY-----\n" + "MadeUpKey\n" * 300 + "-----END PRIVATE KEY-----\n"
    log = key + "ERROR out of balance\n" + "closed\n" * 999
    (tmp_path / "run/nodes/n0").mkdir(parents=True)
    logs.write_times(
        tmp_path / "run/nodes/n0", [(-1, len(key)), (10**9, len(key) + 21), (9 * 10**9, len(log))]
    )
    kept = export({}, log)["run/nodes/n0/stderr.log"]
    assert kept.split()[:5] == ["ERROR", "out", "of", "balance", "closed"]
    assert len(kept) < 2000


def test_the_longest_of_several_strings_is_replaced():
    assert Replacer({"abcd": "1", "abcde": "2", "b.de": "3"})("abcde abcd. ab.de bcde") == "2 1. a3 bcde"


def test_a_damaged_record_keeps_no_secret():
    assert "Inv3" not in Redactor([]).json('{"f": "login", "value": {"password": "Inv3nted')
