"""Writes JUnit XML."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Literal, NamedTuple
from xml.etree.ElementTree import Element, SubElement, indent, tostring

from splitbrain_io.printable import printable

MESSAGE_MAX = 500


class Outcome(NamedTuple):
    """Why a case has not passed. GitLab shows only ``text``, so that is the whole message if there is no other."""

    tag: Literal["failure", "error", "skipped"]
    message: str
    type: str = ""
    text: str = ""


def case(
    classname: str, name: str, seconds: float = 0, outcome: Outcome | None = None, output: str = ""
) -> Element:
    element = Element("testcase", classname=classname, name=name, time=f"{seconds:.3f}")
    if outcome:
        kind = {"type": outcome.type} if outcome.type else {}
        reason = SubElement(element, outcome.tag, kind, message=outcome.message[:MESSAGE_MAX])
        reason.text = outcome.text or outcome.message
    if output:
        SubElement(element, "system-out").text = output
    return element


def suite(
    name: str, cases: Iterable[Element], output: str = "", properties: Mapping[str, str] | None = None
) -> Element:
    element = Element("testsuite", name=name)
    if properties:
        listed = SubElement(element, "properties")
        listed.extend(Element("property", name=key, value=value) for key, value in properties.items())
    element.extend(cases)
    if output:
        SubElement(element, "system-out").text = output
    return element


def document(*suites: Element) -> str:
    """Return the suites with their totals. There is no XML declaration, so a comment may be put before them."""
    root = Element("testsuites")
    root.extend(suites)
    for group in (root, *suites):
        for total, tag in (("tests", "testcase"), ("failures", "failure"), ("errors", "error")):
            group.set(total, str(len(group.findall(f".//{tag}"))))
        group.set("time", f"{sum(float(one.attrib['time']) for one in group.iter('testcase')):.3f}")
    indent(root)
    return printable(tostring(root, encoding="unicode")) + "\n"
