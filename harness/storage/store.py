"""The store: where runs and campaigns are on disk.

    store/<name>/<utc time>-<seed>/            a run
    store/<campaign>/<utc time>-<seed>/        a campaign; its runs are in runs/, baselines in baseline/
    store/<name>/latest, store/latest          links to the newest, or files that name it

Files are replaced atomically or appended in order, so a killed harness leaves valid, if incomplete, files.
"""

from __future__ import annotations

import errno
import os
import re
import shlex
from contextlib import suppress
from datetime import UTC, datetime
from functools import lru_cache
from itertools import count
from pathlib import Path
lazy from hashlib import file_digest

from harness.errors import UsageError
from harness.planning.project_root import find_root, user_directory
from harness.storage.marker import IGNORE_ALL, IGNORE_FILE, foreign_entry, is_own_link, marked_root
from harness.storage.ownership import return_at_exit, return_store
from harness.storage.privacy import PRIVATE, make_private
from harness.storage.run_ids import ID, run_id, store_of, with_id
from splitbrain_io.stored_files import MARKER
lazy from harness.storage.fingerprints import note_secrets
lazy from harness.storage.local_secrets import local_secrets

DEFAULT_STORE = "store"
OTHER_STORE = "splitbrain-store"
RUN_FILE = "run.yaml"
RESULTS_FILE = "results.json"
NEEDS_FILE = "needs.json"
CAMPAIGN_FILE = "campaign.json"
SUMS_FILE = "SHA256SUMS"
DROPPED = ("history.jsonl", "trace.jsonl")
"""files that are deleted from passing simulated runs, as a replay makes them again"""
NODE_DATA = "nodes/*/data"
"""the data directories of a real cluster's nodes, in a run's folder"""


def slug(text: str) -> str:
    """Convert ``text`` to a safe directory name."""
    return re.sub(r"[^A-Za-z0-9._-]+", "-", text).strip("-.")[:80] or "run"


def utc_now() -> str:
    """Return the current UTC time in the form ``20261122T174500Z``."""
    return datetime.now(UTC).strftime("%Y%m%dT%H%M%SZ")


def when(stamp: str) -> str:
    """Return a time of ``utc_now`` for people, as in ``22 Nov 2026, 17:45 UTC``. Any other text stays as it is."""
    try:
        time = datetime.fromisoformat(stamp)
    except ValueError:
        return stamp
    return f"{time.day} {time:%b %Y, %H:%M} UTC"


def write_atomic(path: Path, data: bytes | str) -> None:
    """Replace ``path`` as a whole: a reader sees the old content or the new."""
    scratch = path.with_name(f".{path.name}.{os.getpid()}.tmp")
    try:
        scratch.write_bytes(data.encode() if isinstance(data, str) else data)
        scratch.replace(path)
    except OSError:
        scratch.unlink(missing_ok=True)
        raise


def file_sha256(path: Path) -> str:
    """Return the hex SHA-256 of a file, or ``""`` if there is none."""
    if not path.is_file():
        return ""
    with path.open("rb") as file:
        return file_digest(file, "sha256").hexdigest()


def cached_sha256(path: str) -> str:
    """Like ``file_sha256``, but an unchanged file is read only once. An unreadable one has the digest ``""``."""
    try:
        at = Path(path).stat()
        return _sha256_of_state(path, (at.st_dev, at.st_ino, at.st_size, at.st_mtime_ns, at.st_ctime_ns))
    except OSError, ValueError:
        return ""


@lru_cache(maxsize=1 << 16)
def _sha256_of_state(path: str, _state: tuple[int, ...]) -> str:
    return file_sha256(Path(path))


def read_sums(folder: Path) -> dict[str, str]:
    """Read ``SHA256SUMS`` of a run's folder (the format of ``sha256sum``): file name -> SHA-256."""
    path = folder / SUMS_FILE
    if not path.is_file():
        return {}
    rows = (line.split(maxsplit=1) for line in path.read_text().splitlines())
    return {row[1]: row[0] for row in rows if len(row) == 2}


