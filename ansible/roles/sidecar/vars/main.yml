---
ballast_sidecar_unit: "ballast-sidecar@{{ ballast_sidecar_instance }}.service"
ballast_sidecar_token_file: "/etc/ballast-sidecar/{{ ballast_sidecar_instance }}.token"
ballast_sidecar_own_options:
  admin: "{{ ballast_sidecar_admin_port }}"
  name: "{{ ballast_sidecar_name }}"
  server: "{{ ballast_sidecar_servers if ballast_sidecar_servers is string else ballast_sidecar_servers | join(',') }}"
  service: "{{ ballast_sidecar_service }}"
ballast_sidecar_status_command:
  - bash
  - -s
  - "{{ ballast_sidecar_instance }}"
  - "{{ ballast_sidecar_name }}"
  - "{{ ballast_sidecar_admin_port }}"
ballast_sidecar_before: "{{ ballast_sidecar_inspected.stdout | from_json }}"
ballast_sidecar_after: "{{ ballast_sidecar_waited.stdout | from_json }}"
