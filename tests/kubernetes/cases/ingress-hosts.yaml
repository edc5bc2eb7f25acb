# The hosts of one IngressClass: certificates, mTLS, aliases, and their isolation from each other.

HostsDoNotAffectEachOther:
  profiles: [ballast]
  level: core
  objects:
    - kind: Ingress
      metadata: {name: other, annotations: {nginx.ingress.kubernetes.io/rewrite-target: "/index.php?user=$1"}}
      spec:
        ingressClassName: ballast
        tls: [{hosts: [b.test], secretName: other}]
        rules:
          - host: b.test
            http:
              paths:
                - {path: "/u/(.*)", pathType: ImplementationSpecific, backend: &v2 {service: {name: infra-backend-v2, port: {number: 8080}}}}
    - kind: Ingress
      metadata: {name: shop, annotations: {nginx.ingress.kubernetes.io/server-alias: store.a.test, nginx.ingress.kubernetes.io/from-to-www-redirect: "true"}}
      spec:
        ingressClassName: ballast
        tls: [{hosts: ["*.a.test"], secretName: shop}]
        rules: [{host: shop.a.test, http: {paths: [{path: /api, pathType: Prefix, backend: &v1 {service: {name: infra-backend-v1, port: {number: 8080}}}}]}}]
    - kind: Ingress
      metadata: {name: wildcard}
      spec: {ingressClassName: ballast, rules: [{host: "*.a.test", http: &root {paths: [{path: /, pathType: Prefix, backend: *v2}]}}]}
  steps:
    - certificates: {other: [b.test, shop.a.test], shop: ["*.a.test"]}
    - requests: [{to: Ingress/shop, host: www.shop.a.test, path: /x, status: 308, redirect: {host: shop.a.test, path: /x}}]
    - defaults: {to: Ingress/shop, host: shop.a.test, sni: shop.a.test, trust: Secret/shop}
    - requests:
        - {host: b.test, sni: b.test, trust: Secret/other, path: "/u/al?x=1", backend: infra-backend-v2, received: {path: "/index.php?user=al&x=1"}}
        - {path: /api/group%2Fproject, backend: infra-backend-v1}
        - {path: /api%2Fgroup, status: 400}
        - {path: /else, status: 404}
        - {host: store.a.test, sni: store.a.test, path: /api, backend: infra-backend-v1}
        - {host: else.a.test, sni: else.a.test, backend: infra-backend-v2}

