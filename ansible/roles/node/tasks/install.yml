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

- name: Check whether to disable the API on floating addresses
  # An existing node whose node.toml lacks the key may rely on the API there. Older versions don't support the key.
  ansible.builtin.shell: >-
    case "$(ballastd config example)" in *on_floating_addresses*) ;; *) exit 1 ;; esac;
    { {{ 'false' if ballast_machine.is_member else 'true' }} || grep -q '^on_floating_addresses' /etc/ballast/node.toml; }
  register: ballast_node_closes_api
  changed_when: false
  failed_when: false
  check_mode: false

- name: Write node.toml
  ansible.builtin.template:
    src: node.toml.j2
    dest: /etc/ballast/node.toml
    owner: root
    group: ballast
    mode: "0640"
    validate: ballastd config check --config %s
  register: ballast_node_written
