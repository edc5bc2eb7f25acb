---
- name: Trust JWTs signed with these keys
  ballast.lb.jwt_provider:
    name: login
    issuer: https://login.example.com
    jwks: "{{ lookup('ansible.builtin.file', 'keys.json') | from_json }}"
