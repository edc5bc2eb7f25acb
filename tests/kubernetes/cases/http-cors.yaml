# The CORS filter. Expectations follow the Gateway API v1.6.1 conformance suite.

HTTPRouteCORS:
  profiles: [HTTP]
  level: extended
  manifests: [httproute-cors]
  steps:
    - accepted: HTTPRoute
    - requests:
        - method: OPTIONS
          path: /cors-1
          headers:
            Origin: "https://www.foo.com"
            access-control-request-method: GET
            access-control-request-headers: "x-header-1, x-header-2"
          status: [200, 204]
          backend: null
          response_headers:
            Access-Control-Allow-Origin: "https://www.foo.com"
            Access-Control-Allow-Methods: ["GET, OPTIONS", "OPTIONS, GET"]
            Access-Control-Allow-Headers: ["x-header-1, x-header-2", "x-header-2, x-header-1"]
            Access-Control-Expose-Headers: ["x-header-3, x-header-4", "x-header-4, x-header-3"]
            Access-Control-Max-Age: "3600"
            Access-Control-Allow-Credentials: "true"
        - method: OPTIONS
          path: /cors-1
          headers:
            Origin: "https://www.bar.com"
            access-control-request-method: GET
            access-control-request-headers: "x-header-1, x-header-2"
          status: [200, 204]
          backend: null
          response_headers:
            Access-Control-Allow-Origin: "https://www.bar.com"
            Access-Control-Allow-Methods: ["GET, OPTIONS", "OPTIONS, GET"]
            Access-Control-Allow-Headers: ["x-header-1, x-header-2", "x-header-2, x-header-1"]
            Access-Control-Expose-Headers: ["x-header-3, x-header-4", "x-header-4, x-header-3"]
            Access-Control-Max-Age: "3600"
            Access-Control-Allow-Credentials: "true"
        - method: OPTIONS
          path: /cors-1
          headers:
            Origin: "https://xpto.www.bar.com"
            access-control-request-method: GET
            access-control-request-headers: "x-header-1, x-header-2"
          status: [200, 204]
          backend: null
          response_headers:
            Access-Control-Allow-Origin: "https://xpto.www.bar.com"
            Access-Control-Allow-Methods: ["GET, OPTIONS", "OPTIONS, GET"]
            Access-Control-Allow-Headers: ["x-header-1, x-header-2", "x-header-2, x-header-1"]
            Access-Control-Expose-Headers: ["x-header-3, x-header-4", "x-header-4, x-header-3"]
            Access-Control-Max-Age: "3600"
            Access-Control-Allow-Credentials: "true"
        - method: OPTIONS
          path: /cors-1
          headers: {Origin: "https://foobar.com", access-control-request-method: GET}
          status: [200, 204, 403]
          backend: null
          response_headers: {Access-Control-Allow-Origin: null}
        - path: /cors-1
          headers:
            Origin: "https://www.foo.com"
            access-control-request-method: GET
            access-control-request-headers: "x-header-1, x-header-2"
          status: 200
          response_headers: {Access-Control-Allow-Origin: "https://www.foo.com"}
        - path: /cors-1
          headers:
            Origin: "https://www.bar.com"
            access-control-request-method: GET
            access-control-request-headers: "x-header-1, x-header-2"
          status: 200
          response_headers: {Access-Control-Allow-Origin: "https://www.bar.com"}
        - path: /cors-1
          headers: {Origin: "https://foobar.com", access-control-request-method: GET}
          status: 200
          response_headers: {Access-Control-Allow-Origin: null}
        - method: OPTIONS
          path: /cors-2
          headers: {Origin: "https://www.foo.com", access-control-request-method: POST}
          status: [200, 204]
          backend: null
          response_headers:
            Access-Control-Allow-Origin: "https://www.foo.com"
            Access-Control-Allow-Methods: [POST, "*"]
            Access-Control-Allow-Credentials: null
        - method: OPTIONS
          path: /cors-2
          headers: {Origin: "https://www.foo.com", access-control-request-method: POST}
          status: [200, 204]
          backend: null
          response_headers: {Access-Control-Allow-Credentials: null}
        - method: OPTIONS
          path: /cors-wildcard-origin
          headers: {Origin: "https://foobar.com", access-control-request-method: PUT}
          status: [200, 204]
          backend: null
          response_headers:
            Access-Control-Allow-Origin: ["https://foobar.com", "*"]
            Access-Control-Allow-Methods: PUT
            Access-Control-Allow-Credentials: null
        - method: OPTIONS
          path: /cors-wildcard-origin
          headers: {Origin: "https://foobar.com:12345", access-control-request-method: PUT}
          status: [200, 204]
          backend: null
          response_headers:
            Access-Control-Allow-Origin: ["https://foobar.com:12345", "*"]
            Access-Control-Allow-Methods: PUT
            Access-Control-Allow-Credentials: null
        - method: PUT
          path: /cors-wildcard-origin
          headers: {Origin: "https://foobar.com:12345"}
          status: 200
          response_headers: {Access-Control-Allow-Origin: ["https://foobar.com:12345", "*"]}
        - method: PUT
          path: /cors-wildcard-origin
          headers: {Origin: "https://foobar.com"}
          status: 200
          response_headers: {Access-Control-Allow-Origin: ["https://foobar.com", "*"], Access-Control-Allow-Credentials: null}
        - method: OPTIONS
          path: /cors-wildcard-methods-headers
          headers:
            Origin: "https://other.foo.com"
            access-control-request-method: PUT
            access-control-request-headers: "x-header-1, x-header-2"
          status: [200, 204]
          backend: null
          response_headers:
            Access-Control-Allow-Origin: "https://other.foo.com"
            Access-Control-Allow-Methods: PUT
            Access-Control-Allow-Headers: ["x-header-1, x-header-2", "x-header-2, x-header-1"]
            Access-Control-Allow-Credentials: "true"
        - method: OPTIONS
          path: /cors-wildcard-methods-headers-unauth
          headers:
            Origin: "https://other.foo.com"
            access-control-request-method: PUT
            access-control-request-headers: "x-header-1, x-header-2"
          status: [200, 204]
          backend: null
          response_headers:
            Access-Control-Allow-Origin: ["https://other.foo.com", "*"]
            Access-Control-Allow-Methods: [PUT, "*"]
            Access-Control-Allow-Headers: ["x-header-1, x-header-2", "x-header-2, x-header-1", "*"]
            Access-Control-Allow-Credentials: null
        - path: /cors-wildcard-methods-headers
          headers: {Origin: "https://other.foo.com"}
          status: 200
          response_headers: {Access-Control-Allow-Origin: "https://other.foo.com", Access-Control-Allow-Credentials: "true"}
        - path: /cors-wildcard-methods-headers-unauth
          headers: {Origin: "https://other.foo.com"}
          status: 200
          response_headers:
            Access-Control-Allow-Origin: ["https://other.foo.com", "*"]
            Access-Control-Allow-Credentials: null
