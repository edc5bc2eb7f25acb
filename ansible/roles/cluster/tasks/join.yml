---
- name: Look for the cluster on the other machines
  ansible.builtin.stat:
    path: "{{ ballast_state_dir }}/identity/node.json"
  loop: "{{ groups[ballast_group] | difference([inventory_hostname]) }}"
  delegate_to: "{{ item }}"
  when: ballast_cluster_seen | length == 0
  ignore_unreachable: true
  register: ballast_cluster_others

- name: Create the cluster
  ansible.builtin.include_tasks: init.yml
  when: ballast_cluster_members | length == 0

- name: Join the cluster
  ansible.builtin.include_tasks: redeem.yml
  when: ballast_cluster_members | length > 0

- name: Record that the machine is a cluster node
  ansible.builtin.set_fact:
    ballast_machine: "{{ ballast_machine | combine({'is_member': true}) }}"
  when: not ansible_check_mode
