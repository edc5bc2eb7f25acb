#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Manages certificates."""

from __future__ import annotations

DOCUMENTATION = r"""
module: certificate
short_description: Manage certificates
description:
  - A TLS certificate chain and its private key.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
  - ballast.lb.change
  - ballast.lb.resource
  - ballast.lb.change.provisional
  - ballast.lb.resource.replaceable
options:
  acme:
    description:
      - Obtains and renews the certificate automatically with ACME. If omitted, you supply the chain and key yourself.
      - The ACME account and domain names for an automatic certificate.
    type: dict
    suboptions:
      account:
        description:
          - Name of the ACME account that orders the certificate.
          - Required unless it is already set.
        type: str
      key_type:
        description:
          - Type of the private key generated for each certificate.
          - The default is C(ecdsa_p256).
        type: str
        choices:
          - ecdsa_p256
          - ecdsa_p384
          - rsa_2048
          - rsa_4096
      names:
        description:
          - >-
            Names that the certificate covers (1 to 100). Each is a DNS name, a wildcard such as C(*.example.com), or
            an IP address if the CA supports that.
          - Required unless it is already set.
        type: list
        elements: str
      profile:
        description:
          - >-
            Certificate profile to request if the CA offers several (1 to 2,048 bytes), such as C(shortlived). If
            omitted, the CA's default profile is used.
        type: str
  chain_pem:
    description:
      - >-
        Certificate chain in PEM format, leaf first (up to 256 KiB). Required unless C(acme) is set; with C(acme), the
        cluster manages the chain and ignores this value. A private key in the same text is used as C(private_key_pem)
        if that is omitted; any other content is discarded.
    type: str
  expiry_warning_days:
    description:
      - >-
        Number of days before expiry at which the certificate is reported as expiring (0 to 3,650). An C(acme)
        certificate is instead reported as expiring when its renewal is overdue.
      - The default is C(30).
    type: int
  ocsp_fetch:
    description:
      - >-
        Whether each node fetches OCSP responses for stapling from the responder named in the certificate. Responses
        are refreshed before they expire. The chain must include the issuer's certificate.
      - The default is C(false).
    type: bool
  ocsp_response:
    description:
      - >-
        OCSP response (RFC 6960) to staple to handshakes, as base64-encoded DER or PEM (up to 96 KiB). It is stapled
        until it expires, so you must replace it in time. Not allowed with C(ocsp_fetch) or C(acme).
    type: str
  private_key_pem:
    description:
      - >-
        Private key in PEM format (up to 256 KiB); the text may also contain certificates. Write-only: it is encrypted
        at rest and never returned. If omitted in an update, the stored key is kept. Not allowed with C(acme).
    type: str
  server_names:
    description:
      - >-
        Limits the server names (SNI) that the certificate is selected for (up to 10,000). C(*.example.com) matches
        every name that ends in C(.example.com). A name goes to the certificates that list it most specifically. If
        empty, all names in the certificate apply, except those that another one lists.
    type: list
    elements: str
"""

EXAMPLES = r"""
- name: Install a certificate
  ballast.lb.certificate:
    name: shop
    chain_pem: "{{ lookup('ansible.builtin.file', 'shop.pem') }}"
    private_key_pem: "{{ lookup('ansible.builtin.file', 'shop.key') }}"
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

from ..module_utils._options.certificate import OPTIONS
from ..module_utils._resource import manage


def main() -> None:
    """Runs the module."""
    manage("certificates", OPTIONS, ["present", "replaced", "absent"], is_provisional=True)


if __name__ == "__main__":
    main()
