#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Manages notifiers."""

from __future__ import annotations

DOCUMENTATION = r"""
module: notifier
short_description: Manage notifiers
description:
  - >-
    A destination for notifications about problems, recoveries, failovers and expiring certificates. Set either
    C(email) or C(webhook).
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
  - ballast.lb.change
  - ballast.lb.resource
  - ballast.lb.change.provisional
  - ballast.lb.resource.replaceable
options:
  email:
    description:
      - Sends notifications by email.
      - An SMTP server and the recipients.
    type: dict
    suboptions:
      ca_pem:
        description:
          - >-
            CA certificates used to verify the server, in PEM format. If omitted, the node's system trust store is
            used.
        type: str
      encryption:
        description:
          - How the connection is encrypted. The server's certificate is always verified.
          - The default is C(starttls).
        type: str
        choices:
          - starttls
          - tls
          - none
      from:
        description:
          - Email address of the sender.
          - Required unless it is already set.
        type: str
      host:
        description:
          - Host name or IP address of the SMTP server (1 to 253 bytes).
          - Required unless it is already set.
        type: str
      password:
        description:
          - >-
            Password for SMTP authentication. Write-only. If omitted in an update, the stored password is kept, unless
            C(host), C(port) or C(username) changes.
        type: str
      port:
        description:
          - >-
            Port of the SMTP server (1 to 65,535). The default is 587 for C(starttls), 465 for C(tls) and 25 for
            C(none).
        type: int
      to:
        description:
          - Email addresses of the recipients (1 to 50).
          - Required unless it is already set.
        type: list
        elements: str
      username:
        description:
          - Username for SMTP authentication, which requires encryption (1 to 2,048 bytes).
        type: str
  enabled:
    description:
      - Whether notifications are sent. A disabled notifier can still be tested.
      - The default is C(true).
    type: bool
  events:
    description:
      - The events that are sent (up to 4). If omitted, all of them are sent.
    type: list
    elements: str
    choices:
      - problems
      - certificates
      - recoveries
      - failovers
  group_wait_s:
    description:
      - >-
        How long a problem or a recovery must last before it is sent, in seconds (0 to 3,600). Events within this time
        are grouped into one message.
      - The default is C(30).
    type: int
  min_severity:
    description:
      - The lowest severity of the problems that are sent. It does not apply to failovers.
      - The default is C(warning).
    type: str
    choices:
      - critical
      - warning
      - info
  repeat_interval_s:
    description:
      - How often unresolved problems are sent again, in seconds (0 to 7 days). 0 turns reminders off.
      - The default is C(14400).
    type: int
  scope:
    description:
      - >-
        Label selectors such as C(team=web). Only what an account with this scope sees in the status is sent. If
        omitted, everything is sent.
    type: list
    elements: str
  silenced:
    description:
      - >-
        Whether sending is paused. The problems that remain are sent when the silence ends. Operators can set this
        with C(ballastctl notifier silence).
      - The default is C(false).
    type: bool
  webhook:
    description:
      - Sends notifications to a chat service, to PagerDuty, or to your own HTTP endpoint.
      - An HTTP endpoint that receives notifications as POST requests.
    type: dict
    suboptions:
      ca_pem:
        description:
          - >-
            CA certificates used to verify the server, in PEM format. If omitted, the node's system trust store is
            used.
        type: str
      format:
        description:
          - The format of the requests. Changing it discards the stored URL, routing key and secret.
          - The default is C(json).
        type: str
        choices:
          - json
          - slack
          - teams
          - pagerduty
          - dingtalk
          - feishu
          - wecom
      routing_key:
        description:
          - >-
            Integration key of the PagerDuty service. Write-only. If omitted in an update, the stored key is kept,
            unless C(url) changes.
        type: str
      secret:
        description:
          - >-
            Secret that requests are signed with, for C(json), C(dingtalk) and C(feishu). Write-only. If omitted in an
            update, the stored secret is kept. An empty string removes it.
        type: str
      url:
        description:
          - >-
            URL of the webhook. Write-only. If omitted in an update, the stored URL is kept. For C(pagerduty), the
            default is C(https://events.pagerduty.com/v2/enqueue).
        type: str
"""

EXAMPLES = r"""
- name: Send critical problems to Slack. Set enabled to true once the URL is that of your webhook
  ballast.lb.notifier:
    name: ops
    enabled: false
    min_severity: critical
    webhook:
      format: slack
      url: https://hooks.slack.example/services/T000/B000/XXXX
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

from ..module_utils._options.notifier import OPTIONS
from ..module_utils._resource import manage


def main() -> None:
    """Runs the module."""
    manage("notifiers", OPTIONS, ["present", "replaced", "absent"], is_provisional=True)


if __name__ == "__main__":
    main()
