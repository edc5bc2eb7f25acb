# ListenerSet. Expectations follow the Gateway API v1.6.1 conformance suite.

ListenerSetAllowedNamespaceNone:
  profiles: [HTTP, gRPC, TLS, TCP, UDP]
  level: extended
  manifests: [listenerset-allowed-namespace-none]
  steps:
    - ready: gateways
    - status: {of: Gateway, conditions: [Accepted=True], listener_sets: 0}
    - status: {of: ListenerSet, conditions: [Accepted=False/NotAllowed, Programmed=False/NotAllowed]}

ListenerSetAllowedNamespaceSame:
  profiles: [HTTP, gRPC, TLS, TCP, UDP]
  level: extended
  manifests: [listenerset-allowed-namespace-same]
  steps:
    - ready: gateways
    - status: {of: Gateway, conditions: [Accepted=True], listener_sets: 1}
    - status:
        of: ListenerSet/listenerset-in-same-namespace
        conditions: [Accepted=True/Accepted, Programmed=True/Programmed]
        some_listeners:
          listenerset-in-same-namespace-listener: {conditions: [Accepted=True, Programmed=True, ResolvedRefs=True]}
    - status:
        of: ListenerSet/listenerset-in-different-namespace
        conditions: [Accepted=False/NotAllowed, Programmed=False/NotAllowed]

ListenerSetAllowedNamespaceSelector:
  profiles: [HTTP, gRPC, TLS, TCP, UDP]
  level: extended
  manifests: [listenerset-allowed-namespace-selector]
  steps:
    - ready: gateways
    - status: {of: Gateway, conditions: [Accepted=True], listener_sets: 1}
    - status:
        of: ListenerSet/listenerset-in-selected-namespace
        conditions: [Accepted=True/Accepted, Programmed=True/Programmed]
        some_listeners:
          listenerset-in-selected-namespace-listener: {conditions: [Accepted=True, Programmed=True, ResolvedRefs=True]}
    - status:
        of: ListenerSet/listenerset-not-in-selected-namespace
        conditions: [Accepted=False/NotAllowed, Programmed=False/NotAllowed]

ListenerSetAllowedRoutesNamespaces:
  profiles: [HTTP]
  level: extended
  manifests: [listenerset-allowed-routes-namespaces]
  steps:
    - ready: gateways
    - status: {of: Gateway, conditions: [Accepted=True], listener_sets: 2}
    - status: {of: HTTPRoute/route-in-same-namespace, conditions: [Accepted=True/Accepted]}
    - status: {of: HTTPRoute/route-in-selected-namespace, conditions: [Accepted=True/Accepted]}
    - status: {of: HTTPRoute/route-not-in-selected-namespace, conditions: [Accepted=True/Accepted]}
    - status: {of: HTTPRoute/route-in-listenerset-namespace, conditions: [Accepted=True/Accepted]}
    - status: {of: HTTPRoute/route-in-gateway-namespace, conditions: [Accepted=False/NotAllowedByListeners]}
    - status:
        of: ListenerSet/listenerset-test-allowed-routes-namespaces
        listeners:
          listener-set-listener-allowed-routes-all:
            kinds: [HTTPRoute]
            routes: 3
            conditions: [Accepted=True, Programmed=True, ResolvedRefs=True]
          listener-set-listener-allowed-routes-same:
            kinds: [HTTPRoute]
            routes: 1
            conditions: [Accepted=True, Programmed=True, ResolvedRefs=True]
          listener-set-listener-allowed-routes-selector:
            kinds: [HTTPRoute]
            routes: 1
            conditions: [Accepted=True, Programmed=True, ResolvedRefs=True]
    - status:
        of: ListenerSet/listenerset-test-allowed-routes-cross-ns
        listeners:
          listener-set-listener-allowed-routes-cross-ns-same:
            kinds: [HTTPRoute]
            routes: 1
            conditions: [Accepted=True, Programmed=True, ResolvedRefs=True]
    - requests:
        - {host: listener-set-listener-allowed-routes-all.com, path: /route-in-same-namespace, backend: infra-backend-v1}
        - {host: listener-set-listener-allowed-routes-all.com, path: /route-in-selected-namespace, backend: infra-backend-v2}
        - host: listener-set-listener-allowed-routes-all.com
          path: /route-not-in-selected-namespace
          backend: infra-backend-v3
        - {host: listener-set-listener-allowed-routes-same.com, path: /route-in-same-namespace, backend: infra-backend-v1}
        - {host: listener-set-listener-allowed-routes-same.com, path: /route-in-selected-namespace, status: 404}
        - {host: listener-set-listener-allowed-routes-same.com, path: /route-not-in-selected-namespace, status: 404}
        - {host: listener-set-listener-allowed-routes-selector.com, path: /route-in-same-namespace, status: 404}
        - host: listener-set-listener-allowed-routes-selector.com
          path: /route-in-selected-namespace
          backend: infra-backend-v2
        - {host: listener-set-listener-allowed-routes-selector.com, path: /route-not-in-selected-namespace, status: 404}
        - host: listener-set-listener-allowed-routes-cross-ns-same.com
          path: /route-in-listenerset-namespace
          backend: infra-backend-v1
        - {host: listener-set-listener-allowed-routes-cross-ns-same.com, path: /route-in-gateway-namespace, status: 404}

