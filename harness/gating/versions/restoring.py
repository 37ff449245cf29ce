"""Makes the versions that a gate's run needs, on another machine or after the cache was deleted.

On another machine, the gate's working tree is restored in the cache, and the user's clone stays as it is.
"""

from __future__ import annotations

import hashlib
import os
import shutil
import sys
from collections.abc import Callable, Iterator
from contextlib import chdir, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

from msgspec.structs import replace

from harness.campaigns.dask.moved_paths import Moves
from harness.errors import UsageError, one_line
from harness.gating.versions.builds import Builder, digest, files_below, id_of_image, locked
from harness.gating.versions.copy_repositories import check_out
from harness.gating.versions.redacted_files import with_secrets
from harness.live.third_party.versions import BUILD_FILE, Version
from harness.planning import cache, versions
from harness.planning.cache_access import PRIVATE, barriers_to, copying, directory_for
from harness.planning.compose_upgrades import GENERATED
from harness.planning.spec import RunSpec
from harness.running.replay import load_spec, moving_paths
from harness.storage.gate_sources import SOURCES_FILE, File, Recipe, Sources, read_sources
from splitbrain_io.english import listing

NAMES_MAX = 5


@contextmanager
def restored(run: Path, gate: Path, say: Callable[[str], None]) -> Iterator[None]:
    """During the block, a run of this gate names files and builds that exist here. Raises UsageError."""
    sources, (spec, _) = read_sources(gate), load_spec(run)
    root = Path(sources.root)
    is_at_home = root.is_dir() and (str(gate) == sources.gate or Path.cwd().is_relative_to(root))
    used = [recipe for recipe in sources.builds if _names(spec, recipe.image or recipe.directory)]
    for directory in (sources.base_directory, *(recipe.directory for recipe in used)):
        cache.use(Path(directory))
    recipes = [recipe for recipe in used if not (is_at_home and _exists(recipe))]
    lacks_base = _names(spec, sources.base_directory) and not Path(sources.base_directory).is_dir()
    if is_at_home and not recipes and not lacks_base:
        yield
        return
    try:
        clone = _clone(root if is_at_home else Path.cwd(), sources)
        sources = with_secrets(replace(sources, builds=recipes), clone, run)
        moves = _Restorer(sources, clone, say).restore(sources.builds, spec, is_at_home=is_at_home)
    except (OSError, ValueError) as e:
        raise UsageError(one_line(f"{gate / SOURCES_FILE}: cannot restore the gate's versions: {e}")) from e
    search_path = list(sys.path)
    sys.path[:0] = moves.value(sources.imports)
    try:
        with moving_paths(moves.value):
            yield
    finally:
        sys.path[:] = search_path


def _names(spec: RunSpec, place: str) -> bool:
    return bool(Moves({place: ""}).value(spec) != spec)


def _exists(recipe: Recipe) -> bool:
    return bool(id_of_image(recipe.image)) if recipe.image else Path(recipe.directory, BUILD_FILE).is_file()


def _clone(directory: Path, sources: Sources) -> Path:
    """Return the repository around a directory. Raises UsageError unless it has the base."""
    try:
        clone = versions.repository_of(directory)
        versions.commit_of(clone, sources.base)
    except UsageError as e:
        raise UsageError(
            f"this run of a gate needs its base, the commit {sources.base[:10]}, which {directory} lacks; "
            "run the command in a clone of the project, after `git fetch`"
        ) from e
    return clone


