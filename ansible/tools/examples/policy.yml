---
- name: Restrict /admin to the office networks, and rate-limit clients
  ballast.lb.policy:
    name: shop
    rules:
      - name: administration
        when:
          all:
            - path: {prefix: /admin}
            - not: {region: [offices]}
        action:
          respond: {status: 403}
      - name: rate
        rate_limits:
          - {key: [address], requests: 100, interval_s: 1}
