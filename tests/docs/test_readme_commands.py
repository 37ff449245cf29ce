"""How the nightly step ``stranger`` finds the README's commands and checks their results."""

import importlib.util
import sys
from pathlib import Path

import pytest

PAGE = """Run `check`, then `splitbrain init
--protocol` or `make demo`. `exit_code` and `valid or not` are no commands.

    FIXED=1 splitbrain run x    # a comment
    make demo
    never-seen

It prints:

    On 5 of 16 keys, a read was stale.
    raft    valid    valid

```python
make = `splitbrain no`
```

```sh
$ unheard-of \\
    --flag
```
"""


@pytest.fixture
def script(monkeypatch):
    spec = importlib.util.spec_from_file_location("readme", Path(__file__).parents[2] / ".ci" / "readme.py")
    module = importlib.util.module_from_spec(spec)
    monkeypatch.setitem(sys.modules, "readme", module)
    spec.loader.exec_module(module)
    return module


def test_commands_are_told_from_output_and_other_code(script):
    found = [
        "splitbrain init --protocol",
        "make demo",
        "FIXED=1 splitbrain run x",
        "never-seen",
        "unheard-of --flag",
    ]
    assert script.commands(PAGE) == found


def test_every_command_of_the_readme_is_known(script):
    readme = (script.CLONE / "README.md").read_text(encoding="utf-8")
    known = {command: script.expected(command) is not None for command in script.commands(readme)}
    assert known["make demo"]
    assert [command for command in known if not known[command]] == [], "add them to KNOWN in .ci/readme.py"


@pytest.mark.parametrize(("page", "status"), [("    make demo\n", 0), (PAGE, 1)])
def test_an_unknown_command_fails_even_if_it_is_left_out(script, tmp_path, monkeypatch, capsys, page, status):
    (tmp_path / "README.md").write_text(page)
    monkeypatch.setattr(script, "CLONE", tmp_path)
    monkeypatch.setattr(sys, "argv", ["readme.py", "--list", "--only", "demo"])
    assert script.main() == status
    assert ("unheard-of" in capsys.readouterr().out) == bool(status)


@pytest.mark.parametrize(
    ("command", "failure"),
    [
        ("echo stale; exit 1", ""),
        ("echo stale", "exit code 0"),
        ("exit 1", "stale"),
        ("python3 -c 'raise ValueError(\"stale\")'", "traceback"),
    ],
)
def test_only_the_expected_failure_passes(script, tmp_path, command, failure):
    found = script.attempt(command, script.Expected(status=1, shows="stale"), tmp_path, tmp_path / "log")
    assert failure in found
    assert bool(found) == bool(failure)
