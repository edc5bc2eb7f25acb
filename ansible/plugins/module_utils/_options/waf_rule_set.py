# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Settings of WAF rule sets."""

from __future__ import annotations

OPTIONS = {"archive": {"type": "str", "no_log": True}, "files": {"type": "dict", "values": {"type": "str"}}}
