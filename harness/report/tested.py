"""Name what a run tested: the system, its version, its configuration and each node's command."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path

import msgspec

from harness.diagnosis import prose
from harness.planning.spec import VERSION_FIELDS
from harness.planning.versions import label
from harness.storage import project_commit, project_programs
from harness.storage.launch import Launch, read_launches
from harness.storage.logs import log_files
from harness.storage.redaction import Redactor
from harness.storage.run_reader import Run
from harness.systems.compose.builds import BUILT_IMAGES
from harness.systems.compose.project import is_compose
from nemeses.phrases import mapping
from nodes.systems import SYSTEMS

BANNER_BYTES, VERSIONS_MAX = 1 << 16, 3
_NUMBER = r"(\d+\.\d+(?:\.\d+)?(?:-[a-z][\w.]*)?)(?!\.?\d)"
BANNERS = (
    re.compile(rf"\b([a-z][a-z_]+)(?:[ \"':{{]{{1,4}}|[.-])version[ \"':=]{{1,4}}v?{_NUMBER}", re.IGNORECASE),
    re.compile(rf"\bstarting ([a-z][\w -]{{1,30}}?) v?{_NUMBER}", re.IGNORECASE),
    re.compile(rf"\b([a-z]\w+)(?:@\S+)? v{_NUMBER}", re.IGNORECASE),
    re.compile(
        rf"\bstarting ([a-z][\w -]{{1,30}})\.*\r?\n.{{0,80}}\bversion:[ \"']+v?{_NUMBER}", re.IGNORECASE
    ),
)
"""how programs announce their name and version"""
NOT_PROGRAMS = frozenset({"go", "cluster", "initial", "local", "protocol", "api", "tls", "to", "from", "the"})


class Tested(msgspec.Struct):
    """``commands`` and ``files`` have (label, text) pairs. ``version`` says where each part was found."""

    system: str
    version: str
    configuration: str
    commands: list[tuple[str, str]]
    files: list[tuple[str, str]]
    name: str = ""
    """what its maintainers call the system, with its version, if that is known; else the name of its file"""


def tested(run: Run, redactor: Redactor) -> Tested:
    spec, launches = run.spec, read_launches(run.folder)
    name = Path(str(spec.get("bin") or spec.get("system", "raft"))).name
    nodes = f"{prose.count(len(run.nodes()), 'node')} {run.traits.where}".strip()
    if name.endswith((".yaml", ".yml")) and (groups := mapping(spec.get("groups"))):
        name += f" ({prose.listing(list(map(str, groups)), 8)})"
    settings = {key: spec.get(key) for key in ("bug", "args", "promises")}
    settings |= {key: mapping(spec.get("options")).get(key) for key in ("config", "image", "compose")}
    variables = sorted({variable for launch in launches.values() for variable in launch.variables})
    stated = [f"{key} {prose.compact(value)}" for key, value in settings.items() if value]
    stated += [f"variables {', '.join(variables)} (values not stored)"] if variables else []
    commands = [(node, _command(launch)) for node, launch in launches.items()]
    if "libraries" in run.made_by:
        commands = [
            (node, f"# a Python process that runs each client of {name} in a thread") for node in launches
        ]
    files = [(f"{node}: {path}", text) for node, one in launches.items() for path, text in one.files.items()]
    project = project_commit.recorded(run.made_by) if project_programs.is_own(run) else None
    return Tested(
        f"{name}, {nodes}",
        redactor.text("; ".join([*([str(project)] if project else []), *_versions(run)])) or "not recorded",
        redactor.text("; ".join(stated)),
        [(node, redactor.text(command)) for node, command in commands],
        [(label, redactor.text(text)) for label, text in files],
        redactor.text(project.name if project else _name(run)),
    )


def _libraries(run: Run) -> str:
    recorded = run.made_by.get("libraries")
    return ", ".join(map(str, recorded)) if isinstance(recorded, list) else ""


def _name(run: Run) -> str:
    """Name a client file's system by its library, its declared version or its banner, and any other by its file."""
    file = Path(str(run.spec.get("bin") or run.spec.get("system")))
    if file.suffix != ".py" or run.spec.get("bin") or run.made_by.get("roles") or run.traits.is_simulated:
        return file.name
    if project_programs.needs_sources(run):  # A banner would be that of a server which the project uses.
        return Path(str(run.made_by.get("folder"))).name
    if libraries := _libraries(run):
        return libraries
    if declared := run.made_by.get("system_version"):
        return f"{file.stem.removesuffix('_client')} {declared}"
    return next(_banners(log_files(run.folder).values()), file.name)


