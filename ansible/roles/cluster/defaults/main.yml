---
# The inventory group that contains all nodes of the cluster.
ballast_group: ballast
ballast_cluster_name: prod

# The user that the role signs in as. A new cluster is created with the user admin and this password.
ballast_admin: admin
ballast_admin_password: ""
# An API token with the admin role, used instead of signing in. Use it if the administrator has 2FA.
ballast_token: ""

# Whether to fail a node's floating addresses over to other nodes while it is upgraded.
ballast_standby: true
# Whether a new machine replaces the failed node of the same name.
ballast_replace: false
# Whether a stopped node that was dropped by "continue alone" rejoins.
ballast_rejoin: false
# Seconds to wait for a node to become a healthy part of the cluster.
ballast_wait_timeout: 300

# The API URL as seen from the node itself, and the CA certificate that verifies it.
ballast_api_url: https://127.0.0.1:7443
ballast_ca_cert: "{{ ballast_state_dir }}/identity/ca.pem"

# The same defaults as in the node role.
ballast_name: "{{ inventory_hostname }}"
ballast_role: traffic
ballast_state_dir: /var/lib/ballast

# The configuration to apply, in the format of the ballast.lb.config module.
ballast_declaration: {}