ListenerSetAllowedRoutesSupportedKinds:
  profiles: [TLS]
  level: extended
  manifests: [listenerset-allowed-routes-supported-kinds]
  steps:
    - ready: gateways
    - status: {of: Gateway, conditions: [Accepted=True]}
    - status:
        of: ListenerSet
        some_listeners: {listener-set-listener-allowed-routes-tls-only: {conditions: [ResolvedRefs=False/InvalidRouteKinds]}}

ListenerSetDefaultNotAllowed:
  profiles: [HTTP, gRPC, TLS, TCP, UDP]
  level: extended
  manifests: [listenerset-default-not-allowed]
  steps:
    - ready: gateways
    - status: {of: Gateway, conditions: [Accepted=True], listener_sets: 0}
    - status: {of: ListenerSet, conditions: [Accepted=False/NotAllowed, Programmed=False/NotAllowed]}

ListenerSetDualParentRefIndependence:
  profiles: [HTTP]
  level: extended
  manifests: [listenerset-dual-parentref-independence]
  steps:
    - ready: gateways
    - status: {of: Gateway, conditions: [Accepted=True], listener_sets: 1}
    - status:
        of: ListenerSet
        listeners:
          ls-dual-parentref-listener:
            kinds: [HTTPRoute]
            routes: 2
            conditions: [Accepted=True, Programmed=True, ResolvedRefs=True]
    - accepted: HTTPRoute/route-dual-parentref-both
    - status:
        of: HTTPRoute/route-dual-parentref-one
        parent: gateway-dual-parentref
        conditions: [Accepted=False/NoMatchingParent]
    - status: {of: HTTPRoute/route-dual-parentref-one, parent: ls-dual-parentref, conditions: [Accepted=True/Accepted]}
    - requests:
        - {host: gw-dual.com, path: /dualboth, backend: infra-backend-v1}
        - {host: ls-dual.com, path: /dualboth, backend: infra-backend-v1}
        - {host: ls-dual.com, path: /dualone, backend: infra-backend-v2}
        - {host: gw-dual.com, path: /dualone, status: 404}

ListenerSetGatewayParentSectionNameNotFound:
  profiles: [HTTP]
  level: extended
  manifests: [listenerset-gateway-parent-section-name-not-found]
  steps:
    - ready: gateways
    - status: {of: Gateway, conditions: [Accepted=True], listener_sets: 1}
    - accepted: HTTPRoute/route-via-listenerset
    - status: {of: HTTPRoute/route-via-gateway, conditions: [Accepted=False/NoMatchingParent]}
    - requests:
        - {host: ls-section-name.com, path: /goodsection, backend: infra-backend-v1}
        - {host: gw-section.com, path: /badsection, status: 404}

