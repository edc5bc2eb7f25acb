# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Settings of global sites."""

from __future__ import annotations

OPTIONS = {
    "ca_fingerprints": {"type": "list", "elements": "str"},
    "connection_capacity": {"type": "int"},
    "drained": {"type": "bool"},
    "hosts": {"type": "list", "elements": "str"},
    "location": {"type": "dict", "options": {"latitude": {"type": "float"}, "longitude": {"type": "float"}}},
    "port": {"type": "int"},
}
