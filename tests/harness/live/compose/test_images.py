"""Which images a run builds, in which order, and from what. Nothing is built here."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from harness.errors import UsageError
from harness.live.compose.images import Images
from harness.systems.compose import safety
from tests.harness.live.compose.files import read, rewritten, with_settings

pytestmark = pytest.mark.needs("compose")


def test_a_build_starts_from_this_runs_image_of_another_service(tmp_path: Path) -> None:
    (tmp_path / "Dockerfile").write_text("FROM shop\n")
    (tmp_path / "worker").write_text("ARG BASE\nFROM $BASE\nCOPY --from=other /a /a\n")
    (tmp_path / "worker.dockerignore").write_text("secret")
    text = """
        name: stack
        services:
          cron: {build: {dockerfile_inline: "FROM stack-worker\\nRUN echo $$HOME"}}
          web: {build: ., image: shop}
          worker: {build: {dockerfile: worker, args: {BASE: "docker.io/library/shop:latest"}}}
    """
    images = Images(read(tmp_path, text))
    cron, web, worker = (images.model(tmp_path)["services"][name] for name in ("cron", "web", "worker"))
    assert images.rounds() == [["web"], ["worker"], ["cron"]]
    assert web["build"]["dockerfile"] == "Dockerfile"  # it extends the image whose name it takes
    copy = Path(worker["build"]["dockerfile"])
    assert copy.read_text().splitlines()[1:] == [f"FROM {web['image']}", "COPY --from=other /a /a"]
    assert Path(f"{copy}.dockerignore").read_text() == "secret"
    assert cron["build"]["dockerfile_inline"] == f"FROM {worker['image']}\nRUN echo $$HOME"


def test_a_service_without_replicas_builds_its_image_if_another_uses_it(tmp_path: Path) -> None:
    text = """
        services:
          app: {image: shop, depends_on: [base]}
          base: {build: {context: ., privileged: true}, image: shop, scale: 0}
          unused: {build: {context: absent, privileged: true}, scale: 0}
    """
    found = read(tmp_path, text)
    with pytest.raises(UsageError, match="privileged:base"):
        safety.check(found)
    services = rewritten(with_settings(found, allow=["privileged:base"]))["services"]
    built = Images(found).model(tmp_path)["services"]
    assert set(services) == {"app", "app--pod"}
    assert {name: one["image"] for name, one in built.items()} == {"base": services["app"]["image"]}


def test_contexts_and_mounts_use_this_runs_images(tmp_path: Path) -> None:
    (tmp_path / "Dockerfile").write_text("FROM shop\n")
    text = """
        services:
          a: {build: base}
          app: {build: .}
          base: {build: base, image: shop, scale: 0}
    """
    found = read(tmp_path, text)  # older versions of Compose reject the following
    contexts = {"shop": "service:base", "named": "docker-image://shop", "other": "docker-image://debian"}
    found.services["app"]["build"]["additional_contexts"] = contexts
    found.services["app"]["volumes"] = [{"type": "image", "source": "shop", "target": "/shop"}]
    images = Images(found)
    built = images.model(tmp_path)["services"]
    tag = built["a"]["image"]
    assert images.rounds() == [["a"], ["app"]]
    assert built["app"]["build"]["dockerfile"] == "Dockerfile"
    assert built["app"]["build"]["additional_contexts"] == contexts | {
        "shop": "service:a",
        "named": f"docker-image://{tag}",
    }
    assert rewritten(found)["services"]["app"]["volumes"][0]["source"] == tag


def test_builds_that_need_each_other_are_rejected(tmp_path: Path) -> None:
    text = """
        services:
          a: {image: one, build: {dockerfile_inline: FROM two}}
          b: {image: two, build: {dockerfile_inline: FROM one}}
    """
    with pytest.raises(UsageError, match="a -> b -> a"):
        Images(read(tmp_path, text))


def test_two_runs_of_a_file_build_one_after_the_other(tmp_path: Path) -> None:
    found, events = read(tmp_path, "services: {app: {build: .}}"), []

    async def build() -> None:
        async with Images(found).locked():
            events.append("begin")
            await asyncio.sleep(0)
            events.append("end")

    async def both() -> None:
        await asyncio.gather(build(), build())

    asyncio.run(both())
    assert events == ["begin", "end"] * 2
