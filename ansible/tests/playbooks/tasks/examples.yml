---
# What is used comes before what uses it.
- name: Manage monitors
  ansible.builtin.import_tasks: ../../../tools/examples/monitor.yml

- name: Manage regions
  ansible.builtin.import_tasks: ../../../tools/examples/region.yml

- name: Manage pools
  ansible.builtin.import_tasks: ../../../tools/examples/pool.yml

- name: Manage JWT providers
  ansible.builtin.import_tasks: ../../../tools/examples/jwt_provider.yml

- name: Manage WAF rule sets
  ansible.builtin.import_tasks: ../../../tools/examples/waf_rule_set.yml

- name: Manage scripts
  ansible.builtin.import_tasks: ../../../tools/examples/script.yml

- name: Manage credential sets
  ansible.builtin.import_tasks: ../../../tools/examples/credential_set.yml

- name: Manage policies
  ansible.builtin.import_tasks: ../../../tools/examples/policy.yml

- name: Manage certificates
  ansible.builtin.import_tasks: ../../../tools/examples/certificate.yml

- name: Manage traffic groups
  ansible.builtin.import_tasks: ../../../tools/examples/traffic_group.yml

- name: Manage virtual servers
  ansible.builtin.import_tasks: ../../../tools/examples/virtual_server.yml

- name: Manage sites
  ansible.builtin.import_tasks: ../../../tools/examples/site.yml

- name: Manage teams
  ansible.builtin.import_tasks: ../../../tools/examples/team.yml

- name: Manage the mesh
  ansible.builtin.import_tasks: ../../../tools/examples/mesh.yml

- name: Manage mesh services
  ansible.builtin.import_tasks: ../../../tools/examples/mesh_service.yml

- name: Manage notifiers
  ansible.builtin.import_tasks: ../../../tools/examples/notifier.yml

- name: Manage BGP peers
  ansible.builtin.import_tasks: ../../../tools/examples/bgp_peer.yml

- name: Manage DNS zones
  ansible.builtin.import_tasks: ../../../tools/examples/dns_zone.yml

- name: Manage global sites
  ansible.builtin.import_tasks: ../../../tools/examples/global_site.yml

- name: Manage global names
  ansible.builtin.import_tasks: ../../../tools/examples/global_name.yml

- name: Manage discovery sources
  ansible.builtin.import_tasks: ../../../tools/examples/discovery_source.yml

- name: Manage backup schedules
  ansible.builtin.import_tasks: ../../../tools/examples/backup_schedule.yml

- name: Manage identity providers
  ansible.builtin.import_tasks: ../../../tools/examples/identity_provider.yml

- name: Manage users
  ansible.builtin.import_tasks: ../../../tools/examples/user.yml

- name: Manage tokens
  ansible.builtin.import_tasks: ../../../tools/examples/token.yml

- name: Manage nodes
  ansible.builtin.import_tasks: ../../../tools/examples/node.yml