def _command(launch: Launch) -> str:
    return shlex.join(launch.command) + (f"  # image {launch.image}" if launch.image else "")


def _versions(run: Run) -> Iterator[str]:
    """Yield the run's commits or the declared version, or else what the logs and the file's hash show."""
    system = str(run.spec.get("system", "raft"))
    version, old = (run.spec.get(field) for field in VERSION_FIELDS)
    if is_compose(system) and "system_version" not in run.made_by:
        yield from _services(run)
        yield from [f"upgraded from {label(str(old))} to the working tree"] if old else []
    elif old and system not in SYSTEMS and not run.made_by.get("roles"):  # a third-party system
        yield f"{run.made_by.get('system_version', 'the version under test')}, upgraded from {old}"
    elif version and not old and project_commit.recorded(run.made_by) and project_programs.is_own(run):
        return
    elif version or old:
        yield label(str(version) if version else None) + (f", upgraded from {label(str(old))}" if old else "")
    elif isinstance(declared := run.made_by.get("system_version"), str):
        yield declared
    elif libraries := _libraries(run):
        yield libraries
    elif system in SYSTEMS and not run.spec.get("bin") and not system.endswith(".py"):
        yield _built_in(run)
    elif banners := list(dict.fromkeys(_banners(log_files(run.folder).values())))[:VERSIONS_MAX]:
        yield f"{', '.join(banners)} (from the logs)"
    elif project_programs.needs_sources(run) and not run.spec.get("bin"):
        return
    elif digest := run.made_by.get("program") or mapping(run.made_by.get("files")).get(system):
        yield _hashed(run, system, str(digest)[:12])


def _hashed(run: Run, system: str, digest: str) -> str:
    """Describe the hash of a program or a protocol. That of a client file is no version of the system."""
    name = Path(str(run.spec.get("bin") or system)).name
    if run.spec.get("bin") or run.made_by.get("roles") or run.traits.is_simulated:
        return f"SHA-256 {digest} of {name}"
    return f"not recorded (only the client file {name} was hashed: SHA-256 {digest})"


def _built_in(run: Run) -> str:
    """Name the code of a reference protocol. A working tree may differ from the release whose number it has."""
    harness = f"built into Splitbrain {run.made_by.get('splitbrain', '(version not recorded)')}"
    sources = run.made_by.get("sources")
    return f"{harness}, source hash {str(sources)[:12]}" if sources else harness


def _services(run: Run) -> Iterator[str]:
    """Yield what each service of a Compose file began with: its image, and the version that its own log announces."""
    launches = read_launches(run.folder)
    logs = log_files(run.folder)
    alike: dict[str, list[str]] = {}
    for service, nodes in mapping(run.spec.get("groups")).items():
        node = str(nodes[0]) if isinstance(nodes, list) and nodes else ""
        image = launches[node].image.partition(" ")[0] if node in launches else ""
        origin = "built from source" if image.startswith(f"{BUILT_IMAGES}:") else image and f"image {image}"
        banner = next(_banners([logs[node]] if node in logs else []), "")
        if text := ", ".join(filter(None, (origin, banner and f"logs {banner}"))):
            alike.setdefault(text, []).append(str(service))
    yield from (f"{prose.listing(services, 8)}: {text}" for text, services in alike.items())


def _banners(logs: Iterable[Path]) -> Iterator[str]:
    """Yield the first name and version of each form at the start of each log."""
    for path in logs:
        with suppress(OSError), path.open("rb") as file:
            start = file.read(BANNER_BYTES).decode(errors="replace")
            for banner in BANNERS:
                found = (one for one in banner.finditer(start) if one[1].lower() not in NOT_PROGRAMS)
                if first := next(found, None):
                    yield f"{first[1]} {first[2]}".removeprefix("buildInfo ")
