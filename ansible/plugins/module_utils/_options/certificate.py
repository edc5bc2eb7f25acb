# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Settings of certificates."""

from __future__ import annotations

OPTIONS = {
    "acme": {
        "type": "dict",
        "options": {
            "account": {"type": "str"},
            "key_type": {"type": "str", "choices": ["ecdsa_p256", "ecdsa_p384", "rsa_2048", "rsa_4096"]},
            "names": {"type": "list", "elements": "str"},
            "profile": {"type": "str"},
        },
    },
    "chain_pem": {"type": "str"},
    "expiry_warning_days": {"type": "int"},
    "ocsp_fetch": {"type": "bool"},
    "ocsp_response": {"type": "str"},
    "private_key_pem": {"type": "str", "no_log": True},
    "server_names": {"type": "list", "elements": "str"},
}
