#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Manages WAF rule sets."""

from __future__ import annotations

DOCUMENTATION = r"""
module: waf_rule_set
short_description: Manage WAF rule sets
description:
  - SecLang (ModSecurity) rule files for the C(waf) filter, such as the OWASP Core Rule Set (CRS).
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
  - ballast.lb.change
  - ballast.lb.resource
  - ballast.lb.change.provisional
  - ballast.lb.resource.replaceable
options:
  archive:
    description:
      - >-
        A C(.tar.gz) release archive, in Base64. Write-only: its rule and data files are added to C(files). They
        replace stored files with the same paths, and a CRS release replaces the previous one.
    type: str
  files:
    description:
      - >-
        The contents of the rule files (C(.conf)) and their data files, by relative path (up to 512). Together they
        can have up to 4 MiB.
    type: dict
"""

EXAMPLES = r"""
# For a CRS release, also set `archive` to the `content` that ansible.builtin.slurp returns for its .tar.gz file.
- name: Define a WAF rule set
  ballast.lb.waf_rule_set:
    name: own
    files:
      own.conf: |
        SecRule REQUEST_FILENAME "@beginsWith /.git/" "id:1001,phase:1,deny,msg:'Repository access'"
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

from ..module_utils._options.waf_rule_set import OPTIONS
from ..module_utils._resource import manage


def main() -> None:
    """Runs the module."""
    manage("waf-rule-sets", OPTIONS, ["present", "replaced", "absent"], is_provisional=True)


if __name__ == "__main__":
    main()
