"""Generates the JSON Schemas of campaigns, schedules and projects, with which editors complete and check them.

Types, limits and descriptions come from the structs that validate those files, and names from the registries. What
depends on the system under test, such as the names of its nodes, is checked only when the file is run.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any

import msgspec

from checkers import registry as checkers
from harness.campaigns.criteria.pass_criteria import Gate
from harness.campaigns.defining.campaign import FIXED, Campaign, Group
from harness.planning import project_file
from harness.planning.field_docs import field_docs
from harness.planning.project_file import CommandSettings
from harness.planning.run_options import OPTIONS, Option
from harness.planning.spec import RunSpec
from harness.planning.system_registry import adapters
from nemeses import registry as nemeses
from nemeses import targets
from nemeses.family import Family, Parameter, Shape
from nemeses.fault import Fault
from nemeses.schedule import Schedule
from nodes.promises import Promises
from nodes.systems import SYSTEMS
from workloads import drivers
from workloads import registry as workloads

Json = dict[str, Any]

DRAFT = "http://json-schema.org/draft-07/schema#"
"""the newest draft that all common editors support"""
REFERENCE = "#/definitions/{name}"
DESCRIBED = (Campaign, Group, Gate, RunSpec, Promises, Fault, CommandSettings)
"""the structs whose fields have docstrings"""
FILE = {"type": "string", "pattern": r"[./]"}
"""a path or an importable object, which may stand in place of a name"""
TEXT = {"type": "string"}


def campaign_schema() -> Json:
    """Return the schema of a campaign file."""
    definitions = _definitions(Campaign, RunSpec, Promises)
    fields = _fields(definitions.pop("RunSpec")["properties"], definitions.pop("Promises")["properties"])
    definitions |= {f"field-{name}": schema for name, schema in fields.items()}
    values = {name: _reference(f"field-{name}") for name in fields}
    definitions["Defaults"] = _mapping(values)
    definitions["Matrix"] = _mapping({name: _alternatives(values[name], fields[name]) for name in fields})
    for owner in ("Campaign", "Group"):
        _retype(definitions[owner], "defaults", _reference("Defaults"))
        _retype(definitions[owner], "matrix", _reference("Matrix"))
    return _document("Campaign", definitions)


def project_schema() -> Json:
    """Return the schema of ``splitbrain.toml``."""
    definitions = _definitions(RunSpec, Promises, CommandSettings)
    fields = _fields(definitions.pop("RunSpec")["properties"], definitions.pop("Promises")["properties"])
    fields |= definitions.pop("CommandSettings")["properties"]
    fields["args"] = {"anyOf": [_list(TEXT), TEXT], **_description(fields["args"])}

    def keys(names: Iterable[str]) -> Json:
        return {key: _reference(name) for name in names for key in (project_file.key_of(name), name)}

    commands = {
        command: _mapping(keys(name for name in names if name not in project_file.SYSTEM_FIELDS))
        for command, names in project_file.COMMANDS.items()
    }
    table = keys(project_file.SETTINGS) | commands
    systems = {"type": "object", "additionalProperties": _mapping(table)}
    used = {name: fields[name] for name in project_file.SETTINGS}
    return _document("Project", {"Project": _mapping(table | {project_file.SYSTEMS: systems}), **used})


def schedule_schema() -> Json:
    """Return the schema of a schedule file."""
    return _document("Schedule", _definitions(Schedule))


def _document(root: str, definitions: Json) -> Json:
    top = definitions.pop(root)
    return {"$schema": DRAFT, **top, "title": f"Splitbrain {root.lower()}", "definitions": definitions}


def _definitions(*structs: type) -> Json:
    """Return the schemas of these structs and of those that they contain, by class name."""
    _, definitions = msgspec.json.schema_components(structs, ref_template=REFERENCE)
    for struct in DESCRIBED:
        if struct.__name__ in definitions:
            for field, doc in field_docs(struct).items():
                definitions[struct.__name__]["properties"][field]["description"] = _sentence(doc)
    _name_faults(definitions["Fault"])
    return definitions


def _sentence(doc: str) -> str:
    text = " ".join(doc.replace("``", "`").split())
    return text[:1].upper() + text[1:]


def _reference(name: str) -> Json:
    return {"$ref": REFERENCE.format(name=name)}


def _mapping(properties: Mapping[str, Json]) -> Json:
    return {"type": "object", "properties": properties, "additionalProperties": False}


def _list(item: Json) -> Json:
    return {"type": "array", "items": item}


def _alternatives(value: Json, field: Json) -> Json:
    return {**_list(value), "minItems": 1, **_description(field)}


def _description(schema: Json) -> Json:
    return {"description": schema["description"]} if "description" in schema else {}


def _retype(owner: Json, key: str, schema: Json) -> None:
    """Give a property another schema, and keep its description."""
    properties = owner["properties"]
    properties[key] = {"allOf": [schema], **_description(properties[key])}


def _named(names: Iterable[str], other: Json = FILE) -> Json:
    """Return the schema of one of ``names``, which editors suggest, or of an ``other`` text."""
    return {"anyOf": [{"enum": list(dict.fromkeys(names))}, other]}


def _explained(docs: Mapping[str, str]) -> Json:
    """Return the schema of one of these names. Editors show the description of each."""
    return {"enum": list(docs), "enumDescriptions": [_sentence(doc) for doc in docs.values()]}


# --- the fields of a run ------------------------------------------------------------------------------------


def _fields(declared: Mapping[str, Json], promises: Mapping[str, Json]) -> dict[str, Json]:
    """Return the schema of each field that a campaign may set. Those that planning validates are narrowed."""
    nemesis = _nemesis()
    checker = _named([*checkers.names(), *checkers.RELEASED_NAMES])
    bugs = (bug for system in SYSTEMS.values() for bug in system.bugs)
    narrowed = {
        "system": _named([*SYSTEMS, *adapters()]),
        "workload": _named([*workloads.names(), *workloads.ALIASES, drivers.NAME]),
        "bug": _named(bugs, {"type": ["string", "null"]}),
        "nemesis": {"anyOf": [_list(nemesis), nemesis, _nemesis_text()]},
        "checkers": {"anyOf": [_list(checker), TEXT]},
        "long_fault": {"type": "boolean"},  # its default in a campaign is not that of the struct
        "options": _mapping({name: _option(option) for name, option in OPTIONS.items()}),
        "promises": _mapping({name: _promise(schema) for name, schema in promises.items()}),
    }
    return {
        name: {**narrowed.get(name, schema), **_description(schema)}
        for name, schema in declared.items()
        if name not in FIXED
    }


def _fault_name_pattern() -> str:
    """Return the pattern of a fault's name. After the type, any word may be the name of a node or a group."""
    types = "|".join(map(re.escape, nemeses.names())).replace("\\-", "-")
    return rf"(?:{types}|[^,]*\.py)(?::[^,]+)?"


