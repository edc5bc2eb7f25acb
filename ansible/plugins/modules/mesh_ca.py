#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""Rotates the CA of the service mesh."""

from __future__ import annotations

DOCUMENTATION = r"""
module: mesh_ca
short_description: Rotate the CA of the service mesh
description:
  - Requires the admin role.
  - >-
    C(rotated) starts a rotation, and waits until every running workload uses the new CA. The old CA is trusted until a
    task with C(finished) follows.
  - >-
    With C(certificate_pem), nothing changes if the mesh already has that CA. Without it, every run starts a rotation,
    unless one is in progress.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
options:
  state:
    description: The step to take.
    type: str
    choices: [rotated, finished, canceled]
    required: true
  certificate_pem:
    description: The certificate of your own CA, usually an intermediate CA. If omitted, the cluster generates a CA.
    type: str
  private_key_pem:
    description: Its private key.
    type: str
  generate:
    description: Allows a generated CA to replace your own.
    type: bool
    default: false
  force:
    description: Finishes the rotation even if stopped workloads or tokens need the old CA. Revokes those workloads.
    type: bool
    default: false
  wait_timeout:
    description: Seconds to wait for the workloads. With 0, the task does not wait.
    type: int
    default: 300
  note:
    description: The reason for the change, shown in the history.
    type: str
attributes:
  diff_mode:
    description: Does not show differences.
    support: none
"""

EXAMPLES = r"""
- name: Issue the mesh's certificates from our intermediate CA
  ballast.lb.mesh_ca:
    state: rotated
    certificate_pem: "{{ lookup('ansible.builtin.file', 'mesh-ca.pem') }}"
    private_key_pem: "{{ vault_mesh_ca_key }}"

- name: Stop trusting the previous CA
  ballast.lb.mesh_ca:
    state: finished
"""

RETURN = r"""
ca_fingerprint:
  description: The SHA-256 fingerprint of the CA. During a rotation, it is that of the new CA.
  returned: success
  type: str
rotation:
  description: The API's C(MeshCaRotation), which lists what still depends on the old CA.
  returned: while a rotation is in progress
  type: dict
"""

from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._client import Client, ClientError
from ..module_utils._module import poll, run
from ..module_utils._values import Arguments

ARGUMENTS: Arguments = {
    "state": {"type": "str", "choices": ["rotated", "finished", "canceled"], "required": True},
    "certificate_pem": {"type": "str"},
    "private_key_pem": {"type": "str", "no_log": True},
    "generate": {"type": "bool", "default": False},
    "force": {"type": "bool", "default": False},
    "wait_timeout": {"type": "int", "default": 300},
    "note": {"type": "str"},
}
# The API's action for each state.
ACTIONS = {"rotated": "rotate", "finished": "finish", "canceled": "cancel"}


def act(module: AnsibleModule, api: Client) -> dict[str, Any]:
    """Takes the step, unless the mesh is past it."""
    parameters, status = module.params, api.get("mesh")
    wanted, certificate = parameters["state"], parameters["certificate_pem"]
    if wanted != "rotated":
        changed = bool(status.get("ca_rotation"))
    elif certificate:
        # The file may also have the CA's issuers. The server picks the CA by its key, so check mode can only estimate.
        is_in_file = bool(status["ca_pem"]) and "".join(status["ca_pem"].split()) in "".join(certificate.split())
        changed = not is_in_file
    else:
        changed = not status.get("ca_rotation")
    if module.check_mode:
        return result(status, changed)
    if changed or (wanted == "rotated" and not status.get("ca_rotation")):
        query = {"note": parameters["note"], "force": parameters["force"] if wanted == "finished" else None}
        given = {key: parameters[key] for key in ("certificate_pem", "private_key_pem", "generate") if parameters[key]}
        api.send("POST", ("mesh", "ca", ACTIONS[wanted]), query=query, body=given if wanted == "rotated" else None)
        changed = changed or api.get("mesh")["ca_fingerprint"] != status["ca_fingerprint"]

    def waiting() -> str:
        rotation = api.get("mesh").get("ca_rotation")
        if not rotation or rotation["step"] == "switched":
            return ""
        return ", ".join(rotation["waiting_nodes"] + rotation["waiting_workloads"]) or "the leader"

    if wanted == "rotated" and parameters["wait_timeout"] > 0:
        try:
            poll("the new CA to be in use", parameters["wait_timeout"], waiting)
        except ClientError as error:
            raise ClientError(str(error), **error.facts, changed=changed) from error
    return result(api.get("mesh"), changed)


def result(status: dict[str, Any], changed: bool) -> dict[str, Any]:
    """What the task returns."""
    rotation = {"rotation": status["ca_rotation"]} if status.get("ca_rotation") else {}
    return {"changed": changed, "ca_fingerprint": status["ca_fingerprint"], **rotation}


def main() -> None:
    """Runs the module."""
    run(act, ARGUMENTS)


if __name__ == "__main__":
    main()
