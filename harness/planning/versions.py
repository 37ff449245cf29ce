"""Finds other versions of a protocol or a stack: a git ref, or a directory that mirrors the root of its repository.

Nothing here changes the working tree, the index or a ref. ``version_loader`` imports the code of a version.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sysconfig
import tempfile
import zlib
from collections.abc import Iterator, Mapping
from contextlib import suppress
from difflib import SequenceMatcher
from functools import cache
from importlib.util import find_spec
from pathlib import Path

from msgspec.structs import replace

from harness.errors import UsageError, as_usage_error, one_line
from harness.planning.cache import cache_directory, make_room, use
from harness.planning.cache_access import barriers_to, copying, directory_for
from harness.planning.spec import VERSION_FIELDS, RunSpec
from harness.systems.compose.project import is_compose
from nodes.system_file import system_in
from nodes.systems import FLEET_BFT, GROUP, HYBRID, OWN, SYSTEMS
from splitbrain_loader import UserFileError, package_of
from splitbrain_loader.plugins import entry_points
from splitbrain_loader.references import is_file, is_local, split

SHARED = (
    "nodes.kernel",
    "nodes.description",
    "nodes.declarations",
    "nodes.type_hints",
    "nodes.design_choices",
    "nodes.promises",
    "nodes.alterations",
    "nodes.liar",
    "nodes.rewriting",
    "nodes.tampering",
    "nodes.twin",
    "nodes.wal",
    "nodes.wal_files",
    "nodes.files",
)
"""The host's modules, which all versions in a process share: those whose types the simulator and a protocol exchange,
and what these import. A simulation does not compare versions of them."""

_COMMIT = re.compile(r"[0-9a-f]{40}|[0-9a-f]{64}")
REPOSITORY_VARIABLES = (
    *("GIT_DIR", "GIT_COMMON_DIR", "GIT_WORK_TREE", "GIT_IMPLICIT_WORK_TREE", "GIT_PREFIX", "GIT_INDEX_FILE"),
    *("GIT_OBJECT_DIRECTORY", "GIT_ALTERNATE_OBJECT_DIRECTORIES", "GIT_QUARANTINE_PATH"),
    *("GIT_CONFIG", "GIT_GRAFT_FILE", "GIT_SHALLOW_FILE"),
)
"""variables that tie git to one repository, wherever it is started. Git sets some of them for its hooks"""
OF_A_BUILD = "splitbrain-build"
"""the file that marks the ``.git`` of a build"""
_LFS_POINTER = b"version https://git-lfs.github.com/spec/"
SIMILARITY_MIN = 0.5
"""the share of equal lines from which a deleted file counts as renamed, as in git"""


def without_repository(variables: Mapping[str, str]) -> dict[str, str]:
    """Return an environment in which git finds its repository by the working directory."""
    return {name: value for name, value in variables.items() if name not in REPOSITORY_VARIABLES}


def git(repository: Path, *args: str, index: Path | None = None, stdin: str = "") -> str:
    """Run git in ``repository``, and return its output without the last newline. Raises UsageError.

    ``index`` is a file to use in place of the repository's index.
    """
    variables = without_repository(os.environ)
    variables |= {"GIT_OPTIONAL_LOCKS": "0", "GIT_TERMINAL_PROMPT": "0", "LC_ALL": "C"}
    variables |= {"GIT_INDEX_FILE": str(index)} if index else {}
    command = ["git", "-C", str(repository), *args]
    try:
        done = subprocess.run(
            command, capture_output=True, input=os.fsencode(stdin), env=variables, check=False
        )
    except (OSError, ValueError) as e:
        raise UsageError(one_line(f"cannot run git, which is needed to read another version: {e}")) from e
    if not done.returncode:
        return os.fsdecode(done.stdout).removesuffix("\n")
    why = done.stderr.decode(errors="replace").strip() or f"exit status {done.returncode}"
    if "not a git repository" in why:
        raise UsageError(f"{repository} is not in a git repository")
    raise UsageError(one_line(f"git failed in {repository}: {why.removeprefix('fatal: ')}"))


def repository_of(path: Path) -> Path:
    """Return the root of the working tree that contains a file or directory. Raises UsageError.

    The copy in which a version was built is none. Its ``.git`` is only for the project's own commands.
    """
    path = Path(path).resolve()
    directory = next(place for place in (path, *path.parents) if place.is_dir())
    root = Path(git(directory, "rev-parse", "--show-toplevel")).resolve()
    if (root / ".git" / OF_A_BUILD).exists():
        raise UsageError(f"{directory} is not in a git repository")
    return root


def commit_of(repository: Path, ref: str) -> str:
    """Return the full hash of the commit that ``ref`` names. Raises UsageError."""
    is_shallow = git(repository, "rev-parse", "--is-shallow-repository") == "true"
    try:
        commit = git(repository, "rev-parse", "--verify", "--quiet", "--end-of-options", f"{ref}^{{commit}}")
    except UsageError:
        commit = ""
    if _COMMIT.fullmatch(commit):
        return commit
    if is_shallow:
        raise UsageError(
            f"no commit {ref!r} in {repository}, which is a shallow clone; run `git fetch --unshallow --tags "
            "origin '+refs/heads/*:refs/remotes/origin/*'` (in GitHub Actions, check out with `fetch-depth: 0`)"
        )
    raise UsageError(f"no branch, tag or commit {ref!r} in {repository}; check the name, or run `git fetch`")


def resolved(repository: Path, version: str) -> str:
    """Return the full hash of a ref, or the absolute path of a directory. Raises UsageError.

    A name that is both means the ref; ``./NAME`` is the directory.
    """
    if _COMMIT.fullmatch(version):
        return version
    is_directory = bool(version) and os.path.isdir(version)  # noqa: PTH112 (never raises)
    if version.startswith(("/", ".")):  # no ref does
        if not is_directory:
            raise UsageError(f"{version}: no such directory")
        return str(Path(version).resolve())
    try:
        return commit_of(repository, version)
    except UsageError:
        if not is_directory:
            raise
    return str(Path(version).resolve())


def tree_of(repository: Path, version: str) -> Path:
    """Return a directory with the files of a version. A commit is exported on first use. Raises UsageError."""
    version = resolved(repository, version)
    if not _COMMIT.fullmatch(version):
        return Path(version)
    name = version
    if submodules := sorted(checked_out_submodules(repository)):  # an export has only these
        name += f"-{zlib.crc32(ascii(submodules).encode()):08x}"
    try:
        tree = directory_for("versions", barriers_to(repository)) / name
        use(tree)
        if not tree.is_dir():
            make_room(tree)
            _export(repository, commit_of(repository, version), tree)
    except OSError as e:
        raise UsageError(
            f"cannot export a commit to {cache_directory()}: {e.strerror}; set XDG_CACHE_HOME to a writable "
            "directory"
        ) from e
    return tree


def _export(repository: Path, commit: str, tree: Path) -> None:
    """Write a commit's files to ``tree``, which appears complete or not at all.

    This uses an index of its own, because ``git archive`` omits the files marked ``export-ignore``.
    """
    tree.parent.mkdir(parents=True, exist_ok=True)
    scratch = Path(tempfile.mkdtemp(prefix=".", dir=tree.parent))
    files, index = scratch / "files", scratch / "index"
    try:
        with copying(repository, files):
            _check_out(repository, commit, files, index)
            for path, inner in _submodules(repository, commit):
                _export(repository / path, commit_of(repository / path, inner), files / path)
        files.rename(tree)
    except OSError:
        if not tree.is_dir():  # else another process was faster
            raise
    finally:
        shutil.rmtree(scratch, ignore_errors=True)


def _check_out(repository: Path, commit: str, files: Path, index: Path) -> None:
    """Write a commit to the directory ``files``. Of Git LFS objects, it gets those that the working tree has."""
    features = ("core.sparseCheckout", "core.splitIndex", "core.fsmonitor", "submodule.recurse")
    plain = [f"--work-tree={files}", *(word for name in features for word in ("-c", f"{name}=false"))]
    no_lfs = ("-c", "filter.lfs.process=", "-c", "filter.lfs.smudge=", "-c", "filter.lfs.required=false")
    # Unlike checkout-index, this fetches all that a partial clone lacks in one request.
    git(repository, *plain, *no_lfs, "read-tree", "--reset", "-u", commit, index=index)
    for name in git(repository, *plain, "ls-files", "-z", ":(attr:filter=lfs)", index=index).split("\0"):
        if (repository / name).is_file() and not _is_lfs_pointer(repository / name):
            (files / name).unlink()
            git(repository, *plain, "checkout-index", "--", name, index=index)


def _is_lfs_pointer(file: Path) -> bool:
    with file.open("rb") as content:
        return content.read(len(_LFS_POINTER)) == _LFS_POINTER


def is_ignored(repository: Path, file: Path) -> bool:
    """Return whether git ignores a file of the working tree, as it does a generated one."""
    try:
        return bool(git(repository, "check-ignore", "--", str(file)))
    except UsageError:
        return False


def tracked_files(repository: Path) -> list[str]:
    """Return the names of the files that git tracks, also in submodules."""
    return _listed(repository, "--recurse-submodules")


def untracked_files(repository: Path) -> list[str]:
    """Return the names of the files that git would add."""
    return _listed(repository, "--others", "--exclude-standard")


def ignored_entries(repository: Path) -> list[str]:
    """Return the names of the files and whole directories that git ignores. Those of directories end in a slash."""
    return _listed(repository, "--others", "--ignored", "--exclude-standard", "--directory")


def _listed(repository: Path, *flags: str) -> list[str]:
    return git(repository, "ls-files", "-z", *flags).split("\0")[:-1]


def absent_files(repository: Path) -> set[Path]:
    """Return the tracked files that a sparse checkout leaves out. They are missing, but were not deleted."""
    entries = _listed(repository, "-t")
    skipped = (repository / entry[2:] for entry in entries if entry.startswith("S "))
    return {file for file in skipped if not os.path.lexists(file)}


def former_file(root: Path, tree: Path, source: Path) -> Path:
    """Return the counterpart in ``tree`` of a module in ``root``. If it was renamed, that is the most similar module
    that ``root`` no longer has. Git would know only of the renames that were staged.
    """
    same = tree / source.relative_to(root)
    if same.is_file():
        return same
    lines = source.read_bytes().splitlines()
    similarities = {same: SIMILARITY_MIN}
    for old in sorted(tree.rglob("*.py")):
        if old.is_file() and not (root / old.relative_to(tree)).exists():
            similarities[old] = SequenceMatcher(None, old.read_bytes().splitlines(), lines).ratio()
    return max(similarities, key=similarities.__getitem__)


def commit_for(source: Path, repository: Path, commit: str) -> str:
    """Return ``commit``, or for a file in a submodule the commit of that submodule in it. Raises UsageError."""
    for path, inner in _submodules(repository, commit):
        if source.is_relative_to(repository / path):
            return commit_for(source, repository / path, inner)
    return commit


def _submodules(repository: Path, commit: str) -> Iterator[tuple[str, str]]:
    """Yield the path and the commit of each of a commit's submodules that the working tree has checked out."""
    for path, inner in _pointers(repository, commit).items():
        if (repository / path / ".git").exists():
            yield path, inner


