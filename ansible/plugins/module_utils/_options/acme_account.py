# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Settings of ACME accounts."""

from __future__ import annotations

OPTIONS = {
    "ca_pem": {"type": "str"},
    "challenge": {"type": "str", "choices": ["http-01", "tls-alpn-01", "dns-01"]},
    "contacts": {"type": "list", "elements": "str"},
    "directory_url": {"type": "str"},
    "dns": {"type": "dict", "options": {"hook": {"type": "str"}, "propagation_s": {"type": "int"}}},
    "external_account": {
        "type": "dict",
        "options": {"hmac_key": {"type": "str", "no_log": True}, "key_id": {"type": "str"}},
    },
    "terms_of_service_agreed": {"type": "bool"},
    "use_dns_zones": {"type": "bool"},
}
