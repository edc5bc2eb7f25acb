# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Settings of scripts."""

from __future__ import annotations

OPTIONS = {
    "limits": {
        "type": "dict",
        "options": {
            "body_max_bytes": {"type": "int"},
            "entry_max_count": {"type": "int"},
            "memory_max_bytes": {"type": "int"},
            "step_max_count": {"type": "int"},
            "time_max_us": {"type": "int"},
        },
    },
    "on_error": {"type": "str", "choices": ["fail_closed", "fail_open"]},
    "parameters": {"type": "dict", "values": {"type": "str"}},
    "pools": {"type": "list", "elements": "str"},
    "regions": {"type": "list", "elements": "str"},
    "secret": {"type": "str", "no_log": True},
    "source": {"type": "str"},
}
