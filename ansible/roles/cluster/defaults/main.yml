---
# The inventory's group with all nodes of the cluster.
ballast_group: ballast
ballast_cluster_name: prod

# The first administrator, who is made with the cluster, and signs in for what the role does later.
ballast_admin: admin
ballast_admin_password: ""
# An API token with the role admin, instead of signing in: for administrators with a second factor.
ballast_token: ""

# Whether other nodes take a node's floating addresses while it is upgraded.
ballast_standby: true
# Whether a machine without a node gets the place of the dead node that had its name.
ballast_replace: false
# Whether a stopped node that was dropped by "continue alone" rejoins.
ballast_rejoin: false
# How long a node may take until it works with the others, in seconds.
ballast_wait_timeout: 300

# Where a node's own machine reaches its API, and what its certificate is checked against.
ballast_api_url: https://127.0.0.1:7443
ballast_ca_cert: "{{ ballast_state_dir }}/identity/ca.pem"

# As the role node has them.
ballast_name: "{{ inventory_hostname }}"
ballast_role: traffic
ballast_state_dir: /var/lib/ballast

# What the cluster shall serve: a declaration, as the module ballast.lb.config takes it.
ballast_declaration: {}
