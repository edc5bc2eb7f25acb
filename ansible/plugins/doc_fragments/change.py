# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""Options of modules that change the configuration."""

from __future__ import annotations


class ModuleDocFragment:
    """See `CHANGE` in `module_utils/_module.py`."""

    DOCUMENTATION = r"""
options:
  note:
    description: The reason for the change, shown in the history.
    type: str
  wait:
    description:
      - >-
        Whether to wait until every node has applied the change, and fail if a node can't apply it, for example because
        another process is using the port. An unreachable node causes only a warning, because it catches up when it
        returns.
    type: bool
    default: true
  wait_timeout:
    description: >-
      Seconds to wait for the nodes to apply the change, up to 60. On a small machine, the first virtual server in a
      kernel mode can take longer than the default.
    type: int
    default: 10
attributes:
  diff_mode:
    description: Shows what changes, without secrets.
    support: full
"""

    PROVISIONAL = r"""
options:
  confirm_within:
    description:
      - >-
        Makes the change a confirmed commit, which is rolled back automatically after this time, such as C(5m), unless
        you confirm it with M(ballast.lb.confirm). The range is one second (C(1s)) to one day (C(1d)).
    type: str
  auto_confirm:
    description:
      - >-
        With C(confirm_within) of at least a minute, the cluster confirms the change if its traffic stays healthy, and
        rolls it back early if it does not. The task does not wait for the result.
    type: bool
    default: false
"""
