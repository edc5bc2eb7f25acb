---
namespace: ballast
name: lb
version: 0.3.0
readme: README.md
authors:
  - Ballast (https://github.com/ballast-lb)
description: Modules, roles and playbooks to install, configure and operate Ballast, a clustered load balancer.
license_file: LICENSE
tags:
  - infrastructure
  - networking
  - loadbalancer
dependencies: {}
repository: https://github.com/ballast-lb/ballast
documentation: https://github.com/ballast-lb/ballast/blob/main/docs/ansible.md
homepage: https://github.com/ballast-lb/ballast
issues: https://github.com/ballast-lb/ballast/issues
build_ignore:
  - tests/output
  - ruff.toml
  - tools