ListenerSetHostnameConflict:
  profiles: [HTTP, gRPC, TLS, TCP, UDP]
  level: extended
  manifests: [listenerset-hostname-conflict]
  steps:
    - ready: gateways
    - status:
        of: Gateway
        conditions: [Accepted=True]
        listener_sets: 2
        some_listeners:
          gateway-listener: {conditions: [Accepted=True, Programmed=True, ResolvedRefs=True]}
          hostname-conflict-with-gateway-listener: {conditions: [Accepted=True, Programmed=True, ResolvedRefs=True]}
    - status:
        of: ListenerSet/listenerset-with-hostname-conflict-with-gateway-1
        conditions: [Accepted=True, Programmed=True/Programmed]
        some_listeners:
          listener-set-1-listener: {conditions: [Accepted=True, Programmed=True, ResolvedRefs=True]}
          hostname-conflict-with-gateway-listener:
            conditions: [Accepted=False/HostnameConflict, Programmed=False/HostnameConflict, Conflicted=True/HostnameConflict]
          hostname-conflict-with-listener-set-listener: {conditions: [Accepted=True, Programmed=True, ResolvedRefs=True]}
    - status:
        of: ListenerSet/listenerset-with-hostname-conflict-with-gateway-2
        conditions: [Accepted=False/ListenersNotValid, Programmed=False/ListenersNotValid]
        some_listeners:
          hostname-conflict-with-gateway-listener:
            conditions: [Accepted=False/HostnameConflict, Programmed=False/HostnameConflict, Conflicted=True/HostnameConflict]
    - status:
        of: ListenerSet/listenerset-with-hostname-conflict-with-listener-set-1
        conditions: [Accepted=True, Programmed=True/Programmed]
        some_listeners:
          listener-set-2-listener: {conditions: [Accepted=True, Programmed=True, ResolvedRefs=True]}
          hostname-conflict-with-listener-set-listener:
            conditions: [Accepted=False/HostnameConflict, Programmed=False/HostnameConflict, Conflicted=True/HostnameConflict]
    - status:
        of: ListenerSet/listenerset-with-hostname-conflict-with-listener-set-2
        conditions: [Accepted=False/ListenersNotValid, Programmed=False/ListenersNotValid]
        some_listeners:
          hostname-conflict-with-listener-set-listener:
            conditions: [Accepted=False/HostnameConflict, Programmed=False/HostnameConflict, Conflicted=True/HostnameConflict]

