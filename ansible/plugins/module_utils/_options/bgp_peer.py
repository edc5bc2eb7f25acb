# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Settings of BGP peers."""

from __future__ import annotations

OPTIONS = {
    "address": {"type": "str"},
    "asn": {"type": "int"},
    "bfd": {
        "type": "dict",
        "options": {"interval_ms": {"type": "int"}, "multihop": {"type": "bool"}, "multiplier": {"type": "int"}},
    },
    "enabled": {"type": "bool"},
    "hold_time_s": {"type": "int"},
    "local_asn": {"type": "int"},
    "nodes": {"type": "list", "elements": "str"},
    "password": {"type": "str", "no_log": True},
    "port": {"type": "int"},
    "source_addresses": {"type": "list", "elements": "str"},
    "ttl_security": {"type": "bool"},
    "use_password": {"type": "bool", "no_log": False},
}