def _nemesis() -> Json:
    docs = {}
    for family in map(nemeses.get, nemeses.names()):
        docs[family.name] = family.doc
        docs |= {f"{family.name}:{shape.name}": shape.doc for shape in family.shapes if shape.weight}
    return {"anyOf": [_explained(docs), {**TEXT, "pattern": f"^{_fault_name_pattern()}$"}]}


def _nemesis_text() -> Json:
    name = f" *{_fault_name_pattern()} *"
    return {**TEXT, "pattern": f"^(?:none|{name}(?:,{name})*)?$"}


def _option(option: Option[Any]) -> Json:
    scope = f" It applies only {option.scope.words}." if option.scope.words else ""
    return {**msgspec.json.schema(option.kind.type), "description": f"{_sentence(option.kind.words)}.{scope}"}


def _promise(schema: Json) -> Json:
    """A list of names may also be a text with commas."""
    return {**schema, "type": ["array", "string"]} if schema.get("type") == "array" else schema


# --- faults -------------------------------------------------------------------------------------------------


def _name_faults(fault: Json) -> None:
    """Limit a fault to the known types and targets, to the variants of its type, and to its variant's parameters."""
    families = [nemeses.get(name) for name in nemeses.names()]
    types = _explained({family.name: family.doc for family in families})
    _retype(fault, "family", {"anyOf": [types, {**TEXT, "pattern": r"\.py$|:"}]})
    _retype(fault, "target", {"anyOf": [_explained(targets.NAMES), {**_list(TEXT), "minItems": 1}]})
    _retype(fault, "parameters", {"type": "object"})
    fault["allOf"] = [_if("family", family.name, _variants(family)) for family in families]


def _if(key: str, value: str, then: Json) -> Json:
    return {"if": {"properties": {key: {"const": value}}, "required": [key]}, "then": then}


def _variants(family: Family) -> Json:
    return {
        "properties": {"shape": _explained({shape.name: shape.doc for shape in family.shapes})},
        "allOf": [_if("shape", shape.name, _parameters(shape)) for shape in family.shapes],
    }


def _parameters(shape: Shape) -> Json:
    described = {one.name: {**_parameter(one), "description": _sentence(one.doc)} for one in shape.parameters}
    required = [one.name for one in shape.parameters if not one.optional]
    return {
        "properties": {"parameters": {**_mapping(described), "required": required}},
        "required": ["parameters"] if required else [],
    }


def _parameter(parameter: Parameter) -> Json:
    if parameter.names:
        return {"anyOf": [TEXT, _list(TEXT)]}
    if parameter.is_path:
        return TEXT
    if parameter.choices:
        return {"enum": list(parameter.choices)}
    return {"type": "integer", "minimum": parameter.low, "maximum": parameter.high}