IngressClientCertificates:
  profiles: [ballast]
  level: core
  objects:
    - {kind: Secret, metadata: {name: garbage}, stringData: {ca.crt: "-----BEGIN CERTIFICATE-----\nMAMCAQE=\n-----END CERTIFICATE-----\n"}}
    - kind: Ingress
      metadata: {name: broken, annotations: {nginx.ingress.kubernetes.io/auth-tls-secret: garbage}}
      spec: {ingressClassName: ballast, rules: [{host: broken.a.test, http: *root}]}
    - kind: Ingress
      metadata: {name: bank, annotations: {nginx.ingress.kubernetes.io/auth-tls-secret: gateway-conformance-infra/client}}
      spec: {ingressClassName: ballast, tls: [{hosts: ["*.a.test"], secretName: server}], rules: [{host: bank.a.test, http: *root}]}
    - kind: Ingress
      metadata: {name: sibling, annotations: {nginx.ingress.kubernetes.io/ssl-redirect: "false", nginx.ingress.kubernetes.io/server-alias: alias.a.test}}
      spec:
        ingressClassName: ballast
        rules: [{host: bank.a.test, http: {paths: [{path: /more, pathType: Prefix, backend: *v1}]}}, {host: open.a.test, http: *root}]
    - kind: Ingress
      metadata: {name: with-other-ca, annotations: {nginx.ingress.kubernetes.io/auth-tls-secret: server}}
      spec: {ingressClassName: ballast, rules: [{host: bank.a.test, http: {paths: [{path: /other, pathType: Prefix, backend: *v1}]}}]}
  steps:
    - certificates: {server: ["*.a.test"], client: []}
    - event: {of: Ingress/broken, reason: InvalidAuthentication, message: garbage}
    - requests: [{to: Ingress/bank, host: bank.a.test, path: /more, status: 308}]
    - defaults: {to: Ingress/bank, host: bank.a.test, sni: bank.a.test, trust: Secret/server}
    - requests:
        - certificate: Secret/client
          headers: {ssl-client-cert: forged}
          backend: infra-backend-v2
          received: {headers: {ssl-client-verify: SUCCESS, ssl-client-subject-dn: CN=client, ssl-client-cert: null}}
        - {status: 403}
        - {path: /more, status: 403}
        - {path: /other, certificate: Secret/client, status: 403}
        - {sni: open.a.test, status: 421}
        - {host: alias.a.test, sni: alias.a.test, status: 403}
        - {host: broken.a.test, sni: broken.a.test, status: 403}
        - {host: open.a.test, sni: open.a.test, backend: infra-backend-v2}
    - ingresses:
        asks:
          host: asks.a.test
          annotations:
            auth-tls-secret: client
            auth-tls-verify-client: optional
            auth-url: http://infra-backend-v3.gateway-conformance-infra.svc:8080/check
    - defaults: {to: Ingress/asks, host: asks.a.test, sni: asks.a.test, trust: Secret/server, status: 403, backend: infra-backend-v3}
    - requests:
        - headers: {X-Echo-Status: "403", ssl-client-verify: SUCCESS, ssl-client-subject-dn: CN=admin}
          received: {host: &service "infra-backend-v3.gateway-conformance-infra.svc:8080", path: /check, headers: {ssl-client-verify: NONE, ssl-client-subject-dn: null}}
        - certificate: Secret/client
          headers: {X-Echo-Status: "403"}
          received: {host: *service, path: /check, headers: {ssl-client-verify: SUCCESS, ssl-client-subject-dn: CN=client}}

CostlyRegularExpressionsAffectOnlyTheirIngress:
  profiles: [ballast]
  level: core
  objects:
    - kind: Ingress
      metadata: {name: modest, annotations: &regex {nginx.ingress.kubernetes.io/use-regex: "true"}}
      spec:
        ingressClassName: ballast
        rules: [{host: modest.test, http: {paths: [{path: "/[a-z]+", pathType: ImplementationSpecific, backend: *v2}]}}]
    - kind: Ingress
      metadata: {name: costly, annotations: *regex}
      spec:
        ingressClassName: ballast
        rules:
          - host: costly.test
            http:
              paths:
                - {path: '/0/\w{1,900}/\w{1,900}', pathType: ImplementationSpecific, backend: *v1}
                - {path: '/1/\w{1,900}/\w{1,900}', pathType: ImplementationSpecific, backend: *v1}
                - {path: '/2/\w{1,900}/\w{1,900}', pathType: ImplementationSpecific, backend: *v1}
                - {path: '/3/\w{1,900}/\w{1,900}', pathType: ImplementationSpecific, backend: *v1}
                - {path: '/4/\w{1,900}/\w{1,900}', pathType: ImplementationSpecific, backend: *v1}
                - {path: '/5/\w{1,900}/\w{1,900}', pathType: ImplementationSpecific, backend: *v1}
                - {path: '/6/\w{1,900}/\w{1,900}', pathType: ImplementationSpecific, backend: *v1}
                - {path: '/7/\w{1,900}/\w{1,900}', pathType: ImplementationSpecific, backend: *v1}
                - {path: '/8/\w{1,900}/\w{1,900}', pathType: ImplementationSpecific, backend: *v1}
                - {path: '/9/\w{1,900}/\w{1,900}', pathType: ImplementationSpecific, backend: *v1}
                - {path: '/10/\w{1,900}/\w{1,900}', pathType: ImplementationSpecific, backend: *v1}
                - {path: '/11/\w{1,900}/\w{1,900}', pathType: ImplementationSpecific, backend: *v1}
  steps:
    - event: {of: Ingress/costly, reason: UnsupportedValue, message: total regular expression size}
    - requests: [{to: Ingress/modest, host: modest.test, path: /a, backend: infra-backend-v2}]

