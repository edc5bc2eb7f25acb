traffic_groups:
  - name: floating
    spec:
      virtual_router_id: 51
      addresses:
        - address: 192.0.2.10    # the shop's public VIP
        - address: 192.0.2.11    # the SNAT address

regions:
  - name: asia
    spec:
      cidrs: [203.0.113.128/25]

monitors:
  - name: listening
    spec: {type: tcp, interval_ms: 1000, timeout_ms: 1000}

pools:
  # Each pool prefers its own location, and falls back to the other one.
  - name: europe
    spec:
      monitors: [listening]
      priority_min_members: 1
      members:
        - {name: eu, address: 198.51.100.10, port: 443, priority: 10}
        - {name: asia, address: 203.0.113.10, port: 443}
  - name: asia
    spec:
      monitors: [listening]
      priority_min_members: 1
      members:
        - {name: asia, address: 203.0.113.10, port: 443, priority: 10}
        - {name: eu, address: 198.51.100.10, port: 443}

virtual_servers:
  - name: shop
    spec:
      mode: nat
      protocol: tcp
      addresses: [192.0.2.10]
      ports: [443]
      pool: europe
      packets:
        source_addresses: [192.0.2.11]
        region_pools:
          - {region: asia, pool: asia}
