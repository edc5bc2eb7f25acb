# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Settings of regions."""

from __future__ import annotations

OPTIONS = {
    "asns": {"type": "list", "elements": "int"},
    "cidrs": {"type": "list", "elements": "str"},
    "continents": {"type": "list", "elements": "str"},
    "countries": {"type": "list", "elements": "str"},
    "refresh_s": {"type": "int"},
    "sources": {
        "type": "list",
        "elements": "dict",
        "options": {
            "allow_empty": {"type": "bool"},
            "ca_pem": {"type": "str"},
            "file": {"type": "str"},
            "json_fields": {"type": "list", "elements": "str"},
            "json_match": {"type": "dict", "values": {"type": "str"}},
            "url": {"type": "str"},
        },
    },
    "temporary": {
        "type": "list",
        "elements": "dict",
        "options": {"cidr": {"type": "str", "required": True}, "until_ms": {"type": "int", "required": True}},
    },
}
