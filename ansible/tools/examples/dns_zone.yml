---
- name: Serve a zone for global names
  ballast.lb.dns_zone:
    name: gslb
    domain: gslb.example.com
    addresses: [192.0.2.53, 198.51.100.53]
    port: 5300
    name_servers:
      - host: ns1.example.com
      - host: ns2.example.com
