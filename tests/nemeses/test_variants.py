"""Variants with a file of their own, and the released names of a variant's fields."""

from __future__ import annotations

from functools import partial
from pathlib import Path

from nemeses import registry, variants
from nemeses.family import Shape, Variant
from nemeses.fault import Fault
from nemeses.links import Between
from nemeses.phrases import Phrase
from nemeses.types import partition
from tests.nemeses.fake import FakePort, run
from tests.nemeses.streams import stream


def test_every_variant_file_is_registered() -> None:
    files = {path.stem for path in Path(variants.__file__).parent.glob("[!_]*.py")}
    known = {
        f"{family.name}_{shape.name}" for family in registry.BUILT_IN.values() for shape in family.shapes
    }
    misnamed = files - {name.replace("-", "_") for name in known}
    assert files
    assert not misnamed, "name a variant's file after its fault type and its name, as in kill_leave.py"


def test_a_variant_replaces_the_familys_hooks_only_for_itself() -> None:
    one_link = partial(partition.applied, cut=lambda *_: (Between(["n0"], ["n1"]), {}))
    family = Variant(Shape("new", "", 1), one_link, lambda *_: Phrase("new", "", "")).added_to(
        partition.FAMILY
    )

    async def links(shape: str) -> int:
        port = FakePort()
        fault = Fault(start_ms=0, stop_ms=1, family="partition", shape=shape, target=("n0",))
        async with family.applied(fault, port, stream()):
            return sum(len(list(cut)) for cut in port.cuts.values())

    assert (run(links("new")), run(links("explicit"))) == (2, 8)
    assert family.words.phrase is not None
    assert [family.words.phrase(["n0"], {"shape": s}).subject for s in ("new", "explicit")] == ["new", "n0"]
