# Certificates of Gateways and their clients. Expectations follow the Gateway API v1.6.1 conformance suite.

GatewayFrontendInvalidDefaultClientCertificateValidation:
  profiles: [HTTP]
  level: extended
  manifests: [gateway-invalid-default-frontend-client-certificate-validation]
  steps:
    - status:
        of: Gateway
        some_listeners:
          http: {conditions: [Accepted=True, Programmed=True, ResolvedRefs=True]}
          https:
            conditions: [ResolvedRefs=False/InvalidCACertificateRef, Accepted=False/NoValidCACertificate, Programmed=False]
    - requests:
        - {port: 80, host: example.org, backend: infra-backend-v1}
        - {port: 443, sni: example.org, fails: connection}

GatewayInvalidTLSBackendConfiguration:
  profiles: [HTTP]
  level: extended
  manifests: [gateway-invalid-tls-backend-configuration]
  steps:
    - status: {of: Gateway, conditions: [Accepted=True/Accepted]}
    - status:
        of: Gateway/gateway-client-certificate-nonexistent-secret
        conditions: [ResolvedRefs=False/InvalidClientCertificateRef]
    - status:
        of: Gateway/gateway-client-certificate-unsupported-group
        conditions: [ResolvedRefs=False/InvalidClientCertificateRef]
    - status:
        of: Gateway/gateway-client-certificate-unsupported-kind
        conditions: [ResolvedRefs=False/InvalidClientCertificateRef]
    - status:
        of: Gateway/gateway-client-certificate-malformed-secret
        conditions: [ResolvedRefs=False/InvalidClientCertificateRef]
    - status: {of: Gateway/gateway-client-certificate-missing-reference-grant, conditions: [ResolvedRefs=False/RefNotPermitted]}

GatewayInvalidTLSConfiguration:
  profiles: [HTTP, gRPC, TLS, TCP, UDP]
  level: core
  manifests: [gateway-invalid-tls-configuration]
  steps:
    - status:
        of: Gateway
        listeners: {https: {kinds: [HTTPRoute], routes: 0, conditions: [ResolvedRefs=False/InvalidCertificateRef]}}

GatewaySecretInvalidReferenceGrant:
  profiles: [HTTP, gRPC, TLS, TCP, UDP]
  level: core
  manifests: [gateway-secret-invalid-reference-grant]
  steps:
    - status:
        of: Gateway
        listeners: {https: {kinds: [HTTPRoute], routes: 0, conditions: [ResolvedRefs=False/RefNotPermitted]}}

GatewaySecretMissingReferenceGrant:
  profiles: [HTTP, gRPC, TLS, TCP, UDP]
  level: core
  manifests: [gateway-secret-missing-reference-grant]
  steps:
    - status:
        of: Gateway
        listeners: {https: {kinds: [HTTPRoute], routes: 0, conditions: [ResolvedRefs=False/RefNotPermitted]}}

GatewaySecretReferenceGrantAllInNamespace:
  profiles: [HTTP, gRPC, TLS, TCP, UDP]
  level: core
  manifests: [gateway-secret-reference-grant-all-in-namespace]
  steps:
    - status:
        of: Gateway
        listeners: {https: {kinds: [HTTPRoute], routes: 0, conditions: [Programmed=True/Programmed, ResolvedRefs=True]}}

GatewaySecretReferenceGrantSpecific:
  profiles: [HTTP, gRPC, TLS, TCP, UDP]
  level: core
  manifests: [gateway-secret-reference-grant-specific]
  steps:
    - status:
        of: Gateway
        listeners: {https: {kinds: [HTTPRoute], routes: 0, conditions: [Programmed=True/Programmed, ResolvedRefs=True]}}

GatewayTLSBackendClientCertificate:
  profiles: [HTTP]
  level: extended
  manifests: [gateway-tls-backend-client-certificate]
  steps:
    - ready: gateways
    - accepted: HTTPRoute
    - status: {of: BackendTLSPolicy, parent: gateway-tls-backend-client-certificate, conditions: [Accepted=True/Accepted]}
    - status: {of: Gateway, conditions: [ResolvedRefs=True/ResolvedRefs]}
    - requests: [{host: abc.example.com, received: {sni: abc.example.com, certificate: Secret/tls-checks-client-certificate}}]

GatewayFrontendClientCertificateValidationInsecureFallback:
  profiles: [HTTP]
  level: extended
  manifests: [gateway-with-clientcertificate-validation-insecure-fallback]
  steps:
    - accepted: HTTPRoute
    - status: {of: Gateway, conditions: [InsecureFrontendValidationMode=True/ConfigurationChanged]}
    - defaults: {port: 443, sni: example.org}
    - requests:
        - {certificate: Secret/tls-validity-checks-client-certificate, backend: infra-backend-v1}
        - {certificate: Secret/tls-validity-checks-per-port-client-certificate, backend: infra-backend-v1}
        - {backend: infra-backend-v1}
    - defaults: {port: 8443, sni: second-example.org}
    - requests:
        - {certificate: Secret/tls-validity-checks-per-port-client-certificate, backend: infra-backend-v2}
        - {certificate: Secret/tls-validity-checks-client-certificate, backend: infra-backend-v2}
        - {backend: infra-backend-v2}

GatewayFrontendClientCertificateValidation:
  profiles: [HTTP]
  level: extended
  manifests: [gateway-with-clientcertificate-validation]
  steps:
    - accepted: HTTPRoute
    - defaults: {port: 443, sni: example.org}
    - requests:
        - {certificate: Secret/tls-validity-checks-client-certificate, backend: infra-backend-v1}
        - {certificate: Secret/tls-validity-checks-per-port-client-certificate, fails: connection}
    - defaults: {port: 8443, sni: second-example.org}
    - requests:
        - {certificate: Secret/tls-validity-checks-per-port-client-certificate, backend: infra-backend-v2}
        - {certificate: Secret/tls-validity-checks-client-certificate, fails: connection}

GatewayInvalidFrontendClientCertificateValidation:
  profiles: [HTTP]
  level: extended
  manifests: [gateway-with-invalid-clientcertificate-validation]
  steps:
    - status:
        of: Gateway
        some_listeners:
          https: {conditions: [Accepted=True, Programmed=True, ResolvedRefs=True]}
          https-unresolved:
            conditions: [ResolvedRefs=False/InvalidCACertificateRef, Accepted=False/NoValidCACertificate, Programmed=False]
          https-invalid-kind:
            conditions: [ResolvedRefs=False/InvalidCACertificateKind, Accepted=False/NoValidCACertificate, Programmed=False]
          https-grant-missing:
            conditions: [ResolvedRefs=False/RefNotPermitted, Accepted=False/NoValidCACertificate, Programmed=False]
