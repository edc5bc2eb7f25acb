---
# Installs, forms and configures a cluster. It is idempotent: run it again after any change to the inventory.
- name: Set up nodes one at a time
  hosts: ballast
  gather_facts: false
  become: true
  serial: 1
  any_errors_fatal: true
  roles:
    - role: ballast.lb.cluster

- name: Configure the cluster
  hosts: ballast[0]
  gather_facts: false
  become: true
  tasks:
    - name: Apply the configuration
      ansible.builtin.include_role:
        name: ballast.lb.cluster
        tasks_from: declare
