"""Collects the user's files that a stored run needs, and says what it leaves out."""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Iterable, Iterator
from importlib.metadata import packages_distributions, version
from pathlib import Path
from typing import Any

lazy from docker.utils.build import exclude_paths

from harness.errors import UsageError
from harness.planning.compose_upgrades import compared
from harness.planning.spec import RunSpec
from harness.planning.system_registry import files_to_record, sources
from harness.storage.provenance import PACKAGES, own_files, program_files
from harness.storage.redaction import PRIVATE_FILE, is_private_file
from harness.storage.store import CAMPAIGN_FILE, RUN_FILE, followed
from harness.systems.compose import builds, inputs
from harness.systems.compose.old_version import Trees
from harness.systems.compose.project import Project, host_path
from splitbrain_io.stored_files import MARKER
from splitbrain_loader import instructions, modules_beside, package_of

GENERATED = re.compile(r"\.git|\.hg|__pycache__|node_modules|\.\w+_cache|\.tox|\.hypothesis")
FILE_BYTES, TOTAL_BYTES = 50 << 20, 200 << 20


class UserFiles:
    """The files of a run that began in the current directory. Raises UsageError if one is missing.

    ``found`` and the keys of ``left_out``, which gives reasons, are absolute paths. ``variables`` are private.
    ``test`` is the file of a pytest test that is needed to repeat the run, and ``scripts`` are those that nodes ran.
    """

    def __init__(self, spec: RunSpec, test: Path | None = None, scripts: Iterable[Path] = ()) -> None:
        self.images: list[str] = []
        """the images that a Compose project needs, but does not build"""
        self.required: dict[Path, list[str]] = {}
        """the files in ``left_out`` that a Compose project reads, each with the names of its variables"""
        self.trees: Trees | None = None
        """where the files of a Compose project's old version are, in a run with ``upgrade_from``"""
        self.found: dict[Path, bytes] = {}
        self.left_out: dict[Path, str] = {}
        self.variables: dict[str, str] = {}
        self._size = 0
        self._imported: set[str] = set()
        named = [*files_to_record(spec), *own_files(spec), *_test_files(test)]
        self._above = {
            Path.cwd(),
            *Path.cwd().parents,
            *(place for name in named for place in absolute(name).parents),
        }
        for name in named:
            if not Path(name).is_file():
                raise UsageError(f"export: {absolute(name)}: the run used this file, but it no longer exists")
        project, self.programs, files = sources(spec)
        named += files
        if project is not None:
            self.programs.append("Docker Compose")
            self._add_project(project)
            if spec.upgrade_from is not None:
                self._add_old_version(project, spec.upgrade_from)
            if client := project.settings.client:
                named += program_files(RunSpec(system=client))
        if spec.hosts:
            self.left_out[absolute(spec.hosts)] = "it names your hosts"
        arguments = (word.rpartition("=")[2] for word in (*spec.args, spec.bin or ""))
        for name in (*named, *program_files(spec), *filter(os.path.isfile, arguments), *map(str, scripts)):
            self._add(absolute(name))
        self._imported.update(["pytest"] if test else [])

    def is_old(self, path: Path) -> bool:
        """Return whether a path belongs to the old version of a Compose project."""
        return self.trees is not None and path.is_relative_to(self.trees.old)

    def in_working_tree(self, path: Path) -> Path:
        """Return a path, or its counterpart if it belongs to the old version."""
        return path if self.trees is None else self.trees.in_new(path)

    def requirements(self) -> list[str]:
        """Return the installed distributions that the Python files import, with their versions."""
        names = self._imported - {*sys.stdlib_module_names, *PACKAGES, *(path.stem for path in self.found)}
        installed = packages_distributions() if names else {}
        return sorted({f"{one}=={version(one)}" for name in names for one in installed.get(name, ())})

    def read_variables(self) -> set[str]:
        """Return the names of the environment variables that the Python files read, and that are set here."""
        sources = b"\n".join(data for path, data in self.found.items() if path.suffix == ".py")
        names = re.findall(rb"""(?:environ(?:\.get)?|getenv)[(\[]\s*["'](\w+)""", sources)
        return {name.decode() for name in names} & os.environ.keys()

    def _add(self, path: Path, *, follow: bool = True) -> None:
        """Add a file or directory. With ``follow``, also add the modules that a Python file imports."""
        if path in self.found or path in self.left_out or _is_generated(path):
            return
        if why := self._objection(path):
            self.left_out[path] = why
        elif path.is_dir():
            for child in sorted(path.iterdir()):
                self._add_within(child, path)
        else:
            self.found[path] = path.read_bytes()
            self._size += len(self.found[path])
            for module in self._modules(path) if follow and path.suffix == ".py" else ():
                self._add(module)

    def _add_within(self, path: Path, folder: Path) -> None:
        if path.is_symlink() and (path.is_dir() or not path.resolve().is_relative_to(folder.resolve())):
            self.left_out.setdefault(path, "it is a symbolic link")
        else:
            self._add(path, follow=False)

    def _objection(self, path: Path) -> str:
        # The project itself may lie below a directory with such a name.
        places = {place for one in (path, path.resolve()) for place in (one, *one.parents)}
        is_key_file = path.is_file() and is_private_file(path.name)
        if is_key_file or any(PRIVATE_FILE.fullmatch(place.name) for place in places - self._above):
            if path.is_file() and "env" in path.name.lower():
                self.variables = inputs.assignments(path) | self.variables
            return "it may hold secrets"
        if any(path.is_relative_to(top) for top in ("/usr/bin", "/bin", "/etc", "/proc", sys.prefix)) or (
            Path.home().is_relative_to(path)
        ):
            return "it belongs to the machine"
        if not (path.is_dir() or path.is_file()) or not os.access(path, os.R_OK):
            return "it cannot be read"
        size = 0 if path.is_dir() else path.stat().st_size
        if size > FILE_BYTES or size + self._size > TOTAL_BYTES:
            return "it is too large"
        is_key = path.is_file() and re.search(rb"-----BEGIN [A-Z ]*PRIVATE KEY", path.read_bytes())
        return "it contains a private key" if is_key else ""

    def _modules(self, path: Path) -> Iterator[Path]:
        """Yield the modules beside a file that it imports, and its whole package if it is in one."""
        names = {i.argval.partition(".")[0] for i in instructions(path) if i.opname == "IMPORT_NAME"}
        self._imported |= names
        root, package = package_of(path)
        yield from modules_beside(path, PACKAGES)
        for name in sorted({*package[:1], *names} - {"", *PACKAGES}):
            yield from sorted((root / name).rglob("*.py"))  # also a package without __init__.py
            yield from filter(Path.is_file, [root / f"{name}.py"])

    def _add_old_version(self, project: Project, version: str) -> None:
        upgrade = compared(project, version)
        self.trees = trees = upgrade.trees
        self._above.update((trees.old, *trees.old.parents))
        self._add_project(upgrade.old)
        for path in [path for path in self.found if path.is_relative_to(trees.new)]:
            if (old := trees.in_old(path)).is_file():  # or the recipient's versions would differ in it
                self._add_within(old, trees.old)

    def _add_project(self, project: Project) -> None:
        """Add the Compose files, the build contexts, and what services mount from the project's directories."""
        files, env_files = inputs.sources(project.files, project.settings)
        self.variables |= inputs.variables(project.files, project.settings)
        self.images += [image for image in builds.other_images(project) if image not in self.images]
        for path in (*env_files, *_named(project.model.get("secrets", {}).values(), "file")):
            self.left_out[absolute(path)] = "it may hold secrets"
            self.required[absolute(path)] = [*inputs.assignments(path)] if path in env_files else []
        for path in (*files, *_named(project.model.get("configs", {}).values(), "file")):
            self._add(absolute(path))
        services = project.services.values()
        for build in (service["build"] for service in services if "build" in service):
            others = map(host_path, build.get("additional_contexts", {}).values())
            for context in filter(Path.is_dir, (*_named([build], "context"), *others)):
                ignored = context / ".dockerignore"
                lines = ignored.read_text(errors="replace").splitlines() if ignored.is_file() else []
                patterns = [line.strip() for line in lines if line.strip() and not line.startswith("#")]
                dockerfile = build.get("dockerfile", "Dockerfile")
                for name in sorted(exclude_paths(str(context), patterns, dockerfile)):
                    self._add_from_context(context / name, context)
                for path in filter(Path.is_file, (ignored, absolute(context / dockerfile))):
                    self._add(path)
        own = [path.parent for path in self.found if not self.is_old(path)]
        top = Path(os.path.commonpath(own))
        mounts = (one for service in services for one in service.get("volumes", ()) if one["type"] == "bind")
        for path in filter(Path.exists, _named(mounts, "source")):
            if self.trees is not None and self.is_old(path):
                self._add_within(path, self.trees.old)
            elif path.is_relative_to(top):
                self._add_within(path, top)
            else:
                self.left_out[path] = "it is mounted from outside the project"

    def _add_from_context(self, path: Path, context: Path) -> None:
        """Add one entry of a build context, whose directories come before their files."""
        parents = [parent for parent in path.parents if context in parent.parents]
        if any(parent in self.left_out or _is_generated(parent) for parent in parents):
            return
        if not path.is_dir() or path.is_symlink() or PRIVATE_FILE.fullmatch(path.name):
            self._add_within(path, context)


def absolute(name: str | Path) -> Path:
    return Path(os.path.normpath(Path(name).absolute()))


def _test_files(test: Path | None) -> list[str]:
    """Return a test's file, and the files with fixtures that apply to it within the current directory."""
    if test is None:
        return []
    directories = (one for one in test.parents if one == test.parent or one.is_relative_to(Path.cwd()))
    fixtures = (directory / "conftest.py" for directory in directories)
    return [str(path) for path in (test, *filter(Path.is_file, fixtures))]


def _named(entries: Any, key: str) -> list[Path]:
    return [host_path(entry[key]) for entry in entries if key in entry]


def _is_generated(path: Path) -> bool:
    """Return whether this is a cache, a repository's data, a virtual environment, a store or a stored run."""

    def has(*names: str) -> bool:
        return all(os.path.lexists(path / name) for name in names)

    last = followed(path.absolute() / "latest")
    is_store = has(f"{last}/{RUN_FILE}") or has(f"{last}/{CAMPAIGN_FILE}") or has(RUN_FILE, "schedule.yaml")
    return is_store or has(MARKER) or has("pyvenv.cfg") or bool(GENERATED.fullmatch(path.name))