def _pointers(repository: Path, commit: str) -> dict[str, str]:
    """Map the path of each of a commit's submodules to its commit."""
    entries = (entry.partition("\t") for entry in git(repository, "ls-tree", "-r", "-z", commit).split("\0"))
    return {path: about.split()[2] for about, _, path in entries if about.startswith("160000 ")}


def checked_out_submodules(repository: Path) -> Iterator[str]:
    """Yield the paths of the working tree's submodules that are checked out, also the nested ones."""
    listed = ""
    if (repository / ".gitmodules").is_file():
        with suppress(UsageError):  # it lists none
            listed = git(repository, "config", "-z", "--file=.gitmodules", "--get-regexp", r"\.path$")
    for path in (entry.partition("\n")[2] for entry in listed.split("\0") if entry):
        directory = (repository / path).resolve()
        if repository.resolve() in directory.parents and (directory / ".git").exists():
            yield path
            yield from (f"{path}/{inner}" for inner in checked_out_submodules(directory))


def require_submodules(repository: Path, base: str) -> None:
    """Raise UsageError if a submodule has moved since the commit ``base``, but its files do not show that."""
    before = _pointers(repository, base)
    for path, commit in _pointers(repository, "HEAD").items():
        directory, old = repository / path, before.get(path)
        if commit == old:
            continue
        if not (directory / ".git").exists() or commit_of(directory, "HEAD") == old:
            raise UsageError(
                f"gate: the change moves the submodule {os.path.relpath(directory)}, but that commit is not checked "
                "out; run `git submodule update --init --recursive` (in GitHub Actions: `submodules: recursive`)"
            )
        if old:
            require_submodules(directory, commit_of(directory, old))