ListenerSetHTTPRouting:
  profiles: [HTTP]
  level: extended
  manifests: [listenerset-http-routing]
  steps:
    - ready: gateways
    - accepted: HTTPRoute
    - status: {of: Gateway, conditions: [Accepted=True], listener_sets: 2}
    - status:
        of: ListenerSet/listener-set-http-routing-1
        listeners:
          listener-set-http-routing-1-listener-1:
            kinds: [HTTPRoute]
            routes: 3
            conditions: [Accepted=True, Programmed=True, ResolvedRefs=True]
          listener-set-http-routing-1-listener-2:
            kinds: [HTTPRoute]
            routes: 2
            conditions: [Accepted=True, Programmed=True, ResolvedRefs=True]
    - status:
        of: ListenerSet/listener-set-http-routing-2
        listeners:
          listener-set-http-routing-2-listener-1:
            kinds: [HTTPRoute]
            routes: 2
            conditions: [Accepted=True, Programmed=True, ResolvedRefs=True]
          listener-set-http-routing-2-listener-2:
            kinds: [HTTPRoute]
            routes: 2
            conditions: [Accepted=True, Programmed=True, ResolvedRefs=True]
    - requests:
        - {host: gateway-listener-1.com, path: /route, backend: infra-backend-v1}
        - {host: gateway-listener-2.com, path: /route, backend: infra-backend-v1}
        - {host: listener-set-http-routing-1-listener-1.com, path: /route, backend: infra-backend-v1}
        - {host: listener-set-http-routing-1-listener-2.com, path: /route, backend: infra-backend-v1}
        - {host: listener-set-http-routing-2-listener-1.com, path: /route, backend: infra-backend-v1}
        - {host: listener-set-http-routing-2-listener-2.com, path: /route, backend: infra-backend-v1}
        - {host: gateway-listener-1.com, path: /gateway-route, backend: infra-backend-v2}
        - {host: gateway-listener-2.com, path: /gateway-route, backend: infra-backend-v2}
        - {host: listener-set-http-routing-1-listener-1.com, path: /gateway-route, status: 404}
        - {host: listener-set-http-routing-1-listener-2.com, path: /gateway-route, status: 404}
        - {host: listener-set-http-routing-2-listener-1.com, path: /gateway-route, status: 404}
        - {host: listener-set-http-routing-2-listener-2.com, path: /gateway-route, status: 404}
        - {host: gateway-listener-1.com, path: /gateway-section-route, backend: infra-backend-v3}
        - {host: gateway-listener-2.com, path: /gateway-section-route, status: 404}
        - {host: listener-set-http-routing-1-listener-1.com, path: /gateway-section-route, status: 404}
        - {host: listener-set-http-routing-1-listener-2.com, path: /gateway-section-route, status: 404}
        - {host: listener-set-http-routing-2-listener-1.com, path: /gateway-section-route, status: 404}
        - {host: listener-set-http-routing-2-listener-2.com, path: /gateway-section-route, status: 404}
        - {host: gateway-listener-1.com, path: /listener-set-http-routing-1-route, status: 404}
        - {host: gateway-listener-2.com, path: /listener-set-http-routing-1-route, status: 404}
        - host: listener-set-http-routing-1-listener-1.com
          path: /listener-set-http-routing-1-route
          backend: infra-backend-v2
        - host: listener-set-http-routing-1-listener-2.com
          path: /listener-set-http-routing-1-route
          backend: infra-backend-v2
        - {host: listener-set-http-routing-2-listener-1.com, path: /listener-set-http-routing-1-route, status: 404}
        - {host: listener-set-http-routing-2-listener-2.com, path: /listener-set-http-routing-1-route, status: 404}
        - {host: gateway-listener-1.com, path: /listener-set-http-routing-1-section-route, status: 404}
        - {host: gateway-listener-2.com, path: /listener-set-http-routing-1-section-route, status: 404}
        - host: listener-set-http-routing-1-listener-1.com
          path: /listener-set-http-routing-1-section-route
          backend: infra-backend-v3
        - {host: listener-set-http-routing-1-listener-2.com, path: /listener-set-http-routing-1-section-route, status: 404}
        - {host: listener-set-http-routing-2-listener-1.com, path: /listener-set-http-routing-1-section-route, status: 404}
        - {host: listener-set-http-routing-2-listener-2.com, path: /listener-set-http-routing-1-section-route, status: 404}
        - {host: gateway-listener-1.com, path: /listener-set-http-routing-2-route, status: 404}
        - {host: gateway-listener-2.com, path: /listener-set-http-routing-2-route, status: 404}
        - {host: listener-set-http-routing-1-listener-1.com, path: /listener-set-http-routing-2-route, status: 404}
        - {host: listener-set-http-routing-1-listener-2.com, path: /listener-set-http-routing-2-route, status: 404}
        - host: listener-set-http-routing-2-listener-1.com
          path: /listener-set-http-routing-2-route
          backend: infra-backend-v2
        - host: listener-set-http-routing-2-listener-2.com
          path: /listener-set-http-routing-2-route
          backend: infra-backend-v2

