# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Settings of DNS zones."""

from __future__ import annotations

OPTIONS = {
    "addresses": {"type": "list", "elements": "str"},
    "contact": {"type": "str"},
    "domain": {"type": "str"},
    "enabled": {"type": "bool"},
    "name_servers": {
        "type": "list",
        "elements": "dict",
        "options": {"addresses": {"type": "list", "elements": "str"}, "host": {"type": "str", "required": True}},
    },
    "negative_ttl_s": {"type": "int"},
    "port": {"type": "int"},
    "rate_limit_per_s": {"type": "int"},
    "records": {
        "type": "list",
        "elements": "dict",
        "options": {
            "domain": {"type": "str", "required": True},
            "ttl_s": {"type": "int"},
            "type": {"type": "str", "choices": ["txt", "caa", "cname"], "required": True},
            "value": {"type": "str", "required": True},
        },
    },
}