def write_sums(folder: Path) -> dict[str, str]:
    """Write ``SHA256SUMS`` for the history and trace of a run. Returns file name -> SHA-256."""
    sums = {name: file_sha256(folder / name) for name in DROPPED}
    sums = {name: value for name, value in sums.items() if value}
    write_atomic(folder / SUMS_FILE, "".join(f"{value}  {name}\n" for name, value in sums.items()))
    return sums


def followed(path: Path) -> Path:
    """Follow ``latest`` if it is a file instead of a symlink."""
    with suppress(OSError, ValueError):
        if path.name == "latest" and path.is_file():
            return (path.parent / path.read_text("utf-8")).resolve(strict=True)
    return path


def default_root() -> Path:
    """Return the store that a command uses without ``--store``. A project has one, in its root."""
    if named := os.environ.get("SPLITBRAIN_STORE"):
        return user_directory() / named if user_directory() != Path.cwd() else Path(named)
    root = find_root()
    return Path(DEFAULT_STORE) if root is None else short_path(store_of_project(root))


def store_of_project(root: Path) -> Path:
    """Return the default store of the project in ``root``. Many projects have a ``store/`` of their own."""
    usual, other = root / DEFAULT_STORE, root / OTHER_STORE
    with suppress(OSError):  # Opening the store reports that.
        if other.is_dir() or (usual.exists() and foreign_entry(usual) is not None):
            return other
    return usual


def short_path(path: Path) -> Path:
    """Return ``path`` relative to the user's working directory, if it is inside."""
    here = user_directory()
    return path.relative_to(here) if path.is_relative_to(here) else path


def run_argument(directory: Path, *, is_absolute: bool = False) -> str:
    """Return the words that name a run in a suggested command: its id, with ``--store`` if that is needed.

    With ``is_absolute`` they work in any directory. A test needs that, because it may have left that of its user.
    """
    name, store = run_id(directory), store_of(directory)
    if name is None or store is None:
        return shlex.quote(str(directory))
    if is_absolute:
        return shlex.join([name, "--store", str(store)])
    if store.is_relative_to(default_root().resolve()):
        return name
    return shlex.join([name, "--store", str(short_path(store))])


def require_store(root: Path) -> None:
    """Raise UsageError if a directory has other content than a store."""
    try:
        foreign = foreign_entry(root) if root.exists() else None
    except OSError as e:
        raise _unusable(root, e) from e
    if foreign is not None:
        raise UsageError(
            f"{root}: this directory is not a store, because it has {foreign.name!r}; "
            "name a new or empty directory with --store or SPLITBRAIN_STORE"
        )


def create_root(root: Path) -> None:
    """Make ``root`` a store, which only its user can read and git ignores. Raises UsageError."""
    require_store(root)
    try:
        missing = [path for path in (root, *root.parents) if not path.exists()]
        root.mkdir(PRIVATE, parents=True, exist_ok=True)
        top = marked_root(root) or root
        make_private(top)
        is_new = not (top / MARKER).exists()
        for name, content in (
            (MARKER, b"This directory is a store of Splitbrain.\n"),
            (IGNORE_FILE, IGNORE_ALL),
        ):
            with suppress(FileExistsError), (top / name).open("xb") as file:
                file.write(content)
        return_store(top, missing, is_new=is_new)
    except OSError as e:
        raise _unusable(root, e) from e


def _note_variables(root: Path) -> None:
    """Let an export recognize this command's secrets, even if another step of a CI job makes it."""
    note_secrets(root, local_secrets())


def _unusable(directory: Path, error: OSError) -> UsageError:
    if error.errno == errno.EPERM:
        return UsageError(f"{directory}: cannot be made private; name a directory of your own with --store")
    return UsageError(f"{directory}: cannot be used as the store: {(error.strerror or str(error)).lower()}")


