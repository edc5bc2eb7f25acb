"""Loads the case files strictly, so that a misspelled or repeated key cannot disable an expectation."""

import re
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

from lab.api import Json
from lab.wait import Failure

ROOT = Path(__file__).resolve().parents[1]
PROFILES = ("HTTP", "gRPC", "TLS", "TCP", "UDP", "charts", "ballast")

# A schema is a type, a regular expression, [item], (alternatives), {str: value}, or {key: value}, where "!" marks
# a required key.
CONDITIONS = [r"\w+(=(True|False|Unknown)(/\w+)?)?"]
REF = r"[A-Z]\w+(/[\w.-]+){0,2}"
HEADERS = {str: (str, [str], type(None))}
LISTENERS = {str: {"kinds": [str], "routes": int, "conditions": CONDITIONS}}
REQUEST = {
    "to": REF,
    "listener": str,
    "port": int,
    "protocol": "http|h2|grpc|websocket|tcp|udp|dns",
    "method": str,
    "host": str,
    "path": str,
    "rpc": str,
    "headers": {str: str},
    "body_bytes": int,
    "backend_sets": {str: str},
    "sni": str,
    "trust": REF,
    "certificate": REF,
    "status": (int, [int]),
    "backend": (str, type(None)),
    "namespace": str,
    "received": {"host": str, "path": str, "headers": HEADERS, "tls": bool, "sni": str, "certificate": REF},
    "response_headers": HEADERS,
    "redirect": {"scheme": str, "host": str, "port": int, "path": str, "query": str},
    "backend_named_by": str,
    "mirrors": {str: int},
    "weights": {str: int},
    "repeat": int,
    "fails": "response|connection|handshake",
}
STATUS = {
    "of!": REF,
    "parent": str,
    "parent_count": int,
    "conditions": CONDITIONS,
    "listeners": LISTENERS,
    "some_listeners": LISTENERS,
    "listener_sets": int,
    "addresses": [str],
}
INGRESS = {
    "namespace": str,
    "host": str,
    "tls": (bool, [dict]),
    "type": "Prefix|Exact|ImplementationSpecific",
    "paths": {str: r"[\w-]+:[\w-]+"},
    "annotations": {str: str},
}
STEP = {
    "ingresses": {str: INGRESS},
    "checked": {"of!": REF, "verdict!": "works|differs|refused"},
    "members": {"of!": str, "prefix!": str},
    "ready": "gateways",
    "accepted": (REF, [REF]),
    "unresolved": {"of!": REF, "reason!": str},
    "rejected": {"of!": REF, "reason!": str},
    "status": STATUS,
    "address": REF,
    "infrastructure": REF,
    "event": {"of!": REF, "type": "Normal|Warning", "reason": str, "message": str},
    "defaults": REQUEST,
    "requests": [REQUEST],
    "apply": [dict],
    "patch": {"of!": REF, "with!": (dict, [dict])},
    "delete": REF,
    "copy": {"from!": REF, "to!": REF},
    "endpoints": {"of!": REF, "pods!": str},
    "age": REF,
    "rollout": REF,
    "mesh": str,
    "ballast": dict,
    "api_server": "stop|start",
    "fault": "frozen_leader|wrong_token|port_in_use|foreign_server|foreign_pool|deleted_server|frozen_node|none",
    "certificates": {str: [str]},
    "start_load": [REQUEST],
    "await_load": int,
}
CASE = {
    "profiles!": ["|".join(PROFILES)],
    "level!": "core|extended",
    "manifests": [str],
    "objects": [dict],
    "not_applicable": str,
    "steps": [STEP],
}


@dataclass
class Case:
    """One test case. The README describes the fields."""

    name: str
    profiles: list[str]
    level: str
    manifests: list[str] = field(default_factory=list)
    objects: list[Json] = field(default_factory=list)
    steps: list[Json] = field(default_factory=list)
    not_applicable: str = ""
    unsupported: str = ""


def load_cases() -> list[Case]:
    """Load all cases, with Ballast's own last because they may disrupt the control plane."""
    cases: dict[str, Case] = {}
    for path in sorted(ROOT.glob("cases/*.yaml")):
        for name, fields in _load(path, {str: CASE}).items():
            case = Case(name, **fields)
            if name in cases:
                raise Failure(f"{path.name}: {name} is already defined")
            if not (case.steps or case.not_applicable) or any(len(step) != 1 for step in case.steps):
                raise Failure(f"{path.name}: {name} needs steps that have one key each")
            cases[name] = case
    for name, reason in _load(ROOT / "unsupported.yaml", {str: r"(?s).+"}).items():
        if name not in cases or cases[name].level != "extended":
            raise Failure(f"unsupported.yaml: {name} is not an extended case")
        cases[name].unsupported = reason
    return sorted(cases.values(), key=lambda case: "ballast" in case.profiles)


def _load(path: Path, schema: object) -> Json:
    text = path.read_text()
    try:
        _reject_duplicates(yaml.compose(text, yaml.CSafeLoader), path.name)
        document: Json = yaml.load(text, yaml.CSafeLoader) or {}
    except yaml.YAMLError as error:
        raise Failure(f"{path.name}: {error}") from error
    if errors := _validate(document, schema, path.name):
        raise Failure("\n".join(errors))
    return document


def _reject_duplicates(node: yaml.Node | None, file: str) -> None:
    if isinstance(node, yaml.MappingNode):
        if len({key.value for key, _ in node.value}) != len(node.value):
            raise Failure(f"{file}:{node.start_mark.line + 1}: the mapping has a duplicate key")
        for _, child in node.value:
            _reject_duplicates(child, file)
    elif isinstance(node, yaml.SequenceNode):
        for child in node.value:
            _reject_duplicates(child, file)


def _validate(value: Any, schema: Any, where: str) -> list[str]:
    if isinstance(schema, dict) and isinstance(value, dict):
        required = [key[:-1] for key in schema if isinstance(key, str) and key.endswith("!")]
        errors = [f"{where}: missing key {key}" for key in required if key not in value]
        for key, item in value.items():
            inner = schema.get(key) or schema.get(f"{key}!") or schema.get(type(key))
            errors += _validate(item, inner, f"{where}/{key}") if inner else [f"{where}: unknown key {key}"]
        return errors
    if isinstance(schema, list) and isinstance(value, list):
        return [error for index, item in enumerate(value) for error in _validate(item, schema[0], f"{where}/{index}")]
    if isinstance(schema, tuple):
        valid = any(not _validate(value, alternative, where) for alternative in schema)
    elif isinstance(schema, str):
        valid = isinstance(value, str) and re.fullmatch(schema, value) is not None
    else:
        valid = type(value) is schema
    return [] if valid else [f"{where}: invalid value {value!r}"]
