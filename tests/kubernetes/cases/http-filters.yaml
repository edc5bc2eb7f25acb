# Header modifiers and mirrors. Expectations follow the Gateway API v1.6.1 conformance suite.

HTTPRouteRequestHeaderModifierBackendWeights:
  profiles: [HTTP]
  level: extended
  manifests: [httproute-request-header-modifier-backend-weights]
  steps:
    - accepted: HTTPRoute
    - requests: [{path: /, backend_named_by: Backend, repeat: 100}]

HTTPRouteBackendRequestHeaderModifier:
  profiles: [HTTP]
  level: extended
  manifests: [httproute-request-header-modifier-backend]
  steps:
    - accepted: HTTPRoute
    - requests: &modified-headers
        - path: /set
          headers: {Some-Other-Header: val}
          backend: infra-backend-v1
          received: {headers: {Some-Other-Header: val, X-Header-Set: set-overwrites-values}}
        - path: /set
          headers: {Some-Other-Header: val, X-Header-Set: some-other-value}
          backend: infra-backend-v1
          received: {headers: {Some-Other-Header: val, X-Header-Set: set-overwrites-values}}
        - path: /add
          headers: {Some-Other-Header: val}
          backend: infra-backend-v1
          received: {headers: {Some-Other-Header: val, X-Header-Add: add-appends-values}}
        - path: /add
          headers: {Some-Other-Header: val, X-Header-Add: some-other-value}
          backend: infra-backend-v1
          received: {headers: {Some-Other-Header: val, X-Header-Add: "some-other-value,add-appends-values"}}
        - path: /remove
          headers: {X-Header-Remove: val}
          backend: infra-backend-v1
          received: {headers: {X-Header-Remove: null}}
        - path: /multiple
          headers:
            X-Header-Set-2: set-val-2
            X-Header-Add-2: add-val-2
            X-Header-Remove-2: remove-val-2
            Another-Header: another-header-val
          backend: infra-backend-v1
          received:
            headers:
              X-Header-Set-1: header-set-1
              X-Header-Set-2: header-set-2
              X-Header-Add-1: header-add-1
              X-Header-Add-2: "add-val-2,header-add-2"
              X-Header-Add-3: header-add-3
              Another-Header: another-header-val
              X-Header-Remove-1: null
              X-Header-Remove-2: null
        - path: /case-insensitivity
          headers:
            x-header-set: original-val-set
            x-header-add: original-val-add
            x-header-remove: original-val-remove
            Another-Header: another-header-val
          backend: infra-backend-v1
          received:
            headers:
              X-Header-Set: header-set
              X-Header-Add: "original-val-add,header-add"
              Another-Header: another-header-val
              X-Header-Remove: null

HTTPRouteRequestHeaderModifier:
  profiles: [HTTP]
  level: core
  manifests: [httproute-request-header-modifier]
  steps:
    - accepted: HTTPRoute
    - requests: *modified-headers

HTTPRouteRequestMirror:
  profiles: [HTTP]
  level: extended
  manifests: [httproute-request-mirror]
  steps:
    - accepted: HTTPRoute
    - requests:
        - {path: /mirror, backend: infra-backend-v1, mirrors: {infra-backend-v2: 100}}
        - path: /mirror-and-modify-headers
          headers: {X-Header-Remove: remove-val, X-Header-Add-Append: append-val-1}
          backend: infra-backend-v1
          received:
            headers:
              X-Header-Add: header-val-1
              X-Header-Add-Append: "append-val-1,header-val-2"
              X-Header-Set: set-overwrites-values
              X-Header-Remove: null
          mirrors: {infra-backend-v2: 100}

HTTPRouteRequestMultipleMirrors:
  profiles: [HTTP]
  level: extended
  manifests: [httproute-request-multiple-mirrors]
  steps:
    - accepted: HTTPRoute
    - requests:
        - {path: /multi-mirror, backend: infra-backend-v1, mirrors: {infra-backend-v2: 100, infra-backend-v3: 100}}
        - path: /multi-mirror-and-modify-request-headers
          headers: {X-Header-Remove: remove-val, X-Header-Add-Append: append-val-1}
          backend: infra-backend-v1
          received:
            headers:
              X-Header-Add: header-val-1
              X-Header-Add-Append: "append-val-1,header-val-2"
              X-Header-Set: set-overwrites-values
              X-Header-Remove: null
          mirrors: {infra-backend-v2: 100, infra-backend-v3: 100}

