# Listeners, addresses and status of Gateways. Expectations follow the Gateway API v1.6.1 conformance suite.

GatewayHTTPListenerIsolation:
  profiles: [HTTP]
  level: extended
  manifests: [gateway-http-listener-isolation, gateway-http-listener-isolation-with-hostname-intersection]
  steps:
    - ready: gateways
    - accepted: HTTPRoute
    - defaults: {to: Gateway/http-listener-isolation}
    - requests: &isolation
        - {host: bar.com, path: /empty-hostname, backend: infra-backend-v1}
        - {host: bar.com, path: /wildcard-example-com, status: 404}
        - {host: bar.com, path: /wildcard-foo-example-com, status: 404}
        - {host: bar.com, path: /abc-foo-example-com, status: 404}
        - {host: bar.example.com, path: /empty-hostname, status: 404}
        - {host: bar.example.com, path: /wildcard-example-com, backend: infra-backend-v1}
        - {host: bar.example.com, path: /wildcard-foo-example-com, status: 404}
        - {host: bar.example.com, path: /abc-foo-example-com, status: 404}
        - {host: bar.foo.example.com, path: /empty-hostname, status: 404}
        - {host: bar.foo.example.com, path: /wildcard-example-com, status: 404}
        - {host: bar.foo.example.com, path: /wildcard-foo-example-com, backend: infra-backend-v1}
        - {host: bar.foo.example.com, path: /abc-foo-example-com, status: 404}
        - {host: abc.foo.example.com, path: /empty-hostname, status: 404}
        - {host: abc.foo.example.com, path: /wildcard-example-com, status: 404}
        - {host: abc.foo.example.com, path: /wildcard-foo-example-com, status: 404}
        - {host: abc.foo.example.com, path: /abc-foo-example-com, backend: infra-backend-v1}
    - defaults: {to: Gateway/http-listener-isolation-with-hostname-intersection}
    - requests: *isolation

GatewayInfrastructure:
  profiles: [HTTP, gRPC, TLS, TCP, UDP]
  level: extended
  manifests: [gateway-infrastructure]
  steps:
    - ready: gateways
    - status: {of: Gateway, conditions: [Accepted=True]}
    - infrastructure: Gateway

GatewayListenerUnsupportedProtocol:
  profiles: [HTTP, gRPC, TLS, TCP, UDP]
  level: core
  manifests: [gateway-invalid-listeners-unsupported-protocol]
  steps:
    - status:
        of: Gateway/gateway-only-unsupported-protocols
        conditions: [Accepted=False/ListenersNotValid]
        listeners: {invalid: {kinds: [], routes: 0, conditions: [Accepted=False/UnsupportedProtocol]}}
    - status:
        of: Gateway/gateway-supported-and-unsupported-protocols
        conditions: [Accepted=True/ListenersNotValid]
        listeners:
          http: {kinds: [HTTPRoute], routes: 0, conditions: [Accepted=True/Accepted]}
          invalid: {kinds: [], routes: 0, conditions: [Accepted=False/UnsupportedProtocol]}

GatewayInvalidParametersRef:
  profiles: [HTTP, gRPC, TLS, TCP, UDP]
  level: core
  manifests: [gateway-invalid-parameters-ref]
  steps:
    - status: {of: Gateway, conditions: [Accepted=False/InvalidParameters]}

GatewayInvalidRouteKind:
  profiles: [HTTP, gRPC, TLS, TCP, UDP]
  level: core
  manifests: [gateway-invalid-route-kind]
  steps:
    - status:
        of: Gateway/gateway-only-invalid-route-kind
        listeners: {http: {kinds: [], routes: 0, conditions: [ResolvedRefs=False/InvalidRouteKinds]}}
    - status:
        of: Gateway/gateway-supported-and-invalid-route-kind
        listeners: {http: {kinds: [HTTPRoute], routes: 0, conditions: [ResolvedRefs=False/InvalidRouteKinds]}}

