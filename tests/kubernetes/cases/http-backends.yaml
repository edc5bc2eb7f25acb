# Backend protocols, weights and timeouts. Expectations follow the Gateway API v1.6.1 conformance suite.

HTTPRouteBackendProtocolH2C:
  profiles: [HTTP]
  level: extended
  manifests: [httproute-backend-protocol-h2c]
  steps:
    - accepted: HTTPRoute
    - requests: [{protocol: h2, path: /, backend: infra-backend-v1}]

HTTPRouteBackendProtocolWebSocket:
  profiles: [HTTP]
  level: extended
  manifests: [httproute-backend-protocol-websocket]
  steps:
    - accepted: HTTPRoute
    - requests: [{protocol: websocket, path: /ws, headers: {Origin: "ws://gateway/"}, status: 101}]

HTTPRouteNoBackendRefs:
  profiles: [HTTP]
  level: core
  manifests: [httproute-omitted-backendrefs]
  steps:
    - accepted: HTTPRoute
    - requests:
        - {path: /forward, backend: infra-backend-v1}
        - {path: /omitted-no-forward, status: 500}
        - {path: /empty-no-forward, status: 500}

HTTPRouteRetry:
  profiles: [HTTP]
  level: extended
  manifests: [httproute-retry]
  not_applicable: The retry field exists only in the experimental-channel CRDs.

HTTPRouteServiceTypes:
  profiles: [HTTP]
  level: core
  manifests: [httproute-service-types]
  steps:
    - accepted: HTTPRoute
    - endpoints: {of: EndpointSlice/manual-endpointslices-ip4, pods: app=infra-backend-v1}
    - endpoints: {of: EndpointSlice/headless-manual-endpointslices-ip4, pods: app=infra-backend-v1}
    - requests:
        - {path: /manual-endpointslices, backend: infra-backend-v1}
        - {path: /headless-manual-endpointslices, backend: infra-backend-v1}
        - {path: /headless, backend: infra-backend-v1}

HTTPRouteTimeoutBackendRequest:
  profiles: [HTTP]
  level: extended
  manifests: [httproute-timeout-backend-request]
  steps:
    - accepted: HTTPRoute
    - requests:
        - {path: /backend-timeout, status: 200}
        - {path: "/backend-timeout?delay=1s", status: 504}
        - {path: "/disable-backend-timeout?delay=1s", status: 200}

HTTPRouteTimeoutRequest:
  profiles: [HTTP]
  level: extended
  manifests: [httproute-timeout-request]
  steps:
    - accepted: HTTPRoute
    - requests:
        - {path: /request-timeout, status: 200}
        - {path: "/request-timeout?delay=1s", status: 504}
        - {path: "/disable-request-timeout?delay=1s", status: 200}

HTTPRouteWeight:
  profiles: [HTTP]
  level: core
  manifests: [httproute-weight]
  steps:
    - accepted: HTTPRoute
    - requests: [{path: /, weights: {infra-backend-v1: 70, infra-backend-v2: 30, infra-backend-v3: 0}}]
