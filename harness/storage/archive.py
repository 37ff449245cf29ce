"""Packs a run and the user's files so that ``splitbrain replay run`` repeats it on another machine."""

from __future__ import annotations

import gzip
import os
import re
import shlex
import sys
import tarfile
from collections import Counter
from collections.abc import Iterable
from contextlib import suppress
from hashlib import sha256
from io import BytesIO
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from harness.planning.project_root import repository_around
from harness.planning.spec import RunSpec
from harness.storage import logs, project_commit, project_programs
from harness.storage.launch import read_launches
from harness.storage.provenance import local_objects, recorded_test
from harness.storage.publishing import NOT_TEXT, Publisher, fingerprints_of, is_scannable, scannable_lines
from harness.storage.redaction import (
    COMMON,
    Redactor,
    is_recognizable_variable,
    secrets_among,
    spelled_credentials,
)
from harness.storage.replacer import Replacer, spliced
from harness.storage.run_reader import Run
from harness.storage.store import DROPPED, RESULTS_FILE, RUN_FILE, file_sha256
from harness.storage.user_files import UserFiles, absolute
from harness.systems.compose.project import SUFFIXES
from nemeses.phrases import mapping

ARCHIVE, MARKDOWN, TOP = "reproduction.tar.gz", "issue.md", "reproduction"
OLD_VERSION = "old"
"""the directory beside ``project`` with the version from which a Compose stack is upgraded"""
MARGIN = 8192
"""how much is dropped of a line that a log's limit has cut"""
KEY_END = re.compile(r"-----END [A-Z ]{0,30}PRIVATE KEY[A-Z ]{0,30}-----")
LOG_BYTES, LISTED_MAX, MTIME = 4 << 20, 12, 946684800


class _Excerpt(NamedTuple):
    """A log, or a part of a long one."""

    text: str
    is_preceded: bool
    is_followed: bool


