"""``check`` starts quickly: it parses its usual arguments itself, and imports only what it needs."""

import pytest
from typer.main import get_command

from harness.cli import check_options, check_request
from harness.cli.app import app_of, invoke


def test_both_parsers_know_the_same_flags():
    parameters = get_command(app_of(["check"])).commands["check"].params
    flags = {flag for parameter in parameters for flag in parameter.opts if flag.startswith("-")}
    assert flags == {*check_request.SWITCHES, *check_request.VALUED}


@pytest.mark.parametrize(
    "line",
    [
        "-",
        "a=b.edn --json -v",
        "--model kv --model=set h --verbose",
        "h --option a=1 --option=b=[2] --workload x --checker y",
        "h --engine --json --model=",
        *(f"h {flag} 1.5" for flag in check_request.VALUED),
    ],
)
def test_both_parsers_give_the_same_request(line, monkeypatch):
    seen = []
    monkeypatch.setattr(check_options, "run", seen.append)
    invoke(["check", *line.split()])
    assert seen == [check_request.parse(line.split())]


@pytest.mark.parametrize("line", ["", "a b", "h --help", "h --model", "h --json=1", "h --budget-s x", "-- h"])
def test_other_arguments_are_left_to_typer(line):
    assert check_request.parse(line.split()) is None
