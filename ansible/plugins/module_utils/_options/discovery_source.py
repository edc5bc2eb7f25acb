# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Settings of discovery sources."""

from __future__ import annotations

OPTIONS = {
    "acl_token": {"type": "str", "no_log": True},
    "allow_loopback": {"type": "bool"},
    "ca_pem": {"type": "str"},
    "client_certificate": {"type": "str"},
    "datacenter": {"type": "str"},
    "network": {"type": "str"},
    "published_ports": {"type": "bool"},
    "sites": {
        "type": "dict",
        "options": {
            "acme": {
                "type": "dict",
                "options": {
                    "account": {"type": "str"},
                    "key_type": {"type": "str", "choices": ["ecdsa_p256", "ecdsa_p384", "rsa_2048", "rsa_4096"]},
                },
            },
            "delete_after_s": {"type": "int"},
            "domains": {"type": "list", "elements": "str"},
            "virtual_servers": {"type": "list", "elements": "str"},
        },
    },
    "type": {"type": "str", "choices": ["consul", "docker"]},
    "url": {"type": "str"},
}