ListenerSetProtocolConflict:
  profiles: [HTTP, gRPC, TLS, TCP, UDP]
  level: extended
  manifests: [listenerset-protocol-conflict]
  steps:
    - ready: gateways
    - status:
        of: Gateway
        conditions: [Accepted=True]
        listener_sets: 2
        some_listeners:
          gateway-listener: {conditions: [Accepted=True, Programmed=True, ResolvedRefs=True]}
          protocol-conflict-with-gateway-listener: {conditions: [Accepted=True, Programmed=True, ResolvedRefs=True]}
    - status:
        of: ListenerSet/listenerset-with-protocol-conflict-with-gateway-1
        conditions: [Accepted=True, Programmed=True/Programmed]
        some_listeners:
          listener-set-1-listener: {conditions: [Accepted=True, Programmed=True, ResolvedRefs=True]}
          protocol-conflict-with-gateway-listener:
            conditions: [Accepted=False/ProtocolConflict, Programmed=False/ProtocolConflict, Conflicted=True/ProtocolConflict]
          protocol-conflict-with-listener-set-listener: {conditions: [Accepted=True, Programmed=True, ResolvedRefs=True]}
    - status:
        of: ListenerSet/listenerset-with-protocol-conflict-with-gateway-2
        conditions: [Accepted=False/ListenersNotValid, Programmed=False/ListenersNotValid]
        some_listeners:
          protocol-conflict-with-gateway-listener:
            conditions: [Accepted=False/ProtocolConflict, Programmed=False/ProtocolConflict, Conflicted=True/ProtocolConflict]
    - status:
        of: ListenerSet/listenerset-with-protocol-conflict-with-listener-set-1
        conditions: [Accepted=True, Programmed=True/Programmed]
        some_listeners:
          listener-set-2-listener: {conditions: [Accepted=True, Programmed=True, ResolvedRefs=True]}
          protocol-conflict-with-listener-set-listener:
            conditions: [Accepted=False/ProtocolConflict, Programmed=False/ProtocolConflict, Conflicted=True/ProtocolConflict]
    - status:
        of: ListenerSet/listenerset-with-protocol-conflict-with-listener-set-2
        conditions: [Accepted=False/ListenersNotValid, Programmed=False/ListenersNotValid]
        some_listeners:
          protocol-conflict-with-listener-set-listener:
            conditions: [Accepted=False/ProtocolConflict, Programmed=False/ProtocolConflict, Conflicted=True/ProtocolConflict]

ListenerSetReferenceGrant:
  profiles: [HTTP, gRPC, TLS, TCP, UDP]
  level: extended
  manifests: [listenerset-reference-grant]
  steps:
    - ready: gateways
    - status: {of: Gateway, conditions: [Accepted=True]}
    - status:
        of: ListenerSet/listenerset-with-reference-grant
        conditions: [Accepted=True, Programmed=True]
        some_listeners: {listenerset-with-reference-grant-listener: {conditions: [ResolvedRefs=True]}}
    - status:
        of: ListenerSet/listenerset-without-reference-grant
        conditions: [Accepted=False/ListenersNotValid, Programmed=False/ListenersNotValid]
        some_listeners: {listenerset-without-reference-grant-listener: {conditions: [ResolvedRefs=False/RefNotPermitted]}}

ListenerSetRouteStatusScopedToParentRef:
  profiles: [HTTP]
  level: extended
  manifests: [listenerset-route-status-scoped-to-parentref]
  steps:
    - ready: gateways
    - status: {of: Gateway, conditions: [Accepted=True], listener_sets: 1}
    - status:
        of: ListenerSet
        listeners:
          listenerset-parentref-listener:
            kinds: [HTTPRoute]
            routes: 1
            conditions: [Accepted=True, Programmed=True, ResolvedRefs=True]
    - status: {of: HTTPRoute, conditions: [Accepted=True/Accepted], parent_count: 1}