GatewayModifyListeners:
  profiles: [HTTP, gRPC, TLS, TCP, UDP]
  level: core
  manifests: [gateway-modify-listeners]
  steps:
    - ready: gateways
    - patch:
        of: Gateway/gateway-add-listener
        with:
          - op: add
            path: /spec/listeners/-
            value: {name: http, port: 80, protocol: HTTP, hostname: data.test.com, allowedRoutes: {namespaces: {from: All}}}
    - ready: gateways
    - status:
        of: Gateway/gateway-add-listener
        listeners:
          https: {kinds: [HTTPRoute], routes: 1, conditions: [Accepted=True, ResolvedRefs=True]}
          http: {kinds: [HTTPRoute], routes: 1, conditions: [Accepted=True, ResolvedRefs=True]}
    - patch: {of: Gateway/gateway-remove-listener, with: [{op: remove, path: /spec/listeners/0}]}
    - ready: gateways
    - status:
        of: Gateway/gateway-remove-listener
        listeners: {http: {kinds: [HTTPRoute], routes: 1, conditions: [Accepted=True, ResolvedRefs=True]}}

GatewayObservedGenerationBump:
  profiles: [HTTP, gRPC, TLS, TCP, UDP]
  level: core
  manifests: [gateway-observed-generation-bump]
  steps:
    - ready: gateways
    - patch:
        of: Gateway
        with:
          - op: add
            path: /spec/listeners/-
            value: {name: alternate, port: 80, protocol: HTTP, hostname: foo.com, allowedRoutes: {namespaces: {from: All}}}
    - ready: gateways
    - status: {of: Gateway, conditions: [Accepted=True, Programmed=True]}

GatewayOptionalAddressValue:
  profiles: [HTTP, gRPC, TLS, TCP, UDP]
  level: extended
  manifests: [gateway-optional-address-value]
  steps:
    - ready: gateways
    - address: Gateway

GatewayStaticAddresses:
  profiles: [HTTP, gRPC, TLS, TCP, UDP]
  level: extended
  manifests: [gateway-static-addresses]
  steps:
    - status: {of: Gateway, conditions: [Accepted=False/UnsupportedAddress]}
    - patch: {of: Gateway, with: [{op: remove, path: /spec/addresses/0}]}
    - status: {of: Gateway, conditions: [Accepted=True/Accepted, Programmed=False/AddressNotUsable]}
    - patch: {of: Gateway, with: [{op: remove, path: /spec/addresses/0}]}
    - status:
        of: Gateway
        conditions: [Accepted=True/Accepted, Programmed=True/Programmed]
        listeners: {http: {kinds: [HTTPRoute], routes: 0, conditions: [Accepted=True, ResolvedRefs=True]}}
        addresses: [PLACEHOLDER_USABLE_ADDRS]

GatewayWithAttachedRoutes:
  profiles: [HTTP]
  level: core
  manifests: [gateway-with-attached-routes]
  steps:
    - status:
        of: Gateway/gateway-with-one-attached-route
        listeners: {http: {kinds: [HTTPRoute], routes: 1, conditions: [Accepted=True, ResolvedRefs=True]}}
    - status:
        of: Gateway/gateway-with-two-attached-routes
        listeners: {http: {kinds: [HTTPRoute], routes: 2, conditions: [Accepted=True, ResolvedRefs=True]}}
    - status: {of: HTTPRoute/http-route-not-accepted, conditions: [Accepted=False/NoMatchingListenerHostname]}
    - status:
        of: Gateway/unresolved-gateway-with-one-attached-unresolved-route
        listeners: {tls: {kinds: [HTTPRoute], routes: 1, conditions: [Programmed=False, ResolvedRefs=False]}}
    - status: {of: HTTPRoute/http-route-4, conditions: [ResolvedRefs=False]}

GatewayWithAttachedRoutesWithPort8080:
  profiles: [HTTP]
  level: extended
  manifests: [gateway-with-attached-routes-with-port-8080]
  steps:
    - status:
        of: Gateway
        listeners:
          http-unattached: {kinds: [HTTPRoute], routes: 0, conditions: [Accepted=True, ResolvedRefs=True]}
          http: {kinds: [HTTPRoute], routes: 1, conditions: [Accepted=True, ResolvedRefs=True]}

GatewayClassObservedGenerationBump:
  profiles: [HTTP, gRPC, TLS, TCP, UDP]
  level: core
  manifests: [gatewayclass-observed-generation-bump]
  steps:
    - status: {of: GatewayClass, conditions: [Accepted]}
    - patch: {of: GatewayClass, with: {spec: {description: new}}}
    - status: {of: GatewayClass, conditions: [Accepted]}
