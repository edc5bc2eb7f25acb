#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Manages backup schedules."""

from __future__ import annotations

DOCUMENTATION = r"""
module: backup_schedule
short_description: Manage backup schedules
description:
  - >-
    Encrypted backups at an interval, to a directory on each node or to an S3-compatible bucket. Set either
    C(passphrase) or C(recipients).
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
  - ballast.lb.change
  - ballast.lb.resource
  - ballast.lb.resource.replaceable
options:
  directory:
    description:
      - >-
        Absolute path of the directory to which each node writes its backups (1 to 1,024 bytes). The default is
        C(backups) in the node's state directory.
    type: str
  enabled:
    description:
      - Whether backups are created automatically. A disabled schedule can still be run manually.
      - The default is C(true).
    type: bool
  interval_h:
    description:
      - Hours between backups (1 to 8,760). A backup is also created whenever the schedule changes.
      - The default is C(24).
    type: int
  kept_count:
    description:
      - Number of backups to keep (1 to 1,000). Older ones are deleted after a new one has been stored.
      - The default is C(14).
    type: int
  passphrase:
    description:
      - >-
        Passphrase that encrypts the backups, at least 12 characters long. Write-only. If omitted in an update, the
        stored passphrase is kept, unless C(recipients) is set.
    type: str
  recipients:
    description:
      - Public age keys (C(age1…)) of those who can decrypt the backups (up to 32).
    type: list
    elements: str
  s3:
    description:
      - Stores the backups in a bucket instead of a directory.
      - A bucket of Amazon S3 or a compatible service.
    type: dict
    suboptions:
      access_key_id:
        description:
          - ID of an access key that can list, write, read and delete objects (1 to 1,024 bytes).
          - Required unless it is already set.
        type: str
      bucket:
        description:
          - Name of an existing bucket (1 to 255 bytes).
          - Required unless it is already set.
        type: str
      ca_pem:
        description:
          - >-
            CA certificates used to verify the server, in PEM format. If omitted, the node's system trust store is
            used.
        type: str
      endpoint:
        description:
          - URL of the service, without the bucket (1 to 1,024 bytes), such as C(https://s3.eu-west-1.amazonaws.com).
          - Required unless it is already set.
        type: str
      prefix:
        description:
          - Folder in the bucket (1 to 512 bytes), such as C(ballast/prod).
        type: str
      region:
        description:
          - Region of the bucket (1 to 64 bytes). The default is C(us-east-1).
        type: str
      secret_access_key:
        description:
          - >-
            Secret of the access key. Write-only. If omitted in an update, the stored secret is kept, unless
            C(endpoint) or C(access_key_id) changes.
        type: str
      virtual_hosted:
        description:
          - Whether the bucket's name is part of the host name instead of the path. Some services require this.
          - The default is C(false).
        type: bool
"""

EXAMPLES = r"""
- name: Back up to a bucket every day. Set enabled to true once the bucket and keys are your own
  ballast.lb.backup_schedule:
    name: daily
    enabled: false
    kept_count: 30
    passphrase: replace this with a secret from your vault
    s3:
      endpoint: https://s3.example
      bucket: backups
      prefix: ballast/prod
      access_key_id: EXAMPLEID
      secret_access_key: replace this too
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
"""

from ..module_utils._options.backup_schedule import OPTIONS
from ..module_utils._resource import manage


def main() -> None:
    """Runs the module."""
    manage("backup-schedules", OPTIONS, ["present", "replaced", "absent"], is_provisional=False)


if __name__ == "__main__":
    main()
