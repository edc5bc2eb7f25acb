---
- name: Check that no cluster exists yet
  ansible.builtin.assert:
    that:
      - ballast_cluster_unknown | length == 0
      - not ballast_machine.was_damaged
      - ballast_admin_password | length > 0
    fail_msg: >-
      No cluster is made.
      {{ 'Nobody knows whether there is one: ' ~ ballast_cluster_unknown | join(', ') ~ ' can not be reached.'
         if ballast_cluster_unknown | length > 0 else '' }}
      {{ 'The store of this node was damaged, and is set aside in ' ~ ballast_state_dir ~ '. Restore a backup.'
         if ballast_machine.was_damaged else '' }}
      {{ 'ballast_admin_password must be the password of its first administrator.'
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
