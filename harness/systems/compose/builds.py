"""Works out which ``build`` sections a project needs, and which of them use the images of others."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from harness.errors import UsageError
from harness.systems.compose import dockerfile
from harness.systems.compose.project import Project, entries_of, host_path

SERVICE, IMAGE = "service:", "docker-image://"
"""the prefixes of additional contexts"""
BUILT_IMAGES = "splitbrain-build"
"""the repository of the images that runs build"""


class Build(NamedTuple):
    """A service's ``build`` section, and its uses of images that other services build."""

    section: dict[str, Any]
    text: str
    """its Dockerfile; empty if it cannot be read, as in a remote context"""
    references: dict[dockerfile.Reference, str]
    """a place in that text -> the service that builds the image named there"""
    contexts: dict[str, str]
    """an additional context -> the service that builds it"""
    depth: int
    """how many builds must precede it, one after the other"""


def needed(project: Project) -> dict[str, Build]:
    """Return the builds whose images are used, by service. That may be one without replicas. Raises UsageError."""
    found: dict[str, Build] = {}

    def add(name: str, waiting: tuple[str, ...]) -> None:
        if name in waiting:
            cycle = " -> ".join((*waiting[waiting.index(name) :], name))
            raise UsageError(f"system: {project.files[0].name}: builds need each other's images: {cycle}")
        if name not in found:
            build = _build(project, name)
            others = [*build.references.values(), *build.contexts.values()]
            for other in others:
                add(other, (*waiting, name))
            found[name] = build._replace(depth=max((found[other].depth + 1 for other in others), default=0))

    for name, service in project.services.items():
        for _, _, builder in uses(project, name, service):
            add(builder, ())
    return found


def uses(project: Project, name: str, service: dict[str, Any]) -> Iterator[tuple[dict[str, Any], str, str]]:
    """Yield each mapping and key in a service that names a built image, with the service that builds it."""
    if builder := name if "build" in service else _builder(project, service.get("image", "")):
        yield service, "image", builder
    for hook in service.get("pre_start", ()):
        if builder := _builder(project, hook.get("image", "")):
            yield hook, "image", builder
    for mount in (mount for mount in entries_of(service, "volumes") if mount["type"] == "image"):
        default = f"{project.model['name']}-{mount['source']}"
        if builder := _builder(project, mount["source"]) or _builder(project, default):
            yield mount, "source", builder


def other_images(project: Project) -> list[str]:
    """Return the images that the project runs or builds on, but does not build. Raises UsageError."""
    found = [one["image"] for one in project.services.values() if "image" in one and "build" not in one]
    found = [image for image in found if not _builder(project, image)]
    for build in needed(project).values():
        contexts = build.section.get("additional_contexts", {})
        used = dockerfile.images(build.text, arguments_of(build.section), build.section.get("target", ""))
        found += [one.name for one in used if one not in build.references and one.name not in contexts]
    return [image for image in dict.fromkeys(found) if image != "scratch" and dockerfile.UNKNOWN not in image]


def arguments_of(section: dict[str, Any]) -> dict[str, str]:
    """Return the build arguments that have a value."""
    return {key: value for key, value in section.get("args", {}).items() if value is not None}


def dockerfile_path(section: dict[str, Any]) -> Path:
    return host_path(section.get("context", ".")) / host_path(section.get("dockerfile", "Dockerfile"))


def _build(project: Project, name: str) -> Build:
    services = project.model["services"]
    section, own = services[name]["build"], _names(project, name)

    def other_builder(image: str) -> str:
        """A build that starts from its own name extends the image that already has this name."""
        builder = "" if _canonical(image) in own else _builder(project, image)
        return builder if builder and services[builder]["build"] != section else ""

    given = section.get("additional_contexts", {})
    contexts = {key: at.removeprefix(SERVICE) for key, at in given.items() if at.startswith(SERVICE)}
    contexts |= {
        key: other_builder(at.removeprefix(IMAGE)) for key, at in given.items() if at.startswith(IMAGE)
    }
    text = _text(section)
    references = {
        used: builder
        for used in dockerfile.images(text, arguments_of(section), section.get("target", ""))
        if _canonical(used.name) not in map(_canonical, given) and (builder := other_builder(used.name))
    }
    built = {key: builder for key, builder in contexts.items() if "build" in services.get(builder, ())}
    return Build(section, text, references, built, 0)


def _text(section: dict[str, Any]) -> str:
    if "dockerfile_inline" in section:
        return str(section["dockerfile_inline"]).replace("$$", "$")
    with suppress(OSError):  # the builder says what is wrong
        return dockerfile_path(section).read_text("utf-8-sig", errors="surrogateescape")
    return ""


def _builder(project: Project, image: str) -> str:
    """Return the service that builds an image; "" if none does."""
    builders = (name for name, service in project.model["services"].items() if "build" in service)
    return next((name for name in builders if _canonical(image) in _names(project, name)), "")


def _names(project: Project, name: str) -> set[str]:
    """Return the names that Compose would give the image that a service builds."""
    service = project.model["services"][name]
    first = service.get("image", f"{project.model['name']}-{name}")
    return {_canonical(image) for image in (first, *service["build"].get("tags", ()))}


def _canonical(image: str) -> str:
    short = re.sub(r"^(?:(?:index\.)?docker\.io/)?(?:library/)?", "", image)
    return short if ":" in short.rpartition("/")[2] else f"{short}:latest"
