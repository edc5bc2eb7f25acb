# TLSRoute. Expectations follow the Gateway API v1.6.1 conformance suite.

TLSRouteHostnameIntersection:
  profiles: [TLS]
  level: core
  manifests: [tlsroute-hostname-intersection]
  steps:
    - ready: gateways
    - accepted: TLSRoute
    - defaults: {to: Gateway/gw-tlsroute-exact-hostname-x-1, trust: Secret/tls-checks-certificate}
    - requests:
        - {sni: abc.example.com, backend: tls-backend}
        - {sni: non.matching.com, fails: handshake}
    - defaults: {to: Gateway/gw-tlsroute-more-specific-wc-hostname-x-2, trust: Secret/tls-checks-certificate}
    - requests:
        - {sni: abc.example.com, backend: tls-backend}
        - {sni: other.example.com, backend: tls-backend-2}
        - {sni: non.matching.com, fails: handshake}
    - defaults: {to: Gateway/gw-tlsroute-less-specific-wc-hostname-x-3, trust: Secret/tls-checks-certificate}
    - requests:
        - {sni: abc.example.com, backend: tls-backend}
        - {sni: other.example.com, backend: tls-backend-2}
        - {sni: non.matching.com, fails: handshake}
    - defaults: {to: Gateway/gw-tlsroute-empty-hostname-x-4, trust: Secret/tls-checks-certificate}
    - requests:
        - {sni: abc.example.com, backend: tls-backend}
        - {sni: other.example.com, backend: tls-backend-2}
        - {sni: non.matching.org, fails: handshake}

TLSRouteInvalidBackendRefNonexistent:
  profiles: [TLS]
  level: core
  manifests: [tlsroute-invalid-backendref-nonexistent]
  steps:
    - ready: gateways
    - unresolved: {of: TLSRoute, reason: BackendNotFound}
    - requests: [{sni: example.com, fails: handshake}]

TLSRouteInvalidBackendRefUnknownKind:
  profiles: [TLS]
  level: core
  manifests: [tlsroute-invalid-backendref-unknown-kind]
  steps:
    - ready: gateways
    - unresolved: {of: TLSRoute, reason: InvalidKind}
    - requests: [{sni: example.com, fails: handshake}]

TLSRouteInvalidNoMatchingListenerHostname:
  profiles: [TLS]
  level: core
  manifests: [tlsroute-invalid-no-matching-listener-hostname]
  steps:
    - ready: gateways
    - rejected: {of: TLSRoute, reason: NoMatchingListenerHostname}

TLSRouteInvalidNoMatchingListener:
  profiles: [TLS]
  level: core
  manifests: [tlsroute-invalid-no-matching-listener]
  steps:
    - ready: gateways
    - rejected: {of: TLSRoute/tlsroute-not-allowed-protocol-http, reason: NotAllowedByListeners}
    - rejected: {of: TLSRoute/tlsroute-not-allowed-protocol-https, reason: NotAllowedByListeners}
    - rejected: {of: TLSRoute/tlsroute-no-matching-section-name, reason: NoMatchingParent}

TLSRouteInvalidReferenceGrant:
  profiles: [TLS]
  level: core
  manifests: [tlsroute-invalid-reference-grant]
  steps:
    - unresolved: {of: TLSRoute, reason: RefNotPermitted}

TLSRouteListenerMixedTerminationNotSupported:
  profiles: [TLS]
  level: extended
  manifests: [tlsroute-listener-mixed-termination-not-supported]
  steps:
    - status:
        of: Gateway
        listeners:
          tls-terminate: {kinds: [], routes: 0, conditions: [Accepted=False/ProtocolConflict]}
          tls-passthrough: {kinds: [], routes: 0, conditions: [Accepted=False/ProtocolConflict]}

TLSRouteListenerPassthroughSupportedKinds:
  profiles: [TLS]
  level: core
  manifests: [tlsroute-listener-passthrough-supported-kinds]
  steps:
    - status:
        of: Gateway
        listeners: {tls-passthrough: {kinds: [TLSRoute], routes: 0, conditions: [ResolvedRefs=False/InvalidRouteKinds]}}

TLSRouteListenerTerminateNotSupported:
  profiles: [TLS]
  level: core
  manifests: [tlsroute-listener-terminate-not-supported]
  not_applicable: Only for implementations that cannot terminate TLS for a TLSRoute.

TLSRouteListenerTerminateSupportedKinds:
  profiles: [TLS]
  level: extended
  manifests: [tlsroute-listener-terminate-supported-kinds]
  steps:
    - status: {of: Gateway, listeners: {tls-terminate: {kinds: [TLSRoute], routes: 0, conditions: [Accepted=True/Accepted]}}}

TLSRouteMixedTerminationSameNamespace:
  profiles: [TLS]
  level: extended
  manifests: [tlsroute-mixed-termination-same-namespace]
  not_applicable: Only for implementations that mix Terminate and Passthrough on one port.

TLSRouteSimpleSameNamespace:
  profiles: [TLS]
  level: core
  manifests: [tlsroute-simple-same-namespace]
  steps:
    - ready: gateways
    - accepted: TLSRoute
    - requests:
        - protocol: tcp
          sni: abc.example.com
          trust: ConfigMap/tls-checks-ca-certificate
          backend: tcp-backend
          received: {tls: true, sni: abc.example.com}

TLSRouteTerminateSimpleSameNamespace:
  profiles: [TLS]
  level: extended
  manifests: [tlsroute-terminate-simple-same-namespace]
  steps:
    - ready: gateways
    - accepted: TLSRoute
    - requests:
        - protocol: tcp
          sni: tls.example.com
          trust: ConfigMap/tls-checks-ca-certificate
          backend: tcp-backend
          received: {tls: false}
