# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""All kinds of resources."""

from __future__ import annotations

from ._options import (
    acme_account,
    bgp_peer,
    certificate,
    credential_set,
    dns_zone,
    global_name,
    global_site,
    jwt_provider,
    mesh,
    mesh_service,
    monitor,
    policy,
    pool,
    region,
    script,
    site,
    team,
    traffic_group,
    virtual_server,
    waf_rule_set,
)

# What the API's paths call them.
PLURALS = {
    "acme_account": "acme-accounts",
    "bgp_peer": "bgp-peers",
    "certificate": "certificates",
    "credential_set": "credential-sets",
    "dns_zone": "dns-zones",
    "global_name": "global-names",
    "global_site": "global-sites",
    "identity_provider": "identity-providers",
    "jwt_provider": "jwt-providers",
    "mesh_service": "mesh-services",
    "mesh": "meshes",
    "monitor": "monitors",
    "node": "nodes",
    "policy": "policies",
    "pool": "pools",
    "region": "regions",
    "script": "scripts",
    "site": "sites",
    "team": "teams",
    "token": "tokens",
    "traffic_group": "traffic-groups",
    "user": "users",
    "virtual_server": "virtual-servers",
    "waf_rule_set": "waf-rule-sets",
}
# Those that a declaration may hold: the list where they stand, and their settings.
DECLARED = {
    "acme-account": ("acme_accounts", acme_account.OPTIONS),
    "bgp-peer": ("bgp_peers", bgp_peer.OPTIONS),
    "certificate": ("certificates", certificate.OPTIONS),
    "credential-set": ("credential_sets", credential_set.OPTIONS),
    "dns-zone": ("dns_zones", dns_zone.OPTIONS),
    "global-name": ("global_names", global_name.OPTIONS),
    "global-site": ("global_sites", global_site.OPTIONS),
    "jwt-provider": ("jwt_providers", jwt_provider.OPTIONS),
    "mesh-service": ("mesh_services", mesh_service.OPTIONS),
    "mesh": ("meshes", mesh.OPTIONS),
    "monitor": ("monitors", monitor.OPTIONS),
    "policy": ("policies", policy.OPTIONS),
    "pool": ("pools", pool.OPTIONS),
    "region": ("regions", region.OPTIONS),
    "script": ("scripts", script.OPTIONS),
    "site": ("sites", site.OPTIONS),
    "team": ("teams", team.OPTIONS),
    "traffic-group": ("traffic_groups", traffic_group.OPTIONS),
    "virtual-server": ("virtual_servers", virtual_server.OPTIONS),
    "waf-rule-set": ("waf_rule_sets", waf_rule_set.OPTIONS),
}
