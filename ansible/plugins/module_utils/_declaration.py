# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""The `declaration` option of the `config` module, in each form that it accepts."""

from __future__ import annotations

import contextlib
from typing import Any

from ansible.module_utils.common.validation import check_type_dict

from ._client import ClientError
from ._kinds import DECLARED
from ._values import LABELS, conform

FORMS = "expected lists of resources, a resource with a kind, or a list of either"


def merged(given: Any) -> dict[str, Any]:
    """One declaration with lists of resources, as the API takes it."""
    declaration: dict[str, Any] = {}
    for index, document in enumerate(given if isinstance(given, list) else [given]):
        # An empty file.
        if document is None:
            continue
        place = f"declaration[{index}]" if isinstance(given, list) else "declaration"
        for field, resources in as_lists(document, place).items():
            known = declaration.get(field)
            if known is None:
                declaration[field] = resources
            elif isinstance(known, list) and isinstance(resources, list):
                declaration[field] = known + resources
            elif resources is not None:
                raise ClientError(f"{place}: {field} must be a list in every document")
    return declaration


def as_lists(document: Any, place: str) -> dict[str, Any]:
    """A document as lists of resources. Errors never quote it, because it may hold secrets."""
    try:
        fields: dict[str, Any] = dict(check_type_dict(document))
    except (TypeError, ValueError):
        raise ClientError(f"{place} is not a dictionary; {FORMS}. Parse a file with from_yaml") from None
    if "kind" not in fields:
        return fields
    kind = str(fields.pop("kind")).replace("_", "-")
    for name, (field, _options) in DECLARED.items():
        if kind in (name, field.replace("_", "-")):
            return {field: [fields]}
    raise ClientError(f"{place}.kind must be one of {', '.join(DECLARED)}")


def conformed(declaration: dict[str, Any], secrets: set[str]) -> dict[str, Any]:
    """The declaration with the types that the API expects. Adds its secrets to `secrets`."""
    lists = {
        field: {
            "type": "list",
            "elements": "dict",
            "options": {"labels": LABELS, "spec": {"type": "dict", "options": options}},
        }
        for field, options in DECLARED.values()
    }
    result: dict[str, Any] = conform(declaration, {"type": "dict", "options": lists}, secrets)
    return result


def secrets_in(given: Any) -> set[str]:
    """The secrets in the option, even if it is invalid."""
    secrets: set[str] = set()
    for document in given if isinstance(given, list) else [given]:
        if isinstance(document, str):
            # Such as a file that was not parsed: any part of it may be secret.
            secrets.add(document)
        with contextlib.suppress(ClientError):
            conformed(as_lists(document, ""), secrets)
    return secrets
