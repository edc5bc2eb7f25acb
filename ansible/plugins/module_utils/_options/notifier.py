# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Settings of notifiers."""

from __future__ import annotations

OPTIONS = {
    "email": {
        "type": "dict",
        "options": {
            "ca_pem": {"type": "str"},
            "encryption": {"type": "str", "choices": ["starttls", "tls", "none"]},
            "from": {"type": "str"},
            "host": {"type": "str"},
            "password": {"type": "str", "no_log": True},
            "port": {"type": "int"},
            "to": {"type": "list", "elements": "str"},
            "username": {"type": "str"},
        },
    },
    "enabled": {"type": "bool"},
    "events": {"type": "list", "elements": "str", "choices": ["problems", "certificates", "recoveries", "failovers"]},
    "group_wait_s": {"type": "int"},
    "min_severity": {"type": "str", "choices": ["critical", "warning", "info"]},
    "repeat_interval_s": {"type": "int"},
    "scope": {"type": "list", "elements": "str"},
    "silenced": {"type": "bool"},
    "webhook": {
        "type": "dict",
        "options": {
            "ca_pem": {"type": "str"},
            "format": {
                "type": "str",
                "choices": ["json", "slack", "teams", "pagerduty", "dingtalk", "feishu", "wecom"],
            },
            "routing_key": {"type": "str", "no_log": True},
            "secret": {"type": "str", "no_log": True},
            "url": {"type": "str", "no_log": True},
        },
    },
}
