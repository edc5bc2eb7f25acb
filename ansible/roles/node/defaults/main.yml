---
# The package, as a path on the control node or an https URL. "" uses the installed version.
ballast_package: ""
# The package checksum, as "sha256:…". Required for a URL.
ballast_package_checksum: ""

# The node's name in the cluster.
ballast_name: "{{ inventory_hostname }}"
# "traffic", or "witness" for a node that only votes.
ballast_role: traffic
# The IP address or host name that other nodes use to reach this node.
ballast_address: "{{ ansible_host | default(inventory_hostname) }}"
# Additional node.toml settings, by section.
ballast_settings: {}

# The directory where the node stores its keys and the configuration.
ballast_state_dir: /var/lib/ballast

# Commands that control the service on machines without systemd: pid, start, hand_over and restart.
ballast_service_commands: {}
