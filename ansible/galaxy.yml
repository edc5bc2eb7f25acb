---
namespace: ballast
name: lb
version: 0.3.0
readme: README.md
authors:
  - Ballast
description: Modules, roles and playbooks to install, configure and operate Ballast, a clustered load balancer.
license_file: LICENSE
tags:
  - infrastructure
  - networking
  - loadbalancer
dependencies: {}
repository: https://github.com/ballast-lb/ballast
build_ignore:
  - tests/output
  - ruff.toml
  - tools
