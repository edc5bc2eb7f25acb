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
            String to send to the agent on connecting (1 to 256 bytes), such as the member's name and a newline. If
            omitted, nothing is sent.
        type: str
  down_interval_ms:
    description:
      - Interval while a member is down, in milliseconds (100 ms to 1 day). If omitted, C(interval_ms) applies.
    type: int
  encryption:
    description:
      - >-
        TLS settings for the probes, instead of the pool's. Not available for types C(external), C(icmp) and C(udp).
        If omitted, probes of the member's own port use the pool's C(tls), except for type C(agent) and for type
        C(tcp) without steps.
      - TLS settings for a monitor's probes, independent of the pool's.
    type: dict
    suboptions:
      ca_pem:
        description:
          - >-
            CA certificates used to verify members, in PEM format (up to 64 certificates and 256 KiB). Requires
            C(verify). If omitted, the node's system trust store is used.
        type: str
      client_certificate:
        description:
          - >-
            Name of the certificate to present to members that request one (mutual TLS, mTLS). If omitted, none is
            presented.
        type: str
      mode:
        description:
          - Whether and when TLS starts.
          - The default is C(tls).
        type: str
        choices:
          - tls
          - starttls
          - none
      server_name:
        description:
          - >-
            Server name to send (SNI) and to verify: a DNS name or an IP address. If omitted, it is the member's host
            name in C(dns_members) (not through SRV), and its address otherwise.
        type: str
      verify:
        description:
          - >-
            Whether to verify member certificates. A certificate must be valid, match the server name and be issued by
            a trusted CA.
          - The default is C(true).
        type: bool
      verify_name:
        description:
          - >-
            Whether a member's certificate must match the server name. If false, any valid certificate from the CAs in
            C(ca_pem) is accepted, which requires C(ca_pem).
          - The default is C(true).
        type: bool
  external:
    description:
      - Program to run, required for type C(external).
      - Settings for an external health check. The probe passes if the program exits with status 0.
    type: dict
    suboptions:
      program:
        description:
          - >-
            Name of the program in C(monitors.programs) in C(node.toml). The probe fails on a node that does not list
            it.
          - Required unless it is already set.
        type: str
      variables:
        description:
          - >-
            Values that the check receives (up to 32). Each can have up to 4,096 bytes. A variable C(NAME) is passed
            in the environment as C(BALLAST_VAR_NAME). Names consist of up to 64 letters, digits and underscores.
        type: dict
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
            Name of the service to check (up to 256 bytes), such as C(shop.v1.Carts). If empty, the server as a whole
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
          - Status codes that count as healthy (1 to 64), such as C(200) or C(200-299).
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
  ldap:
    description:
      - Bind and entry to check, for type C(ldap) only.
      - Settings for an LDAP health check.
    type: dict
    suboptions:
      bind_dn:
        description:
          - >-
            Distinguished name (DN) to bind as (1 to 2,048 bytes). Requires the monitor's C(password). If omitted, the
            bind is anonymous.
        type: str
      entry_dn:
        description:
          - >-
            DN of an entry that must be readable after the bind, such as C(dc=example,dc=com) (1 to 2,048 bytes). If
            omitted, only the bind is checked.
        type: str
  mysql:
    description:
      - User, role and query, required for type C(mysql).
      - Settings for a MySQL, MariaDB or PostgreSQL health check.
    type: dict
    suboptions:
      database:
        description:
          - Database to connect to (1 to 255 bytes). If omitted, MySQL selects none and PostgreSQL uses C(postgres).
        type: str
      expect_regex:
        description:
          - >-
            Regular expression that the first row of the result must match, with its columns separated by spaces.
            Requires C(query). If omitted, any result passes.
        type: str
      query:
        description:
          - >-
            SQL statement that must succeed (1 to 4,096 bytes). Its result is limited to 64 KiB. If omitted, none is
            run.
        type: str
      role:
        description:
          - >-
            Required replication role. A MySQL server is a replica if C(read_only) is on, and a PostgreSQL server if
            it is in recovery.
          - The default is C(any).
        type: str
        choices:
          - any
          - primary
          - replica
      user:
        description:
          - >-
            User to log in as (1 to 255 bytes), with the monitor's C(password) if it has one. The user needs no
            privileges.
          - Required unless it is already set.
        type: str
  password:
    description:
      - >-
        Password for types C(mysql), C(postgresql), C(redis), C(ldap), C(tcp) and C(external) (1 to 1,024 bytes).
        Write-only, and encrypted at rest. It is sent to the members of every pool that uses this monitor.
    type: str
  port:
    description:
      - >-
        Port to probe (1 to 65,535). If omitted, the member's port is used; type C(agent) requires a port. On a port
        other than the member's, C(http) uses HTTP/1.1 and C(grpc) uses HTTP/2, and the pool's C(tls) and C(protocol)
        do not apply.
    type: int
  postgresql:
    description:
      - User, role and query, required for type C(postgresql).
      - Settings for a MySQL, MariaDB or PostgreSQL health check.
    type: dict
    suboptions:
      database:
        description:
          - Database to connect to (1 to 255 bytes). If omitted, MySQL selects none and PostgreSQL uses C(postgres).
        type: str
      expect_regex:
        description:
          - >-
            Regular expression that the first row of the result must match, with its columns separated by spaces.
            Requires C(query). If omitted, any result passes.
        type: str
      query:
        description:
          - >-
            SQL statement that must succeed (1 to 4,096 bytes). Its result is limited to 64 KiB. If omitted, none is
            run.
        type: str
      role:
        description:
          - >-
            Required replication role. A MySQL server is a replica if C(read_only) is on, and a PostgreSQL server if
            it is in recovery.
          - The default is C(any).
        type: str
        choices:
          - any
          - primary
          - replica
      user:
        description:
          - >-
            User to log in as (1 to 255 bytes), with the monitor's C(password) if it has one. The user needs no
            privileges.
          - Required unless it is already set.
        type: str
  redis:
    description:
      - User and role, for type C(redis) only.
      - Settings for a Redis or Valkey health check.
    type: dict
    suboptions:
      role:
        description:
          - >-
            Required replication role, read with C(INFO replication). With C(replica), the link to the primary must be
            up.
          - The default is C(any).
        type: str
        choices:
          - any
          - primary
          - replica
      user:
        description:
          - >-
            ACL user to authenticate as (1 to 255 bytes). Requires the monitor's C(password). If omitted, the default
            user is used.
        type: str
  rise:
    description:
      - Number of consecutive successful probes that mark a member up (1 to 100).
      - The default is C(2).
    type: int
  role_check:
    description:
      - >-
        Whether the monitor selects members by role, as a check of Patroni's C(/primary) does. A member with an
        unexpected response is then a standby: it gets no traffic, but is not reported as a problem while another
        member is up. The pool needs a second monitor that the standby passes. For types C(http), C(tcp), C(external),
        C(mysql) and C(postgresql); not needed with their C(role) setting.
      - The default is C(false).
    type: bool
  smtp:
    description:
      - Greeting to send, for type C(smtp) only.
      - Settings for an SMTP health check.
    type: dict
    suboptions:
      hello:
        description:
          - Host name to send in C(EHLO), or in C(HELO) if the server rejects C(EHLO) (1 to 255 characters).
          - The default is C(localhost).
        type: str
  tcp:
    description:
      - Send/expect script, for type C(tcp) only.
      - A send/expect script for a TCP health check.
    type: dict
    suboptions:
      steps:
        description:
          - Steps to run in order on one connection (up to 16). If empty, the probe only connects.
        type: list
        elements: dict
        suboptions:
          expect:
            description:
              - String that the response must contain (1 to 4,096 bytes).
            type: str
          expect_hex:
            description:
              - Bytes that the response must contain, in hexadecimal (1 to 4,096 bytes). Not allowed with C(expect).
            type: str
          expect_regex:
            description:
              - >-
                Regular expression that the response bytes must match, such as C(^220 ). Not allowed with C(expect) or
                C(expect_hex).
            type: str
          send:
            description:
              - >-
                String to send (1 to 4,096 bytes). No line ending is added. C(${password}) is replaced with the
                monitor's password.
            type: str
          send_hex:
            description:
              - >-
                Bytes to send, in hexadecimal (1 to 4,096 bytes). Bytes may be separated by spaces or colons. Not
                allowed with C(send) or C(send_line).
            type: str
          send_line:
            description:
              - >-
                Line to send, followed by CRLF (1 to 4,096 bytes). C(${password}) is replaced with the monitor's
                password. Not allowed with C(send).
            type: str
  timeout_ms:
    description:
      - >-
        Timeout for one probe (10 ms to 1 day), including the TLS handshake, in milliseconds. If a probe takes longer
        than the interval, the next one starts when it ends.
      - The default is C(2000).
    type: int
  tls:
    description:
      - Server name and certificate expiry checks, for type C(tls) only.
      - >-
        Settings for a TLS health check. The handshake uses the monitor's C(encryption), or else the pool's C(tls).
        Without either, any unexpired certificate is accepted.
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
  transition_interval_ms:
    description:
      - >-
        Interval while a member is changing state, in milliseconds: after a failed probe of a member that is up, and
        after a successful probe of one that is down (100 ms to 1 day). If omitted, the regular interval applies.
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
      - external
      - icmp
      - ldap
      - mysql
      - postgresql
      - redis
      - smtp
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
  use_password:
    description:
      - >-
        Whether the monitor has a password. Setting C(password) turns it on. If an update omits C(password), true
        keeps the stored password and false removes it.
      - The default is C(false).
    type: bool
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
