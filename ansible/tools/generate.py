"""Makes the module of each kind of resource from the OpenAPI document, so that none lacks a setting.

`cargo xtask fix` calls it. With `--check`, as `cargo xtask check` does, it only says what is out of date.
"""

from __future__ import annotations

import json
import re
import sys
from pathlib import Path
from typing import Any

import text
from schema import Option, Schemas

COLLECTION = Path(__file__).resolve().parent.parent
PROJECT = COLLECTION.parent
DOCUMENT = PROJECT / "api/server/openapi.json"
MANUAL = PROJECT / "docs/ansible.md"
MARKS = ("<!-- ansible-modules: begin -->\n", "<!-- ansible-modules: end -->\n")

# Joining makes a node and sets who it is; these can be changed.
NODE_SETTINGS = ["availability", "capacity", "interfaces"]
# Keys of an option that its documentation does not have.
UNDOCUMENTED = ("no_log", "options", "recursive", "shape", "values")
# Words that people write in another way than paths.
SPELLINGS = {"acme": "ACME", "bgp": "BGP", "dns": "DNS", "jwt": "JWT", "waf": "WAF"}

LICENCE = "# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)\n"
MADE = "# Made by tools/generate.py from the OpenAPI document of the API.\n"
FUTURE = "from __future__ import annotations\n"
MODULE = '''#!/usr/bin/python
{licence}{made}"""Manages {words}."""

{future}
DOCUMENTATION = r"""
{documentation}
"""

EXAMPLES = r"""
{examples}"""

RETURN = r"""
{returned}"""

from ..module_utils._options.{name} import OPTIONS
from ..module_utils._resource import manage


def main() -> None:
    """Runs the module."""
    manage("{plural}", OPTIONS, {states}, is_provisional={is_provisional})


if __name__ == "__main__":
    main()
'''
RETURNED = """\
resource:
  description: The resource, without secrets. In check mode, the resource as it would be after the change.
  returned: unless C(state) is C(absent)
  type: dict
  contains:
    name:
      description: The resource name.
      type: str
    labels:
      description: Key-value labels.
      type: dict
    description:
      description: A free-form description.
      type: str
    spec:
      description: All settings, including those that the task did not specify.
      type: dict
    revision:
      description: The index of the last change to the resource.
      type: int
"""
RETURNED_UNCONFIRMED = """\
unconfirmed:
  description: The index of the unconfirmed change, to pass to M(ballast.lb.confirm).
  returned: when C(confirm_within) is set and something changed
  type: int
"""
RETURNED_SECRET = """\
secret:
  description: The token's secret. It is returned only once, so register the result with C(no_log).
  returned: when the token is created
  type: str
"""


class Kind:
    """A kind of resource, as its path `/api/v1/PLURAL/{name}` describes it."""

    def __init__(self, plural: str, write: dict[str, Any], schemas: Schemas) -> None:
        self.plural = plural
        self.name: str = write["operationId"].removeprefix("put_")
        self.words = " ".join(SPELLINGS.get(word, word) for word in plural.split("-"))
        self.is_provisional = any(it.get("name") == "confirm_within_ms" for it in write["parameters"])
        self.is_made_by_joining = self.name == "node"
        draft = schemas.resolve(write["requestBody"]["content"]["application/json"]["schema"])[1]
        spec = schemas.resolve(draft["properties"]["spec"])[1]
        self.description: str = spec["description"]
        self.options: dict[str, Option] = schemas.options(spec)
        if self.is_made_by_joining:
            self.options = {name: self.options[name] for name in NODE_SETTINGS}

    def module(self) -> str:
        """Its module."""
        returned = RETURNED
        returned += RETURNED_UNCONFIRMED if self.is_provisional else ""
        returned += RETURNED_SECRET if self.name == "token" else ""
        states = ["present", "absent"] if self.is_made_by_joining else ["present", "replaced", "absent"]
        return MODULE.format(
            licence=LICENCE,
            made=MADE,
            future=FUTURE,
            words=self.words,
            name=self.name,
            plural=self.plural,
            documentation=text.yaml(self.documentation()),
            examples=self.examples(),
            returned=returned,
            states=text.python(states),
            is_provisional=self.is_provisional,
        )

    def documentation(self) -> dict[str, Any]:
        """What `ansible-doc` shows."""
        fragments = ["connection", "change", "resource"]
        fragments += ["change.provisional"] if self.is_provisional else []
        fragments += ["resource.editable" if self.is_made_by_joining else "resource.replaceable"]
        return {
            "module": self.name,
            "short_description": f"Manage {self.words}",
            "description": [text.marked(self.description)],
            "author": ["Ballast (@ballast-lb)"],
            "extends_documentation_fragment": [f"ballast.lb.{fragment}" for fragment in fragments],
            "options": documented(self.options),
        }

    def examples(self) -> str:
        """Tasks that the suite runs. A kind that has none yet gets the shortest task that there can be."""
        path = COLLECTION / f"tools/examples/{self.name}.yml"
        if path.exists():
            return path.read_text(encoding="utf-8").removeprefix("---\n")
        task = {
            "name": f"Delete one of the {self.words}",
            f"ballast.lb.{self.name}": {"name": "old", "state": "absent"},
        }
        return text.yaml([task]) + "\n"

    def arguments(self) -> str:
        """Its settings as AnsibleModule takes them, for its module and for `config`."""
        literal = text.python(arguments(self.options), used=len("OPTIONS = "))
        return f'{LICENCE}{MADE}"""Settings of {self.words}."""\n\n{FUTURE}\nOPTIONS = {literal}\n'


