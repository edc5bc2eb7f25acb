# UDPRoute. Expectations follow the Gateway API v1.6.1 conformance suite.

UDPRouteInvalidBackendRefNonexistent:
  profiles: [UDP]
  level: core
  manifests: [udproute-invalid-backendref-nonexistent]
  steps:
    - ready: gateways
    - status: {of: UDPRoute, conditions: [ResolvedRefs=False/BackendNotFound]}

UDPRouteInvalidCrossNamespaceBackendRef:
  profiles: [UDP]
  level: core
  manifests: [udproute-invalid-cross-namespace-backend-ref]
  steps:
    - ready: gateways
    - unresolved: {of: UDPRoute, reason: RefNotPermitted}

UDPRouteMultipleRoutesAttachment:
  profiles: [UDP]
  level: core
  manifests: [udproute-multiple-routes-attachment]
  steps:
    - ready: gateways
    - accepted: UDPRoute
    - age: UDPRoute
    - apply:
        - kind: UDPRoute
          metadata: {name: udproute-attach-newer}
          spec:
            parentRefs: [{name: udp-multi-route-attach-gateway, sectionName: udp}]
            rules: [{backendRefs: [{name: udp-attach-backend-2, port: 8080}]}]
    - status: {of: UDPRoute, conditions: [Accepted=True/Accepted]}
    - status: {of: Gateway, listeners: {udp: {kinds: [UDPRoute], routes: 2, conditions: [Accepted=True/Accepted]}}}
    - requests: [{protocol: udp, backend: udp-attach-backend-1, repeat: 100}]

UDPRouteNotAllowedByListeners:
  profiles: [UDP]
  level: core
  manifests: [udproute-not-allowed-by-listeners]
  steps:
    - ready: gateways
    - rejected: {of: UDPRoute, reason: NotAllowedByListeners}

UDPRouteParentRefAttachAllListeners:
  profiles: [UDP]
  level: core
  manifests: [udproute-parentref-attach-all-listeners]
  steps:
    - ready: gateways
    - status: {of: UDPRoute, conditions: [Accepted=True/Accepted]}
    - status:
        of: Gateway
        listeners:
          udp-1: {kinds: [UDPRoute], routes: 1, conditions: [Accepted=True, ResolvedRefs=True]}
          udp-2: {kinds: [UDPRoute], routes: 1, conditions: [Accepted=True, ResolvedRefs=True]}
          udp-3: {kinds: [UDPRoute], routes: 1, conditions: [Accepted=True, ResolvedRefs=True]}
    - requests:
        - {protocol: udp, listener: udp-1, backend: udp-echo-attach-all}
        - {protocol: udp, listener: udp-2, backend: udp-echo-attach-all}
        - {protocol: udp, listener: udp-3, backend: udp-echo-attach-all}

UDPRouteParentRefPortAndSectionName:
  profiles: [UDP]
  level: core
  manifests: [udproute-parentref-port-and-section-name]
  steps:
    - ready: gateways
    - status: {of: UDPRoute, conditions: [Accepted=True/Accepted]}
    - requests:
        - {protocol: udp, listener: by-port, backend: udp-echo-by-port}
        - {protocol: udp, listener: by-section, backend: udp-echo-by-section}
        - {protocol: udp, listener: by-section-and-port, backend: udp-echo-by-section-and-port}

UDPRouteReferenceGrant:
  profiles: [UDP]
  level: core
  manifests: [udproute-reference-grant]
  steps:
    - ready: gateways
    - accepted: UDPRoute
    - requests: [{protocol: udp, backend: udp-echo-reference-grant, namespace: gateway-conformance-app-backend}]
    - delete: ReferenceGrant
    - status: {of: UDPRoute, conditions: [ResolvedRefs=False/RefNotPermitted]}

UDPRoute:
  profiles: [UDP]
  level: core
  manifests: [udproute-simple]
  steps:
    - accepted: UDPRoute
    - requests: [{protocol: dns}]

UDPRouteWeightedRouting:
  profiles: [UDP]
  level: core
  manifests: [udproute-weighted-routing]
  steps:
    - ready: gateways
    - accepted: UDPRoute
    - requests: [{protocol: udp, weights: {udp-backend-v1: 70, udp-backend-v2: 30, udp-backend-v3: 0}}]
