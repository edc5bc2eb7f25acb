---
argument_specs:
  main:
    short_description: Form a cluster, and upgrade it one node after the other
    description: It includes the role C(node), whose options count too.
    options:
      ballast_group:
        description: The inventory's group with all nodes of the cluster.
        type: str
        default: ballast
      ballast_cluster_name:
        description: The cluster's name. It counts when the cluster is made.
        type: str
        default: prod
      ballast_admin:
        description: The user who signs in. The cluster is made with C(admin).
        type: str
        default: admin
      ballast_admin_password:
        description: The password of that user, with which the cluster is made.
        type: str
        no_log: true
        default: ""
      ballast_token:
        description: An API token with the role C(admin), instead of a user and a password.
        type: str
        no_log: true
        default: ""
      ballast_standby:
        description: Whether other nodes take a node's floating addresses before an upgrade. It gets them back afterwards.
        type: bool
        default: true
      ballast_replace:
        description: Whether a machine without a node takes the place of the dead node of its name.
        type: bool
        default: false
      ballast_rejoin:
        description: Whether a stopped node that was dropped when the cluster continued alone rejoins it.
        type: bool
        default: false
      ballast_wait_timeout:
        description: How long a node may take until it works with the others, in seconds.
        type: int
        default: 300
      ballast_api_url:
        description: Where a node's own machine reaches its API.
        type: str
        default: https://127.0.0.1:7443
      ballast_ca_cert:
        description: >-
          The authority of the API's certificate, a file on the node. The default is the cluster's own.
        type: path
      ballast_declaration:
        description: What the cluster serves, as M(ballast.lb.config) takes it.
        type: dict
        default: {}
      ballast_package:
        description:
          - The Debian package or the archive, as a file where Ansible runs or as a URL.
          - Without it, Ballast must be installed already.
        type: str
        default: ""
      ballast_package_checksum:
        description: Its SHA-256, as C(sha256:…). A URL needs it.
        type: str
        default: ""
      ballast_name:
        description: The node's name in the cluster. The default is its name in the inventory.
        type: str
      ballast_role:
        description: C(traffic), or C(witness) for a node that only votes.
        type: str
        choices: [traffic, witness]
        default: traffic
      ballast_address:
        description: Where the other nodes reach it, an address or a host name. The default is C(ansible_host).
        type: str
      ballast_settings:
        description: >-
          Further settings of the node's file, by section, such as C({data_plane: {workers: 4}}).
        type: dict
        default: {}
      ballast_state_dir:
        description: Where the node keeps its keys and the configuration.
        type: path
        default: /var/lib/ballast
      ballast_service_commands:
        description: >-
          Four commands that control the service where there is no systemd. Nothing else starts it then, at boot neither.
        type: dict
        default: {}
        options:
          pid:
            description: Prints the process id of the newest ballastd, or nothing.
            type: str
          start:
            description: Starts ballastd in the background.
            type: str
          hand_over:
            description: Sends SIGUSR2 to that process, which hands over to a new one.
            type: str
          restart:
            description: Stops and starts it.
            type: str
