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