@cache
def definition_of(name: str) -> tuple[str, str]:
    """Return the module and the attribute that define the built-in or installed protocol ``name``."""
    points = (*entry_points(group=GROUP), HYBRID, FLEET_BFT, *OWN.values())
    return next((point.module, point.attr) for point in points if point.name == name)


def source_of(spec: RunSpec) -> Path:
    """Return the file that defines the run's protocol in the working tree. Raises UsageError."""
    if spec.bin is None and spec.system in SYSTEMS:
        found = find_spec(definition_of(spec.system)[0])
        if found is not None and found.origin is not None:
            return Path(found.origin).resolve()
    if spec.bin is None and is_file(spec.system):
        return Path(split(spec.system)[0]).resolve()
    if is_local(spec.system):
        raise UsageError(f"{spec.system} is in no file; define it at the top level of a module")
    raise UsageError(
        f"{spec.bin or spec.system} is not a protocol written in Python, so it has no other version"
    )


def is_installed(path: Path) -> bool:
    """Return whether a path is among Python's installed packages, which may be inside a working tree."""
    return any(map(path.is_relative_to, _site_packages()))


@cache
def _site_packages() -> frozenset[Path]:
    return frozenset(Path(sysconfig.get_path(kind)).resolve() for kind in ("purelib", "platlib"))


