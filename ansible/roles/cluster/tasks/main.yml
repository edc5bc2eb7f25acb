---
- name: Inspect the machine
  ansible.builtin.include_role:
    name: ballast.lb.node
    tasks_from: look
    public: true

- name: Fail over the node's floating addresses
  ansible.builtin.include_tasks: stand_by.yml
  when:
    - ballast_standby | bool
    - ballast_role == 'traffic'
    - ballast_machine.is_running
    - ballast_machine.is_outdated or ballast_machine.offered != ballast_machine.installed

- name: Install Ballast
  ansible.builtin.include_role:
    name: ballast.lb.node
    tasks_from: install

- name: Create or join the cluster
  ansible.builtin.include_tasks: join.yml
  when: not ballast_machine.is_member

- name: Rejoin the cluster that continued without this node
  ansible.builtin.command:
    argv: [ballastd, rejoin]
    removes: "{{ ballast_state_dir }}"
  when:
    - ballast_rejoin | bool
    - ballast_machine.is_member
    - not ballast_machine.is_running

- name: Run Ballast
  ansible.builtin.include_role:
    name: ballast.lb.node
    tasks_from: run

- name: Wait until the cluster is healthy
  ansible.builtin.include_tasks: settle.yml
  when:
    - not ansible_check_mode
    - not ballast_machine.is_running or ballast_node_installed is changed or ballast_node_handed_over is changed
