---
argument_specs:
  main:
    short_description: Form a cluster, and upgrade it one node at a time
    description: This role includes the C(node) role, whose options also apply.
    options:
      ballast_group:
        description: The inventory group that contains all nodes of the cluster.
        type: str
        default: ballast
      ballast_cluster_name:
        description: The cluster name. Used only when the cluster is created.
        type: str
        default: prod
      ballast_admin:
        description: The user to sign in as. A new cluster is created with the user C(admin).
        type: str
        default: admin
      ballast_admin_password:
        description: That user's password. Also sets the administrator's password when the cluster is created.
        type: str
        no_log: true
        default: ""
      ballast_token:
        description: An API token with the C(admin) role, used instead of a username and password.
        type: str
        no_log: true
        default: ""
      ballast_standby:
        description: Whether to fail a node's floating addresses over to other nodes before an upgrade, and back afterward.
        type: bool
        default: true
      ballast_replace:
        description: Whether a new machine replaces the failed node of the same name.
        type: bool
        default: false
      ballast_rejoin:
        description: Whether to rejoin a stopped node that was dropped when the cluster continued alone.
        type: bool
        default: false
      ballast_wait_timeout:
        description: Seconds to wait for a node to become a healthy part of the cluster.
        type: int
        default: 300
      ballast_api_url:
        description: The API URL, as seen from the node itself.
        type: str
        default: https://127.0.0.1:7443
      ballast_ca_cert:
        description: >-
          Path on the node to the CA certificate that verifies the API. Defaults to the cluster's own CA.
        type: path
      ballast_declaration:
        description: The configuration to apply, in the format of M(ballast.lb.config).
        type: dict
        default: {}
      ballast_package:
        description:
          - The Debian package, RPM or archive, as a path on the control node or a URL.
          - If unset, Ballast must already be installed.
        type: str
        default: ""
      ballast_package_checksum:
        description: The SHA-256 checksum of the package, as C(sha256:…). Required for a URL.
        type: str
        default: ""
      ballast_name:
        description: The node's name in the cluster. Defaults to its inventory name.
        type: str
      ballast_role:
        description: C(traffic), or C(witness) for a node that only votes.
        type: str
        choices: [traffic, witness]
        default: traffic
      ballast_address:
        description: The IP address or host name that other nodes use to reach this node. Defaults to C(ansible_host).
        type: str
      ballast_settings:
        description: >-
          Additional C(node.toml) settings, by section, such as C({data_plane: {workers: 4}}).
        type: dict
        default: {}
      ballast_state_dir:
        description: The directory where the node stores its keys and the configuration.
        type: path
        default: /var/lib/ballast
      ballast_service_commands:
        description: >-
          Four commands that control the service on machines without systemd. In this case nothing else starts the
          service, not even at boot.
        type: dict
        default: {}
        options:
          pid:
            description: Prints the PID of the newest ballastd process, or nothing if none is running.
            type: str
          start:
            description: Starts ballastd in the background.
            type: str
          hand_over:
            description: Sends SIGUSR2 to that process, which hands over to a new one.
            type: str
          restart:
            description: Restarts ballastd.
            type: str