IngressRedirectsByTheSchemeAndTheHostsCertificate:
  profiles: [ballast]
  level: core
  steps:
    - ingresses:
        shop: {tls: [{secretName: tls-validity-checks-certificate}]}
        zone: {namespace: gateway-conformance-web-backend, paths: {/api: "web-backend:8080"}}
        forced: {host: forced.test, annotations: {force-ssl-redirect: "true"}}
        missing: {host: missing.org, tls: [{hosts: [missing.org], secretName: missing}]}
    - defaults: {to: Ingress/shop, host: example.org}
    - requests:
        - {status: 308, redirect: {scheme: https}}
        - {path: /api, status: 308, redirect: {scheme: https}}
        - {host: forced.test, headers: &secure {X-Forwarded-Proto: https}, status: 308}
        # The other namespace's certificate would be valid for it.
        - {host: missing.org, sni: missing.org, fails: connection}
    - patch:
        of: IngressClass/ballast
        with: {metadata: {annotations: {ballast.lb/settings: '{"http": {"trusted_proxies": ["0.0.0.0/0"]}}'}}}
    - requests:
        - {host: forced.test, headers: *secure, backend: infra-backend-v1}
        - {headers: *secure, backend: infra-backend-v1}
        - {host: forced.test, status: 308}
    - patch: {of: IngressClass/ballast, with: {metadata: {annotations: {ballast.lb/settings: null}}}}

IngressAnnotationValuesThatNginxAccepts:
  profiles: [ballast]
  level: core
  objects:
    - {kind: ConfigMap, metadata: {name: headers}, data: {X-Team: "shop $1"}}
    - {kind: Secret, metadata: {name: users}, stringData: {auth: "ann:{SHA}qUqP5cyxm6YcTAhz05Hph5gvu9M="}}
  steps:
    - ingresses:
        groups:
          type: ImplementationSpecific
          paths: {"/api(/|$)(.*)": "infra-backend-v2:8080", /: "infra-backend-v1:8080"}
          annotations: {rewrite-target: /$2, custom-headers: headers, enable-cors: "true", cors-expose-headers: "*"}
        root: {host: root.test, annotations: {app-root: "/ui/#/home"}}
        wildcard: {host: "*.w.test"}
        verifier: {host: sso.test, paths: {/sso: "infra-backend-v3:8080"}, annotations: {rewrite-target: /verify}}
        guarded: {host: sso.test, annotations: {auth-url: "https://$host/sso/check", auth-signin: "https://$host/in?board=main"}}
        moved: {host: moved.test, annotations: {permanent-redirect: "https://example.org$request_uri"}}
        either: {host: either.test, annotations: {auth-type: basic, auth-secret: users, satisfy: any, whitelist-source-range: 0.0.0.0/0}}
        exempt: {host: exempt.test, annotations: {limit-rpm: "1", limit-burst-multiplier: "1", limit-whitelist: 0.0.0.0/0}}
        pages: {host: pages.test, annotations: {custom-http-errors: "404", default-backend: infra-backend-v3, limit-rate: "1000"}}
        auto: {host: auto.test, annotations: {backend-protocol: AUTO_HTTP}}
        main: {host: canary.test}
        next:
          host: canary.test
          paths: {/: "infra-backend-v2:8080"}
          annotations: {canary: "true", canary-by-header: X-Canary, canary-by-header-value: ""}
    - defaults: {to: Ingress/groups}
    - requests:
        - {host: example.org, path: /api/x, backend: infra-backend-v2, received: {path: /x}}
        - host: example.org
          path: /home
          headers: {Origin: "https://a.test"}
          received: {path: /}
          response_headers: {X-Team: "shop $1", Access-Control-Expose-Headers: "*"}
        - {host: root.test, status: 302, response_headers: {Location: "/ui/#/home"}}
        - {host: x.w.test, backend: infra-backend-v1}
        - {host: x.y.w.test, status: 404}
        - {host: sso.test, headers: {X-Echo-Status: "403"}, status: 403, backend: infra-backend-v3, received: {path: /verify}}
        - {host: sso.test, headers: {X-Echo-Status: "401"}, status: 302, redirect: {path: /in, query: "board=main&rd=http%3A%2F%2Fsso.test%2F"}}
        - {host: moved.test, path: "/a?b", status: 301, redirect: {scheme: https, host: example.org, query: b}}
        - {host: either.test, backend: infra-backend-v1}
        - {host: exempt.test, backend: infra-backend-v1, repeat: 5}
        - {host: pages.test, path: /a, headers: {X-Echo-Status: "404"}, status: 404, backend: infra-backend-v3, received: {path: /, headers: {X-Code: "404"}}}
        - {host: auto.test, backend: infra-backend-v1}
        - {host: canary.test, headers: {X-Canary: always}, backend: infra-backend-v2}
    - checked: {of: Ingress, verdict: works}
    - members: {of: kubernetes_gateway-conformance-infra_infra-backend-v1_service_8080-http1, prefix: infra-backend-v1-}