class Archive:
    """The contents of an archive, for a run that began in the current directory. Raises UsageError.

    ``notes`` tell the recipient what differs from the original, and ``warnings`` tell the sender what to check.
    Long logs keep the part around the time ``failed_at``.
    """

    def __init__(self, run: Run, spec: RunSpec, failed_at: int | None = None) -> None:
        self._test = recorded_test(run.made_by)
        self.project = project_commit.recorded(run.made_by) if project_programs.needs_sources(run) else None
        """If the nodes ran the user's own code, the archive is unpacked in a clone of this commit."""
        scripts = [path for path in project_programs.programs(run) if path.suffix in project_programs.SCRIPTS]
        if self.project is not None and not self.project.has_changes:
            # The clone has the others as the nodes ran them, and the working tree may have a fix by now.
            scripts = [path for path in scripts if project_commit.has_file(self.project, path)]
        self.files = files = UserFiles(spec, self._test.file if self._test else None, scripts)
        self.local_objects = local_objects(spec)
        """what ``replay`` cannot load. Only ``test_command``, if there is one, then repeats the run"""
        self.requirements = files.requirements()
        self.notes: list[str] = []
        self.warnings: list[str] = []
        self.members: dict[str, bytes] = {}
        self._executable: set[str] = set()
        self.launches = read_launches(run.folder)
        here = Path.cwd()
        is_used = any(path.is_relative_to(here) for path in files.found) and len(here.parts) > 1
        names = (*mapping(run.made_by.get("files")), spec.bin or "/")
        is_needed = self.project is not None or any(not Path(name).is_absolute() for name in names)
        places = [
            files.in_working_tree(path).parent for path in (*files.found, *self._nearby(files.required))
        ]
        places += [here] if is_used or is_needed else []
        self._root = Path(os.path.commonpath(places or [here]))
        if self.project is not None:
            self._root = repository_around(here) or self._root
        elif project_programs.needs_sources(run):
            self.notes.append(
                "The run has no commit, so copy the rest of the project into project/ yourself."
            )
        self._start = here if is_used or is_needed else self._root
        """the directory in which the replay runs"""
        variables = files.variables | {name: os.environ[name] for name in files.read_variables()}
        self.redactor = Redactor([run.folder, self._root], variables | _fleet_keys(), run.nodes())
        self.redactor.names |= _host_names(spec)
        started = {one.command[0] for one in self.launches.values() if one.command and not one.image}
        self.programs = sorted(name for name in started if absolute(name) not in files.found)
        """what the nodes ran that is not in the archive, by name or by path"""
        inside = [absolute(name) for name in self.programs if "/" in name and not name.startswith(sys.prefix)]
        self.links = {one: self._member(one) for one in inside if self._root in one.parents[:-2]}
        """the programs that the project expects within its directory, and their places in the archive"""
        texts = {path: data.decode() for path, data in files.found.items() if is_scannable(data)}
        described = run.folder / RUN_FILE
        records = _records(run.folder)
        excerpts = {node: _excerpt(path, failed_at) for node, path in logs.log_files(run.folder).items()}
        self._publisher = Publisher(self.redactor, fingerprints_of(run.folder))
        for name, text in (*records.items(), *((logs.LOG_FILE, log.text) for log in excerpts.values())):
            self._publisher.study(name, text)
        self._dummies = self._find_secrets({**texts, described: described.read_text("utf-8")})
        self._with_dummies = Replacer(dict(self._dummies))
        for path, data in files.found.items():
            self._add_file(path, data, texts.get(path))
        self._add_run(run, records)
        for node, log in excerpts.items():
            self.members[f"run/nodes/{node}/{logs.LOG_FILE}"] = self._redacted_log(node, log).encode()
        self.notes += [f"Left out {self._name(path)}: {why}." for path, why in files.left_out.items()]
        if self.local_objects and self._test is None:
            self.notes.append(
                f"The archive cannot repeat the run, because it lacks {', '.join(self.local_objects)}. "
                "Define them at the top level of an importable file, and run again."
            )

    @property
    def test_command(self) -> str:
        """The command that runs the pytest test which made the run, in the unpacked archive; "" if there is none."""
        if self._test is None:
            return ""
        start = self._member(self._start)
        command = self._test.command(os.path.relpath(self._member(self._test.file), start))
        return f"cd {shlex.quote(start)} && {command}"

    @property
    def files_to_fill(self) -> dict[str, list[str]]:
        """The places of the files that Compose reads but the archive lacks, each with the names of its variables."""
        required = self.files.required
        return {self._member(path): required[path] for path in self._nearby(required)}

    def _nearby(self, paths: Iterable[Path]) -> list[Path]:
        """Return the paths that lie near the project, as opposed to those of the machine or the user."""
        homes = [self.files.in_working_tree(path).parent for path in self.files.found]
        tops = {top for home in homes for top in (home, home.parent) if not Path.home().is_relative_to(top)}
        return [path for path in paths if not tops.isdisjoint(self.files.in_working_tree(path).parents)]

    def listing(self) -> list[str]:
        names = [self._name(path) for path in self.files.found if path not in self.files.left_out]
        return names[:LISTED_MAX] + [f"{len(names) - LISTED_MAX} more files"] * (len(names) > LISTED_MAX)

    def packed(self, markdown: str) -> bytes:
        """Return a gzipped tar file, without owners or times."""
        out, needed = BytesIO(), "".join(f"{line}\n" for line in self.requirements)
        added = {MARKDOWN: markdown.encode(), **({"requirements.txt": needed.encode()} if needed else {})}
        with (
            gzip.GzipFile("", "wb", 6, out, mtime=0) as stream,
            tarfile.open(fileobj=stream, mode="w") as tar,
        ):
            for name, data in sorted((self.members | added).items()):
                member = tarfile.TarInfo(f"{TOP}/{name}")
                member.size, member.mtime = len(data), MTIME
                member.mode = 0o755 if name in self._executable else 0o644
                tar.addfile(member, BytesIO(data))
            start = tarfile.TarInfo(f"{TOP}/{self._member(self._start)}")
            start.type, start.mode, start.mtime = tarfile.DIRTYPE, 0o755, MTIME
            tar.addfile(start)
        return out.getvalue()

    def _name(self, path: Path) -> str:
        """Return a file's name in the archive's project. Files that are far apart may have a home directory in it."""
        if self.files.is_old(path):
            return f"../{OLD_VERSION}/{self._name(self.files.in_working_tree(path))}"
        home = Path.home()
        if self._root in home.parents and path.is_relative_to(home):
            path = home.with_name("user") / path.relative_to(home)
        return path.relative_to(self._root).as_posix() if path.is_relative_to(self._root) else path.name

    def _member(self, path: Path) -> str:
        return os.path.normpath(f"project/{self._name(path)}")

    def _find_secrets(self, texts: dict[Path, str]) -> dict[str, str]:
        """Map secret values to dummies. One value gets one dummy in all files, so that they still agree."""
        for path, text in texts.items():
            self._publisher.study(path.name, text, is_source=path.name != RUN_FILE)
        names = " ".join(map(self._name, texts.keys() & self.files.found.keys()))
        secrets = [
            value
            for name, value in secrets_among(self.redactor.variables).items()
            # Files keep their names, so a word in one must stay in the texts that refer to it.
            if is_recognizable_variable(name, value) and not (COMMON.fullmatch(value) and value in names)
        ]
        literals = [one for path, text in texts.items() for one in spelled_credentials(path.name, text)]
        counts = Counter(one.value for one in literals)
        finder = Replacer(dict.fromkeys(counts, ""))
        uses = Counter(value for text in texts.values() for _, value in finder.find(text))
        secrets += [
            one.value
            for one in literals
            if one.is_password and len(one.value) > 5 and counts[one.value] == uses[one.value]
        ]
        return {value: _dummy(value, number) for number, value in enumerate(dict.fromkeys(secrets), 1)}

    def _without_passwords(self, name: str, text: str) -> str:
        """Replace the passwords that are also ordinary words, but only where they are named as passwords."""
        edits = []
        for value, start, is_password, *_ in spelled_credentials(name, text):
            if is_password and value not in self._dummies.values():
                dummy = self._dummies.setdefault(value, _dummy(value, len(self._dummies) + 1))
                edits.append((start, value, dummy))
        if edits:
            self.notes.append(
                f"Check {name}: a password became a dummy, but the same word was kept elsewhere."
            )
        return spliced(text, edits)

    def _portable(self, text: str, start: Path) -> str:
        """Replace secrets by dummies, paths in the project by ones relative to ``start``, and programs by names."""
        for name in self.programs:
            if absolute(name) not in self.links and self.redactor.paths(name) != name:
                text = _with_path(text, Path(name), Path(name).name)
        text = self._with_dummies(text)
        folders = {self._root, *(path.parent for path in self.files.found)} if str(self._root) in text else ()
        for path in sorted(folders, key=lambda one: -len(str(one))):
            if len(path.parts) > 2 and str(path) in text:
                relative = os.path.relpath(self._member(path), self._member(start))
                text = _with_path(text, path, relative if relative.startswith(".") else f"./{relative}")
        return _with_path(text, Path.home(), "~") if len(Path.home().parts) > 2 else text

    def _source(self, path: Path, text: str) -> str:
        portable = self._portable(text, path.parent if path.suffix in SUFFIXES else self._start)
        return self._without_passwords(self._name(path), portable)

    def _add_file(self, path: Path, data: bytes, text: str | None) -> None:
        name = self._name(path)
        if text is None:
            self.files.left_out[path] = NOT_TEXT
            return
        if (new := self._source(path, text)) != text:
            data = new.encode()
            self.notes.append(f"Changed {name}: secrets became dummies, and local paths relative ones.")
        if self.redactor.paths(data.decode()) != data.decode():
            self.warnings.append(f"Check {name}: an absolute path was kept.")
        self.members[self._member(path)] = data
        if os.access(path, os.X_OK):
            self._executable.add(self._member(path))

    def _setting(self, value: Any) -> Any:
        if isinstance(value, dict):
            return {self._setting(key): self._setting(one) for key, one in value.items()}
        if isinstance(value, list):
            return [self._setting(one) for one in value]
        if not isinstance(value, str):
            return value
        if value.startswith("/") and Path(value) in self.files.left_out:
            return Path(value).name
        for path in self.files.found:
            if f"{value}:".startswith(f"{path}:"):
                relative = os.path.relpath(self._member(path), self._member(self._start))
                return f"./{relative}{value.removeprefix(str(path))}"
        portable = self._portable(value, self._start)
        if (shortened := self.redactor.paths(portable)) != portable:
            self.notes.append(f"Complete the path in {RUN_FILE}: {shortened}")
        return shortened

    def _add_run(self, run: Run, records: dict[str, str]) -> None:
        made_by = {**run.made_by, "folder": self._member(self._start), "files": {}}
        # The name of a private repository is nothing to another's maintainers.
        if not project_programs.is_own(run):
            made_by.pop(project_commit.KEY, None)
        is_same = not self.notes
        for name, digest in mapping(run.made_by.get("files")).items():
            if file_sha256(Path(name)) != digest:
                self.notes.append(f"{self._name(absolute(name))} was edited after the run.")
                is_same = False
            made_by["files"][name] = sha256(self.members.get(self._member(absolute(name)), b"")).hexdigest()
        for name, text in records.items():
            self.members[f"run/{name}"] = data = self._publisher.redacted(name, text).encode()
            is_same &= name == RESULTS_FILE or data == text.encode()
        if not is_same:  # so that ``replay`` expects differences
            made_by.pop("sources", None)
        # A run's name may be derived from the path of its system.
        fields = {**run.spec, "name": TOP, **self._old_version(run), "made_by": made_by}
        if self.project is not None:  # The recipient builds the commit.
            fields.pop("version", None)
        described = self._setting(fields)
        settings = self._without_passwords(RUN_FILE, msgspec.yaml.encode(described).decode())
        self.members[f"run/{RUN_FILE}"] = settings.encode()
        with suppress(FileNotFoundError):
            schedule = (run.folder / "schedule.yaml").read_text("utf-8")
            self.members["run/schedule.yaml"] = self.redactor.paths(
                self._portable(schedule, self._start)
            ).encode()

    def _old_version(self, run: Run) -> dict[str, str]:
        """Return the field that names the archive's copy of a stack's old version, in place of the commit."""
        if self.files.trees is None:
            return {}
        directory = self.files.trees.in_old(absolute(str(run.spec["system"])).parent)
        return {"upgrade_from": os.path.relpath(self._member(directory), self._member(self._start))}

    def _redacted_log(self, node: str, log: _Excerpt) -> str:
        """Return a log, or its part around the failure without the lines that the limit has cut."""
        text = self._publisher.redacted(logs.LOG_FILE, log.text)
        # A secret that the limit has cut in two cannot be recognized.
        if log.is_followed:
            text = text[: max(text.rfind("\n") + 1, len(text) - MARGIN)]
        if log.is_preceded:
            key = KEY_END.search(text)  # whole keys are masked by now
            text = text[key.end() :] if key else text[min(text.find("\n") + 1 or MARGIN, MARGIN) :]
        if log.is_preceded or log.is_followed:
            where = "around the failure" if log.is_followed else "at its end"
            self.notes.append(
                f"The log of {node} is long: only the {LOG_BYTES >> 20} MB {where} are included."
            )
        return scannable_lines(text)


