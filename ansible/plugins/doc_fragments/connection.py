# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""Options by which every module finds the cluster."""

from __future__ import annotations


class ModuleDocFragment:
    """See `CONNECTION` in `module_utils/_module.py`."""

    DOCUMENTATION = r"""
options:
  api_url:
    description:
      - >-
        Node URLs, such as C(https://lb1:7443). Any node can handle any request. If a node does not respond, the next
        one is tried.
      - Defaults to the C(BALLAST_URL) environment variable, which is a comma-separated list.
    type: list
    elements: str
    required: true
  token:
    description:
      - An API token from C(ballastctl token create). Surrounding whitespace is ignored.
      - Defaults to the C(BALLAST_TOKEN) environment variable.
    type: str
    required: true
  ca_cert:
    description:
      - >-
        The certificate authority (CA) certificate that verifies the nodes, as PEM text or the path of a PEM file on the
        host that runs the module. C(ballastctl cluster status -o json) prints it as C(ca_certificate_pem).
      - Defaults to the C(BALLAST_CA_CERT) environment variable, and then to the system trust store.
    type: path
  validate_certs:
    description:
      - >-
        Whether to verify TLS certificates. Disable this only for testing, because a man-in-the-middle attacker could
        then read the token.
    type: bool
    default: true
  timeout:
    description:
      - >-
        Seconds to keep retrying while no node responds or the cluster is electing a leader. This is also the timeout
        for each response.
    type: int
    default: 30
attributes:
  check_mode:
    description: Reports what would change without changing anything.
    support: full
  action_group:
    description: Use C(group/ballast.lb.all) in C(module_defaults) to set options for all modules in the collection.
    support: full
    membership: ballast.lb.all
"""