IngressPathsMatchTheDecodedPath:
  profiles: [ballast]
  level: core
  steps:
    - ingresses:
        open: {annotations: {enable-cors: "true", cors-allow-origin: "https://*.o.test"}}
        closed:
          type: ImplementationSpecific
          paths: {/büro: &one "infra-backend-v1:8080", /my docs/: *one, /a+b: *one}
          annotations: {whitelist-source-range: 203.0.113.0/24}
        regex-open: {host: regex.test}
        regex:
          host: regex.test
          type: ImplementationSpecific
          paths: {/büro: *one, '/my\sdocs': *one}
          annotations: {use-regex: "true", whitelist-source-range: 203.0.113.0/24}
    - defaults: {to: Ingress/open, host: example.org, status: 403}
    - requests:
        - {path: /b%C3%BCro}
        - {path: /b%c3%bcro/x}
        - {path: /my%20docs/x}
        - {path: /a+b}
        - {path: /a%2Bb}
        - {host: regex.test, path: /b%C3%BCro}
        - {host: regex.test, path: /my%20docs}
        - {status: 200, headers: {Origin: "https://a.o.test"}, response_headers: {Access-Control-Allow-Origin: "https://a.o.test"}}
        - {status: 200, headers: {Origin: "https://a.b.o.test"}, response_headers: {Access-Control-Allow-Origin: null}}

SnippetsAffectOnlyTheirIngressAndBypassNoAccessControl:
  profiles: [ballast]
  level: core
  steps:
    - ingresses:
        admin: {paths: {/admin: "infra-backend-v2:8080"}, annotations: {whitelist-source-range: 203.0.113.0/24}}
        jump: {paths: {/: "infra-backend-v1:8080"}, annotations: {configuration-snippet: "rewrite ^/jump /admin/users last;"}}
        files: {paths: {/files: "infra-backend-v1:8080"}, annotations: {configuration-snippet: "root /etc;"}}
        escape: {paths: {/escape: "infra-backend-v1:8080"}, annotations: {configuration-snippet: "} location /admin/ { return 200;"}}
        tests-files: {paths: {/exists: "infra-backend-v1:8080"}, annotations: {configuration-snippet: "if ($ssl_cipher = x) { return 403; }"}}
        bypass: {host: bypass.org, tls: true, annotations: {ssl-passthrough: "true", whitelist-source-range: 203.0.113.0/24}}
    - defaults: {to: Ingress/admin, host: example.org}
    - requests:
        - {path: /shop, backend: infra-backend-v1}
        - {path: /admin/users, status: 403}
        - {path: /jump, status: 403}
        - {path: /files/passwd, status: 403}
        - {path: /escape, status: 403}
        - {path: /exists, status: 403}
        - {host: bypass.org, sni: bypass.org, status: 403}
    - checked: {of: Ingress/jump, verdict: works}
    - checked: {of: Ingress/files, verdict: refused}
    - checked: {of: Ingress/tests-files, verdict: refused}
    - checked: {of: Ingress/bypass, verdict: refused}
