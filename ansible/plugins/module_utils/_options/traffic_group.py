# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Settings of traffic groups."""

from __future__ import annotations

OPTIONS = {
    "addresses": {
        "type": "list",
        "elements": "dict",
        "options": {
            "address": {"type": "str", "required": True},
            "network": {"type": "str"},
            "prefix_length": {"type": "int"},
        },
    },
    "advert_interval_ms": {"type": "int"},
    "bgp": {
        "type": "dict",
        "options": {
            "communities": {"type": "list", "elements": "str"},
            "graceful_shutdown_s": {"type": "int"},
            "hold_down_s": {"type": "int"},
            "local_preference": {"type": "int"},
            "med": {"type": "int"},
            "peers": {"type": "list", "elements": "str"},
            "prepend_count": {"type": "int"},
            "withdraw_when": {"type": "str", "choices": ["all_down", "any_down", "never"]},
        },
    },
    "checksum": {"type": "str", "choices": ["pseudo_header", "rfc9568"]},
    "enabled": {"type": "bool"},
    "failback": {"type": "dict", "options": {"delay_s": {"type": "int"}, "enabled": {"type": "bool"}}},
    "foreign_routers": {"type": "list", "elements": "str"},
    "load_factor": {"type": "int"},
    "network": {"type": "str"},
    "nodes": {"type": "list", "elements": "str"},
    "placement": {"type": "str", "choices": ["load", "order"]},
    "signing": {"type": "str", "choices": ["auto", "off", "on"]},
    "tracking": {
        "type": "dict",
        "options": {
            "automatic": {"type": "bool"},
            "gateways": {
                "type": "list",
                "elements": "dict",
                "options": {"address": {"type": "str", "required": True}, "weight": {"type": "int"}},
            },
            "networks": {
                "type": "list",
                "elements": "dict",
                "options": {"network": {"type": "str", "required": True}, "weight": {"type": "int"}},
            },
            "pools": {
                "type": "list",
                "elements": "dict",
                "options": {
                    "pool": {"type": "str", "required": True},
                    "up_min_percent": {"type": "int"},
                    "weight": {"type": "int"},
                },
            },
        },
    },
    "transport": {"type": "str", "choices": ["multicast", "unicast"]},
    "virtual_mac": {"type": "bool"},
    "virtual_router_id": {"type": "int"},
}
