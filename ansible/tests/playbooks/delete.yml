---
# What examples.yml and the manual have made, so that what is used goes after what uses it.
- name: Delete a resource of every kind
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Delete a site
      ballast.lb.site: {name: blog, state: absent}
    - name: Delete a team
      ballast.lb.team: {name: web, state: absent}
    - name: Delete virtual servers
      ballast.lb.virtual_server:
        name: "{{ item }}"
        state: absent
      loop: [site, shop, dns]
    - name: Delete mesh services
      ballast.lb.mesh_service:
        name: "{{ item }}"
        state: absent
      loop: [storefront, orders]
    - name: Delete the mesh
      ballast.lb.mesh: {name: main, state: absent}
    - name: Delete a global name
      ballast.lb.global_name: {name: www, state: absent}
    - name: Delete a global site
      ballast.lb.global_site: {name: cloud, state: absent}
    - name: Delete a DNS zone
      ballast.lb.dns_zone: {name: gslb, state: absent}
    - name: Delete a notifier
      ballast.lb.notifier: {name: ops, state: absent}
    - name: Delete a BGP peer
      ballast.lb.bgp_peer: {name: tor, state: absent}
    - name: Delete a traffic group
      ballast.lb.traffic_group: {name: blue, state: absent}
    - name: Delete a certificate
      ballast.lb.certificate: {name: shop, state: absent}
    - name: Delete a policy
      ballast.lb.policy: {name: shop, state: absent}
    - name: Delete a JWT provider
      ballast.lb.jwt_provider: {name: login, state: absent}
    - name: Delete a WAF rule set
      ballast.lb.waf_rule_set: {name: own, state: absent}
    - name: Delete a script
      ballast.lb.script: {name: tag, state: absent}

    - name: Delete a credential set
      ballast.lb.credential_set: {name: staging, state: absent}
    - name: Delete regions
      ballast.lb.region:
        name: "{{ item }}"
        state: absent
      loop: [offices, bots]
    - name: Delete pools
      ballast.lb.pool:
        name: "{{ item }}"
        state: absent
      loop: [web, shop, dns, orders]
    - name: Delete monitors
      ballast.lb.monitor:
        name: "{{ item }}"
        state: absent
      loop: [alive, health, dns]
    - name: Delete a discovery source
      ballast.lb.discovery_source: {name: consul, state: absent}
    - name: Delete a backup schedule
      ballast.lb.backup_schedule: {name: daily, state: absent}
    - name: Delete an identity provider
      ballast.lb.identity_provider: {name: directory, state: absent}
    - name: Delete a user
      ballast.lb.user: {name: ada, state: absent}
    - name: Delete a token
      ballast.lb.token: {name: deploy, state: absent}
