---
- name: Balance the load across two web servers
  ballast.lb.pool:
    name: web
    labels:
      team: web
    algorithm: least_connections
    monitors: [alive]
    members:
      - {address: 192.0.2.21, port: 8080}
      - {address: 192.0.2.22, port: 8080, weight: 2}

- name: Create a pool of two DNS servers
  ballast.lb.pool:
    name: dns
    monitors: [dns]
    members:
      - {address: 192.0.2.23, port: 53}
      - {address: 192.0.2.24, port: 53}
