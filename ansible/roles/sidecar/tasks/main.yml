---
- name: Check the instance name
  ansible.builtin.assert:
    that: ballast_sidecar_instance is match('[A-Za-z0-9][A-Za-z0-9._-]*$')
    fail_msg: ballast_sidecar_instance must contain only letters, digits, dots, hyphens and underscores.
    quiet: true

- name: Install Ballast
  ansible.builtin.include_role:
    name: ballast.lb.node
    tasks_from: "{{ ballast_sidecar_step }}"
  loop: [look, package]
  loop_control:
    loop_var: ballast_sidecar_step

- name: Create the configuration directory
  ansible.builtin.file:
    path: /etc/ballast-sidecar
    state: directory
    owner: root
    group: root
    mode: "0700"

- name: Write the sidecar's options
  ansible.builtin.template:
    src: sidecar.env.j2
    dest: "/etc/ballast-sidecar/{{ ballast_sidecar_instance }}.env"
    owner: root
    group: root
    mode: "0600"
  register: ballast_sidecar_written

- name: Run the sidecar
  ansible.builtin.include_tasks: run.yml

# A sidecar that was revoked while it was stopped finds out only when it connects.
- name: Enroll the sidecar again
  ansible.builtin.include_tasks: run.yml
  when:
    - not ansible_check_mode
    - ballast_sidecar_before.is_enrolled
    - not ballast_sidecar_after.is_enrolled

- name: Report a sidecar that is not ready
  when:
    - not ansible_check_mode
    - not ballast_sidecar_after.is_ready
  block:
    - name: Read the sidecar's log
      ansible.builtin.command:
        argv: [journalctl, --no-pager, --output=cat, --lines=15, --unit, "{{ ballast_sidecar_unit }}"]
      register: ballast_sidecar_log
      changed_when: false
      failed_when: false

    - name: Fail with the log
      ansible.builtin.fail:
        msg: |-
          {{ ballast_sidecar_unit }} {{ 'did not become ready in time' if ballast_sidecar_after.is_running else 'has exited' }}:
          {{ ballast_sidecar_log.stdout | default('') }}
