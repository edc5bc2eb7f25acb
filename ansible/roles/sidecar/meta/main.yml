---
galaxy_info:
  author: Ballast
  description: Installs Ballast, enrolls a service mesh sidecar, and runs it under systemd.
  license: GPL-3.0-or-later
  min_ansible_version: "2.14"
  platforms:
    - name: Debian
      versions: [bookworm]
    - name: Ubuntu
      versions: [noble]
    - name: GenericLinux
      versions: [all]
  galaxy_tags: [loadbalancer, networking]
dependencies: []
