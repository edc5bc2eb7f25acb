#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
"""Saves a backup of the whole cluster."""

from __future__ import annotations

DOCUMENTATION = r"""
module: backup
short_description: Save an encrypted backup of the whole cluster
description:
  - >-
    Saves the configuration, certificates and their private keys, users and tokens in one encrypted file, for use with
    C(ballastctl restore). Requires a token with the C(admin) role.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
  - ansible.builtin.files
options:
  dest:
    description: >-
      The path to write to, on the host that runs the module. Only the owner can read the file, unless you set C(mode).
    type: path
    required: true
  passphrase:
    description: Encrypts the backup with this passphrase. The backup can't be decrypted without it.
    type: str
  recipients:
    description: Encrypts the backup to these age public keys (C(age1...)).
    type: list
    elements: str
  force:
    description: >-
      Whether to overwrite an existing file. Every backup is different, so writing one always reports a change.
    type: bool
    default: true
attributes:
  diff_mode:
    description: The file is encrypted, so there is nothing to compare.
    support: none
"""

EXAMPLES = r"""
- name: Save a backup before the upgrade
  ballast.lb.backup:
    dest: /var/backups/ballast.age
    recipients:
      - age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p
"""

RETURN = r"""
dest:
  description: The path of the backup file.
  returned: success
  type: str
size:
  description: The file size in bytes.
  returned: when the file was written
  type: int
"""

import os
import tempfile
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._client import Client, ClientError
from ..module_utils._module import run
from ..module_utils._values import Arguments

ARGUMENTS: Arguments = {
    "dest": {"type": "path", "required": True},
    "passphrase": {"type": "str", "no_log": True},
    "recipients": {"type": "list", "elements": "str"},
    "force": {"type": "bool", "default": True},
}


def act(module: AnsibleModule, api: Client) -> dict[str, Any]:
    """Writes the backup, whole or not at all."""
    dest = module.params["dest"]
    folder = os.path.dirname(os.path.abspath(dest))
    if os.path.isdir(dest) or not os.path.isdir(folder):
        raise ClientError(f"dest must be a file in an existing directory (got {dest})")
    result: dict[str, Any] = {"changed": False, "dest": dest}
    if module.params["force"] or not os.path.exists(dest):
        result["changed"] = True
        if not module.check_mode:
            result["size"] = save(module, api, dest)
    if os.path.exists(dest):
        attributes = module.load_file_common_arguments(module.params, path=dest)
        result["changed"] = module.set_fs_attributes_if_different(attributes, result["changed"])
    return result


def save(module: AnsibleModule, api: Client, dest: str) -> int:
    """Makes a backup and writes it; returns its size."""
    lock = {key: module.params[key] for key in ("passphrase", "recipients") if module.params[key]}
    backup = api.send("POST", ("backup",), body=lock, headers={"Accept": "*/*"}).body
    # Nobody else may read files that are made so.
    handle, path = tempfile.mkstemp(dir=os.path.dirname(os.path.abspath(dest)), prefix=".backup-")
    module.add_cleanup_file(path)
    with os.fdopen(handle, "wb") as file:
        file.write(backup)
        file.flush()
        os.fsync(file.fileno())
    if os.path.exists(dest):
        module.atomic_move(path, dest)
    else:
        # Ansible would give a new file the usual rights, with which others can read it.
        os.replace(path, dest)
    return len(backup)


def main() -> None:
    """Runs the module."""
    run(
        act,
        ARGUMENTS,
        required_one_of=[("passphrase", "recipients")],
        mutually_exclusive=[("passphrase", "recipients")],
        add_file_common_args=True,
    )


if __name__ == "__main__":
    main()
