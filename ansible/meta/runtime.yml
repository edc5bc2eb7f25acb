---
# Made by tools/generate.py from the OpenAPI document of the API.
requires_ansible: ">=2.14.0"
action_groups:
  all:
    - acme_account
    - backup
    - ban
    - bgp_peer
    - cache_purge
    - certificate
    - cluster_info
    - config
    - confirm
    - connection_info
    - continue_alone
    - credential_set
    - dns_zone
    - failover
    - global_name
    - global_site
    - identity_provider
    - jwt_provider
    - monitor
    - node
    - policy
    - pool
    - pool_member
    - region
    - resource_info
    - script
    - simulation_info
    - token
    - traffic_group
    - user
    - virtual_server
    - waf_rule_set
    - wait
