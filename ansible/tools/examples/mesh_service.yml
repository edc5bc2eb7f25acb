---
- name: Create the pool that the workloads join
  ballast.lb.pool:
    name: orders

- name: Let storefront read orders
  ballast.lb.mesh_service:
    name: orders
    pools: [orders]
    allow:
      - {from: [storefront], methods: [GET], path_prefixes: [/orders]}

- name: Let storefront reach orders at 127.0.0.1:9001
  ballast.lb.mesh_service:
    name: storefront
    calls:
      - {service: orders, port: 9001}
