---
- name: Create a floating IP address (VIP) that fails over between two nodes
  ballast.lb.traffic_group:
    name: blue
    virtual_router_id: 51
    addresses:
      - address: 192.0.2.80
    nodes: [lb1, lb2]
