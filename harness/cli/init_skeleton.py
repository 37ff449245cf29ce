"""The skeleton of a test that ``splitbrain init`` writes for a project that has code, by its language."""

from __future__ import annotations

import json
import re
import tomllib
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from harness.storage.store import slug

CLIENT_FILE, CHECKS_FILE = "splitbrain/client.py", "splitbrain/checks.py"
SOURCES = frozenset(
    (
        ".c",
        ".cc",
        ".cpp",
        ".cs",
        ".erl",
        ".ex",
        ".go",
        ".hs",
        ".java",
        ".js",
        ".kt",
        ".mjs",
        ".php",
        ".py",
        ".rb",
    )
) | {".rs", ".scala", ".ts", ".zig"}

CLIENT = '''\
"""Tells Splitbrain how to start the nodes of {name}."""

from splitbrain import Group

PORT = 8080


def command(place):
    # Adapt this to your service. Each node must listen on its own address, and keep its files in its own folder.
    # It finds another node at place.addresses["NAME"].
    settings = [f"HOST={{place.address}}", f"PORT={{PORT}}", f"DATA={{place.folder}}"]
    return ["env", *settings, {words}]


programs = [{program}]  # a run checks that these exist
__splitbrain__ = {{
    "groups": [
        Group("app", command=command, ports=[PORT]),
        # Three replicas, of which one may fail:
        # Group("app", 3, may_fail=1, command=command, ports=[PORT]),
        # A database behind the service, and a stand-in such as a fake mailer:
        # Group("db", serves=False, command=database, ports=[5432]),
        # Group("mail", serves=False, faults=False, command=mail, ports=[2525]),
    ]
}}
'''

CHECKS = '''\
"""What users of {name} do, and what it promises them. Replace the two functions by your own."""

from urllib.request import urlopen


def request(stack, n):
    """Do one thing, such as placing order number n. If it raises an exception, its outcome is unknown."""
    with urlopen(f"http://{{stack['app'].address(8080)}}/", timeout=2) as response:  # choose a path that is served
        response.read()


def recovered(stack, calls):
    """After the last fault, this must become true and stay true. `call.ok` says whether call `call.n` returned."""
    # For example, read all orders, and assert that each call that returned has exactly one.
    # Catch an answer such as 404 and assert on it, because any other exception only makes the run unknown.
    # Assert what may take time. For harm that cannot go away, raise splitbrain.Violation("paid twice").
    request(stack, len(calls))


drivers = [request]
eventually = [recovered]
'''


class Language(NamedTuple):
    """How a project is built and started, and the steps of a workflow that install its tools."""

    command: list[str]
    build: str = ""
    steps: str = ""


def _go(folder: Path, name: str) -> Language:
    sources = (*folder.glob("*.go"), *sorted(folder.glob("cmd/*/*.go")))
    main = next(
        (file.parent for file in sources if re.search(r"^package main\b", _text(file), re.MULTILINE)), folder
    )
    package = "." if main == folder else f"./{main.relative_to(folder).as_posix()}"
    return Language(
        [f"splitbrain/bin/{name}"],
        f"go build -o splitbrain/bin/{name} {package}",
        _action("actions/setup-go@v6", "go-version-file: go.mod"),
    )


def _node(folder: Path, _name: str) -> Language:
    package = _parsed(folder / "package.json", json.loads)
    scripts = package["scripts"] if isinstance(package.get("scripts"), dict) else {}
    start = str(scripts.get("start", "")).split()
    usual = ("server.js", "index.js", "app.js", "src/server.js", "src/index.js", "src/app.js")
    script = package.get("main") or _first(folder, *usual) or usual[0]
    installs = {
        "package-lock.json": "npm ci",
        "pnpm-lock.yaml": "npx --yes pnpm install --frozen-lockfile",
        "yarn.lock": "npx --yes yarn install --frozen-lockfile",
    }
    install = installs.get(_first(folder, *installs), "npm install --no-package-lock")
    version_file = _first(folder, ".nvmrc", ".node-version")
    version = f"node-version-file: {version_file}" if version_file else "node-version: 26"
    return Language(
        start if start[:1] == ["node"] else ["node", str(script)],
        install + (" && npm run build" if "build" in scripts else ""),
        _action("actions/setup-node@v6", version),
    )


