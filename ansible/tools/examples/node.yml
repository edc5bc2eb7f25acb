---
- name: Declare that this node can handle twice the load
  ballast.lb.node:
    name: lb1
    capacity: 200
