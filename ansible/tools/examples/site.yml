---
- name: Serve a domain on a shared virtual server, and protect its admin area
  ballast.lb.site:
    name: blog
    domains: [blog.example.com]
    virtual_servers: [site]
    pool: web
    protections:
      - name: admin
        when: {path: {prefix: /admin}}
        allow_sources: [192.0.2.0/24]
