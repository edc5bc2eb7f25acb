#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Manages monitors."""

from __future__ import annotations

DOCUMENTATION = r"""
module: monitor
short_description: Manage monitors
description:
  - An active health check for pool members.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
  - ballast.lb.change
  - ballast.lb.resource
  - ballast.lb.change.provisional
  - ballast.lb.resource.replaceable
options:
  agent:
    description:
      - Agent check settings, for type C(agent) only.
      - >-
        Settings for an HAProxy-compatible agent check. The agent is a small server on the monitor's C(port) that
        responds to each connection with one line and closes it. The line contains case-insensitive keywords separated
        by spaces, commas or tabs: C(up); C(down), C(stopped) or C(fail) (all mark the member down); C(ready);
        C(drain) (no new sessions); C(maint) (no sessions at all); a percentage of the configured weight, such as
        C(75%); and C(maxconn:30) (requests in flight per node; 0 restores the configured limit). Text after C(#) is
        displayed as a message. Anything that the line does not mention keeps its previous value.
    type: dict
    suboptions:
      required:
        description:
          - >-
            Whether the probe fails if the agent is unreachable or its response is not understood. If false, the
            agent's last response stays in effect and the problem is reported in the member's status reason.
          - The default is C(false).
        type: bool
      send:
        description:
          - >-
            String to send to the agent on connecting, such as the member's name and a newline (1 to 256 bytes). If
            omitted, nothing is sent.
        type: str
  fall:
    description:
      - Number of consecutive failed probes that mark a member down (1 to 100).
      - The default is C(3).
    type: int
  grpc:
    description:
      - Service to check, for type C(grpc) only.
      - Settings for a gRPC health check, which calls C(Check) on C(grpc.health.v1.Health) and expects C(SERVING).
    type: dict
    suboptions:
      host:
        description:
          - >-
            Value of the C(:authority) pseudo-header (1 to 255 characters). If omitted, the member's address and port
            are sent.
        type: str
      service:
        description:
          - >-
            Name of the service to check, such as C(shop.v1.Carts) (up to 256 bytes). If empty, the server as a whole
            is checked.
        type: str
  http:
    description:
      - Request to send and response to expect, for type C(http) only.
      - Settings for an HTTP health check.
    type: dict
    suboptions:
      expect_body:
        description:
          - >-
            String that must appear in the first 64 KiB of the response body (1 to 4,096 bytes). Not allowed with
            C(HEAD). If omitted, the body is not checked.
        type: str
      expect_status:
        description:
          - Status codes that count as healthy, such as C(200) or C(200-299) (1 to 64 entries).
          - The default is C(200-399).
        type: list
        elements: str
      host:
        description:
          - Value of the C(Host) header (1 to 255 characters). If omitted, the member's address and port are sent.
        type: str
      method:
        description:
          - >-
            Request method: C(GET), C(HEAD) or C(OPTIONS).
          - The default is C(GET).
        type: str
      path:
        description:
          - Path to request, with an optional query string. Must start with C(/) (up to 4,096 bytes).
          - The default is C(/).
        type: str
  interval_ms:
    description:
      - >-
        Interval between the starts of two probes of a member, in milliseconds (100 ms to 1 day). Each probe has a
        random jitter of up to 10%.
      - The default is C(5000).
    type: int
  port:
    description:
      - >-
        Port to probe (1 to 65535). If omitted, the member's port is used; type C(agent) requires a port. On a port
        other than the member's, C(http) uses HTTP/1.1 and C(grpc) uses HTTP/2, both without TLS, regardless of the
        pool's C(tls) and C(protocol).
    type: int
  rise:
    description:
      - Number of consecutive successful probes that mark a member up (1 to 100).
      - The default is C(2).
    type: int
  timeout_ms:
    description:
      - Timeout for one probe, including the TLS handshake, in milliseconds (10 to C(interval_ms)).
      - The default is C(2000).
    type: int
  tls:
    description:
      - Server name and certificate expiry checks, for type C(tls) only.
      - >-
        Settings for a TLS health check. The handshake uses the pool's C(tls) settings; if the pool has none, any
        unexpired certificate is accepted.
    type: dict
    suboptions:
      fail_days:
        description:
          - >-
            Fails the probe if the certificate expires within this many days (1 to 3,650). If omitted, the probe fails
            only once the certificate has expired.
        type: int
      server_name:
        description:
          - >-
            Server name to send (SNI). If the pool's C(tls) verifies certificates, the certificate must match this
            name. If omitted, the pool's C(server_name) is used, or else the member's address.
        type: str
      warn_days:
        description:
          - >-
            Warns if the certificate expires within this many days (1 to 3,650). The warning appears in the member's
            status reason. Must be greater than C(fail_days). If omitted, there is no warning.
        type: int
  type:
    description:
      - Type of health check.
      - Required unless it is already set.
    type: str
    choices:
      - agent
      - grpc
      - http
      - tcp
      - tls
      - udp
  udp:
    description:
      - Datagram to send and response to expect, for type C(udp) only.
      - Settings for a UDP health check, which sends one datagram and checks the response.
    type: dict
    suboptions:
      answer_required:
        description:
          - >-
            Whether the member must respond. If false, the probe also passes when nothing arrives within
            C(timeout_ms); it fails only on an ICMP port or host unreachable error, or on a response that does not
            match C(expect).
          - The default is C(true).
        type: bool
      expect:
        description:
          - >-
            Regular expression that the response bytes must match, such as C(^\x00\x01) or C(OK). It can match
            anywhere in the response. If omitted, any response passes.
        type: str
      send:
        description:
          - >-
            Payload to send, as a string (up to 1,472 bytes). If both C(send) and C(send_hex) are omitted, an empty
            datagram is sent.
        type: str
      send_hex:
        description:
          - >-
            Payload to send, in hexadecimal (up to 1,472 bytes). Bytes may be separated by spaces or colons. Not
            allowed with C(send).
        type: str
"""

EXAMPLES = r"""
- name: Check /health on every member
  ballast.lb.monitor:
    name: alive
    type: http
    interval_ms: 2000
    http:
      path: /health
      expect_status: ["200"]

- name: Check that DNS servers accept TCP connections
  ballast.lb.monitor:
    name: dns
    type: tcp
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

from ..module_utils._options.monitor import OPTIONS
from ..module_utils._resource import manage


def main() -> None:
    """Runs the module."""
    manage("monitors", OPTIONS, ["present", "replaced", "absent"], is_provisional=True)


if __name__ == "__main__":
    main()
