traffic_groups:
  - name: floating
    spec:
      virtual_router_id: 51
      addresses: [{address: 192.0.2.10}]

certificates:
  - name: payments
    spec:
      chain_pem: !file server.pem
      private_key_pem: !file server.key

monitors:
  - name: health
    spec: {type: http, interval_ms: 1000, timeout_ms: 1000, http: {path: /health}}

pools:
  - name: payments
    spec:
      algorithm: least_connections
      monitors: [health]
      # Retry only if the request never reached the member.
      retry: {causes: [connect_failure]}
      members:
        - {name: pay-1, address: 10.0.0.21, port: 8080}
        - {name: pay-2, address: 10.0.0.22, port: 8080}

virtual_servers:
  - name: https
    spec: {protocol: https, addresses: [192.0.2.10], ports: [443], sites_only: true}

sites:
  - name: payments
    spec:
      domains: [pay.example.com]
      virtual_servers: [https]
      certificates: [payments]
      min_tls_version: "1.3"
      client_auth:
        mode: required
        ca_pem: !file merchants-ca.pem
      pool: payments
      protections:
        - name: admin
          when: {path: {prefix_ignore_case: /admin}}
          deny: true
        - name: refunds
          when: {path: {prefix_ignore_case: /v1/refunds}}
          rate_limits:
            - {key: [{header: X-Client-Subject}], requests: 10, interval_s: 60}
      secrets:
        gateway: !file gateway.secret
      routes:
        - name: authenticate-gateway
          request_headers:
            set: {X-Gateway-Secret: "${secret.gateway}"}
