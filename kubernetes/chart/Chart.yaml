apiVersion: v2
name: ballast-controller
description: Serves Gateways, Ingresses and LoadBalancer Services with a Ballast cluster
version: 0.3.0
appVersion: 0.3.0
