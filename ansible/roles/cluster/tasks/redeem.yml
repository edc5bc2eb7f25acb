---
- name: Sign in
  ansible.builtin.include_tasks: sign_in.yml
  vars:
    ballast_seed: "{{ ballast_cluster_members | first }}"
  when:
    - not ansible_check_mode
    - ballast_token | length == 0
    - ballast_session is not defined

# The error for an invalid header value would print the token.
- name: Check that the token is a valid header value
  ansible.builtin.assert:
    that: ballast_token | trim is match('[!-~]*$')
    fail_msg: ballast_token must contain only printable ASCII, without spaces or line breaks.
    quiet: true

- name: Get a join token
  ansible.builtin.uri:
    url: >-
      {{ ballast_api_url }}/api/v1/{{ 'nodes/' ~ ballast_name ~ '/replacement-tokens' if ballast_replace | bool
         else 'cluster/join-tokens' }}
    method: POST
    headers:
      Authorization: "Bearer {{ ballast_token | default(ballast_session, true) | trim }}"
    body_format: json
    body: "{{ {} if ballast_replace | bool else {'role': ballast_role} }}"
    ca_path: "{{ ballast_ca_cert }}"
    status_code: 201
  delegate_to: "{{ ballast_cluster_members | first }}"
  when: not ansible_check_mode
  register: ballast_join_token
  ignore_errors: true
  no_log: true

- name: Join the cluster with the token
  ansible.builtin.command:
    argv: "{{ ['sh', '-c', lookup('ansible.builtin.file', 'join.sh'), 'sh'] + ballast_join_token.json.peers | default([]) }}"
    stdin: "{{ ballast_join_token.json.token | default('') }}"
    creates: "{{ ballast_state_dir }}/identity"
  when: ballast_join_token is not failed
  register: ballast_joined
  ignore_errors: true
  no_log: true

- name: Check whether the node name is already in use
  ansible.builtin.uri:
    url: "{{ ballast_api_url }}/api/v1/nodes/{{ ballast_name }}"
    headers:
      Authorization: "Bearer {{ ballast_token | default(ballast_session, true) | trim }}"
    ca_path: "{{ ballast_ca_cert }}"
  delegate_to: "{{ ballast_cluster_members | first }}"
  # Exit code 4: the cluster refused the join.
  when:
    - ballast_joined.rc | default(0) == 4
    - not ballast_replace | bool
  register: ballast_existing_node
  failed_when: false
  no_log: true

- name: Report why the node did not join
  ansible.builtin.fail:
    msg: "{{ ballast_join_error }}{{ ballast_join_hint if ballast_existing_node.status | default(0) == 200 else '' }}"
  vars:
    ballast_join_error: >-
      {{ ballast_join_token.json.detail | default(ballast_join_token.msg) if ballast_join_token is failed
         else ballast_joined.stderr | default(ballast_joined.msg, true) }}
    ballast_join_hint: >-
      . The cluster already has a node with this name, but this machine has no node identity. If the old node is
      permanently lost, run again with "-e ballast_replace=true" to replace it with this machine.
  when: ballast_join_token is failed or ballast_joined is failed
