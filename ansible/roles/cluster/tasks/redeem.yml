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
    fail_msg: ballast_token must be one word of printable ASCII, with no space or line break.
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

- name: Report why the node did not join
  ansible.builtin.fail:
    msg: "{{ ballast_join_error }}{{ ballast_join_hint if 'exists already' in ballast_join_error else '' }}"
  vars:
    ballast_join_error: >-
      {{ ballast_join_token.json.detail | default(ballast_join_token.msg) if ballast_join_token is failed
         else ballast_joined.stderr | default(ballast_joined.msg, true) }}
    ballast_join_hint: >-
      . The cluster knows this node, but the machine has none. If the old one is dead for good, run this again with
      "-e ballast_replace=true": the machine takes its place.
  when: ballast_join_token is failed or ballast_joined is failed
