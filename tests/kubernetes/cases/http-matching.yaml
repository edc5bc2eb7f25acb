# How requests select a listener and a rule. Expectations follow the Gateway API v1.6.1 conformance suite.

HTTPRouteExactPathMatching:
  profiles: [HTTP]
  level: core
  manifests: [httproute-exact-path-matching]
  steps:
    - accepted: HTTPRoute
    - requests:
        - {path: /one, backend: infra-backend-v1}
        - {path: /two, backend: infra-backend-v2}
        - {path: /, status: 404}
        - {path: /one/example, status: 404}
        - {path: /two/, status: 404}
        - {path: /Two, status: 404}

HTTPRouteHeaderMatching:
  profiles: [HTTP]
  level: core
  manifests: [httproute-header-matching]
  steps:
    - accepted: HTTPRoute
    - requests:
        - {path: /, headers: {Version: one}, backend: infra-backend-v1}
        - {path: /, headers: {Version: two}, backend: infra-backend-v2}
        - {path: /, headers: {Version: two, Color: orange}, backend: infra-backend-v1}
        - {path: /, headers: {Version: two, Color: blue}, backend: infra-backend-v2}
        - {path: /, headers: {Color: orange}, status: 404}
        - {path: /, headers: {Some-Other-Header: one}, status: 404}
        - {path: /, headers: {Color: blue}, backend: infra-backend-v1}
        - {path: /, headers: {Color: green}, backend: infra-backend-v1}
        - {path: /, headers: {Color: red}, backend: infra-backend-v2}
        - {path: /, headers: {Color: yellow}, backend: infra-backend-v2}
        - {path: /, headers: {Color: purple}, status: 404}

HTTPRouteHostnameIntersection:
  profiles: [HTTP]
  level: core
  manifests: [httproute-hostname-intersection]
  steps:
    - ready: gateways
    - accepted:
        - HTTPRoute/specific-host-matches-listener-specific-host
        - HTTPRoute/specific-host-matches-listener-wildcard-host
        - HTTPRoute/wildcard-host-matches-listener-specific-host
        - HTTPRoute/wildcard-host-matches-listener-wildcard-host
        - HTTPRoute/httproute-hostname-intersection-all
    - status: {of: HTTPRoute/no-intersecting-hosts, conditions: [Accepted=False/NoMatchingListenerHostname]}
    - status:
        of: Gateway/httproute-hostname-intersection
        listeners:
          listener-1: {kinds: [HTTPRoute], routes: 2, conditions: [Accepted=True, ResolvedRefs=True]}
          listener-2: {kinds: [HTTPRoute], routes: 1, conditions: [Accepted=True, ResolvedRefs=True]}
          listener-3: {kinds: [HTTPRoute], routes: 1, conditions: [Accepted=True, ResolvedRefs=True]}
    - defaults: {to: Gateway/httproute-hostname-intersection}
    - requests:
        - {host: very.specific.com, path: /s1, backend: infra-backend-v1}
        - {host: "very.specific.com:1234", path: /s1, backend: infra-backend-v1}
        - {host: non.matching.com, path: /s1, status: 404}
        - {host: foo.nonmatchingwildcard.io, path: /s1, status: 404}
        - {host: foo.wildcard.io, path: /s1, status: 404}
        - {host: very.specific.com, path: /non-matching-prefix, status: 404}
        - {host: foo.wildcard.io, path: /s2, backend: infra-backend-v2}
        - {host: bar.wildcard.io, path: /s2, backend: infra-backend-v2}
        - {host: foo.bar.wildcard.io, path: /s2, backend: infra-backend-v2}
        - {host: non.matching.com, path: /s2, status: 404}
        - {host: wildcard.io, path: /s2, status: 404}
        - {host: very.specific.com, path: /s2, status: 404}
        - {host: foo.wildcard.io, path: /non-matching-prefix, status: 404}
        - {host: very.specific.com, path: /s3, backend: infra-backend-v3}
        - {host: non.matching.com, path: /s3, status: 404}
        - {host: foo.specific.com, path: /s3, status: 404}
        - {host: foo.wildcard.io, path: /s3, status: 404}
        - {host: very.specific.com, path: /non-matching-prefix, status: 404}
        - {host: foo.anotherwildcard.io, path: /s4, backend: infra-backend-v1}
        - {host: bar.anotherwildcard.io, path: /s4, backend: infra-backend-v1}
        - {host: foo.bar.anotherwildcard.io, path: /s4, backend: infra-backend-v1}
        - {host: anotherwildcard.io, path: /s4, status: 404}
        - {host: foo.wildcard.io, path: /s4, status: 404}
        - {host: very.specific.com, path: /s4, status: 404}
        - {host: foo.anotherwildcard.io, path: /non-matching-prefix, status: 404}
        - {host: specific.but.wrong.com, path: /s5, status: 404}
        - {host: wildcard.io, path: /s5, status: 404}
    - defaults: {to: Gateway/httproute-hostname-intersection-all}
    - requests:
        - {host: first.com, path: /, backend: infra-backend-v2}
        - {host: sub.first.com, path: /, backend: infra-backend-v2}
        - {host: second.com, path: /, backend: infra-backend-v2}
        - {host: sub.second.com, path: /, backend: infra-backend-v2}
        - {host: third.com, path: /, status: 404}
        - {host: sub.third.com, path: /, status: 404}