HTTPRouteRequestPercentageMirror:
  profiles: [HTTP]
  level: extended
  manifests: [httproute-request-percentage-mirror]
  steps:
    - accepted: HTTPRoute
    - requests:
        - {path: /percent-mirror, backend: infra-backend-v1, mirrors: {infra-backend-v2: 20}}
        - {path: /percent-mirror-fraction, backend: infra-backend-v1, mirrors: {infra-backend-v2: 50}}
        - path: /percent-mirror-and-modify-headers
          headers: {X-Header-Remove: remove-val, X-Header-Add-Append: append-val-1}
          backend: infra-backend-v1
          received:
            headers:
              X-Header-Add: header-val-1
              X-Header-Add-Append: "append-val-1,header-val-2"
              X-Header-Set: set-overwrites-values
              X-Header-Remove: null
          mirrors: {infra-backend-v2: 35}

HTTPRouteResponseHeaderModifier:
  profiles: [HTTP]
  level: extended
  manifests: [httproute-response-header-modifier]
  steps:
    - accepted: HTTPRoute
    - requests:
        - path: /set
          backend_sets: {Some-Other-Header: val}
          backend: infra-backend-v1
          response_headers: {Some-Other-Header: val, X-Header-Set: set-overwrites-values}
        - path: /set
          backend_sets: {Some-Other-Header: val, X-Header-Set: some-other-value}
          backend: infra-backend-v1
          response_headers: {Some-Other-Header: val, X-Header-Set: set-overwrites-values}
        - path: /add
          backend_sets: {Some-Other-Header: val}
          backend: infra-backend-v1
          response_headers: {Some-Other-Header: val, X-Header-Add: add-appends-values}
        - path: /add
          backend_sets: {Some-Other-Header: val, X-Header-Add: some-other-value}
          backend: infra-backend-v1
          response_headers: {Some-Other-Header: val, X-Header-Add: "some-other-value,add-appends-values"}
        - path: /remove
          backend_sets: {X-Header-Remove: val}
          backend: infra-backend-v1
          response_headers: {X-Header-Remove: null}
        - path: /multiple
          backend_sets:
            X-Header-Set-2: set-val-2
            X-Header-Add-2: add-val-2
            X-Header-Remove-2: remove-val-2
            Another-Header: another-header-val
            X-Header-Remove-1: val
          backend: infra-backend-v1
          response_headers:
            X-Header-Set-1: header-set-1
            X-Header-Set-2: header-set-2
            X-Header-Add-1: header-add-1
            X-Header-Add-2: "add-val-2,header-add-2"
            X-Header-Add-3: header-add-3
            Another-Header: another-header-val
            X-Header-Remove-1: null
            X-Header-Remove-2: null
        - path: /case-insensitivity
          backend_sets:
            x-header-set: original-val-set
            x-header-add: original-val-add
            x-header-remove: original-val-remove
            Another-Header: another-header-val
          backend: infra-backend-v1
          response_headers:
            X-Header-Set: header-set
            X-Header-Add: "original-val-add,header-add"
            X-Lowercase-Add: lowercase-add
            X-Mixedcase-Add-1: mixedcase-add-1
            X-Mixedcase-Add-2: mixedcase-add-2
            X-Uppercase-Add: uppercase-add
            Another-Header: another-header-val
            X-Header-Remove: null
        - path: /response-and-request-header-modifiers
          headers: {X-Header-Remove: remove-val, X-Header-Add-Append: append-val-1, X-Header-Echo: echo}
          backend_sets:
            X-Header-Set-2: set-val-2
            X-Header-Add-2: add-val-2
            X-Header-Remove-2: remove-val-2
            Another-Header: another-header-val
            X-Header-Remove-1: remove-val-1
            X-Header-Echo: echo
          backend: infra-backend-v1
          received:
            headers:
              X-Header-Add: header-val-1
              X-Header-Set: set-overwrites-values
              X-Header-Add-Append: "append-val-1,header-val-2"
              X-Header-Echo: echo
              X-Header-Remove: null
          response_headers:
            X-Header-Set-1: header-set-1
            X-Header-Set-2: header-set-2
            X-Header-Add-1: header-add-1
            X-Header-Add-2: "add-val-2,header-add-2"
            Another-Header: another-header-val
            X-Header-Echo: echo
            X-Header-Remove-1: null
            X-Header-Remove-2: null
