traffic_groups:
  - name: floating
    spec:
      virtual_router_id: 51
      addresses: [{address: 192.0.2.20}]

monitors:
  - name: health
    # The members terminate TLS, so health checks use plain HTTP on another port.
    spec: {type: http, port: 8080, interval_ms: 1000, timeout_ms: 1000, http: {path: /health}}

pools:
  - name: caches
    spec:
      algorithm: least_connections
      monitors: [health]
      on_member_down: reset
      members:
        - {name: cache-1, address: 192.0.2.21, port: 443}
        - {name: cache-2, address: 192.0.2.22, port: 443}
        - {name: cache-3, address: 192.0.2.23, port: 443, weight: 2}

virtual_servers:
  - name: live
    spec:
      mode: dr
      protocol: tcp
      addresses: [192.0.2.20]
      ports: [443]
      pool: caches
      persistence: {type: source}
