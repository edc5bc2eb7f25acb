# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Settings of teams."""

from __future__ import annotations

OPTIONS = {
    "addresses": {"type": "list", "elements": "str"},
    "domains": {"type": "list", "elements": "str"},
    "label": {"type": "str"},
    "member_addresses": {"type": "list", "elements": "str"},
    "port_ranges": {"type": "list", "elements": "str"},
    "ports": {"type": "list", "elements": "int"},
    "quotas": {
        "type": "dict",
        "options": {
            "cache_max_bytes": {"type": "int"},
            "listener_max_count": {"type": "int"},
            "member_max_count": {"type": "int"},
            "script_memory_max_bytes": {"type": "int"},
            "script_time_max_us": {"type": "int"},
            "site_max_count": {"type": "int"},
        },
    },
    "virtual_servers": {"type": "list", "elements": "str"},
}
