---
# Path of the package on the node. Each new package overwrites it.
ballast_node_package: "/var/cache/ballast-package{{ ballast_package | regex_search('[.](deb|rpm)$') or '.tar.gz' }}"

ballast_node_host: "{{ '[' ~ ballast_address ~ ']' if ':' in ballast_address else ballast_address }}"
ballast_node_defaults:
  name: "{{ ballast_name }}"
  role: "{{ ballast_role }}"
  state_dir: "{{ ballast_state_dir }}"
  cluster:
    listen: "{{ '[::]:7400' if ':' in ballast_address else '0.0.0.0:7400' }}"
    advertise: "{{ ballast_node_host }}:7400"
ballast_node_api: >-
  {{ {'api': {'on_floating_addresses': false}} if ballast_node_closes_api.rc | default(1) == 0 else {} }}
ballast_node_file: "{{ ballast_node_defaults | combine(ballast_node_api, ballast_settings, recursive=True) }}"
ballast_node_addresses: "advertise={{ ballast_node_file.cluster.advertise }} listen={{ ballast_node_file.cluster.listen }}"

ballast_node_has_systemd: "{{ ballast_service_commands | length == 0 }}"
ballast_node_systemd:
  pid: systemctl show --property=MainPID --value ballast.service
  hand_over: systemctl reload ballast.service
  restart: systemctl restart ballast.service
ballast_node_commands: "{{ ballast_node_systemd if ballast_node_has_systemd else ballast_service_commands }}"
