---
- name: Start Ballast and enable it at boot
  ansible.builtin.systemd_service:
    name: ballast.service
    enabled: true
    state: started
  when:
    - ballast_machine.is_member
    - ballast_node_has_systemd

- name: Start Ballast with the custom command
  ansible.builtin.command:
    argv: [sh, -c, "{{ ballast_node_commands.start }}"]
    removes: "{{ ballast_state_dir }}"
  when:
    - ballast_machine.is_member
    - not ballast_node_has_systemd
    - not ballast_machine.is_running

- name: Hand over to a new process, or restart if the address has changed
  ansible.builtin.command:
    argv:
      - sh
      - -s
      - "{{ ballast_node_commands.hand_over if ballast_machine.addresses == ballast_node_addresses else ballast_node_commands.restart }}"
      - "{{ ballast_node_commands.pid }}"
      - "{{ 'always' if ballast_node_written is changed else 'if-outdated' }}"
    stdin: "{{ lookup('ansible.builtin.file', 'hand-over.sh') }}"
    removes: "{{ ballast_state_dir }}"
  when:
    - ballast_machine.is_running
    - >-
      ballast_node_written is changed or ballast_machine.is_outdated
      or ballast_machine.offered != ballast_machine.installed
  register: ballast_node_handed_over
  changed_when: ansible_check_mode or 'changed' in ballast_node_handed_over.stdout
  throttle: 1
