---
- name: Install the package
  ansible.builtin.import_tasks: package.yml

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
