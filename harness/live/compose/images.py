"""Gives the images that a project builds tags of our own, so that a run neither changes nor uses the user's."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import ExitStack, asynccontextmanager, suppress
from hashlib import blake2b
from pathlib import Path
from typing import Any
lazy import fcntl

import msgspec

from harness.systems.compose import builds, safety
from harness.systems.compose.project import Project

NAME = builds.BUILT_IMAGES
"""The repository of the images. It also names the project that builds them, which Compose records in each image."""
POLL_S = 0.1


class Images:
    """The builds of a project. Their tags are the same in every run. The constructor raises UsageError."""

    def __init__(self, project: Project) -> None:
        self._project = project
        self._builds = builds.needed(project)
        self._tags = {name: self._tag(name) for name in self._builds}
        self._builders = {tag: name for name, tag in reversed(self._tags.items())}
        """tag -> the one service that builds it for all that have the same build"""

    def _tag(self, name: str) -> str:
        service = self._project.model["services"][name]
        identity = ascii(self._project.files[0]), service["build"], service.get("platform")
        return f"{NAME}:{blake2b(msgspec.json.encode(identity, order='sorted'), digest_size=8).hexdigest()}"

    def use(self, name: str, service: dict[str, Any]) -> None:
        """Make a service use our tags, and build nothing. Not even a pull replaces a user's image."""
        is_built = False
        for mapping, key, builder in list(builds.uses(self._project, name, service)):
            mapping[key] = self._tags[builder]
            is_built |= mapping is service
        service.pop("build", None)
        service["pull_policy"] = "never" if is_built or service.get("pull_policy") == "never" else "missing"

    def rounds(self) -> list[list[str]]:
        """Return the services to build, in groups that need only the images of earlier groups."""
        depths = {name: self._builds[name].depth for name in self._builders.values()}
        return [sorted(n for n in depths if depths[n] == depth) for depth in sorted(set(depths.values()))]

    def model(self, scratch: Path) -> dict[str, Any]:
        """Return a project that only builds the images. Changed Dockerfiles are written to ``scratch``."""
        services = {}
        for tag, name in self._builders.items():
            services[name] = {"image": tag, "build": self._section(name, scratch)}
            if platform := self._project.model["services"][name].get("platform"):
                services[name]["platform"] = platform
        return {"name": NAME, "services": services, "secrets": self._project.model.get("secrets", {})}

    def _section(self, name: str, scratch: Path) -> dict[str, Any]:
        build = self._builds[name]
        dropped = ["tags", "cache_to", "pull"]
        if not safety.reads_labels(self._project):
            dropped.append("labels")  # a container inherits those of its image
        if len(build.section.get("platforms", ())) > 1:
            dropped.append("platforms")  # as `up` does
        section = {key: value for key, value in build.section.items() if key not in dropped}
        for key, builder in build.contexts.items():
            contexts, tag = section["additional_contexts"], self._tags[builder]
            is_service = contexts[key].startswith(builds.SERVICE)
            ours = builds.SERVICE + self._builders[tag] if is_service else builds.IMAGE + tag
            section["additional_contexts"] = contexts | {key: ours}
        if build.references:
            section |= self._dockerfile(build, scratch / f"{name}.Dockerfile")
        return section

    def _dockerfile(self, build: builds.Build, copy: Path) -> dict[str, str]:
        """Return the keys of a build whose Dockerfile names our tags. Not every builder can redirect a name."""
        text = build.text
        for used, builder in reversed(build.references.items()):
            text = text[: used.start] + self._tags[builder] + text[used.end :]
        if "dockerfile_inline" in build.section:
            return {"dockerfile_inline": text.replace("$", "$$")}
        copy.write_text(text, "utf-8", errors="surrogateescape")
        with suppress(OSError):
            ignored = Path(f"{builds.dockerfile_path(build.section)}.dockerignore").read_bytes()
            Path(f"{copy}.dockerignore").write_bytes(ignored)
        return {"dockerfile": str(copy).replace("$", "$$")}

    @asynccontextmanager
    async def locked(self) -> AsyncIterator[None]:
        """Keep other runs of the Compose file from moving the tags. Two builds of one tag at once can fail."""
        with ExitStack() as leaving:
            with suppress(OSError, ImportError):  # Windows and some file systems have no such locks
                file = leaving.enter_context(self._project.files[0].open("rb"))
                while self._builds:
                    with suppress(BlockingIOError):
                        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                        break
                    await asyncio.sleep(POLL_S)
            yield