def _excerpt(path: Path, failed_at: int | None) -> _Excerpt:
    part = logs.part_around(path, failed_at, LOG_BYTES)
    with path.open("rb") as file:
        file.seek(part.start)
        text = file.read(len(part)).decode(errors="surrogateescape")
        return _Excerpt(text, is_preceded=bool(part.start), is_followed=bool(file.read(1)))


def _records(folder: Path) -> dict[str, str]:
    """Return a run's JSON files by their names."""
    paths = (folder / name for name in (*DROPPED, RESULTS_FILE))
    return {path.name: path.read_text("utf-8", errors="replace") for path in paths if path.is_file()}


def _with_path(text: str, old: Path, new: str) -> str:
    return re.sub(rf"(?<![\w.]){re.escape(str(old))}(?![\w.-])", lambda _: new, text)


def _dummy(value: str, number: int) -> str:
    """Return a value of the same length, and hexadecimal if ``value`` is, because programs may check that."""
    if re.fullmatch(r"[0-9a-fA-F]{16,}", value):
        return f"{number:a>{len(value)}}"
    return f"dummy{number}".ljust(len(value), "x")


def _fleet_keys() -> dict[str, str]:
    files = (folder / ".fleet" / "key" for folder in (Path.cwd(), *Path.cwd().parents, Path.home()))
    keys = [path.read_text(errors="replace").strip() for path in files if os.access(path, os.R_OK)]
    return {f"FLEET_KEY_{number}": key for number, key in enumerate(keys, 1)}


def _host_names(spec: RunSpec) -> set[str]:
    """Return the hosts, addresses and users in the run's file of SSH hosts."""
    text = Path(spec.hosts).read_text(errors="replace") if spec.hosts and Path(spec.hosts).is_file() else ""
    return set(re.findall(r"""\b(?:name|host|address|user)"?:\s*["']?([\w.:-]+)""", text)) - {"root"}


def is_as_exported(directory: Path) -> bool:
    """Return whether the Markdown in a directory equals its copy in the archive beside it."""
    with suppress(OSError, EOFError, KeyError, tarfile.TarError), tarfile.open(directory / ARCHIVE) as tar:
        first = tar.next()  # The members are sorted, so nothing else need be unpacked.
        packed = tar.extractfile(first) if first and first.name == f"{TOP}/{MARKDOWN}" else None
        markdown = (directory / MARKDOWN).read_bytes()
        return packed is not None and packed.read(len(markdown) + 1) == markdown
    return False