@cache
def root_of(source: Path) -> Path:
    """Return the directory that a version mirrors: the file's repository, or else the place it is imported from."""
    try:
        return package_of(source)[0] if is_installed(source) else repository_of(source)
    except UsageError:
        return package_of(source)[0]


def compose_root(file: Path) -> Path:
    """Return the directory that a version of a Compose file mirrors: its repository, or else its own directory."""
    try:
        return repository_of(file.absolute().parent)
    except UsageError:
        return file.absolute().parent.resolve()


def located(spec: RunSpec, version: str) -> str:
    """Return ``resolved`` for a version of the run's protocol. Raises UsageError."""
    if is_stack(spec):
        return resolved(compose_root(Path(spec.system)), version)
    source = source_of(spec)
    if is_installed(source) and not os.path.isdir(version):  # noqa: PTH112 (never raises)
        raise UsageError(
            f"{spec.system} is installed without its git repository; install a checkout with `pip install -e`, "
            "or name a directory"
        )
    return resolved(root_of(source), version)


def is_stack(spec: RunSpec) -> bool:
    """Return whether the run's system is a Compose file. Its versions are refs or directories."""
    return spec.bin is None and is_compose(spec.system)


def is_third_party(spec: RunSpec) -> bool:
    """Return whether the run's system is a client file or an adapter. Its versions are directories or images."""
    if is_stack(spec):
        return False
    with as_usage_error(UserFileError, "system: "):
        return spec.bin is None and spec.system not in SYSTEMS and system_in(spec.system) is None


def pinned(spec: RunSpec) -> RunSpec:
    """Return ``spec`` with commits and absolute paths for versions, so that it keeps its meaning when a ref moves."""
    named = {field: version for field in VERSION_FIELDS if (version := getattr(spec, field)) is not None}
    if named and (spec.bin is not None or is_third_party(spec)):
        paths = {field: str(Path(one).resolve()) for field, one in named.items() if os.path.isdir(one)}  # noqa: PTH112
        return spec if spec.traits.has_containers else replace(spec, **paths)
    for field in (*VERSION_FIELDS, "checks_from"):
        if (version := getattr(spec, field)) is not None and not _COMMIT.fullmatch(version):
            with as_usage_error(UsageError, f"{field}: "):
                spec = replace(spec, **{field: located(spec, version)})
    return spec


def label(version: str | None) -> str:
    """Name a version in a message: by its short hash or its directory."""
    if version is None:
        return "the working tree"
    return version[:8] if _COMMIT.fullmatch(version) else version
