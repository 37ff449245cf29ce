"""Which images a Dockerfile uses."""

from __future__ import annotations

import pytest

from harness.systems.compose import dockerfile

STAGES = "FROM a AS One\nFROM b AS two\nFROM one AS three\nCOPY --from=c /x /x\n"


@pytest.mark.parametrize(
    ("text", "target", "expected"),
    [
        ("", "", []),
        ("from --platform=$BUILDPLATFORM \\\n  # why\n  a:1 as x\r\n", "", ["a:1"]),
        ("# escape=`\nFROM `\n a\nRUN dir c:\\\nCOPY --from=b x y", "", ["a", "b"]),
        ("ARG GIVEN=old\nFROM $GIVEN", "", ["new"]),
        ('ARG R="a" T\nARG I=${R}:${T:-${R}1}\nFROM ${I}${T:+-slim}', "", ["a:a1"]),
        ("FROM a\nRUN --mount=type=bind,from=b,target=/b echo --from=c", "", ["a", "b"]),
        ("FROM a\nRUN python3 <<'END'\nfrom b import c\nEND\nCOPY --link --from=d x y", "", ["a", "d"]),
        ("FROM a AS a\nFROM b\nCOPY --from=0 x y", "", ["a", "b"]),
        ("ARG TARGETARCH\nFROM a AS on-amd64\nFROM on-$TARGETARCH", "", ["a"]),
        (STAGES, "", ["a", "c"]),
        (STAGES, "two", ["b"]),
    ],
)
def test_the_images_of_the_needed_stages_are_found(text: str, target: str, expected: list[str]) -> None:
    found = dockerfile.images(text, {"GIVEN": "new"}, target)
    assert [used.name for used in found] == expected
    for used in found:
        written = text[used.start : used.end]
        assert written == used.name or written.startswith("$")
