# TCPRoute. Expectations follow the Gateway API v1.6.1 conformance suite.

TCPRouteInvalidBackendRefNonexistent:
  profiles: [TCP]
  level: core
  manifests: [tcproute-invalid-backendref-nonexistent]
  steps:
    - ready: gateways
    - status: {of: TCPRoute, conditions: [ResolvedRefs=False/BackendNotFound]}

TCPRouteInvalidCrossNamespaceBackendRef:
  profiles: [TCP]
  level: core
  manifests: [tcproute-invalid-cross-namespace-backend-ref]
  steps:
    - ready: gateways
    - unresolved: {of: TCPRoute, reason: RefNotPermitted}

TCPRouteInvalidNonTCPListener:
  profiles: [TCP]
  level: core
  manifests: [tcproute-invalid-non-tcp-listener]
  steps:
    - ready: gateways
    - rejected: {of: TCPRoute, reason: NotAllowedByListeners}

TCPRouteMultipleRoutesAttachment:
  profiles: [TCP]
  level: core
  manifests: [tcproute-multiple-routes-attachment]
  steps:
    - ready: gateways
    - accepted: TCPRoute
    - age: TCPRoute
    - apply:
        - kind: TCPRoute
          metadata: {name: tcproute-attach-newer}
          spec:
            parentRefs: [{name: tcp-multi-route-attach-gateway, sectionName: tcp}]
            rules: [{backendRefs: [{name: tcp-attach-backend-2, port: 3000}]}]
    - status: {of: TCPRoute, conditions: [Accepted=True/Accepted]}
    - status: {of: Gateway, listeners: {tcp: {kinds: [TCPRoute], routes: 2, conditions: [Accepted=True/Accepted]}}}
    - requests: [{protocol: tcp, backend: tcp-attach-backend-1, repeat: 100, received: {tls: false}}]

TCPRouteParentRefAttachAll:
  profiles: [TCP]
  level: core
  manifests: [tcproute-parentref-attach-all]
  steps:
    - ready: gateways
    - status: {of: TCPRoute, conditions: [Accepted=True/Accepted]}
    - requests:
        - {protocol: tcp, listener: one, backend: tcp-echo-attach-all, received: {tls: false}}
        - {protocol: tcp, listener: two, backend: tcp-echo-attach-all, received: {tls: false}}
        - {protocol: tcp, listener: three, backend: tcp-echo-attach-all, received: {tls: false}}
        - {protocol: tcp, listener: four, backend: tcp-echo-attach-all, received: {tls: false}}

TCPRouteParentRefPortAndSectionName:
  profiles: [TCP]
  level: core
  manifests: [tcproute-parentref-port-and-section-name]
  steps:
    - ready: gateways
    - status: {of: TCPRoute, conditions: [Accepted=True/Accepted]}
    - requests:
        - {protocol: tcp, listener: one, backend: tcp-echo-one, received: {tls: false}}
        - {protocol: tcp, listener: two, backend: tcp-echo-two, received: {tls: false}}
        - {protocol: tcp, listener: three, backend: tcp-echo-three, received: {tls: false}}

TCPRouteReferenceGrant:
  profiles: [TCP]
  level: core
  manifests: [tcproute-reference-grant]
  steps:
    - ready: gateways
    - accepted: TCPRoute
    - requests:
        - protocol: tcp
          backend: tcp-reference-grant-backend
          namespace: gateway-conformance-web-backend
          received: {tls: false}
    - delete: ReferenceGrant
    - status: {of: TCPRoute, conditions: [ResolvedRefs=False/RefNotPermitted]}

TCPRouteWeightedRouting:
  profiles: [TCP]
  level: core
  manifests: [tcproute-weighted-routing]
  steps:
    - ready: gateways
    - accepted: TCPRoute
    - requests: [{protocol: tcp, weights: {tcp-backend-v1: 70, tcp-backend-v2: 30, tcp-backend-v3: 0}}]
