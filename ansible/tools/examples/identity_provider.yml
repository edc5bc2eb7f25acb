---
- name: Let LDAP users sign in
  ballast.lb.identity_provider:
    name: directory
    ldap:
      servers: [ldaps://directory.example.com]
      bind_dn: cn=ballast,dc=example,dc=com
      user_base: ou=people,dc=example,dc=com
    secret: "{{ directory_password }}"
    group_roles:
      - {group: operators, role: operator}
