---
# After sidecar.yml.
- name: Drain, reconfigure and revoke a workload
  hosts: meshed
  gather_facts: false
  vars:
    ballast_package: ""
    ballast_sidecar_servers: "{{ mesh_servers }}"
    ballast_sidecar_service: orders
    ballast_sidecar_options: {app: 8080, drain_timeout_s: 1}
  module_defaults:
    ballast.lb.mesh_workload:
      service: orders
      name: "{{ inventory_hostname }}"
  tasks:
    - name: Refuse to drain the last healthy workload
      ballast.lb.mesh_workload: {state: drained}
      delegate_to: localhost
      register: change
      failed_when: change.code | default('') != 'not_able'

    - name: Drain and enable it, twice each
      ballast.lb.mesh_workload: {state: "{{ item.0 }}", force: true}
      loop: [[drained, true], [drained, false], [enabled, true], [enabled, false]]
      delegate_to: localhost
      register: change
      failed_when: change is failed or change.changed != item.1 or change.workload.drained != (item.0 == 'drained')

    - name: Change an option
      ansible.builtin.include_role: {name: ballast.lb.sidecar}

    - name: Check that the sidecar was restarted without a new token
      ansible.builtin.shell: >-
        grep -qz DRAIN_TIMEOUT_S=1 /proc/$(systemctl show --property=MainPID --value ballast-sidecar@orders.service)/environ
      changed_when: false
      register: restarted
      failed_when: restarted.rc != 0 or ballast_sidecar_token is not skipped

    - name: Stop the sidecar, so that it keeps its identity
      ansible.builtin.systemd_service: {name: ballast-sidecar@orders.service, state: stopped}

    - name: Revoke it
      ballast.lb.mesh_workload: {state: revoked}
      delegate_to: localhost

    - name: Enroll it again
      ansible.builtin.include_role: {name: ballast.lb.sidecar}

    - name: Call the application through the new workload
      ansible.builtin.uri: {url: "http://127.0.0.1:9001/"}
      register: response
      until: response.status == 200
      retries: 30
      delay: 1

    - name: Check that only the revocation has added a workload
      ballast.lb.mesh_info:
      delegate_to: localhost
      register: status
      failed_when: status.mesh.workloads | map(attribute='state') | sort != ['healthy', 'healthy', 'revoked']
