#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Manages policies."""

from __future__ import annotations

DOCUMENTATION = r"""
module: policy
short_description: Manage policies
description:
  - >-
    An ordered list of rules that route, modify or reject HTTP requests. The first matching rule with a final action
    decides; if there is none, the request goes to the virtual server's pool.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
  - ballast.lb.change
  - ballast.lb.resource
  - ballast.lb.change.provisional
  - ballast.lb.resource.replaceable
options:
  rules:
    description:
      - Rules, in evaluation order (up to 20,000).
    type: list
    elements: dict
    suboptions:
      action:
        description:
          - Action to take on matching requests. If omitted, the action is C(continue).
          - >-
            The action of a rule: the string C("continue"), or an object with exactly one field, such as C({"pool":
            "web"}).
        type: raw
      deny_regions:
        description:
          - Regions whose clients are denied with 403, regardless of the action (up to 1,024).
        type: list
        elements: str
      mirror:
        description:
          - Copies a percentage of requests to another pool (traffic mirroring). That pool's responses are discarded.
          - >-
            Traffic mirroring: sends copies of requests to another pool.
        type: dict
        suboptions:
          percent:
            description:
              - Percentage of requests to mirror, sampled at random (0 to 100). Defaults to 100.
            type: int
          pool:
            description:
              - Name of the pool that receives the copies.
            type: str
            required: true
      name:
        description:
          - >-
            Name of the rule, unique within the policy. Hit counts, rate limits and split assignments are keyed by
            this name.
        type: str
        required: true
      persistence:
        description:
          - >-
            Session persistence (sticky sessions) for matching requests. If omitted, the virtual server's setting
            applies.
          - >-
            Session persistence (sticky sessions): how a returning client is sent to the same member. The C(source),
            C(header) and C(application_cookie) types store clients in the pool's C(persistence_table). Traffic nodes
            share the table, so it survives a failover. If a client's member stops accepting requests, the client is
            assigned to another member and stays there.
        type: dict
        suboptions:
          type:
            description:
              - >-
                C(none): No persistence.
              - >-
                C(cookie): Uses a cookie set by Ballast. The cookie holds a keyed identifier of the member, reveals
                neither its address nor its index, and is valid on every node of the cluster.
              - >-
                C(source): Uses the client's IP address. This is the only type available for C(tcp), C(tls),
                C(tls_passthrough) and C(udp).
              - >-
                C(header): Uses the value of a request header. Requests without the header are load balanced normally.
              - >-
                C(application_cookie): Uses the application's own session cookie. A client sticks to the member that
                set the cookie; an unknown cookie value is bound to the member that serves the request.
            type: str
            choices:
              - none
              - cookie
              - source
              - header
              - application_cookie
            required: true
          name:
            description:
              - For C(cookie). Name of the cookie (an RFC 9110 token of 1 to 64 characters). Defaults to C(BALLAST).
              - For C(header). Name of the header (an RFC 9110 token of 1 to 64 characters).
              - >-
                For C(application_cookie). Name of the cookie, such as C(JSESSIONID) (an RFC 9110 token of 1 to 64
                characters).
            type: str
          ttl_s:
            description:
              - >-
                For C(cookie). Cookie lifetime (C(Max-Age)), in seconds (up to 400 days). If 0 or omitted, it is a
                session cookie.
            type: int
          idle_timeout_s:
            description:
              - >-
                For C(source). How long a client is remembered after its last request, in seconds (1 second to 30
                days). Defaults to 1,800.
              - >-
                For C(header). How long a client is remembered after its last request, in seconds (1 second to 30
                days). Defaults to 1,800.
              - >-
                For C(application_cookie). How long a client is remembered after its last request, in seconds (1
                second to 30 days). Defaults to 1,800.
            type: int
          ipv4_prefix_bits:
            description:
              - For C(source). Prefix length that groups IPv4 clients onto the same member (1 to 32). Defaults to 32.
            type: int
          ipv6_prefix_bits:
            description:
              - >-
                For C(source). Prefix length that groups IPv6 clients onto the same member (1 to 128). Defaults to 64,
                the usual allocation for one client.
            type: int
      queue_priority:
        description:
          - >-
            Priority of a request that is queued for a member (-100 to 100). Higher values are served first. If
            omitted, the virtual server's C(queue_priority) applies.
        type: int
      rate_limits:
        description:
          - Rate limits per client or other key (up to 8). Requests over a limit get 429.
        type: list
        elements: dict
        suboptions:
          burst:
            description:
              - Number of requests allowed in a burst (1 to 10,000,000). If omitted, it equals C(requests).
            type: int
          interval_s:
            description:
              - Length of the interval, in seconds (1 to 86,400).
              - The default is C(1).
            type: int
          key:
            description:
              - >-
                Request attributes that together form the rate limit key (1 to 8). A missing attribute counts as an
                empty value, so clients cannot bypass the limit by omitting it.
              - The default is C(address).
            type: list
            elements: raw
          requests:
            description:
              - Number of requests allowed per interval, spread evenly over it (1 to 10,000,000).
            type: int
            required: true
      request_headers:
        description:
          - Changes to the request headers sent to the member.
          - Header changes, applied in the order C(remove), C(set), C(add).
        type: dict
        suboptions:
          add:
            description:
              - >-
                Headers to add, keeping any existing values (up to 64). Values can contain variables such as
                C(${client_address}).
            type: dict
          remove:
            description:
              - Names of the headers to remove (up to 64).
            type: list
            elements: str
          set:
            description:
              - >-
                Headers to set, replacing any existing values (up to 64). Values can contain variables such as
                C(${client_address}).
            type: dict
      require_jwt:
        description:
          - >-
            Requires a valid JSON Web Token (JWT). Requests without one get 401; requests whose token lacks the
            required claims get 403.
          - >-
            JWT validation: requests must carry a valid token (RFC 7519) in C(Authorization: Bearer).
        type: dict
        suboptions:
          claims:
            description:
              - >-
                Required claims, by name (up to 32). A name that starts with C(/) is a JSON pointer into the claims,
                such as C(/realm_access/roles).
            type: dict
          provider:
            description:
              - Name of the JWT provider that defines the keys, issuer and audience.
            type: str
            required: true
          scopes:
            description:
              - >-
                Required scopes (up to 32). All of them must be in the token's C(scope) (RFC 8693 §4.2) or C(scp)
                claim.
            type: list
            elements: str
      response_headers:
        description:
          - Changes to the response headers sent to the client.
          - Header changes, applied in the order C(remove), C(set), C(add).
        type: dict
        suboptions:
          add:
            description:
              - >-
                Headers to add, keeping any existing values (up to 64). Values can contain variables such as
                C(${client_address}).
            type: dict
          remove:
            description:
              - Names of the headers to remove (up to 64).
            type: list
            elements: str
          set:
            description:
              - >-
                Headers to set, replacing any existing values (up to 64). Values can contain variables such as
                C(${client_address}).
            type: dict
      rewrite:
        description:
          - Rewrites the host, path or query string sent to the member.
          - >-
            A rewrite of the request sent to the member. The client does not see it. Values can contain the variables
            C(${client_address}), C(${host}), C(${method}), C(${path}), C(${query}), C(${request_id}) and
            C(${scheme}).
        type: dict
        suboptions:
          host:
            description:
              - New value of the C(Host) header. If omitted, the host is unchanged.
            type: str
          path:
            description:
              - How to rewrite the path. If omitted, the path is unchanged.
              - >-
                A path rewrite, with exactly one field. The result always starts with C(/), and bytes that are not
                valid in a path are percent-encoded (C(%XX)).
            type: dict
            suboptions:
              set:
                description:
                  - Replaces the whole path.
                type: str
              prefix:
                description:
                  - Replaces a path prefix.
                  - A path prefix replacement. Paths without the prefix are unchanged.
                type: dict
                suboptions:
                  from:
                    description:
                      - >-
                        Prefix to replace, matched on whole segments. For example, C(/api) matches C(/api) and
                        C(/api/x), but not C(/apix).
                    type: str
                    required: true
                  to:
                    description:
                      - Replacement prefix. Use C(/) to strip the prefix.
                    type: str
                    required: true
              regex:
                description:
                  - Replaces the first match of a regular expression.
                  - A regular expression replacement in the path. Paths that do not match are unchanged.
                type: dict
                suboptions:
                  pattern:
                    description:
                      - Regular expression to search for (up to 1,024 bytes).
                    type: str
                    required: true
                  to:
                    description:
                      - Replacement string. Use C($1) to C($9) for capture groups.
                    type: str
                    required: true
          query:
            description:
              - How to rewrite the query string. If omitted, the query string is unchanged.
              - >-
                How to handle the query string: C("keep"), C("drop") or C({"set": "a=1"}).
              - The default is C(keep).
            type: raw
      timeouts:
        description:
          - Timeouts that override the virtual server's for matching requests.
          - Timeout overrides for a rule. An omitted timeout keeps the virtual server's value.
        type: dict
        suboptions:
          body_idle_timeout_ms:
            description:
              - >-
                Idle timeout while receiving the request body, in milliseconds (100 ms to 1 day). It overrides the
                virtual server's C(body_idle_timeout_ms) wherever that applies.
            type: int
          response_idle_timeout_ms:
            description:
              - Idle timeout while receiving the member's response, in milliseconds (100 ms to 1 day).
            type: int
          response_timeout_ms:
            description:
              - Timeout for the first byte of the member's response, in milliseconds (100 ms to 1 day).
            type: int
          tunnel_idle_timeout_ms:
            description:
              - >-
                Idle timeout for upgraded (WebSocket) connections, in milliseconds (100 ms to 1 day). Traffic in
                either direction resets it.
            type: int
      when:
        description:
          - Condition that a request must match. If omitted, the rule matches every request.
          - >-
            A condition on a request, such as C({"host": ["example.com"]}) or C({"all": [...]}). A list of hosts,
            methods, media types, networks or regions has 1 to 1,024 entries and matches if any entry does. A rule can
            have up to 256 conditions, nested up to 8 levels deep. Hosts, methods, media types and header names are
            case-insensitive; everything else is case-sensitive. Regular expressions (up to 1,024 bytes) use RE2
            syntax, without lookaround or backreferences. They operate on bytes and match anywhere unless anchored;
            `(?i)` ignores ASCII case.
        type: dict
        suboptions:
          host:
            description:
              - >-
                Matches the host name, without the port. Use an exact name such as C(example.com), or C(*.example.com)
                for subdomains at any depth.
            type: list
            elements: str
          path:
            description:
              - >-
                Matches the normalized path. Normalization turns C(%41) into C(A), C(//) into C(/), and C(/a/../b)
                into C(/b).
              - >-
                A path match, with exactly one field: C({"exact": "/login"}), C({"prefix": "/api"}),
                C({"prefix_ignore_case": "/admin"}) or C({"regex": "^/v[0-9]+/"}).
            type: dict
            suboptions:
              exact:
                description:
                  - Matches this exact path.
                type: str
              prefix:
                description:
                  - >-
                    Matches this path and everything under it. Both C(/api) and C(/api/) match C(/api) and C(/api/x),
                    but not C(/apix).
                type: str
              prefix_ignore_case:
                description:
                  - >-
                    Matches a path prefix, ignoring case. Use it to protect paths on case-insensitive backends (IIS,
                    Express), where C(/Admin) would bypass a C(prefix) rule for C(/admin).
                type: str
              regex:
                description:
                  - Matches the path against a regular expression.
                type: str
          method:
            description:
              - >-
                Matches the request method, such as C(GET). It also matches C(get), because many applications treat
                the two alike.
            type: list
            elements: str
          header:
            description:
              - Matches a request header.
              - >-
                A match on a header, cookie or query parameter. Set at most one of C(equals), C(prefix) and C(regex);
                with only C(name), it matches if the field is present.
            type: dict
            suboptions:
              equals:
                description:
                  - Exact value to match (up to 4,096 bytes).
                type: str
              name:
                description:
                  - >-
                    Name of the header, cookie or query parameter. If it occurs more than once, any occurrence can
                    match.
                type: str
                required: true
              prefix:
                description:
                  - Prefix that the value must start with (up to 4,096 bytes).
                type: str
              regex:
                description:
                  - Regular expression that the value must match (up to 1,024 bytes).
                type: str
          cookie:
            description:
              - Matches a cookie.
              - >-
                A match on a header, cookie or query parameter. Set at most one of C(equals), C(prefix) and C(regex);
                with only C(name), it matches if the field is present.
            type: dict
            suboptions:
              equals:
                description:
                  - Exact value to match (up to 4,096 bytes).
                type: str
              name:
                description:
                  - >-
                    Name of the header, cookie or query parameter. If it occurs more than once, any occurrence can
                    match.
                type: str
                required: true
              prefix:
                description:
                  - Prefix that the value must start with (up to 4,096 bytes).
                type: str
              regex:
                description:
                  - Regular expression that the value must match (up to 1,024 bytes).
                type: str
          query:
            description:
              - Matches a query parameter. The name and value are URL-decoded first.
              - >-
                A match on a header, cookie or query parameter. Set at most one of C(equals), C(prefix) and C(regex);
                with only C(name), it matches if the field is present.
            type: dict
            suboptions:
              equals:
                description:
                  - Exact value to match (up to 4,096 bytes).
                type: str
              name:
                description:
                  - >-
                    Name of the header, cookie or query parameter. If it occurs more than once, any occurrence can
                    match.
                type: str
                required: true
              prefix:
                description:
                  - Prefix that the value must start with (up to 4,096 bytes).
                type: str
              regex:
                description:
                  - Regular expression that the value must match (up to 1,024 bytes).
                type: str
          content_type:
            description:
              - >-
                Matches the media type of the request body, such as C(application/json) or C(text/*). Parameters are
                ignored.
            type: list
            elements: str
          source:
            description:
              - Matches the client's IP address against networks in CIDR notation.
            type: list
            elements: str
          region:
            description:
              - Matches the client's IP address against the named regions.
            type: list
            elements: str
          all:
            description:
              - Matches if all of these conditions match (AND). An empty list always matches.
            type: list
            elements: dict
          any:
            description:
              - Matches if any of these conditions matches (OR). An empty list never matches.
            type: list
            elements: dict
          not:
            description:
              - Matches if this condition does not match (NOT).
              - >-
                A condition on a request, such as C({"host": ["example.com"]}) or C({"all": [...]}). A list of hosts,
                methods, media types, networks or regions has 1 to 1,024 entries and matches if any entry does. A rule
                can have up to 256 conditions, nested up to 8 levels deep. Hosts, methods, media types and header
                names are case-insensitive; everything else is case-sensitive. Regular expressions (up to 1,024 bytes)
                use RE2 syntax, without lookaround or backreferences. They operate on bytes and match anywhere unless
                anchored; `(?i)` ignores ASCII case.
            type: dict
  secrets:
    description:
      - >-
        Named secrets that request headers can reference as C(${secret.NAME}). Write-only, and encrypted at rest. An
        omitted secret keeps its stored value; a secret that no header references is deleted.
    type: dict
"""

EXAMPLES = r"""
- name: Restrict /admin to the office networks, and rate-limit clients
  ballast.lb.policy:
    name: shop
    rules:
      - name: administration
        when:
          all:
            - path: {prefix: /admin}
            - not: {region: [offices]}
        action:
          respond: {status: 403}
      - name: rate
        rate_limits:
          - {key: [address], requests: 100, interval_s: 1}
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

from ..module_utils._options.policy import OPTIONS
from ..module_utils._resource import manage


def main() -> None:
    """Runs the module."""
    manage("policies", OPTIONS, ["present", "replaced", "absent"], is_provisional=True)


if __name__ == "__main__":
    main()