def _rust(folder: Path, name: str) -> Language:
    package = _parsed(folder / "Cargo.toml", tomllib.loads).get("package")
    program = package.get("name", name) if isinstance(package, dict) else name
    steps = "      - run: rustup toolchain install || rustup update stable\n"
    return Language([f"target/release/{program}"], "cargo build --release", steps)


def _java(folder: Path, name: str) -> Language:
    steps = _action("actions/setup-java@v5", "distribution: temurin", "java-version: 25")
    if (folder / "pom.xml").is_file():
        return Language(["java", "-jar", f"target/{name}.jar"], "mvn -q package -DskipTests", steps)
    gradle = "./gradlew" if (folder / "gradlew").is_file() else "gradle"
    return Language(["java", "-jar", f"build/libs/{name}.jar"], f"{gradle} --no-daemon assemble", steps)


def _python(folder: Path, _name: str) -> Language:
    usual = ("server.py", "main.py", "app.py")
    script = _first(folder, *usual) or usual[0]
    has_version = (folder / ".python-version").is_file()
    steps = _action("actions/setup-python@v6", "python-version-file: .python-version") if has_version else ""
    packages = "-r requirements.txt" if (folder / "requirements.txt").is_file() else "-e ."
    return Language(["python3", script], steps=f"{steps}      - run: pip install {packages}\n")


def _cmake(_folder: Path, name: str) -> Language:
    return Language([f"build/{name}"], "cmake -B build && cmake --build build")


def _make(_folder: Path, name: str) -> Language:
    return Language([f"./{name}"], "make")


LANGUAGES: dict[str, Callable[[Path, str], Language]] = {
    "go.mod": _go,
    "Cargo.toml": _rust,
    **dict.fromkeys(("pom.xml", "build.gradle", "build.gradle.kts"), _java),
    "package.json": _node,
    **dict.fromkeys(("pyproject.toml", "setup.py", "requirements.txt"), _python),
    "CMakeLists.txt": _cmake,
    "Makefile": _make,
}
"""The first of these files that a project has gives its language."""


def language_of(folder: Path) -> Language | None:
    """Return the language of the project in a directory, or None if the directory has no code."""
    name = _name_of(folder)
    for marker, describe in LANGUAGES.items():
        if (folder / marker).is_file():
            return describe(folder, name)
    files = (file for pattern in ("*", "src/**/*", "lib/**/*") for file in folder.glob(pattern))
    return Language([f"./{name}"]) if any(file.suffix in SOURCES for file in files) else None


def files(folder: Path, language: Language) -> dict[str, str]:
    """Return the skeleton's files by their paths."""
    name = _name_of(folder)
    words = [json.dumps(word) for word in language.command]
    return {
        CLIENT_FILE: CLIENT.format(name=name, words=", ".join(words), program=words[0]),
        CHECKS_FILE: CHECKS.format(name=name),
        "splitbrain/.gitignore": "__pycache__/\nbin/\n",
    }


def _first(folder: Path, *names: str) -> str:
    """Return the first of these files that exists, or else an empty text."""
    return next((name for name in names if (folder / name).is_file()), "")


def _name_of(folder: Path) -> str:
    return slug(folder.resolve().name)


def _action(name: str, *inputs: str) -> str:
    return f"      - uses: {name}\n        with:\n" + "".join(f"          {line}\n" for line in inputs)


def _text(file: Path) -> str:
    with suppress(OSError):
        return file.read_text("utf-8-sig", "replace")
    return ""


def _parsed(file: Path, parse: Callable[[str], Any]) -> dict[str, Any]:
    """Return the content of a manifest. One that cannot be read only leaves the skeleton with its defaults."""
    with suppress(ValueError, RecursionError):
        if isinstance(content := parse(_text(file)), dict):
            return content
    return {}
