# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Settings of meshes."""

from __future__ import annotations

OPTIONS = {
    "addresses": {"type": "list", "elements": "str"},
    "certificate_lifetime_s": {"type": "int"},
    "port": {"type": "int"},
    "trust_domain": {"type": "str"},
}