class Store:
    """A folder of runs and campaigns. ``root`` is created when something is written."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.links_new = True
        """whether a new folder becomes ``latest``. It should not if it may be deleted again"""

    def new(self, name: str, seed: int, *, latest: bool = True) -> Path:
        """Create an empty folder for a run or campaign. If ``latest`` is true, update the ``latest`` symlinks."""
        parent = self.root / slug(name)
        stamp = f"{utc_now()}-{seed}"
        create_root(self.root)
        try:
            _note_variables(marked_root(self.root) or self.root)
            parent.mkdir(parents=True, exist_ok=True)
            for n in count(1):
                folder = parent / (stamp if n == 1 else f"{stamp}.{n}")
                try:
                    folder.mkdir()
                except FileExistsError:
                    continue
                break
        except OSError as e:
            raise _unusable(parent, e) from e
        return_at_exit(folder)
        if latest and self.links_new:
            self.make_latest(folder)
        return folder

    def make_latest(self, folder: Path) -> None:
        """Point the ``latest`` links at a folder that ``new`` has returned."""
        self.link(folder.parent / "latest", folder.name)
        self.link(self.root / "latest", f"{folder.parent.name}/{folder.name}")

    def link(self, link: Path, target: str) -> None:
        """Point a ``latest`` link at a relative path, unless the user has a file of that name."""
        if os.path.lexists(link) and not is_own_link(link):
            return
        scratch = link.with_name(f".latest.{os.getpid()}")
        scratch.unlink(missing_ok=True)
        try:
            scratch.symlink_to(target, target_is_directory=True)
            if os.name == "nt":  # which cannot replace a link to a directory
                link.unlink(missing_ok=True)
            scratch.replace(link)
        except OSError:  # on Windows, symlinks take a privilege
            with suppress(OSError):
                write_atomic(link, target)

    def campaigns(self, name: str) -> list[Path]:
        """List the folders of a campaign's executions, newest first."""
        parent = self.root / slug(name)
        if not parent.is_dir():
            return []
        found = [p for p in parent.iterdir() if not p.is_symlink() and (p / CAMPAIGN_FILE).is_file()]
        return sorted(found, key=lambda p: (p.name[:16], p.stat().st_mtime_ns, p.name), reverse=True)

    def find(self, text: str) -> Path:
        """Resolve a run or campaign folder given as a path, a path relative to the store, ``latest`` or an id."""
        for given in (Path(text), self.root / text):
            path = followed(given)
            folder = (
                path.parent if path.name in {RUN_FILE, CAMPAIGN_FILE, *DROPPED} and path.is_file() else path
            )
            if (folder / RUN_FILE).is_file() or (folder / CAMPAIGN_FILE).is_file():
                return folder.resolve() if folder.is_symlink() or folder.name == "latest" else folder
        if text == "latest":
            raise UsageError(
                f"{self.root}: the store has no runs yet; run a test first, or specify a run directory"
            )
        if ID.fullmatch(text) and not Path(text).exists():
            return self._find_id(text)
        if os.path.isfile(text):  # noqa: PTH113 (it never raises)
            raise UsageError(
                f"{text}: expected a run's directory, not a file; if it is an archive, unpack it first"
            )
        what = "contains neither run.yaml nor campaign.json" if Path(text).is_dir() else "does not exist"
        raise UsageError(f"{text}: {what}; expected a run directory, a run's id, or `latest`")

    def _find_id(self, start: str) -> Path:
        found = sorted(with_id(self.root, start, {RUN_FILE, CAMPAIGN_FILE}))
        if not found:
            raise UsageError(
                f"{start}: no such path, and no run in {self.root} has this id; name its store with --store"
            )
        if len(found) > 1:
            choices = ", ".join(f"{run_id(one)} ({one})" for one in found)
            raise UsageError(f"{start}: this id is ambiguous; expected one of {choices}")
        return found[0]
