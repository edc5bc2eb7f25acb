"""Turns schemas of the OpenAPI document into options of modules: their arguments and what is said of them.

Where an argument spec can't express a type, these keys carry it to `conform` in `module_utils/_values.py`. Ansible
ignores them:

- `shape`: the option that the dictionary forms of a `raw` value follow.
- `values`: the option for each value of a dictionary with arbitrary keys.
- `recursive`: a dictionary with the same options as the one that contains it.
"""

from __future__ import annotations

import re
from typing import Any

Schema = dict[str, Any]
Option = dict[str, Any]

SCALARS = {"boolean": "bool", "integer": "int", "number": "float", "string": "str"}
# Ansible warns of arguments with such names unless they say whether they are secrets.
SECRET_NAME = re.compile(r"pass(?!ive)|secret|token|cryptkey", re.IGNORECASE)
SERVER_ONLY = "Set by the server only"
WRITE_ONLY = "Write-only"


class Schemas:
    """The named schemas of the document."""

    def __init__(self, document: dict[str, Any]) -> None:
        self.named: dict[str, Schema] = document["components"]["schemas"]

    def resolve(self, schema: Schema) -> tuple[str, Schema]:
        """The schema behind references and `null` alternatives, with the name that it has, if any."""
        name = ""
        while True:
            alternatives = [it for it in schema.get("oneOf", []) if it.get("type") != "null"]
            if "$ref" in schema:
                name = schema["$ref"].rsplit("/", 1)[1]
                schema = self.named[name]
            elif len(alternatives) == 1:
                schema = alternatives[0]
            else:
                return name, schema

    def options(self, schema: Schema, within: tuple[str, ...] = (), whole: bool = False) -> dict[str, Option]:
        """An option for each property that callers may set. With `whole`, those that are required must be given:
        elsewhere they may be there already."""
        options = {}
        for name, of_property in schema.get("properties", {}).items():
            text = of_property.get("description") or self._described(of_property)
            if of_property.get("readOnly") or SERVER_ONLY in text:
                continue
            option = self.option(of_property, within, whole)
            is_required = name in schema.get("required", [])
            if is_required and whole:
                option["required"] = True
            elif is_required:
                option["description"].append("Required unless it is already set.")
            if WRITE_ONLY in text or of_property.get("writeOnly"):
                option["no_log"] = True
            elif SECRET_NAME.search(name):
                option["no_log"] = False
            options[name] = option
        return options

    def option(self, schema: Schema, within: tuple[str, ...], whole: bool) -> Option:
        """The option for a value of this schema; `within` names the schemas that it is part of."""
        name, resolved = self.resolve(schema)
        text = schema.get("description") or self._described(schema)
        option: Option = {"description": [text] if text else []}
        more = resolved.get("description", "")
        if (resolved.get("properties") or self.is_union(resolved)) and more not in ("", text):
            option["description"].append(more)
        default = schema.get("default", self._default(schema))
        if default not in (None, "", []) and not isinstance(default, dict) and "efault" not in text:
            option["description"].append(f"The default is `{plain(default)}`.")
        option.update(self._shape(name, resolved, within, whole))
        return option

    def _shape(self, name: str, schema: Schema, within: tuple[str, ...], whole: bool) -> Option:
        if name in within:
            # It holds itself: from here on the server alone checks it.
            return {"type": "dict", "recursive": True} if name == within[-1] else {"type": "dict"}
        within = (*within, name) if name else within
        if self.is_union(schema):
            return self._union(schema, within, whole)
        kinds = schema.get("type", "string" if "anyOf" in schema else None)
        kind = next((it for it in kinds if it != "null"), None) if isinstance(kinds, list) else kinds
        if kind == "array":
            items = self.option(schema["items"], within, whole=True)
            items.pop("description")
            shape: Option = {"type": "list", "elements": items.pop("type")}
            # Elements have no elements of their own.
            items.pop("elements", None)
            return {**shape, **items}
        if kind == "object":
            options = self.options(schema, within, whole)
            if options:
                return {"type": "dict", "options": options}
            values = schema.get("additionalProperties")
            if values and isinstance(values, dict):
                return {"type": "dict", "values": self.option(values, within, whole)}
            return {"type": "dict"}
        if kind in SCALARS:
            choices = schema.get("enum")
            return {"type": SCALARS[kind], "choices": choices} if choices else {"type": SCALARS[kind]}
        return {"type": "raw"}

    @staticmethod
    def is_union(schema: Schema) -> bool:
        """Whether it is a choice between forms."""
        return len(schema.get("oneOf", [])) > 1

    def _union(self, schema: Schema, within: tuple[str, ...], whole: bool) -> Option:
        forms = [self.resolve(form)[1] for form in schema["oneOf"]]
        if any("properties" not in form for form in forms):
            objects = [form for form in forms if "properties" in form]
            shape = {"shape": self._union({"oneOf": objects}, within, whole)} if objects else {}
            return {"type": "raw", **shape}
        tags = [form["properties"].get("type", {}).get("enum", [None])[0] for form in forms]
        options: dict[str, Option] = {}
        if all(tags):
            options["type"] = {"description": [], "type": "str", "choices": tags}
            if whole:
                options["type"]["required"] = True
        for tag, form in zip(tags, forms):
            if tag:
                options["type"]["description"].append(f"`{tag}`: {form.get('description', '')}")
            for name, option in self.options({**form, "required": []}, within, whole).items():
                if name == "type" and tag:
                    continue
                if tag:
                    option["description"] = [f"For `{tag}`. {text}" for text in option["description"]]
                known = options.setdefault(name, option)
                if known is not option:
                    known["description"] += option["description"]
        return {"type": "dict", "options": options}

    def _described(self, schema: Schema) -> str:
        """The text of an alternative to `null`, which stands inside."""
        texts = (it.get("description", "") for it in schema.get("oneOf", []))
        return next((text for text in texts if text), "")

    def _default(self, schema: Schema) -> Any:
        return next((it["default"] for it in schema.get("oneOf", []) if "default" in it), None)


def plain(value: Any) -> str:
    """A default as people write it."""
    if isinstance(value, list):
        return ", ".join(plain(item) for item in value)
    return str(value).lower() if isinstance(value, bool) else str(value)
