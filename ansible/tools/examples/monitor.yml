---
- name: Check /health on every member
  ballast.lb.monitor:
    name: alive
    type: http
    interval_ms: 2000
    http:
      path: /health
      expect_status: ["200"]

- name: Check that DNS servers accept TCP connections
  ballast.lb.monitor:
    name: dns
    type: tcp