HTTPRouteHTTPSListenerDetectMisdirectedRequests:
  profiles: [HTTP]
  level: extended
  manifests: [httproute-https-listener-detect-misdirected-requests]
  steps:
    - accepted: HTTPRoute
    - defaults: {to: Gateway/same-namespace-with-https-listener, protocol: h2, path: /detect-misdirected-requests}
    - requests:
        - {sni: example.org, backend: infra-backend-v1}
        - {sni: example.org, host: second-example.org, status: 421}
        - {sni: example.org, host: unknown-example.org, status: 404}
        - {sni: second-example.org, backend: infra-backend-v2}
        - {sni: second-example.org, host: example.org, status: 421}
        - {sni: second-example.org, host: unknown-example.org, status: 421}
        - {sni: third-example.wildcard.org, backend: infra-backend-v3}
        - {sni: third-example.wildcard.org, host: fith-example.wildcard.org, backend: infra-backend-v3}
        - {sni: third-example.wildcard.org, host: fourth-example.wildcard.org, status: 421}
        - {sni: third-example.wildcard.org, host: second-example.org, status: 421}
        - {sni: third-example.wildcard.org, host: unknown-example.org, status: 421}
        - {sni: fourth-example.wildcard.org, backend: infra-backend-v1}
        - {sni: fourth-example.wildcard.org, host: fith-example.wildcard.org, status: 421}
        - {sni: unknown-example.org, host: example.org, backend: infra-backend-v1}
        - {sni: unknown-example.org, status: 404}

HTTPRouteHTTPSListener:
  profiles: [HTTP]
  level: core
  manifests: [httproute-https-listener]
  steps:
    - accepted: HTTPRoute
    - defaults: {to: Gateway/same-namespace-with-https-listener}
    - requests:
        - {sni: example.org, backend: infra-backend-v1}
        - {sni: unknown-example.org, status: 404}
        - {sni: second-example.org, backend: infra-backend-v2}

HTTPRouteListenerHostnameMatching:
  profiles: [HTTP]
  level: core
  manifests: [httproute-listener-hostname-matching]
  steps:
    - ready: gateways
    - accepted: HTTPRoute
    - requests:
        - {host: bar.com, path: /, backend: infra-backend-v1}
        - {host: foo.bar.com, path: /, backend: infra-backend-v2}
        - {host: baz.bar.com, path: /, backend: infra-backend-v3}
        - {host: boo.bar.com, path: /, backend: infra-backend-v3}
        - {host: multiple.prefixes.bar.com, path: /, backend: infra-backend-v3}
        - {host: multiple.prefixes.foo.com, path: /, backend: infra-backend-v3}
        - {host: foo.com, path: /, status: 404}
        - {host: no.matching.host, path: /, status: 404}

HTTPRouteListenerPortMatching:
  profiles: [HTTP]
  level: extended
  manifests: [httproute-listener-port-matching]
  steps:
    - ready: gateways
    - accepted: HTTPRoute
    - requests:
        - {port: 80, host: foo.com, path: /, backend: infra-backend-v1}
        - {port: 8080, host: "foo.com:8080", path: /, backend: infra-backend-v2}
        - {port: 8080, host: "bar.com:8080", path: /, backend: infra-backend-v2}
        - {port: 8090, host: "foo.com:8090", path: /, backend: infra-backend-v3}
        - {port: 8090, host: "bar.com:8090", path: /, status: 404}

