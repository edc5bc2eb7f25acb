# Failures outside Kubernetes show in Kubernetes, and end without intervention.

UnreachableListenersAreNotProgrammed:
  profiles: [ballast]
  level: core
  steps:
    - fault: port_in_use
    - apply:
        - kind: Gateway
          metadata: {name: busy}
          spec: {gatewayClassName: ballast, listeners: [{name: http, port: 9100, protocol: HTTP}]}
        - kind: Gateway
          metadata: {name: unrouted}
          spec: {gatewayClassName: ballast, addresses: [{value: 192.0.2.200}], listeners: [{name: http, port: 80, protocol: HTTP}]}
        - &service
          kind: Service
          metadata: {name: public}
          spec:
            type: LoadBalancer
            loadBalancerClass: ballast.lb/controller
            selector: {app: infra-backend-v1}
            ports: [{name: http, port: 9100, targetPort: 3000}]
    - status: {of: Gateway, conditions: [Accepted=True, Programmed=False]}
    - event: {of: Service, reason: PortUnavailable, message: cannot listen}
    - fault: none
    - status: {of: Gateway/busy, conditions: [Programmed=True]}
    - requests: [{to: Service, backend: infra-backend-v1}]

OtherVirtualServersBlockNothing:
  profiles: [ballast]
  level: core
  objects:
    - kind: Service
      metadata: {name: borrowed}
      spec: {type: LoadBalancer, loadBalancerClass: ballast.lb/controller, ports: [{port: 80}]}
  steps:
    - address: Service
    - fault: foreign_server
    - delete: Service
    - event: {of: GatewayClass/ballast, reason: StillReferenced, message: borrowed}
    - apply: [*service]
    - requests: &served [{to: Service/public, backend: infra-backend-v1}]
    - patch: {of: Service/public, with: {spec: {loadBalancerIP: 192.0.2.73}, metadata: {annotations: {ballast.lb/monitor: missing}}}}
    - event: {of: Service/public, reason: AddressNotUsable}
    - event: {of: Service/public, reason: UnsupportedValue, message: shared=true}
    - requests: *served

PoolOfAnotherOwnerBlocksOnlyItsService:
  profiles: [ballast]
  level: core
  steps:
    - fault: foreign_pool
    - apply:
        - kind: Service
          metadata: {name: taken}
          spec: {type: LoadBalancer, loadBalancerClass: ballast.lb/controller, ports: [{port: 80}]}
        - *service
    - event: {of: Service/taken, reason: UnsupportedValue, message: without the label}
    - requests: *served

WrongTokenIsReported:
  profiles: [ballast]
  level: core
  steps:
    - fault: wrong_token
    - event: {of: GatewayClass/ballast, reason: SyncFailed, message: the scope ballast.lb/controller=kubernetes}
    - apply: [*service]
    - fault: none
    - requests: [{to: Service, backend: infra-backend-v1}]

StandbyTakesOverAndKeepsTheLastValidCertificate:
  profiles: [ballast]
  level: core
  objects:
    - kind: Ingress
      metadata: {name: shop}
      spec:
        ingressClassName: ballast
        tls: [{hosts: [shop.test], secretName: shop}]
        defaultBackend: {service: {name: infra-backend-v1, port: {number: 8080}}}
  steps:
    - certificates: {shop: [shop.test]}
    - requests: &secure [{to: Ingress, host: shop.test, sni: shop.test, trust: Secret/shop, backend: infra-backend-v1}]
    - start_load: *secure
    - patch: {of: Secret/shop, with: {stringData: {tls.key: truncated}}}
    - event: {of: Ingress, reason: InvalidCertificate, message: the previous certificate stays in use}
    - fault: frozen_leader
    - apply: [*service]
    - requests: [{to: Service, backend: infra-backend-v1}]
    - await_load: 3

RefusedSettingsLeaveThePreviousOnes:
  profiles: [ballast]
  level: core
  objects:
    - kind: Gateway
      metadata: {name: tuned, annotations: {ballast.lb/settings: '{"http": {"uri_max_bytes": 64}}'}}
      spec: {gatewayClassName: ballast, listeners: [{name: http, port: 80, protocol: HTTP}]}
  steps:
    - requests: &limited [{path: /0123456789012345678901234567890123456789012345678901234567890123456789, status: 414}, {status: 404}]
    - patch: {of: Gateway, with: {metadata: {annotations: {ballast.lb/settings: '{"http": {"uri_max_bytes": "1k"}}'}}}}
    - event: {of: Gateway, reason: InvalidSettings, message: uri_max_bytes}
    - requests: *limited

EditsInBallastAreOverwritten:
  profiles: [ballast]
  level: core
  objects: [*service]
  steps:
    - requests: *served
    - fault: deleted_server
    - requests: *served

GatewaysAreNotProgrammedWhileBallastIsDown:
  profiles: [ballast]
  level: core
  steps:
    - fault: frozen_node
    - status: {of: Gateway/same-namespace, conditions: [Accepted=True, Programmed=Unknown]}
    - fault: none
    - ready: gateways
