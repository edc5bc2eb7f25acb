---
- name: Let a team publish its domains on a shared virtual server
  ballast.lb.team:
    name: web
    label: team=web
    domains: ["*.web.example.com"]
    virtual_servers: [site]
    quotas:
      site_max_count: 20
