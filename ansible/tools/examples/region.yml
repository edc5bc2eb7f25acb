---
- name: Define the office networks
  ballast.lb.region:
    name: offices
    cidrs:
      - 192.0.2.0/24
      - 2001:db8::/32

- name: Add a temporary network that expires at the end of 2099
  ballast.lb.region:
    name: bots
    cidrs: []
    temporary:
      - {cidr: 203.0.113.0/24, until_ms: 4102444800000}
