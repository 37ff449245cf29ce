"""The messages that the troubleshooting page quotes are still in the source."""

from __future__ import annotations

import re

import pytest

from pytest_splitbrain import PACKAGES
from tests.docs import pages

MESSAGES = re.compile(r"^```text\n(.*?)^```$", re.MULTILINE | re.DOTALL)
CONTINUATION = re.compile(r'"\n\s*f?"')
"""the gap between two parts of a string that is written on several lines"""


def missing(messages: list[str], source: str) -> list[str]:
    """Return the messages that are not in the source. In a message, ``...`` stands for a field of an f-string."""
    printed = re.sub(r"\{[^{}\n]*\}", "...", CONTINUATION.sub("", source))
    return [message for message in messages if message not in printed]


def test_every_quoted_message_is_in_the_source():
    messages = "".join(MESSAGES.findall(pages.text("troubleshooting.md"))).splitlines()
    modules = [path for name in PACKAGES for path in (pages.DOCS.parent / name).rglob("*.py")]
    assert messages
    assert missing(messages, "".join(path.read_text(encoding="utf-8") for path in modules)) == []


@pytest.mark.parametrize(("verb", "is_missing"), [("start", False), ("respond", True)])
def test_a_reworded_message_is_found(verb, is_missing):
    source = 'f"node {name} did "\n    f"not start in {limit:g} s"'
    assert bool(missing([f"node ... did not {verb} in ... s"], source)) == is_missing
