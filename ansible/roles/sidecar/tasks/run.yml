---
- name: Inspect the sidecar
  ansible.builtin.command:
    argv: "{{ ballast_sidecar_status_command + [0] }}"
    stdin: "{{ lookup('ansible.builtin.file', 'status.sh') }}"
  changed_when: false
  check_mode: false
  register: ballast_sidecar_inspected

- name: Provide an enrollment token
  when: not ballast_sidecar_before.is_enrolled
  block:
    - name: Create a single-use token
      ballast.lb.mesh_token:
        service: "{{ ballast_sidecar_service }}"
        single_use: true
        valid_s: "{{ 600 + ballast_sidecar_timeout | int }}"
        note: "For {{ ballast_sidecar_name }}"
      delegate_to: localhost
      become: false
      register: ballast_sidecar_token
      ignore_errors: true
      no_log: true

    # no_log hides the error too.
    - name: Report why there is no token
      ansible.builtin.fail:
        msg: "cannot create an enrollment token: {{ ballast_sidecar_token.msg }}"
      when: ballast_sidecar_token is failed

    - name: Write the token
      ansible.builtin.copy:
        content: "{{ ballast_sidecar_token.secret | default('') }}"
        dest: "{{ ballast_sidecar_token_file }}"
        owner: root
        group: root
        mode: "0600"
      diff: false
      no_log: true

- name: Start or restart the sidecar, and enable it at boot
  ansible.builtin.systemd_service:
    name: "{{ ballast_sidecar_unit }}"
    enabled: true
    state: "{{ 'restarted' if ballast_sidecar_before.is_running and ballast_sidecar_must_restart else 'started' }}"
  vars:
    ballast_sidecar_must_restart: >-
      {{ ballast_sidecar_before.is_outdated or not ballast_sidecar_before.is_enrolled
         or (ansible_check_mode and (ballast_sidecar_written is changed or ballast_node_installed is changed)) }}
  # In check mode, the unit may not be installed yet.
  when: not ansible_check_mode or ballast_sidecar_before.is_enrolled

- name: Wait until the sidecar is ready
  ansible.builtin.command:
    argv: "{{ ballast_sidecar_status_command + [ballast_sidecar_timeout] }}"
    stdin: "{{ lookup('ansible.builtin.file', 'status.sh') }}"
  changed_when: false
  when: not ansible_check_mode
  register: ballast_sidecar_waited

- name: Delete the token
  ansible.builtin.file:
    path: "{{ ballast_sidecar_token_file }}"
    state: absent
