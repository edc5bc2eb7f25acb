# Redirects and URL rewrites. Expectations follow the Gateway API v1.6.1 conformance suite.

HTTPRoute303Redirect:
  profiles: [HTTP]
  level: extended
  manifests: [httproute-303-redirect]
  steps:
    - accepted: HTTPRoute
    - requests: [{method: POST, path: /see-other, status: 303, redirect: {path: /see-other}}]

HTTPRoute307Redirect:
  profiles: [HTTP]
  level: extended
  manifests: [httproute-307-redirect]
  steps:
    - accepted: HTTPRoute
    - requests: [{path: /temporary, status: 307, redirect: {path: /temporary}}]

HTTPRoute308Redirect:
  profiles: [HTTP]
  level: extended
  manifests: [httproute-308-redirect]
  steps:
    - accepted: HTTPRoute
    - requests: [{path: /permanent, status: 308, redirect: {path: /permanent}}]

HTTPRouteRedirectHostAndStatus:
  profiles: [HTTP]
  level: core
  manifests: [httproute-redirect-host-and-status]
  steps:
    - accepted: HTTPRoute
    - requests:
        - {path: /hostname-redirect, status: 302, redirect: {host: example.org}}
        - {path: /host-and-status, status: 301, redirect: {host: example.org}}

HTTPRouteRedirectPath:
  profiles: [HTTP]
  level: extended
  manifests: [httproute-redirect-path]
  steps:
    - accepted: HTTPRoute
    - requests:
        - {path: /original-prefix/lemon, status: 302, redirect: {path: /replacement-prefix/lemon}}
        - {path: /full/path/original, status: 302, redirect: {path: /full-path-replacement}}
        - {path: /path-and-host, status: 302, redirect: {host: example.org, path: /replacement-prefix}}
        - {path: /path-and-status, status: 301, redirect: {path: /replacement-prefix}}
        - {path: /full-path-and-host, status: 302, redirect: {host: example.org, path: /replacement-full}}
        - {path: /full-path-and-status, status: 301, redirect: {path: /replacement-full}}

HTTPRouteRedirectPortAndScheme:
  profiles: [HTTP]
  level: extended
  manifests: [httproute-redirect-port-and-scheme]
  steps:
    - accepted: HTTPRoute
    - defaults: {to: Gateway/same-namespace}
    - requests:
        - {path: /scheme-nil-and-port-nil, status: 302, redirect: {scheme: http, host: example.org}}
        - {path: /scheme-nil-and-port-80, status: 302, redirect: {scheme: http, host: example.org}}
        - {path: /scheme-nil-and-port-8080, status: 302, redirect: {scheme: http, port: 8080, host: example.org}}
        - {path: /scheme-https-and-port-nil, status: 302, redirect: {scheme: https, host: example.org}}
        - {path: /scheme-https-and-port-443, status: 302, redirect: {scheme: https, host: example.org}}
        - {path: /scheme-https-and-port-8443, status: 302, redirect: {scheme: https, port: 8443, host: example.org}}
    - defaults: {to: Gateway/same-namespace-with-http-listener-on-8080}
    - requests:
        - {path: /scheme-nil-and-port-nil, status: 302, redirect: {scheme: http, port: 8080, host: example.org}}
        - {path: /scheme-nil-and-port-80, status: 302, redirect: {scheme: http, host: example.org}}
        - {path: /scheme-https-and-port-nil, status: 302, redirect: {scheme: https, host: example.org}}
    - defaults: {to: Gateway/same-namespace-with-https-listener, sni: example.org}
    - requests:
        - {path: /scheme-nil-and-port-nil, status: 302, redirect: {scheme: https, host: example.org}}
        - {path: /scheme-nil-and-port-443, status: 302, redirect: {scheme: https, host: example.org}}
        - {path: /scheme-nil-and-port-8443, status: 302, redirect: {scheme: https, port: 8443, host: example.org}}
        - {path: /scheme-http-and-port-nil, status: 302, redirect: {scheme: http, host: example.org}}
        - {path: /scheme-http-and-port-80, status: 302, redirect: {scheme: http, host: example.org}}
        - {path: /scheme-http-and-port-8080, status: 302, redirect: {scheme: http, port: 8080, host: example.org}}

HTTPRouteRedirectPort:
  profiles: [HTTP]
  level: extended
  manifests: [httproute-redirect-port]
  steps:
    - accepted: HTTPRoute
    - requests:
        - {path: /port, status: 302, redirect: {port: 8083}}
        - {path: /port-and-host, status: 302, redirect: {host: example.org, port: 8083}}
        - {path: /port-and-status, status: 301, redirect: {port: 8083}}
        - {path: /port-and-host-and-status, status: 302, redirect: {port: 8083, host: example.org}}

HTTPRouteRedirectScheme:
  profiles: [HTTP]
  level: extended
  manifests: [httproute-redirect-scheme]
  steps:
    - accepted: HTTPRoute
    - requests:
        - {path: /scheme, status: 302, redirect: {scheme: https}}
        - {path: /scheme-and-host, status: 302, redirect: {host: example.org, scheme: https}}
        - {path: /scheme-and-status, status: 301, redirect: {scheme: https}}
        - {path: /scheme-and-host-and-status, status: 302, redirect: {scheme: https, host: example.org}}

HTTPRouteRewriteHost:
  profiles: [HTTP]
  level: extended
  manifests: [httproute-rewrite-host]
  steps:
    - accepted: HTTPRoute
    - requests:
        - {host: rewrite.example, path: /one, backend: infra-backend-v1, received: {host: one.example.org}}
        - {host: rewrite.example, path: /two, backend: infra-backend-v2, received: {host: example.org}}
        - host: rewrite.example
          path: /rewrite-host-and-modify-headers
          headers: {X-Header-Remove: remove-val, X-Header-Add-Append: append-val-1}
          backend: infra-backend-v2
          received:
            host: test.example.org
            headers:
              X-Header-Add: header-val-1
              X-Header-Add-Append: "append-val-1,header-val-2"
              X-Header-Set: set-overwrites-values
              X-Header-Remove: null

HTTPRouteRewritePath:
  profiles: [HTTP]
  level: extended
  manifests: [httproute-rewrite-path]
  steps:
    - accepted: HTTPRoute
    - requests:
        - {path: /prefix/one/two, backend: infra-backend-v1, received: {path: /one/two}}
        - {path: /strip-prefix/three, backend: infra-backend-v1, received: {path: /three}}
        - {path: /strip-prefix, backend: infra-backend-v1, received: {path: /}}
        - {path: /full/one/two, backend: infra-backend-v1, received: {path: /one}}
        - path: /full/rewrite-path-and-modify-headers/test
          headers: {X-Header-Remove: remove-val, X-Header-Add-Append: append-val-1, X-Header-Set: set-val}
          backend: infra-backend-v1
          received:
            path: /test
            headers:
              X-Header-Add: header-val-1
              X-Header-Add-Append: "append-val-1,header-val-2"
              X-Header-Set: set-overwrites-values
              X-Header-Remove: null
        - path: /prefix/rewrite-path-and-modify-headers/one
          headers: {X-Header-Remove: remove-val, X-Header-Add-Append: append-val-1, X-Header-Set: set-val}
          backend: infra-backend-v1
          received:
            path: /prefix/one
            headers:
              X-Header-Add: header-val-1
              X-Header-Add-Append: "append-val-1,header-val-2"
              X-Header-Set: set-overwrites-values
              X-Header-Remove: null
