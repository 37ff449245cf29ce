"""Executes the steps of an action or a workflow as GitHub's runner does.

What would reach the network or need privileges has a stand-in: `sudo`, `apt-get`, pip and GitHub's own actions.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

SUDO = """\
while [[ $1 == -* ]]; do shift; done
echo "$*" >> {log}
exec env -i PATH={path} HOME=/root "$@"
"""
"""like sudo-rs, it ignores -E"""
PYTHON = """\
echo "$*" >> {log}
if [ "$2" = venv ]; then mkdir -p "$3/bin" && ln -sf "$0" {top}/tools/splitbrain "$3/bin"; fi
if [ "$3" = wheel ]; then mkdir -p "$7" "$8/build" && touch "$7/splitbrain.whl" "$8/build/$RANDOM"; fi
"""
SPLITBRAIN = f'exec {sys.executable} -P -m harness.cli "$@"'
REJECTED = re.compile(r'[":<>|*?\r\n]')
"""upload-artifact fails if a path has one of these"""


class Runner:
    """One job in the repository ``workspace``. ``top`` receives everything else."""

    def __init__(self, top: Path, workspace: Path, **variables: str) -> None:
        self.top, self.workspace = top, workspace
        self.artifacts: dict[str, Path] = {}
        self.caches: dict[str, Path] = {}
        self.outputs: dict[str, str] = {}
        self.page = top / "page"
        self.log = top / "log"
        """the commands that the stand-ins got"""
        self.printed = ""
        for name in ("temp", "action", "tools", "system", "python/bin"):
            (top / name).mkdir(parents=True)
        self.log.touch()
        (top / "action/setup.py").touch()
        path = f"{top}/system:{os.environ['PATH']}"
        self.add_program("tools/sudo", SUDO.format(log=self.log, path=path))
        self.add_program("python/bin/python", PYTHON.format(log=self.log, top=top))
        self.add_program("tools/splitbrain", SPLITBRAIN)
        self.add_program("system/apt-get", "")
        self.variables = {
            **os.environ,
            "PATH": f"{top}/tools:{path}",
            "XDG_CACHE_HOME": str(top / "cache"),
            "RUNNER_TEMP": str(top / "temp"),
            "RUNNER_OS": "Linux",
            "RUNNER_ENVIRONMENT": "github-hosted",
            "GITHUB_ACTION_PATH": str(top / "action"),
            "GITHUB_EVENT_NAME": "pull_request",
            "GITHUB_BASE_REF": "main",
            "GITHUB_SHA": "",
            "GITHUB_OUTPUT": str(top / "output"),
            "GITHUB_STEP_SUMMARY": str(self.page),
            **variables,
        }
        self.variables.pop("SPLITBRAIN_STORE", None)

    def add_program(self, name: str, script: str) -> None:
        (self.top / name).write_text(f"#!{shutil.which('bash')}\n{script}\n")
        (self.top / name).chmod(0o755)

    def stand_in(self, gate: str, export: str = 'mkdir -p "$3"; cp "$summary" "$3" || true') -> None:
        """Replace `splitbrain` by scripts, which get `$junit` and `$summary`. Export only copies the summary."""
        files = "junit=${*: -3:1} summary=${*: -1}"
        self.add_program(
            "tools/splitbrain", f'{files}\nif [ "$1" = export ]; then {export}; exit; fi\n{gate}'
        )

    def use(self, action: Mapping[str, Any], **inputs: str) -> int:
        """Execute a composite action, and return the exit code of its first failed step."""
        defaults = {name: _expanded(one.get("default", ""), {}) for name, one in action["inputs"].items()}
        values = {f"inputs.{name}": value for name, value in (defaults | inputs).items()}
        code = self.execute(action["runs"]["steps"], values)
        self.outputs = {name: _expanded(one["value"], values) for name, one in action["outputs"].items()}
        return code

    def execute(self, steps: Sequence[Mapping[str, Any]], values: dict[str, str]) -> int:
        values["runner.temp"] = self.variables["RUNNER_TEMP"]
        shutil.rmtree(self.top / "temp/artifact", ignore_errors=True)  # a workflow's steps are a new job
        self.page.write_text("")
        self.printed = ""
        code = 0
        for step in steps:
            condition = step.get("if", "")
            if (code and "always()" not in condition) or not self._holds(condition, values):
                continue
            if "run" in step:
                own = self._run(step, values)
                code = code or own
            elif step["uses"].startswith("actions/setup-python@"):
                self._set_up_python(step, values)
            elif step["uses"].startswith("actions/upload-artifact@"):
                self._upload(*(_expanded(step["with"][key], values) for key in ("name", "path")))
            elif step["uses"].startswith(("actions/cache/save@", "actions/cache/restore@")):
                self._cache(step, values)
        return code

    def _cache(self, step: Mapping[str, Any], values: Mapping[str, str]) -> None:
        """Save a directory under a new key, or restore the latest one that has a prefix."""
        given = {name: _expanded(text, values) for name, text in step["with"].items()}
        directory = self.workspace / given["path"]
        if "/restore@" in step["uses"]:
            matching = [key for key in self.caches if key.startswith(given.get("restore-keys", given["key"]))]
            if matching:
                shutil.copytree(self.caches[matching[-1]], directory)
        elif directory.is_dir() and given["key"] not in self.caches:
            self.caches[given["key"]] = shutil.copytree(directory, self.top / "caches" / given["key"])

    def _holds(self, condition: str, values: Mapping[str, str]) -> bool:
        for clause in filter(None, condition.split(" && ")):
            if clause == "always()":
                continue
            name, operator, quoted = clause.split()
            if (values.get(name, "") == quoted.strip("'")) != (operator == "=="):
                return False
        return True

    def _run(self, step: Mapping[str, Any], values: dict[str, str]) -> int:
        output = self.top / "output"
        output.write_text("")
        own = {name: _expanded(value, values) for name, value in step.get("env", {}).items()}
        done = subprocess.run(
            ["bash", "-eo", "pipefail", "-c", step["run"]],
            cwd=self.workspace / _expanded(step.get("working-directory", ""), values),
            env=self.variables | own,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        self.printed += done.stdout
        for line in output.read_text().splitlines():
            name, _, value = line.partition("=")
            values[f"steps.{step['id']}.outputs.{name}"] = value
        return done.returncode

    def _set_up_python(self, step: Mapping[str, Any], values: dict[str, str]) -> None:
        values[f"steps.{step.get('id')}.outputs.python-path"] = f"{self.top}/python/bin/python"
        if step["with"].get("update-environment", True):
            self.variables["PATH"] = f"{self.top}/python/bin:{self.variables['PATH']}"

    def _upload(self, name: str, directory: str) -> None:
        assert name not in self.artifacts
        self.artifacts[name] = self.top / "artifacts" / name
        for file in Path(directory).rglob("*"):
            assert not REJECTED.search(file.name), file
        shutil.copytree(
            directory, self.artifacts[name], ignore=shutil.ignore_patterns(".*"), dirs_exist_ok=True
        )


def _expanded(text: str, values: Mapping[str, str]) -> str:
    return re.sub(r"\$\{\{ (\S+) \}\}", lambda found: values.get(found[1], ""), text)
