---
- name: Sign in
  ansible.builtin.include_tasks: sign_in.yml
  when: ballast_token | length == 0 and ballast_session is not defined
  vars:
    ballast_seed: "{{ inventory_hostname }}"

- name: Apply the configuration
  ballast.lb.config:
    declaration: "{{ ballast_declaration }}"
    api_url: "{{ ballast_api_url }}"
    ca_cert: "{{ ballast_ca_cert }}"
    token: "{{ ballast_token | default(ballast_session, true) }}"
