# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Settings of global names."""

from __future__ import annotations

OPTIONS = {
    "domain": {"type": "str"},
    "fallback_addresses": {"type": "list", "elements": "str"},
    "method": {"type": "str", "choices": ["distance", "failover", "latency", "weighted"]},
    "sticky": {"type": "bool"},
    "targets": {
        "type": "list",
        "elements": "dict",
        "options": {
            "hosted_site": {"type": "str"},
            "pool": {"type": "str", "required": True},
            "regions": {"type": "list", "elements": "str"},
            "site": {"type": "str", "required": True},
            "virtual_server": {"type": "str"},
            "weight": {"type": "int"},
        },
    },
    "ttl_s": {"type": "int"},
    "zone": {"type": "str"},
}
