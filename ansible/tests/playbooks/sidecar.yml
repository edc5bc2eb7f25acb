---
# Needs the group `meshed`, whose hosts serve HTTP on port 8080, and `mesh_servers`. A second run changes nothing.
- name: Run two sidecars on one machine
  hosts: meshed
  gather_facts: false
  vars:
    ballast_sidecar_servers: "{{ mesh_servers }}"
  pre_tasks:
    - name: Declare the mesh
      ballast.lb.config:
        declaration:
          meshes: [{name: main, spec: {trust_domain: example.internal}}]
          pools: [{name: orders, spec: {}}]
          mesh_services:
            - {name: orders, spec: {pools: [orders], allow: [{from: [storefront]}]}}
            - {name: storefront, spec: {calls: [{service: orders, port: 9001}]}}
      delegate_to: localhost
  roles:
    - role: ballast.lb.sidecar
      ballast_sidecar_service: orders
      ballast_sidecar_options: {app: 8080}
    - role: ballast.lb.sidecar
      ballast_package: ""
      ballast_sidecar_service: storefront
      ballast_sidecar_admin_port: 15021
  tasks:
    - name: Call the application through both sidecars
      ansible.builtin.uri: {url: "http://127.0.0.1:9001/"}
      register: response
      until: response.status == 200
      retries: 30
      delay: 1
      when: not ansible_check_mode
