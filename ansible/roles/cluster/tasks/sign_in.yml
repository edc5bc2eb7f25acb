---
# Sets ballast_session to a session that is valid on every node for 12 hours. It is not stored outside this Ansible run.
- name: Reuse the session of another host
  ansible.builtin.set_fact:
    ballast_session: "{{ ballast_sessions | first }}"
  vars:
    ballast_sessions: >-
      {{ groups[ballast_group] | map('extract', hostvars) | selectattr('ballast_session', 'defined')
         | map(attribute='ballast_session') | list }}
  when: ballast_sessions | length > 0
  no_log: true

- name: Sign in as the administrator
  ansible.builtin.uri:
    url: "{{ ballast_api_url }}/api/v1/sessions"
    method: POST
    body_format: json
    body:
      username: "{{ ballast_admin }}"
      password: "{{ ballast_admin_password }}"
    ca_path: "{{ ballast_ca_cert }}"
    status_code: 201
  delegate_to: "{{ ballast_seed }}"
  when: ballast_session is not defined
  check_mode: false
  register: ballast_signed_in
  until: ballast_signed_in.status | default(0) in [201, 401, 403]
  retries: 10
  delay: 2
  ignore_errors: true
  no_log: true

- name: Report why sign-in failed
  ansible.builtin.fail:
    msg: "{{ ballast_signed_in.json.detail | default(ballast_signed_in.msg) }}"
  when: ballast_signed_in is failed

- name: Remember the session
  ansible.builtin.set_fact:
    ballast_session: "{{ ballast_signed_in.cookies['__Host-ballast-session'] }}"
  when: ballast_signed_in is not skipped
  no_log: true
