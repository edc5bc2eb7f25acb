---
- name: Sign in
  ansible.builtin.include_tasks: sign_in.yml
  when: ballast_token | length == 0 and ballast_session is not defined
  vars:
    ballast_seed: "{{ inventory_hostname }}"

- name: Wait until all nodes are healthy
  ballast.lb.wait:
    nodes: ["{{ ballast_name }}"]
    wait_timeout: "{{ ballast_wait_timeout }}"
    api_url: "{{ ballast_api_url }}"
    ca_cert: "{{ ballast_ca_cert }}"
    token: "{{ ballast_token | default(ballast_session, true) }}"

- name: Return the floating addresses to the node
  ballast.lb.failover:
    group: "{{ item.group }}"
    to: "{{ ballast_name }}"
    api_url: "{{ ballast_api_url }}"
    ca_cert: "{{ ballast_ca_cert }}"
    token: "{{ ballast_token | default(ballast_session, true) }}"
  loop: "{{ ballast_standby_moves.moves | default([]) }}"
  loop_control:
    label: "{{ item.group }}"
