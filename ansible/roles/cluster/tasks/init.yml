---
- name: Check that no cluster exists yet
  ansible.builtin.assert:
    that:
      - ballast_cluster_unknown | length == 0
      - not ballast_machine.was_damaged
      - ballast_admin_password | length > 0
    fail_msg: >-
      Cannot create a cluster.
      {{ 'One may already exist on these unreachable hosts: ' ~ ballast_cluster_unknown | join(', ') ~ '.'
         if ballast_cluster_unknown | length > 0 else '' }}
      {{ 'The store on this node was corrupt and is quarantined in ' ~ ballast_state_dir ~ '. Restore a backup.'
         if ballast_machine.was_damaged else '' }}
      {{ 'Set ballast_admin_password to the password for the first administrator.'
         if ballast_admin_password | length == 0 else '' }}
    quiet: true

- name: Create the cluster
  ansible.builtin.command:
    argv: [ballastd, init, --json, --cluster-name, "{{ ballast_cluster_name }}"]
    stdin: "{{ ballast_admin_password }}"
    creates: "{{ ballast_state_dir }}/identity"
  environment:
    BALLAST_ADMIN_PASSWORD_FILE: /dev/stdin
  register: ballast_cluster_made
  ignore_errors: true
  no_log: true

- name: Report why the cluster was not created
  ansible.builtin.fail:
    msg: "{{ ballast_cluster_made.stderr | default(ballast_cluster_made.msg, true) }}"
  when: ballast_cluster_made is failed