@dataclass
class _Restorer:
    """Makes the versions from the base in ``clone``."""

    sources: Sources
    clone: Path
    say: Callable[[str], None]

    def __post_init__(self) -> None:
        sources = self.sources
        self._base = versions.tree_of(self.clone, sources.base)
        untracked = {name: _inside(self.clone, name) for name in sources.untracked}
        self._untracked = {name: file for name, file in untracked.items() if file.is_file()}
        digests = {name: digest(file) for name, file in self._untracked.items()}
        inputs = ascii((self.clone, self._base, sources.changed, sources.deleted, digests))
        copies = directory_for("copies", barriers_to(self.clone))
        self._tree = copies / hashlib.sha256(inputs.encode()).hexdigest()[:20]
        self._of_files = Moves({sources.root: str(self._tree), sources.base_directory: str(self._base)})

    def restore(self, recipes: list[Recipe], spec: RunSpec, *, is_at_home: bool) -> Moves:
        """Write the gate's working tree, make these builds, and return where everything is now."""
        self._write_tree()
        root = self.clone if is_at_home else self._tree
        if not is_at_home:
            self._link_ignored()
            self.say(f"using the files that the gate tested, not your working tree: {self._tree}")
        if self.sources.untracked:
            names = listing(self.sources.untracked, NAMES_MAX)
            self.say(f"the gate's record lacks these files, so the replay has yours, if any: {names}")
        places = {self.sources.root: str(root), self.sources.base_directory: str(self._base)}
        imports = Moves(places)
        start = root if self.sources.inside == "." else _inside(root, self.sources.inside)
        start.mkdir(parents=True, exist_ok=True)
        for recipe in recipes:
            with chdir(start):
                build = self._builder(recipe, root).build(recipe.name, self._files(recipe))
            Version(str(build.directory)).import_from(imports.value(recipe.imports))
            places[recipe.directory] = str(build.directory)
            places[recipe.image or recipe.directory] = build.version
            if versions.is_stack(spec) and Path(spec.system).is_relative_to(recipe.directory):
                variables = Path(spec.system).relative_to(recipe.directory).with_name(".env")
                _link(_inside(build.directory, str(variables)), root / variables)
        return Moves(places)

    def _builder(self, recipe: Recipe, root: Path) -> Builder:
        def announce(step: str) -> None:
            self.say(f"{step} with the gate's command: {recipe.command}")

        newer = frozenset(recipe.newer)
        return Builder(root, recipe.command, announce, bool(recipe.image), newer, commit=self.sources.base)

    def _files(self, recipe: Recipe) -> dict[str, Path]:
        files = files_below(self._base)
        if not recipe.is_base:
            names = {*files, *self.sources.changed, *self._untracked}.difference(self.sources.deleted)
            files = {name: self._tree / name for name in names}
        for name, path in recipe.lent.items():
            _inside(self._tree, name)
            if os.path.lexists(moved := self._of_files.text(path)):
                files[name] = Path(moved)
        for name in files:  # a build would write it through a link
            if any(str(parent) in files for parent in PurePosixPath(name).parents):
                raise ValueError(f"expected the name of a file in a directory, got {name!r}")
        return files

    def _write_tree(self) -> None:
        """Write the change over the base, as the uncommitted edits of a repository that has the clone's commits."""
        with locked(self._tree):
            if self._tree.is_dir():
                return
            cache.make_room(self._tree)
            part = self._tree.with_suffix(".part")
            shutil.rmtree(part, ignore_errors=True)
            with copying(self.clone, part):
                shutil.copytree(self._base, part, symlinks=True, dirs_exist_ok=True)
                part.chmod(PRIVATE)  # it now has the mode of the base
                for name in self.sources.deleted:
                    _inside(part, name).unlink(missing_ok=True)
                for name, file in self.sources.changed.items():
                    _write(_cleared(part, name), file)
                for name, path in self._untracked.items():
                    shutil.copy(path, _cleared(part, name), follow_symlinks=False)
            check_out(part, self.clone, self.sources.base)
            part.rename(self._tree)

    def _link_ignored(self) -> None:
        """Lend the tree what git ignores in the clone, such as installed packages and ``.env``."""
        for name in versions.ignored_entries(self.clone):
            if not GENERATED.fullmatch(Path(name).name):
                with suppress(ValueError):  # the change has put a link in place of its directory
                    _link(_inside(self._tree, name), self.clone / name)


def _inside(tree: Path, name: str) -> Path:
    """Return the path of a recorded name. Raises ValueError if it leads out of the tree's files."""
    parts = PurePosixPath(name).parts
    path = tree.joinpath(*parts)
    if not parts or {"/", "..", ".git"} & set(parts) or not path.parent.resolve().is_relative_to(tree):
        raise ValueError(f"expected the name of a file in the repository, got {name!r}")
    return path


def _cleared(tree: Path, name: str) -> Path:
    """Make room for a file, which may replace a link or a directory."""
    path = _inside(tree, name)
    path.parent.mkdir(parents=True, exist_ok=True)
    if path.is_dir() and not path.is_symlink():
        shutil.rmtree(path)
    path.unlink(missing_ok=True)
    return path


def _write(path: Path, file: File) -> None:
    if file.kind == "link":
        path.symlink_to(os.fsdecode(file.content))
    else:
        path.write_bytes(file.content)
        path.chmod(0o755 if file.kind == "program" else 0o644)


def _link(path: Path, target: Path) -> None:
    with suppress(FileExistsError, FileNotFoundError, NotADirectoryError):
        if target.exists():
            path.symlink_to(target)
