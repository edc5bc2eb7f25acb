---
# Machines that this Ansible run already knows to be cluster nodes.
ballast_cluster_seen: >-
  {{ groups[ballast_group] | map('extract', hostvars) | selectattr('ballast_machine', 'defined')
     | selectattr('ballast_machine.is_member') | map(attribute='inventory_hostname') | list }}
# All cluster nodes, once join.yml has checked the other machines.
ballast_cluster_members: >-
  {{ ballast_cluster_seen + (ballast_cluster_others.results | default([]) | selectattr('stat', 'defined')
     | selectattr('stat.exists') | map(attribute='item') | list) }}
ballast_cluster_unknown: >-
  {{ ballast_cluster_others.results | default([]) | selectattr('unreachable', 'defined')
     | selectattr('unreachable') | map(attribute='item') | list }}
