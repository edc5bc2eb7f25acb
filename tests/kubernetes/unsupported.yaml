# Extended cases that are not run and count as not passed, one per line: "CaseName: reason".
BackendTLSPolicySANValidation: Pools verify only the name that they send as SNI.
GatewayInfrastructure: No Kubernetes objects are generated for a Gateway.
HTTPRouteRequestHeaderModifierBackendWeights: A split cannot change headers for one of its pools.
HTTPRouteRequestMultipleMirrors: A request has at most one mirror.
