# Traffic survives changes of the pods and outages of the control plane.

BallastRollingUpdateLosesNoRequest:
  profiles: [ballast]
  level: core
  objects:
    - kind: Deployment
      metadata: {name: rolling}
      spec:
        replicas: 2
        selector: {matchLabels: {app: rolling}}
        strategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}
        template:
          metadata: {labels: {app: rolling}}
          spec:
            # The hook gives the endpoint change time to propagate. The slow requests outlast it.
            containers: [{name: echo, image: "echo:1", lifecycle: {preStop: {sleep: {seconds: 2}}}}]
    - kind: Service
      metadata: {name: rolling}
      spec: {selector: {app: rolling}, ports: [{port: 8080, targetPort: 3000}]}
    - kind: HTTPRoute
      metadata: {name: rolling}
      spec: {parentRefs: [{name: same-namespace}], rules: [{backendRefs: [{name: rolling, port: 8080}]}]}
  steps:
    - accepted: HTTPRoute
    - defaults: {backend: rolling}
    - requests: [{path: /}]
    # A proxy must not replay a POST, so a retry cannot hide an interrupted one.
    - start_load:
        - {path: /}
        - {method: POST, body_bytes: 100}
        - {method: POST, body_bytes: 100, path: "/?delay=3s"}
    - await_load: 1
    - patch: {of: Deployment, with: [{op: replace, path: /spec/template/spec/containers/0/image, value: "echo:2"}]}
    - rollout: Deployment
    - requests: [{path: /, repeat: 50}]

BallastServesWithoutApiServer:
  profiles: [ballast]
  level: core
  objects:
    - kind: HTTPRoute
      metadata: {name: outage}
      spec:
        parentRefs: [{name: same-namespace}]
        rules:
          - {matches: [{path: {value: /steady}}], backendRefs: [{name: infra-backend-v1, port: 8080}]}
          - {matches: [{path: {value: /changed}}], backendRefs: [{name: infra-backend-v2, port: 8080}]}
  steps:
    - accepted: HTTPRoute
    - requests:
        - {path: /steady, backend: infra-backend-v1}
        - {path: /changed, backend: infra-backend-v2}
    - start_load: [{path: /steady, backend: infra-backend-v1}]
    - api_server: stop
    - await_load: 150
    - api_server: start
    - patch: {of: HTTPRoute, with: [{op: replace, path: /spec/rules/1/backendRefs/0/name, value: infra-backend-v3}]}
    - accepted: HTTPRoute
    - requests: [{path: /changed, backend: infra-backend-v3}]
