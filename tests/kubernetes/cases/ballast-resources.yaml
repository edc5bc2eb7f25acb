# Ingresses, LoadBalancer Services, and the isolation of invalid objects.
IngressPathsAndAnnotations:
  profiles: [ballast]
  level: core
  objects:
    - kind: Ingress
      metadata: {name: paths}
      spec:
        ingressClassName: ballast
        defaultBackend: &v3 {service: {name: infra-backend-v3, port: {number: 8080}}}
        rules:
          - host: paths.test
            http:
              paths:
                - {path: /a, pathType: Prefix, backend: &v1 {service: {name: infra-backend-v1, port: {number: 8080}}}}
                - {path: /a, pathType: Exact, backend: &v2 {service: {name: infra-backend-v2, port: {number: 8080}}}}
                - {path: /b.c, pathType: ImplementationSpecific, backend: *v2}
    - kind: Ingress
      metadata: {name: rewrite, annotations: {nginx.ingress.kubernetes.io/rewrite-target: /$2}}
      spec:
        ingressClassName: ballast
        rules: [{host: rewrite.test, http: {paths: [{path: "/app(/|$)(.*)", pathType: ImplementationSpecific, backend: *v1}]}}]
    - kind: Ingress
      metadata: {name: office, annotations: {nginx.ingress.kubernetes.io/whitelist-source-range: 203.0.113.0/24}}
      spec:
        ingressClassName: ballast
        rules: [{host: paths.test, http: {paths: [{path: /a/admin, pathType: Prefix, backend: *v1}]}}]
    - kind: Ingress
      metadata: {name: snippet, annotations: {nginx.ingress.kubernetes.io/configuration-snippet: "auth_request /check;"}}
      spec:
        ingressClassName: ballast
        rules: [{host: snippet.test, http: &root {paths: [{path: /, pathType: Prefix, backend: *v1}]}}]
    - kind: Ingress
      metadata: {name: secure, annotations: {nginx.ingress.kubernetes.io/proxy-body-size: 1k}}
      spec:
        ingressClassName: ballast
        tls: [{hosts: [example.org], secretName: tls-validity-checks-certificate}]
        rules: [{host: example.org, http: *root}, {host: canary.test, http: *root}]
    - kind: Ingress
      metadata:
        name: canary
        annotations:
          nginx.ingress.kubernetes.io/canary: "true"
          nginx.ingress.kubernetes.io/canary-by-header: X-Canary
          nginx.ingress.kubernetes.io/canary-weight: "30"
      spec:
        ingressClassName: ballast
        rules: [{host: canary.test, http: {paths: [{path: /, pathType: Prefix, backend: *v3}]}}]
  steps:
    - defaults: {to: Ingress/paths}
    - event: {of: Ingress/snippet, type: Warning, reason: UnsupportedAnnotation, message: all requests get 403}
    - requests:
        - {host: paths.test, path: /a, backend: infra-backend-v2}
        - {host: paths.test, path: /a/b, backend: infra-backend-v1}
        - {host: paths.test, path: /ab, backend: infra-backend-v3}
        - {host: paths.test, path: /b.cd, backend: infra-backend-v2}
        - {host: paths.test, path: /a/admin/users, status: 403}
        - {host: rewrite.test, path: "/App/x/y?z=1", backend: infra-backend-v1, received: {path: "/x/y?z=1"}}
        - {host: snippet.test, status: 403}
        - {host: other.test, status: 404}
        - {host: example.org, path: /x, status: 308, redirect: {scheme: https, host: example.org, path: /x}}
        - {host: example.org, sni: example.org, trust: Secret/tls-validity-checks-certificate, backend: infra-backend-v1}
        - {host: canary.test, method: POST, body_bytes: 2000, status: 413}
        - {host: canary.test, headers: {X-Canary: always}, backend: infra-backend-v3, repeat: 20}
        - {host: canary.test, weights: {infra-backend-v1: 70, infra-backend-v3: 30}}

LoadBalancerService:
  profiles: [ballast]
  level: core
  objects:
    - kind: Service
      metadata: {name: public}
      spec:
        type: LoadBalancer
        loadBalancerClass: ballast.lb/controller
        sessionAffinity: ClientIP
        selector: {app: infra-backend-v1}
        ports: [{name: http, port: 8000, targetPort: 3000}, {name: sctp, port: 9, protocol: SCTP}]
  steps:
    - requests: [{to: Service/public, backend: infra-backend-v1}]
    - event: {of: Service/public, type: Warning, reason: UnsupportedValue, message: SCTP}
    - patch: {of: Service/public, with: {spec: {selector: {app: infra-backend-v2}}}}
    - requests: [{to: Service/public, backend: infra-backend-v2}]

