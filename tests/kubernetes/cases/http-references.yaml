# How HTTPRoutes attach to parents and resolve backends. Expectations follow the Gateway API v1.6.1 conformance suite.

HTTPRouteCrossNamespace:
  profiles: [HTTP]
  level: core
  manifests: [httproute-cross-namespace]
  steps:
    - accepted: HTTPRoute
    - defaults: {to: Gateway/backend-namespaces}
    - requests: [{path: /, backend: web-backend, namespace: gateway-conformance-web-backend}]

HTTPRouteDisallowedKind:
  profiles: []
  level: core
  manifests: [httproute-disallowed-kind]
  steps:
    - ready: gateways
    - status: {of: HTTPRoute, conditions: [ResolvedRefs=True/ResolvedRefs]}
    - rejected: {of: HTTPRoute, reason: NotAllowedByListeners}

HTTPRouteInvalidBackendRefUnknownKind:
  profiles: [HTTP]
  level: core
  manifests: [httproute-invalid-backendref-unknown-kind]
  steps:
    - unresolved: {of: HTTPRoute, reason: InvalidKind}
    - requests: [{path: /v2, status: 500}]

HTTPRouteInvalidCrossNamespaceBackendRef:
  profiles: [HTTP]
  level: core
  manifests: [httproute-invalid-cross-namespace-backend-ref]
  steps:
    - unresolved: {of: HTTPRoute, reason: RefNotPermitted}
    - requests: [{path: /, status: 500}]

HTTPRouteInvalidCrossNamespaceParentRef:
  profiles: [HTTP]
  level: core
  manifests: [httproute-invalid-cross-namespace-parent-ref]
  steps:
    - status: {of: HTTPRoute, conditions: [ResolvedRefs=True/ResolvedRefs]}
    - rejected: {of: HTTPRoute, reason: NotAllowedByListeners}

HTTPRouteInvalidNonExistentBackendRef:
  profiles: [HTTP]
  level: core
  manifests: [httproute-invalid-nonexistent-backendref]
  steps:
    - unresolved: {of: HTTPRoute, reason: BackendNotFound}
    - requests: [{path: /, status: 500}]

HTTPRouteInvalidParentRefNotMatchingListenerPort:
  profiles: [HTTP]
  level: extended
  manifests: [httproute-invalid-parentref-not-matching-listener-port]
  steps:
    - status: {of: HTTPRoute, conditions: [ResolvedRefs=True/ResolvedRefs]}
    - rejected: {of: HTTPRoute, reason: NoMatchingParent}

HTTPRouteInvalidParentRefNotMatchingSectionName:
  profiles: [HTTP]
  level: core
  manifests: [httproute-invalid-parentref-not-matching-section-name]
  steps:
    - rejected: {of: HTTPRoute, reason: NoMatchingParent}

HTTPRouteInvalidParentRefSectionNameNotMatchingPort:
  profiles: [HTTP]
  level: extended
  manifests: [httproute-invalid-parentref-section-name-not-matching-port]
  steps:
    - rejected: {of: HTTPRoute, reason: NoMatchingParent}

HTTPRouteInvalidReferenceGrant:
  profiles: [HTTP]
  level: core
  manifests: [httproute-invalid-reference-grant]
  steps:
    - unresolved: {of: HTTPRoute, reason: RefNotPermitted}
    - requests: [{path: /, status: 500}]

HTTPRouteMultipleGateways:
  profiles: [HTTP]
  level: core
  manifests: [httproute-multiple-gateways]
  steps:
    - accepted: HTTPRoute
    - requests:
        - {path: /shared, backend: infra-backend-v1}
        - {path: /, backend: infra-backend-v2}
    - defaults: {to: Gateway/all-namespaces}
    - requests:
        - {path: /shared, backend: infra-backend-v1}
        - {path: /, backend: infra-backend-v3}

HTTPRouteObservedGenerationBump:
  profiles: [HTTP]
  level: core
  manifests: [httproute-observed-generation-bump]
  steps:
    - ready: gateways
    - status: {of: HTTPRoute, conditions: [Accepted]}
    - patch: {of: HTTPRoute, with: [{op: replace, path: /spec/rules/0/backendRefs/0/name, value: infra-backend-v2}]}
    - status: {of: HTTPRoute, conditions: [Accepted=True, ResolvedRefs=True/ResolvedRefs]}

HTTPRoutePartiallyInvalidViaInvalidReferenceGrant:
  profiles: [HTTP]
  level: core
  manifests: [httproute-partially-invalid-via-invalid-reference-grant]
  steps:
    - unresolved: {of: HTTPRoute, reason: RefNotPermitted}
    - requests:
        - {path: /v2, status: 500}
        - {path: /, backend: app-backend-v1, namespace: gateway-conformance-app-backend}

HTTPRouteReferenceGrant:
  profiles: [HTTP]
  level: core
  manifests: [httproute-reference-grant]
  steps:
    - accepted: HTTPRoute
    - requests: [{path: /, backend: web-backend, namespace: gateway-conformance-web-backend}]
    - delete: ReferenceGrant
    - requests: [{path: /, status: 500}]

HTTPRouteSimpleSameNamespace:
  profiles: [HTTP]
  level: core
  manifests: [httproute-simple-same-namespace]
  steps:
    - accepted: HTTPRoute
    - requests: [{path: /, backend: infra-backend-v1}]
