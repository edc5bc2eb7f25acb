certificates:
  - name: shop
    spec:
      chain_pem: !file server.pem
      private_key_pem: !file server.key

monitors:
  - name: health
    spec: {type: http, interval_ms: 2000, timeout_ms: 2000, http: {path: /health}}

pools:
  - name: storefront
    spec:
      monitors: [health]
      members: [{address: 10.0.0.21, port: 8080}]
  - name: api
    spec:
      algorithm: least_connections
      monitors: [health]
      members: [{address: 10.0.0.22, port: 8080}]
  - name: assets
    spec:
      monitors: [health]
      members: [{address: 10.0.0.23, port: 8080}]

policies:
  - name: paths
    spec:
      rules:
        - name: api
          when: {path: {prefix: /api}}
          action: {pool: api}
        - name: assets
          when: {path: {prefix: /assets}}
          response_headers:
            set: {Cache-Control: "public, max-age=86400"}
          action: {pool: assets}

virtual_servers:
  - name: shop
    spec:
      protocol: https
      addresses: [0.0.0.0]
      ports: [443]
      certificates: [shop]
      policies: [paths]
      pool: storefront
      persistence: {type: cookie}