InvalidObjectsAffectOnlyThemselves:
  profiles: [ballast]
  level: core
  objects:
    - {apiVersion: ballast.lb/v1alpha1, kind: RouteFilter, metadata: {name: waf}, spec: {waf: {rule_set: missing}}}
    - {apiVersion: ballast.lb/v1alpha1, kind: RouteFilter, metadata: {name: typo}, spec: {rate_limits: [{request: five}]}}
    - {apiVersion: ballast.lb/v1alpha1, kind: RouteFilter, metadata: {name: bots}, spec: {challenge: {}}}
    - {kind: Secret, metadata: {name: garbage}, type: kubernetes.io/tls, stringData: {tls.crt: garbage, tls.key: garbage}}
    - kind: Ingress
      metadata: {name: garbage}
      spec: {ingressClassName: ballast, tls: [{secretName: garbage}], defaultBackend: *v1}
    - kind: HTTPRoute
      metadata: {name: mixed}
      spec:
        parentRefs: [{name: same-namespace}]
        rules:
          - matches: [{path: {type: RegularExpression, value: "/(?=lookahead)"}}]
            backendRefs: &refs [{name: infra-backend-v1, port: 8080}]
          - matches: [{path: {value: /waf}}]
            filters: [{type: ExtensionRef, extensionRef: {group: ballast.lb, kind: RouteFilter, name: waf}}]
            backendRefs: *refs
          - matches: [{path: {value: /typo}}]
            filters: [{type: ExtensionRef, extensionRef: {group: ballast.lb, kind: RouteFilter, name: typo}}]
            backendRefs: *refs
          - matches: [{path: {value: /bots}}]
            filters: [{type: ExtensionRef, extensionRef: {group: ballast.lb, kind: RouteFilter, name: bots}}]
            backendRefs: *refs
          - filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-Text, value: "${host} $1"}]}}]
            backendRefs: *refs
  steps:
    - status: {of: HTTPRoute/mixed, conditions: [Accepted=True, PartiallyInvalid=True/UnsupportedValue]}
    - event: {of: Ingress/garbage, type: Warning, reason: InvalidCertificate, message: garbage}
    - requests:
        - {path: /waf, status: 500}
        - {path: /typo, status: 500}
        - {path: /bots, status: 403}
        - {backend: infra-backend-v1, received: {headers: {X-Text: "${host} $1"}}}

IngressBasicAuthentication:
  profiles: [ballast]
  level: core
  objects:
    # The password is "test".
    - {kind: Secret, metadata: {name: staff}, stringData: {auth: "ann:{SHA}qUqP5cyxm6YcTAhz05Hph5gvu9M="}}
    - kind: Ingress
      metadata:
        name: staff
        annotations: {nginx.ingress.kubernetes.io/auth-type: basic, nginx.ingress.kubernetes.io/auth-secret: staff}
      spec: {ingressClassName: ballast, defaultBackend: *v1}
  steps:
    - defaults: {to: Ingress/staff}
    - requests: [{status: 401}, {headers: &ann {Authorization: Basic YW5uOnRlc3Q=}, received: {headers: {Authorization: null}}}]
    - patch: {of: Secret/staff, with: {stringData: {auth: "bob:{SHA}qUqP5cyxm6YcTAhz05Hph5gvu9M="}}}
    - requests: [{headers: *ann, status: 401}]
    - delete: Secret/staff
    - requests: [{status: 403}]

ListenerSettingsFromTheManual:
  profiles: [ballast]
  level: core
  objects:
    - kind: Gateway
      metadata:
        name: manual
        annotations:
          ballast.lb/settings: >-
            {"http": {"trusted_proxies": ["203.0.113.0/24"], "hsts": {"max_age_s": 31536000}, "http3": true},
            "tls": {"min_version": "1.3"}}
      spec:
        gatewayClassName: ballast
        listeners: [{name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: manual}]}}]
  steps:
    - certificates: {manual: [shop.test]}
    - requests:
        - {host: shop.test, sni: shop.test, trust: Secret/manual, status: 404, response_headers: {Strict-Transport-Security: max-age=31536000}}
