---
- name: Inspect the machine
  ansible.builtin.import_tasks: look.yml

- name: Install Ballast
  ansible.builtin.import_tasks: install.yml

- name: Run Ballast
  ansible.builtin.import_tasks: run.yml