def documented(options: dict[str, Option]) -> dict[str, Any]:
    """Options as documentation has them."""
    result = {}
    for name, option in options.items():
        shown = {key: value for key, value in option.items() if key not in UNDOCUMENTED}
        shown["description"] = [text.marked(it) for it in option["description"]]
        if "options" in option:
            shown["suboptions"] = documented(option["options"])
        result[name] = shown
    return result


def arguments(options: dict[str, Option]) -> dict[str, Any]:
    """Options as AnsibleModule takes them."""
    return {name: argument(option) for name, option in options.items()}


def argument(option: Option) -> dict[str, Any]:
    """One option without its descriptions."""
    result = {key: value for key, value in option.items() if key != "description"}
    result.update((key, argument(option[key])) for key in ("shape", "values") if key in option)
    if "options" in option:
        result["options"] = arguments(option["options"])
    return result


def kinds_file(kinds: list[Kind], declaration: dict[str, Any]) -> str:
    """Which kinds there are, and which can stand in a declaration."""
    declared = {kind.plural.replace("-", "_"): kind for kind in kinds}
    declared = {field: kind for field, kind in declared.items() if field in declaration["properties"]}
    plurals = text.python({kind.name: kind.plural for kind in kinds}, used=len("PLURALS = "))
    names = "".join(f"    {name},\n" for name in sorted(kind.name for kind in declared.values()))
    entries = "".join(
        f'    "{kind.name.replace("_", "-")}": ("{field}", {kind.name}.OPTIONS),\n' for field, kind in declared.items()
    )
    return (
        f'{LICENCE}{MADE}"""All kinds of resources."""\n\n{FUTURE}\nfrom ._options import (\n{names})\n\n'
        f"# What the API's paths call them.\nPLURALS = {plurals}\n"
        "# Those that a declaration may hold: the list where they stand, and their settings.\n"
        f"DECLARED = {{\n{entries}}}\n"
    )


def runtime(modules: list[str]) -> str:
    """The collection's metadata, with the group of all modules for `module_defaults`."""
    names = "".join(f"    - {name}\n" for name in modules)
    return f'---\n{MADE}requires_ansible: ">=2.14.0"\naction_groups:\n  all:\n{names}'


def galaxy(version: str) -> str:
    """The collection's description. It is released together with the cluster whose API it knows."""
    present = (COLLECTION / "galaxy.yml").read_text(encoding="utf-8")
    return re.sub(r"^version: .*$", f"version: {version}", present, flags=re.MULTILINE)


def manual(modules: dict[str, str]) -> str:
    """The manual's page with the present table of modules."""
    page = MANUAL.read_text(encoding="utf-8")
    rows = "".join(f"| `{name}` | {purpose} |\n" for name, purpose in modules.items())
    before, rest = page.split(MARKS[0])
    after = rest.split(MARKS[1])[1]
    return f"{before}{MARKS[0]}\n| Module | Description |\n|---|---|\n{rows}\n{MARKS[1]}{after}"


def files() -> dict[Path, str]:
    """All files that are made, with what they should hold."""
    document = json.loads(DOCUMENT.read_text(encoding="utf-8"))
    schemas = Schemas(document)
    paths = {path.removeprefix("/api/v1/"): methods for path, methods in document["paths"].items()}
    matches = {re.fullmatch(r"([a-z-]+)/\{name\}", path): methods for path, methods in paths.items()}
    kinds = [
        Kind(match[1], methods["put"], schemas) for match, methods in matches.items() if match and "put" in methods
    ]

    plugins = COLLECTION / "plugins"
    made = {plugins / f"modules/{kind.name}.py": kind.module() for kind in kinds}
    # The others are written by hand.
    others = {path: path.read_text(encoding="utf-8") for path in (plugins / "modules").glob("*.py") if path not in made}
    others = {path: source for path, source in others.items() if MADE not in source}
    modules = {path.stem: source for path, source in sorted({**made, **others}.items())}
    purposes = {name: re.search(r"^short_description: (.*)$", source, re.MULTILINE) for name, source in modules.items()}

    made.update((plugins / f"module_utils/_options/{kind.name}.py", kind.arguments()) for kind in kinds)
    made[plugins / "module_utils/_kinds.py"] = kinds_file(kinds, schemas.named["Declaration"])
    made[COLLECTION / "meta/runtime.yml"] = runtime(list(modules))
    made[COLLECTION / "galaxy.yml"] = galaxy(document["info"]["version"])
    made[MANUAL] = manual({name: purpose[1] for name, purpose in purposes.items() if purpose})
    return made


def main() -> int:
    """Writes what is out of date, or with `--check` names it."""
    made = files()
    present = [path for path in (COLLECTION / "plugins").rglob("*.py") if MADE in path.read_text(encoding="utf-8")]
    gone = [path for path in present if path not in made]
    stale = [path for path, content in made.items() if not path.exists() or path.read_text(encoding="utf-8") != content]
    if "--check" in sys.argv[1:]:
        for path in stale + gone:
            print(f"{path.relative_to(PROJECT)} is out of date with the OpenAPI document", file=sys.stderr)
        return 1 if stale or gone else 0
    for path in gone:
        path.unlink()
    for path in stale:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(made[path], encoding="utf-8")
    return 0


if __name__ == "__main__":
    sys.exit(main())
