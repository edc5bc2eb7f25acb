---
- name: Take members from Consul. Pools refer to the source in their services
  ballast.lb.discovery_source:
    name: consul
    type: consul
    url: http://127.0.0.1:8500
    acl_token: "{{ consul_token | default('example-token') }}"
