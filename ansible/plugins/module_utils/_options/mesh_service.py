# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Settings of mesh services."""

from __future__ import annotations

OPTIONS = {
    "allow": {
        "type": "list",
        "elements": "dict",
        "options": {
            "from": {"type": "list", "elements": "str", "required": True},
            "methods": {"type": "list", "elements": "str"},
            "path_prefixes": {"type": "list", "elements": "str"},
        },
    },
    "authorization": {"type": "str", "choices": ["enforce", "log_only"]},
    "calls": {
        "type": "list",
        "elements": "dict",
        "options": {"port": {"type": "int", "required": True}, "service": {"type": "str", "required": True}},
    },
    "kubernetes": {
        "type": "dict",
        "options": {"jwt_provider": {"type": "str"}, "service_accounts": {"type": "list", "elements": "str"}},
    },
    "policies": {"type": "list", "elements": "str"},
    "pools": {"type": "list", "elements": "str"},
    "port_of": {"type": "str"},
    "protocol": {"type": "str", "choices": ["http", "tcp"]},
}
