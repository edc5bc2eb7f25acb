---
# Example: two traffic nodes and a witness in front of a shop with two backend servers.
ballast:
  hosts:
    lb1: {ansible_host: 192.0.2.11}
    lb2: {ansible_host: 192.0.2.12}
    lb3: {ansible_host: 192.0.2.13, ballast_role: witness}
  vars:
    ballast_package: "{{ inventory_dir }}/ballast.deb"
    ballast_cluster_name: prod
    ballast_admin_password: "{{ lookup('ansible.builtin.env', 'BALLAST_ADMIN_PASSWORD') }}"
    ballast_declaration:
      traffic_groups:
        - name: shop
          spec:
            virtual_router_id: 51
            addresses:
              - address: "{{ shop_address }}"
      certificates:
        - name: shop
          spec:
            chain_pem: "{{ lookup('ansible.builtin.file', inventory_dir ~ '/shop.pem') }}"
            private_key_pem: "{{ lookup('ansible.builtin.file', inventory_dir ~ '/shop.key') }}"
      monitors:
        - name: shop
          spec: {type: http, interval_ms: 1000, timeout_ms: 500, http: {path: /health}}
      pools:
        - name: shop
          spec:
            monitors: [shop]
            members:
              - {name: app1, address: "{{ hostvars.app1.ansible_host }}", port: 8080}
              - {name: app2, address: "{{ hostvars.app2.ansible_host }}", port: 8080}
      virtual_servers:
        - name: shop
          spec:
            protocol: https
            addresses: ["{{ shop_address }}"]
            ports: [443]
            certificates: [shop]
            pool: shop
        - name: shop-redirect
          spec:
            protocol: http
            addresses: ["{{ shop_address }}"]
            ports: [80]
            http: {force_https: {}}
            pool: shop
    # The floating IP address (VIP) that clients connect to. One node owns it at a time.
    shop_address: 192.0.2.80
app:
  hosts:
    app1: {ansible_host: 192.0.2.21}
    app2: {ansible_host: 192.0.2.22}
  vars:
    app_pool: shop
    # Your task file that deploys the new version to one server.
    app_update: "{{ inventory_dir }}/update.yml"
