---
argument_specs:
  main:
    short_description: Install Ballast, enroll a service mesh sidecar, and run it under systemd
    options:
      ballast_package:
        description:
          - The Debian package, RPM or archive, as a path on the control node or a URL.
          - If unset, Ballast must already be installed.
        type: str
      ballast_package_checksum:
        description: The SHA-256 checksum of the package, as C(sha256:…). Required for a URL.
        type: str
      ballast_sidecar_service:
        description: The mesh service that the sidecar enrolls as.
        type: str
        required: true
      ballast_sidecar_servers:
        description: The traffic nodes, as C(HOST) or C(HOST:PORT) of the mesh port.
        type: list
        elements: str
        required: true
      ballast_sidecar_instance:
        description: The instance of C(ballast-sidecar@.service). Defaults to the service's name.
        type: str
      ballast_sidecar_name:
        description: >-
          The workload's name. Defaults to the inventory name, followed by the instance if that is not the service's
          name.
        type: str
      ballast_sidecar_admin_port:
        description: The port of C(/ready) and C(/metrics) on 127.0.0.1.
        type: int
        default: 15020
      ballast_sidecar_timeout:
        description: Seconds to wait until the sidecar is ready and connected to the cluster.
        type: int
        default: 60
      ballast_sidecar_options:
        description: Other options of C(ballastd sidecar).
        type: dict
        default: {}
        options:
          app:
            description: The application, as C(PORT) on 127.0.0.1 or C(IP:PORT). Without it, the workload only makes calls.
            type: raw
          pool:
            description: The pool to join. Defaults to the service's first.
            type: str
          listen:
            description: The mTLS port, as C(IP:PORT). Defaults to C(0.0.0.0:15006).
            type: str
          advertise:
            description: The address at which callers reach that port.
            type: str
          outbound_address:
            description: The loopback address of the ports for the application's own calls.
            type: str
          admin:
            description: Serves the admin port on all addresses, as in C(0.0.0.0:15020).
            type: str
          access_log:
            description: C(stdout) for the journal, or C(syslog).
            type: str
          workers:
            description: The number of worker threads.
            type: int
          drain_timeout_s:
            description: How long open calls may continue when the sidecar stops. systemd kills it after 60 seconds.
            type: int
