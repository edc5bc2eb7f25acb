---
- name: Resolve a name to the first healthy location
  ballast.lb.global_name:
    name: www
    zone: gslb
    domain: www.gslb.example.com
    method: failover
    targets:
      - site: cloud
        pool: web
