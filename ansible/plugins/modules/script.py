#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Manages scripts."""

from __future__ import annotations

DOCUMENTATION = r"""
module: script
short_description: Manage scripts
description:
  - A Lua (Luau) script. It runs where a virtual server or a rule references it.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
  - ballast.lb.change
  - ballast.lb.resource
  - ballast.lb.change.provisional
  - ballast.lb.resource.replaceable
options:
  limits:
    description:
      - Resource limits.
      - Resource limits of a script.
    type: dict
    suboptions:
      body_max_bytes:
        description:
          - Size of a buffered request, response or subrequest body, in bytes (0 to 1 MiB).
          - The default is C(65536).
        type: int
      entry_max_count:
        description:
          - Entries in the script's shared table (1 to 100,000).
          - The default is C(10000).
        type: int
      memory_max_bytes:
        description:
          - Memory per worker, in bytes (1 MiB to 64 MiB), including garbage that has not been collected yet.
          - The default is C(16777216).
        type: int
      step_max_count:
        description:
          - Steps per handler call (100 to 10,000,000). Each loop iteration, function call and return is one step.
          - The default is C(1000000).
        type: int
      time_max_us:
        description:
          - >-
            CPU time per handler call, in microseconds (100 to 10,000). Waiting for a subrequest does not count. The
            worker serves nothing else during this time.
          - The default is C(1000).
        type: int
  on_error:
    description:
      - What happens when the script raises an error or exceeds a limit.
      - The default is C(fail_closed).
    type: str
    choices:
      - fail_closed
      - fail_open
  parameters:
    description:
      - Values that the script reads from the C(parameters) table (up to 64). Each can have up to 4,096 bytes.
    type: dict
  pools:
    description:
      - Pools that the script may select or send subrequests to (up to 64).
    type: list
    elements: str
  regions:
    description:
      - Regions that the script may pass to C(client.in_region) (up to 64).
    type: list
    elements: str
  secret:
    description:
      - >-
        Key for C(crypto.sign) (16 to 1,024 bytes). Write-only and stored encrypted; the script cannot read it. If
        omitted in an update, the current key is kept.
    type: str
  source:
    description:
      - Lua (Luau) code that defines handlers such as C(on_request) (up to 256 KiB).
      - Required unless it is already set.
    type: str
"""

EXAMPLES = r"""
- name: Define a script that tags requests
  ballast.lb.script:
    name: tag
    on_error: fail_open
    parameters:
      site: berlin
    source: |
      function on_request()
        request.set_header("X-Site", parameters.site)
      end
"""

RETURN = r"""
resource:
  description: The resource, without secrets. In check mode, the resource as it would be after the change.
  returned: unless C(state) is C(absent)
  type: dict
  contains:
    name:
      description: The resource name.
      type: str
    labels:
      description: Key-value labels.
      type: dict
    description:
      description: A free-form description.
      type: str
    spec:
      description: All settings, including those that the task did not specify.
      type: dict
    revision:
      description: The index of the last change to the resource.
      type: int
unconfirmed:
  description: The index of the unconfirmed change, to pass to M(ballast.lb.confirm).
  returned: when C(confirm_within) is set and something changed
  type: int
"""

from ..module_utils._options.script import OPTIONS
from ..module_utils._resource import manage


def main() -> None:
    """Runs the module."""
    manage("scripts", OPTIONS, ["present", "replaced", "absent"], is_provisional=True)


if __name__ == "__main__":
    main()
