apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: routefilters.ballast.lb
spec:
  group: ballast.lb
  scope: Namespaced
  names: {kind: RouteFilter, plural: routefilters, singular: routefilter}
  versions:
    - name: v1alpha1
      served: true
      storage: true
      schema:
        openAPIV3Schema:
          type: object
          description: Ballast settings for the routes and Ingresses that refer to it.
          required: [spec]
          properties:
            spec:
              type: object
              description: >-
                Any of api_key, basic_auth, body_max_bytes, cache, challenge, compression, deny_regions, lua, persistence,
                rate_limits, require_jwt, timeouts and waf, as in a Ballast policy rule.
              x-kubernetes-preserve-unknown-fields: true
