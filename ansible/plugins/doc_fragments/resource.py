# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""Options that every kind of resource has."""

from __future__ import annotations


class ModuleDocFragment:
    """See `METADATA` in `module_utils/_resource.py`."""

    DOCUMENTATION = r"""
options:
  name:
    description: The resource name, which must be unique within its kind.
    type: str
    required: true
  description:
    description: A free-form description.
    type: str
  labels:
    description: Arbitrary key-value pairs for selecting resources.
    type: dict
seealso:
  - module: ballast.lb.config
  - module: ballast.lb.resource_info
"""

    REPLACEABLE = r"""
options:
  state:
    description:
      - C(present) creates or updates the resource. Omitted settings are left unchanged. Lists are replaced as a whole.
      - C(replaced) creates or replaces the resource. Omitted settings are reset to their defaults.
      - C(absent) deletes the resource. A resource that is in use can't be deleted.
    type: str
    choices: [present, replaced, absent]
    default: present
"""

    EDITABLE = r"""
options:
  state:
    description:
      - C(present) applies the given settings. Omitted settings are left unchanged.
      - C(absent) removes the resource from the cluster.
    type: str
    choices: [present, absent]
    default: present
"""
