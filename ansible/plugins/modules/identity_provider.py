#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Manages identity providers."""

from __future__ import annotations

DOCUMENTATION = r"""
module: identity_provider
short_description: Manage identity providers
description:
  - >-
    An OpenID Connect (OIDC) provider or LDAP directory for single sign-on (SSO). Its users are named
    C(name@provider).
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
  - ballast.lb.change
  - ballast.lb.resource
  - ballast.lb.resource.replaceable
options:
  default_role:
    description:
      - >-
        Role for users who are in none of the listed groups. It is also the minimum role of all other users, and is
        never limited by a scope. If omitted, users without a listed group cannot sign in.
    type: str
    choices:
      - viewer
      - operator
      - editor
      - admin
  disabled:
    description:
      - Whether the provider is disabled. Disabling it blocks sign-in and ends its users' sessions.
      - The default is C(false).
    type: bool
  group_roles:
    description:
      - >-
        Mappings from the provider's groups to roles (up to 256). A user in several groups gets the highest role, with
        the scopes of all groups that grant it.
    type: list
    elements: dict
    suboptions:
      group:
        description:
          - >-
            Name of the group at the provider (1 to 2,048 bytes). For LDAP, use the distinguished name (DN) or only
            the value of its first component (C(cn)); both are case-insensitive.
        type: str
        required: true
      role:
        description:
          - Role granted to the group's members.
        type: str
        choices:
          - viewer
          - operator
          - editor
          - admin
        required: true
      scope:
        description:
          - >-
            Labels that limit the group's access, such as C(team=web) (up to 64). Access is limited to resources that
            have at least one of them. If empty, there is no limit. Not allowed with the C(admin) role.
        type: list
        elements: str
  ldap:
    description:
      - LDAP settings, for signing in with a directory username and password. Set exactly one of C(oidc) and C(ldap).
      - An LDAP directory (RFC 4511) and how to look up users and groups in it.
    type: dict
    suboptions:
      bind_dn:
        description:
          - >-
            Distinguished name (DN) of the account used for searches. Its password is the provider's C(secret). If
            omitted, searches are anonymous.
        type: str
      ca_pem:
        description:
          - >-
            CA certificates used to verify the LDAP servers, in PEM format (up to 64 certificates and 256 KiB). If
            omitted, the node's system trust store is used.
        type: str
      group_base:
        description:
          - Base DN for the group search. If omitted, only the groups in the user's C(memberOf) attribute are used.
        type: str
      group_filter:
        description:
          - Search filter that finds the user's groups. Must contain C({dn}) or C({username}).
          - The default is `(|(member={dn})(uniqueMember={dn})(memberUid={username}))`.
        type: str
      nested_groups:
        description:
          - >-
            Whether to resolve nested groups in Active Directory. Requires C(group_base), under which they are
            searched.
          - The default is C(false).
        type: bool
      plain:
        description:
          - Whether C(ldap://) servers are used without TLS. Anyone on the network path can then read the passwords.
          - The default is C(false).
        type: bool
      servers:
        description:
          - >-
            LDAP server URLs, tried in order (1 to 8). Use C(ldaps://host[:636]), or C(ldap://host[:389]), which is
            upgraded with StartTLS before anything else is sent.
          - Required unless it is already set.
        type: list
        elements: str
      timeout_ms:
        description:
          - >-
            Total time allowed for each server, in milliseconds (100 to 30,000). When it expires, the next server is
            tried.
          - The default is C(3000).
        type: int
      user_base:
        description:
          - >-
            Base DN for the user search, such as C(ou=people,dc=example,dc=com). Set exactly one of C(user_dn) and
            C(user_base).
        type: str
      user_dn:
        description:
          - >-
            Template for a user's DN, such as C(uid={username},ou=people,dc=example,dc=com). It replaces the user
            search and must contain C({username}). Set exactly one of C(user_dn) and C(user_base).
        type: str
      user_filter:
        description:
          - >-
            Search filter (RFC 4515) that finds the user's entry. Must contain C({username}). For Active Directory,
            use `(sAMAccountName={username})`.
          - The default is `(uid={username})`.
        type: str
  oidc:
    description:
      - OpenID Connect (OIDC) settings. Set exactly one of C(oidc) and C(ldap).
      - An OpenID Connect (OIDC) provider and Ballast's client registration with it (OpenID Connect Core 1.0).
    type: dict
    suboptions:
      algorithms:
        description:
          - Signature algorithms accepted for tokens (1 to 32).
          - The default is C(RS256, RS384, RS512, PS256, ES256, ES384, EdDSA).
        type: list
        elements: str
        choices:
          - RS256
          - RS384
          - RS512
          - PS256
          - ES256
          - ES384
          - EdDSA
      ca_pem:
        description:
          - >-
            CA certificates used to verify an HTTPS issuer, in PEM format (up to 64 certificates and 256 KiB). If
            omitted, the node's system trust store is used.
        type: str
      client_id:
        description:
          - Client ID that the provider assigned to Ballast (1 to 2,048 bytes).
          - Required unless it is already set.
        type: str
      groups_claim:
        description:
          - >-
            Claim that contains the user's groups, as a list or a single string (1 to 2,048 bytes). Use a name such as
            C(groups) or C(roles), or a path such as C(realm_access.roles). If the token lacks the claim, the
            provider's userinfo endpoint is queried.
          - The default is C(groups).
        type: str
      issuer:
        description:
          - >-
            Issuer URL, exactly as it appears in the C(iss) claim of the provider's tokens. The other endpoints are
            discovered at C(/.well-known/openid-configuration) under this URL. With C(http://), anyone on the network
            path can sign in as any user.
          - Required unless it is already set.
        type: str
      public_url:
        description:
          - >-
            URL at which browsers reach the console, without a path, such as C(https://lb.example.com:7443). The
            provider must allow the redirect URI C(<public_url>/api/v1/sign-in/<name of this provider>/callback).
          - Required unless it is already set.
        type: str
      scopes:
        description:
          - Scopes to request (up to 32). The C(openid) scope is always requested.
          - The default is C(openid, profile, email).
        type: list
        elements: str
      username_claim:
        description:
          - >-
            Claim that contains the username (1 to 2,048 bytes). If the claim is missing, C(email) is used, and then
            C(sub).
          - The default is C(preferred_username).
        type: str
  secret:
    description:
      - >-
        The OIDC client secret, or the password of the LDAP C(bind_dn) (1 to 2,048 bytes). Write-only. If omitted in
        an update, the stored secret is kept, unless the update changes where or how it is sent.
    type: str
  session_lifetime_s:
    description:
      - Session lifetime, in seconds (300 to 43,200). Changes in the directory take effect at the user's next sign-in.
      - The default is C(28800).
    type: int
  title:
    description:
      - Display name on the sign-in page (up to 2,048 bytes). If empty, the provider's name is shown.
    type: str
"""

EXAMPLES = r"""
- name: Let LDAP users sign in
  ballast.lb.identity_provider:
    name: directory
    ldap:
      servers: [ldaps://directory.example.com]
      bind_dn: cn=ballast,dc=example,dc=com
      user_base: ou=people,dc=example,dc=com
    secret: "{{ directory_password }}"
    group_roles:
      - {group: operators, role: operator}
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

from ..module_utils._options.identity_provider import OPTIONS
from ..module_utils._resource import manage


def main() -> None:
    """Runs the module."""
    manage("identity-providers", OPTIONS, ["present", "replaced", "absent"], is_provisional=False)


if __name__ == "__main__":
    main()
