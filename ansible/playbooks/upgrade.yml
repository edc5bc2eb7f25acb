---
# Upgrades to the package given in the inventory. Starts only if all nodes are healthy, and stops at the first failure.
- name: Run pre-upgrade checks
  hosts: ballast[0]
  gather_facts: false
  become: true
  tasks:
    - name: Check that the cluster is healthy
      ansible.builtin.include_role:
        name: ballast.lb.cluster
        tasks_from: settle
      vars:
        ballast_wait_timeout: 10

- name: Upgrade nodes one at a time
  hosts: ballast
  gather_facts: false
  become: true
  serial: 1
  any_errors_fatal: true
  roles:
    - role: ballast.lb.cluster
