---
# Updates application servers one at a time. Each is drained first and health-checked afterward, so no request is lost
# as long as app_pool lists every pool that contains the server.
# Ansible connects to the cluster using BALLAST_URL, BALLAST_TOKEN and BALLAST_CA_CERT.
- name: Update servers one at a time
  hosts: app
  gather_facts: false
  serial: 1
  any_errors_fatal: true
  vars:
    app_member_name: "{{ app_member | default(inventory_hostname) }}"
  tasks:
    - name: Read the server's state
      ballast.lb.pool_member:
        pool: "{{ app_pool }}"
        member: "{{ app_member_name }}"
      delegate_to: localhost
      become: false
      register: app_before

    - name: Skip a server that an operator or another deployment has taken out of service
      ansible.builtin.set_fact:
        app_skipped: >-
          {{ app_before.states.values() | reject('eq', 'enabled') | list | length > 0
             and not app_enable_out | default(false) | bool }}

    - name: Deploy
      when: not app_skipped
      block:
        - name: Drain the server, and wait until it is idle
          ballast.lb.pool_member:
            pool: "{{ app_pool }}"
            member: "{{ app_member_name }}"
            state: drained
            if_state: "{{ omit if app_enable_out | default(false) | bool else 'enabled' }}"
            # Connections still open after this many seconds are closed.
            deadline: "{{ app_drain_deadline | default(120) }}"
            # The playbook stops here if fewer healthy servers would remain (default: 1), unless app_force is true.
            min_healthy: "{{ app_min_healthy | default(omit) }}"
            force: "{{ app_force | default(false) }}"
          delegate_to: localhost
          become: false

        - name: Update the application
          ansible.builtin.include_tasks: "{{ app_update }}"

        - name: Verify the release before it receives traffic
          ansible.builtin.include_tasks: "{{ app_verify }}"
          when: app_verify is defined

        - name: Enable the server, and wait until it is healthy
          ballast.lb.pool_member:
            pool: "{{ app_pool }}"
            member: "{{ app_member_name }}"
            state: enabled
            # The playbook stops here if someone enabled the server during the update.
            if_state: forced_offline
            # It also stops if new health checks have not passed within this many seconds.
            wait_timeout: "{{ app_health_timeout | default(120) }}"
          delegate_to: localhost
          become: false

    - name: Verify the release with live traffic
      when: not app_skipped and app_verify_live is defined
      block:
        - name: Run the verification
          ansible.builtin.include_tasks: "{{ app_verify_live }}"
      rescue:
        - name: Take the server out of service again
          ballast.lb.pool_member:
            pool: "{{ app_pool }}"
            member: "{{ app_member_name }}"
            state: drained
            deadline: "{{ app_drain_deadline | default(120) }}"
          delegate_to: localhost
          become: false

        - name: Stop the deployment
          ansible.builtin.fail:
            msg: The release failed verification on {{ inventory_hostname }}, which was taken out of service again.

- name: Report servers that were skipped
  hosts: app
  gather_facts: false
  tasks:
    - name: Fail if the server was skipped
      ansible.builtin.fail:
        msg: >-
          {{ inventory_hostname }} was not updated, because it was out of service: {{ app_before.states }}.
          To update and enable it, run again with -e app_enable_out=true --limit {{ inventory_hostname }}
      when: app_skipped | default(false)
