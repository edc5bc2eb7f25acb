---
- name: Serve a site over TLS
  ballast.lb.virtual_server:
    name: site
    protocol: https
    addresses: [0.0.0.0]
    ports: [443]
    certificates: [shop]
    policies: [shop]
    pool: web

- name: Forward DNS in the kernel, and block bots
  ballast.lb.virtual_server:
    name: dns
    mode: nat
    protocol: udp
    addresses: [192.0.2.80]
    ports: [53]
    pool: dns
    packets:
      deny_regions: [bots]
    # For the first virtual server in a kernel mode, each node loads the XDP program.
    wait_timeout: 60
