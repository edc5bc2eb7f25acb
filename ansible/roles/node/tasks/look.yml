---
- name: Copy the package
  ansible.builtin.copy:
    src: "{{ ballast_package }}"
    dest: "{{ ballast_node_package }}"
    mode: "0644"
  when:
    - ballast_package | length > 0
    - ballast_package is not match('https?://')

- name: Download the package
  ansible.builtin.get_url:
    url: "{{ ballast_package }}"
    checksum: "{{ ballast_package_checksum | mandatory('ballast_package_checksum is required for a package URL') }}"
    dest: "{{ ballast_node_package }}"
    mode: "0644"
  when: ballast_package is match('https?://')

- name: Inspect the machine
  ansible.builtin.command:
    argv:
      - sh
      - -s
      - "{{ ballast_state_dir }}"
      - "{{ ballast_node_package if ballast_package | length > 0 else '' }}"
      - "{{ ballast_package_checksum }}"
      - "{{ ballast_node_commands.pid }}"
    stdin: "{{ lookup('ansible.builtin.file', 'look.sh') }}"
  changed_when: false
  check_mode: false
  register: ballast_node_look

- name: Record the machine's state
  ansible.builtin.set_fact:
    ballast_machine: "{{ ballast_node_look.stdout | from_json }}"
