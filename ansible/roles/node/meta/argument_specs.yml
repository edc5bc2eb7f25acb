---
argument_specs:
  main:
    short_description: Install Ballast, write node.toml, and run the service
    options:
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