HTTPRouteMatchingAcrossRoutes:
  profiles: [HTTP]
  level: core
  manifests: [httproute-matching-across-routes]
  steps:
    - accepted: HTTPRoute
    - requests:
        - {host: example.com, path: /, backend: infra-backend-v1}
        - {host: example.com, path: /example, backend: infra-backend-v1}
        - {host: example.net, path: /example, backend: infra-backend-v1}
        - {host: example.com, path: /example, headers: {Version: one}, backend: infra-backend-v1}
        - {host: example.com, path: /v2, backend: infra-backend-v2}
        - {host: example.net, path: /v2, backend: infra-backend-v1}
        - {host: example.com, path: /v2/example, backend: infra-backend-v2}
        - {host: example.com, path: /, headers: {Version: two}, backend: infra-backend-v2}

HTTPRouteMatching:
  profiles: [HTTP]
  level: core
  manifests: [httproute-matching]
  steps:
    - accepted: HTTPRoute
    - requests:
        - {path: /, backend: infra-backend-v1}
        - {path: /example, backend: infra-backend-v1}
        - {path: /, headers: {Version: one}, backend: infra-backend-v1}
        - {path: /v2, backend: infra-backend-v2}
        - {path: /v2/example, backend: infra-backend-v2}
        - {path: /, headers: {Version: two}, backend: infra-backend-v2}
        - {path: /v2/, backend: infra-backend-v2}
        - {path: /v2example, backend: infra-backend-v1}
        - {path: /foo/v2/example, backend: infra-backend-v1}

HTTPRouteMethodMatching:
  profiles: [HTTP]
  level: extended
  manifests: [httproute-method-matching]
  steps:
    - accepted: HTTPRoute
    - requests:
        - {method: POST, path: /, backend: infra-backend-v1}
        - {path: /, backend: infra-backend-v2}
        - {method: HEAD, path: /, status: 404}
        - {path: /path1, backend: infra-backend-v1}
        - {method: PUT, path: /, headers: {version: one}, backend: infra-backend-v2}
        - {method: POST, path: /path2, headers: {version: two}, backend: infra-backend-v3}
        - {method: PATCH, path: /path3, backend: infra-backend-v1}
        - {method: DELETE, path: /path4, headers: {version: three}, backend: infra-backend-v1}
        - {method: PUT, path: /, status: 404}
        - {method: DELETE, path: /path4, status: 404}
        - {method: PATCH, path: /path5, backend: infra-backend-v1}
        - {method: PATCH, path: /, headers: {version: four}, backend: infra-backend-v2}

HTTPRouteNamedRule:
  profiles: [HTTP]
  level: extended
  manifests: [httproute-named-rule]
  steps:
    - accepted: HTTPRoute
    - requests:
        - {path: /named, status: 200}
        - {path: /unnamed, status: 200}

HTTPRoutePathMatchOrder:
  profiles: [HTTP]
  level: core
  manifests: [httproute-path-match-order]
  steps:
    - accepted: HTTPRoute
    - requests:
        - {path: /match/exact/one, backend: infra-backend-v3}
        - {path: /match/exact, backend: infra-backend-v2}
        - {path: /match, backend: infra-backend-v1}
        - {path: /match/prefix/one/any, backend: infra-backend-v2}
        - {path: /match/prefix/any, backend: infra-backend-v1}
        - {path: /match/any, backend: infra-backend-v3}

HTTPRouteQueryParamMatching:
  profiles: [HTTP]
  level: extended
  manifests: [httproute-query-param-matching]
  steps:
    - accepted: HTTPRoute
    - requests:
        - {path: "/?animal=whale", backend: infra-backend-v1}
        - {path: "/?animal=dolphin", backend: infra-backend-v2}
        - {path: "/?animal=dolphin&color=blue", backend: infra-backend-v3}
        - {path: "/?ANIMAL=Whale", backend: infra-backend-v3}
        - {path: "/?animal=whale&otherparam=irrelevant", backend: infra-backend-v1}
        - {path: "/?animal=dolphin&color=yellow", backend: infra-backend-v2}
        - {path: "/?color=blue", status: 404}
        - {path: "/?animal=dog", status: 404}
        - {path: "/?animal=whaledolphin", status: 404}
        - {path: /, status: 404}
        - {path: "/path1?animal=whale", backend: infra-backend-v1}
        - {path: "/?animal=whale", headers: {version: one}, backend: infra-backend-v2}
        - {path: "/path2?animal=whale", headers: {version: two}, backend: infra-backend-v3}
        - {path: "/path3?animal=shark", backend: infra-backend-v1}
        - {path: "/path4?animal=kraken", headers: {version: three}, backend: infra-backend-v1}
        - {path: "/?animal=shark", status: 404}
        - {path: "/path4?animal=kraken", status: 404}
        - {path: "/path5?animal=hydra", backend: infra-backend-v1}
        - {path: "/?animal=hydra", headers: {version: four}, backend: infra-backend-v3}
