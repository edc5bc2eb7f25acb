---
- name: Create a token for deployments
  ballast.lb.token:
    name: deploy
    role: operator
    allowed_networks: [192.0.2.0/24]
  register: deploy
  no_log: true
