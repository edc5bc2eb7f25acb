# GRPCRoute. Status 12 is UNIMPLEMENTED. Expectations follow the Gateway API v1.6.1 conformance suite.

GRPCExactMethodMatching:
  profiles: [gRPC]
  level: core
  manifests: [grpcroute-exact-method-matching]
  steps:
    - accepted: GRPCRoute
    - requests:
        - {rpc: Echo, backend: grpc-infra-backend-v1}
        - {rpc: EchoTwo, backend: grpc-infra-backend-v2}
        - {rpc: EchoThree, status: 12}

GRPCRouteHeaderMatching:
  profiles: [gRPC]
  level: core
  manifests: [grpcroute-header-matching]
  steps:
    - accepted: GRPCRoute
    - requests:
        - {rpc: Echo, headers: {Version: one}, backend: grpc-infra-backend-v1}
        - {rpc: Echo, headers: {Version: two}, backend: grpc-infra-backend-v2}
        - {rpc: Echo, headers: {Version: two, Color: orange}, backend: grpc-infra-backend-v1}
        - {rpc: Echo, headers: {Version: two, Color: blue}, backend: grpc-infra-backend-v2}
        - {rpc: Echo, headers: {Color: orange}, status: 12}
        - {rpc: Echo, headers: {Some-Other-Header: one}, status: 12}
        - {rpc: Echo, headers: {Color: blue}, backend: grpc-infra-backend-v1}
        - {rpc: Echo, headers: {Color: green}, backend: grpc-infra-backend-v1}
        - {rpc: Echo, headers: {Color: red}, backend: grpc-infra-backend-v2}
        - {rpc: Echo, headers: {Color: yellow}, backend: grpc-infra-backend-v2}
        - {rpc: Echo, headers: {Color: purple}, status: 12}

GRPCRouteListenerHostnameMatching:
  profiles: [gRPC]
  level: core
  manifests: [grpcroute-listener-hostname-matching]
  steps:
    - ready: gateways
    - accepted: GRPCRoute
    - requests:
        - {rpc: Echo, host: bar.com, backend: grpc-infra-backend-v1}
        - {rpc: Echo, host: foo.bar.com, backend: grpc-infra-backend-v2}
        - {rpc: Echo, host: baz.bar.com, backend: grpc-infra-backend-v3}
        - {rpc: Echo, host: boo.bar.com, backend: grpc-infra-backend-v3}
        - {rpc: Echo, host: multiple.prefixes.bar.com, backend: grpc-infra-backend-v3}
        - {rpc: Echo, host: multiple.prefixes.foo.com, backend: grpc-infra-backend-v3}
        - {rpc: Echo, host: foo.com, status: 12}
        - {rpc: Echo, host: no.matching.host, status: 12}

GRPCRouteNamedRule:
  profiles: []
  level: extended
  manifests: [grpcroute-named-rule]
  steps:
    - accepted: GRPCRoute
    - requests:
        - {rpc: Echo, backend: grpc-infra-backend-v1}
        - {rpc: EchoTwo, backend: grpc-infra-backend-v2}

GRPCRouteWeight:
  profiles: [gRPC]
  level: core
  manifests: [grpcroute-weight]
  steps:
    - accepted: GRPCRoute
    - requests: [{rpc: Echo, weights: {grpc-infra-backend-v1: 70, grpc-infra-backend-v2: 30, grpc-infra-backend-v3: 0}}]
