---
- name: Let Ada edit her team's resources
  ballast.lb.user:
    name: ada
    role: editor
    scope: [team=web]
    password: "{{ ada_password }}"
