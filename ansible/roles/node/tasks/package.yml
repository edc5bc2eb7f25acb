---
- name: Install the package
  ansible.builtin.command:
    argv: [sh, -s, "{{ ballast_node_package }}"]
    stdin: "{{ lookup('ansible.builtin.file', 'install.sh') }}"
    # Lets check mode report this task as a change.
    removes: "{{ ballast_node_package }}"
  when: ballast_machine.offered != ballast_machine.installed
  register: ballast_node_installed
  changed_when: true
  # Running nodes hand over to the new binary, so install on one node at a time.
  throttle: 1
