# TLS to backends. Expectations follow the Gateway API v1.6.1 conformance suite.

BackendTLSPolicyConflictResolution:
  profiles: [HTTP]
  level: extended
  manifests: [backendtlspolicy-conflict-resolution]
  steps:
    - ready: gateways
    - accepted: HTTPRoute
    - status:
        of: BackendTLSPolicy/conflicted-without-section-name-1
        parent: same-namespace
        conditions: [Accepted=True/Accepted]
    - status:
        of: BackendTLSPolicy/conflicted-without-section-name-2
        parent: same-namespace
        conditions: [Accepted=False/Conflicted]
    - status:
        of: BackendTLSPolicy/not-conflicted-without-section-name
        parent: same-namespace
        conditions: [Accepted=True/Accepted]
    - status:
        of: BackendTLSPolicy/conflicted-with-section-name-1
        parent: same-namespace
        conditions: [Accepted=True/Accepted]
    - status:
        of: BackendTLSPolicy/conflicted-with-section-name-2
        parent: same-namespace
        conditions: [Accepted=False/Conflicted]
    - status:
        of: BackendTLSPolicy/not-conflicted-with-section-name
        parent: same-namespace
        conditions: [Accepted=True/Accepted]
    - defaults: {host: abc.example.com}
    - requests:
        - {path: /backendtlspolicy-conflicted-without-section-name, received: {sni: other.example.com}}
        - {path: /backendtlspolicy-conflicted-with-section-name, received: {sni: other.example.com}}
        - {path: /backendtlspolicy-not-conflicted-with-section-name, received: {sni: other.example.com}}
        - {path: /backendtlspolicy-not-conflicted-without-section-name, received: {sni: abc.example.com}}

BackendTLSPolicyInvalidCACertificateRef:
  profiles: [HTTP]
  level: extended
  manifests: [backendtlspolicy-invalid-ca-certificate-ref]
  steps:
    - ready: gateways
    - status: {of: HTTPRoute, conditions: [Accepted=True/Accepted]}
    - status: {of: Gateway/same-namespace, listeners: {http: {conditions: [Accepted=True, Programmed=True, ResolvedRefs=True]}}}
    - status:
        of: BackendTLSPolicy
        parent: same-namespace
        conditions: [Accepted=False/NoValidCACertificate, ResolvedRefs=False/InvalidCACertificateRef]
    - requests:
        - {host: abc.example.com, path: /backendtlspolicy-nonexistent-ca-certificate-ref, status: [500, 502, 503]}
        - {host: abc.example.com, path: /backendtlspolicy-malformed-ca-certificate-ref, status: [500, 502, 503]}

BackendTLSPolicyInvalidKind:
  profiles: [HTTP]
  level: extended
  manifests: [backendtlspolicy-invalid-kind]
  steps:
    - ready: gateways
    - status: {of: HTTPRoute, conditions: [Accepted=True/Accepted]}
    - status: {of: Gateway/same-namespace, listeners: {http: {conditions: [Accepted=True, Programmed=True, ResolvedRefs=True]}}}
    - status:
        of: BackendTLSPolicy
        parent: same-namespace
        conditions: [Accepted=False/NoValidCACertificate, ResolvedRefs=False/InvalidKind]
    - requests: [{host: abc.example.com, path: /backendtlspolicy-invalid-kind, status: [500, 502, 503]}]

BackendTLSPolicyObservedGenerationBump:
  profiles: [HTTP]
  level: extended
  manifests: [backendtlspolicy-observed-generation-bump]
  steps:
    - ready: gateways
    - status: {of: BackendTLSPolicy, parent: same-namespace, conditions: [Accepted]}
    - patch: {of: BackendTLSPolicy, with: {spec: {validation: {hostname: foo.example.com}}}}
    - status: {of: BackendTLSPolicy, parent: same-namespace, conditions: [Accepted=True]}

BackendTLSPolicySANValidation:
  profiles: [HTTP]
  level: extended
  manifests: [backendtlspolicy-san]
  steps:
    - ready: gateways
    - accepted: HTTPRoute
    - status: {of: BackendTLSPolicy, parent: same-namespace, conditions: [Accepted=True/Accepted]}
    - defaults: {host: abc.example.com}
    - requests:
        - {path: /backendtlspolicy-san-dns, received: {sni: abc.example.com}}
        - {path: /backendtlspolicy-san-dns-mismatch, fails: response}
        - {path: /backendtlspolicy-san-uri, received: {sni: abc.example.com}}
        - {path: /backendtlspolicy-san-uri-mismatch, fails: response}
        - {path: /backendtlspolicy-multiple-sans, received: {sni: abc.example.com}}
        - {path: /backendtlspolicy-multiple-mismatch-sans, fails: response}

BackendTLSPolicy:
  profiles: [HTTP]
  level: extended
  manifests: [backendtlspolicy]
  steps:
    - ready: gateways
    - accepted: HTTPRoute
    - status:
        of: BackendTLSPolicy/normative-test
        parent: same-namespace-with-https-listener
        conditions: [Accepted=True/Accepted, ResolvedRefs=True/ResolvedRefs]
    - requests:
        - to: Gateway/same-namespace-with-https-listener
          sni: https-listener.org
          path: /backendtlspolicy
          received: {sni: abc.example.com}
    - status:
        of: BackendTLSPolicy
        parent: same-namespace
        conditions: [Accepted=True/Accepted, ResolvedRefs=True/ResolvedRefs]
    - requests:
        - {host: abc.example.com, path: /backendtlspolicy, received: {sni: abc.example.com}}
        - {host: abc.example.org, path: /backendtlspolicy-host-mismatch, fails: response}
        - {host: abc.example.com, path: /backendtlspolicy-cert-mismatch, fails: response}
    - patch:
        of: BackendTLSPolicy/reconcile-test
        with: [{op: replace, path: /spec/validation/caCertificateRefs/0/name, value: rotated-ca}]
    - status:
        of: BackendTLSPolicy/reconcile-test
        parent: same-namespace
        conditions: [Accepted=False/NoValidCACertificate, ResolvedRefs=False/InvalidCACertificateRef]
    - copy: {from: ConfigMap/tls-checks-ca-certificate, to: ConfigMap/rotated-ca}
    - status:
        of: BackendTLSPolicy/reconcile-test
        parent: same-namespace
        conditions: [Accepted=True/Accepted, ResolvedRefs=True/ResolvedRefs]
    - patch: {of: ConfigMap/rotated-ca, with: {data: {ca.crt: ""}}}
    - status:
        of: BackendTLSPolicy/reconcile-test
        parent: same-namespace
        conditions: [Accepted=False/NoValidCACertificate, ResolvedRefs=False/InvalidCACertificateRef]
    - copy: {from: ConfigMap/tls-checks-ca-certificate, to: ConfigMap/rotated-ca}
    - status:
        of: BackendTLSPolicy/reconcile-test
        parent: same-namespace
        conditions: [Accepted=True/Accepted, ResolvedRefs=True/ResolvedRefs]
