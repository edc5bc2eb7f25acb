---
# The instance of ballast-sidecar@.service. Each sidecar on a machine needs its own.
ballast_sidecar_instance: "{{ ballast_sidecar_service }}"
# The workload's name.
ballast_sidecar_name: >-
  {{ inventory_hostname ~ ('' if ballast_sidecar_instance == ballast_sidecar_service else '-' ~ ballast_sidecar_instance) }}
# Other options of `ballastd sidecar`, such as {app: 8080, drain_timeout_s: 30}.
ballast_sidecar_options: {}
# The port of /ready and /metrics on 127.0.0.1.
ballast_sidecar_admin_port: 15020
# Seconds to wait until the sidecar is ready.
ballast_sidecar_timeout: 60
