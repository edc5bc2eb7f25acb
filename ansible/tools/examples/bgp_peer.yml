---
- name: Peer with a top-of-rack router. Set enabled to true once the router is configured
  ballast.lb.bgp_peer:
    name: tor
    enabled: false
    address: 192.0.2.1
    asn: 65000
    local_asn: 65001
    bfd:
      interval_ms: 100
