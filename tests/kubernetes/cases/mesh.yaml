# Routes to the service mesh.
MeshServiceBackend:
  profiles: [ballast]
  level: core
  objects:
    - {kind: ServiceAccount, metadata: {name: meshed}}
    - kind: Deployment
      metadata: {name: meshed}
      spec:
        selector: {matchLabels: {app: meshed}}
        template:
          metadata: {labels: {app: meshed}}
          spec: {serviceAccountName: meshed, containers: [{name: app, image: echo}]}
    - kind: Service
      metadata: {name: meshed, annotations: {ballast.lb/mesh-service: meshed}}
      spec: &service {selector: {app: meshed}, ports: [{port: 80, targetPort: 3000}]}
    - kind: Service
      metadata: {name: private, annotations: {ballast.lb/mesh-service: private}}
      spec: *service
    - kind: HTTPRoute
      metadata: {name: meshed}
      spec:
        parentRefs: &parents [{name: same-namespace}]
        rules: [{backendRefs: [{name: meshed, port: 80}]}]
    - kind: HTTPRoute
      metadata: {name: private}
      spec:
        parentRefs: *parents
        rules: [{matches: [{path: {value: /private}}], backendRefs: [{name: private, port: 80}]}]
  steps:
    - unresolved: {of: HTTPRoute/meshed, reason: BackendNotFound}
    - requests: [{status: 500}]
    - mesh: meshed
    - accepted: HTTPRoute/meshed
    - requests:
        - &served {backend: meshed, received: {headers: {X-Mesh-Identity: "spiffe://lab.test/ingress"}}}
        - {method: POST, status: 403}
    # The service is for another namespace.
    - ballast:
        pools: [{name: private, spec: {}}]
        mesh_services:
          - name: private
            labels: &shared {shared: "true"}
            spec: {pools: [private], kubernetes: {jwt_provider: kubernetes, service_accounts: [other/app]}}
    - unresolved: {of: HTTPRoute/private, reason: RefNotPermitted}
    - requests: &isolated [{path: /private, status: 500}, *served]
    # Its pool is not shared, so Ballast refuses the rule.
    - ballast:
        mesh_services:
          - name: private
            labels: *shared
            spec:
              pools: [private]
              kubernetes: {jwt_provider: kubernetes, service_accounts: [gateway-conformance-infra/app]}
    - event: {of: HTTPRoute/private, type: Warning, reason: UnsupportedValue, message: shared=true}
    - requests: *isolated
