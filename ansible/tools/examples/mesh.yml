---
- name: Create the service mesh and its CA
  ballast.lb.mesh:
    name: main
    trust_domain: example.internal
