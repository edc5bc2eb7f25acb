# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Settings of backup schedules."""

from __future__ import annotations

OPTIONS = {
    "directory": {"type": "str"},
    "enabled": {"type": "bool"},
    "interval_h": {"type": "int"},
    "kept_count": {"type": "int"},
    "passphrase": {"type": "str", "no_log": True},
    "recipients": {"type": "list", "elements": "str"},
    "s3": {
        "type": "dict",
        "options": {
            "access_key_id": {"type": "str"},
            "bucket": {"type": "str"},
            "ca_pem": {"type": "str"},
            "endpoint": {"type": "str"},
            "prefix": {"type": "str"},
            "region": {"type": "str"},
            "secret_access_key": {"type": "str", "no_log": True},
            "virtual_hosted": {"type": "bool"},
        },
    },
}
