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

scripts:
  - name: flash-sale
    spec:
      source: |
        function on_request()
          if request.method() ~= "POST" or not request.path():find("^/checkout") then return end
          local stock = tonumber(shared.get("stock"))
          if not stock then return end -- no sale
          if stock <= 0 then respond(410, "Sold out\n") end
          local ok, wait = limit("checkout", math.max(1, stock / 10))
          if not ok then respond(429, "Please try again\n", {["Retry-After"] = tostring(wait)}) end
        end

virtual_servers:
  - name: https
    spec: {protocol: https, addresses: [0.0.0.0], ports: [443], sites_only: true}

sites:
  - name: shop
    spec:
      domains: [shop.example.com]
      virtual_servers: [https]
      certificates: [shop]
      pool: storefront
      persistence: {type: cookie}
      routes:
        - name: checkout
          when: {path: {prefix: /checkout}}
          filters:
            lua: {scripts: [flash-sale]}
        - name: api
          when: {path: {prefix: /api}}
          action: {pool: api}
        - name: assets
          when: {path: {prefix: /assets}}
          response_headers:
            set: {Cache-Control: "public, max-age=86400"}
          action: {pool: assets}
