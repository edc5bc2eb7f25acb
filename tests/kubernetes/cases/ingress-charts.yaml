# The kinds of Ingress that popular applications document for ingress-nginx, with only the class changed.
# The password of ann is "test".

ChartAirflow:
  <<: &chart {profiles: [charts], level: core}
  steps:
    - ingresses:
        web: {tls: true, type: ImplementationSpecific, paths: {/airflow: "infra-backend-v1:first-port"}}
    - defaults: {to: Ingress/web, host: example.org, sni: example.org}
    - requests:
        - {path: /airflow/home, backend: infra-backend-v1, received: {headers: {X-Forwarded-Proto: https, X-Forwarded-Port: "443"}}}
        - {path: /other, status: 404}
    - checked: {of: Ingress, verdict: works}

ChartArgoCdPassthrough:
  <<: *chart
  steps:
    - ingresses:
        server:
          host: abc.example.com
          paths: {/: "tls-backend:443"}
          annotations: {force-ssl-redirect: "true", ssl-passthrough: "true", backend-protocol: HTTPS}
        neighbor: {tls: true}
    - defaults: {to: Ingress/server, host: example.org}
    - requests:
        - &passed
          host: abc.example.com
          sni: abc.example.com
          trust: ConfigMap/tls-checks-ca-certificate
          backend: tls-backend
          received: {sni: abc.example.com, headers: {X-Real-IP: null}}
        - {sni: example.org, backend: infra-backend-v1}
        - {host: abc.example.com, status: 308, redirect: {scheme: https}}
    - checked: {of: Ingress, verdict: works}

ChartArgoCdGrpc:
  <<: *chart
  steps:
    - ingresses:
        http: {tls: true, annotations: {force-ssl-redirect: "true", backend-protocol: HTTP}}
        grpc: {host: grpc.wildcard.org, tls: true, paths: {/: "grpc-infra-backend-v1:8080"}, annotations: {backend-protocol: GRPC}}
    - defaults: {to: Ingress/http, host: example.org, sni: example.org}
    - requests:
        - {backend: infra-backend-v1}
        - {host: grpc.wildcard.org, sni: grpc.wildcard.org, rpc: Echo, backend: grpc-infra-backend-v1}
    - checked: {of: Ingress, verdict: works}

ChartArgoWorkflows:
  <<: *chart
  steps:
    - ingresses:
        server:
          type: ImplementationSpecific
          paths: {"/argo(/|$)(.*)": "tls-backend:443"}
          annotations: {rewrite-target: /$2, backend-protocol: https}
    - defaults: {to: Ingress/server, host: example.org}
    - requests:
        - {path: /argo/api/v1/info, backend: tls-backend, received: {path: /api/v1/info, tls: true}}
    - checked: {of: Ingress, verdict: works}

ChartAuthelia:
  <<: *chart
  steps:
    - ingresses:
        app:
          tls: true
          annotations:
            auth-method: GET
            auth-url: http://infra-backend-v3.gateway-conformance-infra.svc.cluster.local:8080/api/authz/auth-request
            auth-signin: https://auth.example.org?rm=$request_method
            auth-response-headers: Remote-User,Remote-Name,Remote-Groups,Remote-Email
            auth-snippet: proxy_set_header X-Forwarded-Method $request_method;
    - defaults: {to: Ingress/app, host: example.org, sni: example.org}
    - requests:
        - {backend_sets: {Remote-User: ann}, headers: {Remote-Groups: admins}, received: {headers: {Remote-User: ann, Remote-Groups: null}}}
        - path: /a
          headers: {X-Echo-Status: "401"}
          status: 302
          redirect: {host: auth.example.org, path: "", query: "rm=GET&rd=https%3A%2F%2Fexample.org%2Fa"}
    - checked: {of: Ingress, verdict: works}

ChartAuthentik:
  <<: *chart
  objects:
    - {kind: Service, metadata: {name: outpost}, spec: {type: ExternalName, externalName: infra-backend-v3.gateway-conformance-infra.svc.cluster.local}}
  steps:
    - ingresses:
        app:
          tls: true
          annotations:
            auth-url: http://infra-backend-v3.gateway-conformance-infra.svc.cluster.local:8080/outpost.goauthentik.io/auth/nginx
            auth-signin: https://$http_host/outpost.goauthentik.io/start?rd=$scheme://$http_host$escaped_request_uri
            auth-response-headers: Set-Cookie,X-authentik-username,X-authentik-groups
            auth-snippet: proxy_set_header X-Forwarded-Host $http_host;
        outpost: {tls: true, paths: {/outpost.goauthentik.io: "outpost:8080"}}
    - defaults: {to: Ingress/app, host: example.org, sni: example.org}
    - requests:
        - {backend_sets: {X-authentik-username: ann}, backend: infra-backend-v1, received: {headers: {X-authentik-username: ann}}}
        - {headers: {X-Echo-Status: "401"}, status: 302, redirect: {path: /outpost.goauthentik.io/start, query: "rd=https%3A%2F%2Fexample.org%2F"}}
        - {path: /outpost.goauthentik.io/start, backend: infra-backend-v3}
    - checked: {of: Ingress, verdict: works}

# The solver is added to the Ingress itself (http01-edit-in-place).
ChartCertManager:
  <<: *chart
  objects:
    - {kind: Secret, metadata: {name: users}, stringData: {auth: "ann:{SHA}qUqP5cyxm6YcTAhz05Hph5gvu9M="}}
  steps:
    - ingresses:
        app:
          tls: true
          type: ImplementationSpecific
          paths: {/.well-known/acme-challenge/token: "infra-backend-v2:8080", /: "infra-backend-v1:8080"}
          annotations: {auth-type: basic, auth-secret: users, acme.cert-manager.io/http01-edit-in-place: "true"}
    - defaults: {to: Ingress/app, host: example.org}
    - requests:
        - {path: /.well-known/acme-challenge/token, backend: infra-backend-v2}
        - {path: /.well-known/acme-challenge/other, status: 308}
        - {sni: example.org, status: 401}
    - checked: {of: Ingress, verdict: works}

ChartDockerRegistry:
  <<: *chart
  steps:
    - ingresses:
        registry: {tls: true, annotations: {proxy-body-size: "0", proxy-read-timeout: "600", proxy-send-timeout: "600"}}
    - defaults: {to: Ingress/registry, host: example.org, sni: example.org}
    - requests:
        - {method: PUT, path: "/v2/a/blobs/uploads/1?digest=sha256%3Aab", body_bytes: 3000000, backend: infra-backend-v1}
    - checked: {of: Ingress, verdict: works}

ChartGitea:
  <<: *chart
  steps:
    - ingresses:
        gitea: {tls: true, annotations: {proxy-body-size: 512m}}
    - defaults: {to: Ingress/gitea, host: example.org, sni: example.org}
    - requests:
        - {path: /api/v1/repos/a/b/branches/feature%2Fx, backend: infra-backend-v1}
    - checked: {of: Ingress, verdict: works}

ChartGitLab:
  <<: *chart
  steps:
    - ingresses:
        webservice:
          tls: true
          paths: {/: "infra-backend-v1:8080", /admin/sidekiq: "infra-backend-v2:8080"}
          annotations: {proxy-body-size: 512m, proxy-read-timeout: "600", proxy-connect-timeout: "15"}
        registry:
          host: registry.wildcard.org
          tls: true
          annotations: {proxy-body-size: "0", proxy-read-timeout: "900", proxy-request-buffering: "off", proxy-buffering: "off"}
        kas:
          host: kas.wildcard.org
          tls: true
          annotations: {proxy-buffering: "off", custom-http-errors: ""}
    - defaults: {to: Ingress/webservice, host: example.org, sni: example.org}
    - requests:
        - {path: /api/v4/projects/group%2Fapp, backend: infra-backend-v1}
        - {path: /admin/sidekiq/busy, backend: infra-backend-v2}
        - {host: kas.wildcard.org, sni: kas.wildcard.org, protocol: websocket}
    - checked: {of: Ingress, verdict: works}

ChartGrafana:
  <<: *chart
  steps:
    - ingresses:
        grafana:
          type: ImplementationSpecific
          paths: {"/grafana/?(.*)": "infra-backend-v1:8080"}
          annotations: {rewrite-target: /$1, use-regex: "true"}
    - defaults: {to: Ingress/grafana, host: example.org}
    - requests:
        - {path: "/grafana/d/x?orgId=1", received: {path: "/d/x?orgId=1"}}
        - {path: /grafana, received: {path: /}}
    - checked: {of: Ingress, verdict: works}

ChartHarbor:
  <<: *chart
  steps:
    - ingresses:
        harbor:
          tls: true
          paths: {/api/: &core "infra-backend-v2:8080", /service/: *core, /v2/: *core, /c/: *core, /: "infra-backend-v1:8080"}
          annotations: {ssl-redirect: "true", proxy-body-size: "0", ingress.kubernetes.io/ssl-redirect: "true"}
    - defaults: {to: Ingress/harbor, host: example.org, sni: example.org}
    - requests:
        - {path: /api/v2.0/projects/a/repositories/b%252Fc/artifacts, backend: infra-backend-v2}
        - {path: /v2/, backend: infra-backend-v2}
        - {path: /harbor/projects, backend: infra-backend-v1}
    - checked: {of: Ingress, verdict: works}

ChartHeadscale:
  <<: *chart
  steps:
    - ingresses:
        headscale: {tls: true, annotations: {proxy-read-timeout: "3600", proxy-buffering: "off"}}
    - defaults: {to: Ingress/headscale, host: example.org, sni: example.org}
    - requests:
        - {method: POST, path: /ts2021, headers: {Connection: upgrade, Upgrade: tailscale-control-protocol}, backend: infra-backend-v1}
    - checked: {of: Ingress, verdict: works}

ChartImmich:
  <<: *chart
  steps:
    - ingresses:
        immich: {tls: true, annotations: {proxy-body-size: "0"}}
    - defaults: {to: Ingress/immich, host: example.org, sni: example.org}
    - requests:
        - {method: POST, path: /api/assets, body_bytes: 5000000, backend: infra-backend-v1}
        - {path: "/api/socket.io/?EIO=4", protocol: websocket}
    - checked: {of: Ingress, verdict: works}

ChartJenkins:
  <<: *chart
  steps:
    - ingresses:
        jenkins:
          type: ImplementationSpecific
          paths: {/jenkins: "infra-backend-v1:8080"}
          annotations: {proxy-request-buffering: "off", proxy-body-size: 50m, app-root: "/jenkins/?from=root"}
    - defaults: {to: Ingress/jenkins, host: example.org}
    - requests:
        - {path: /jenkins/job/a/job/feature%252Fb/, backend: infra-backend-v1}
        - {status: 302, redirect: {path: /jenkins/, query: from=root}}
    - checked: {of: Ingress, verdict: works}

# Tornado trusts X-Scheme and X-Real-IP.
ChartJupyterHub:
  <<: *chart
  steps:
    - ingresses:
        hub: {tls: true, annotations: {proxy-body-size: 64m}}
    - defaults: {to: Ingress/hub, host: example.org, sni: example.org}
    - requests:
        - {headers: {X-Scheme: http, Proxy: evil}, received: {headers: {X-Scheme: https, X-Forwarded-Scheme: https, Proxy: null}}}
        - {path: /user/ann/api/kernels/1/channels, protocol: websocket}
    - checked: {of: Ingress, verdict: works}

ChartKeycloak:
  <<: *chart
  steps:
    - ingresses:
        keycloak:
          tls: true
          annotations: {proxy-buffer-size: 128k, affinity: cookie, session-cookie-name: route, session-cookie-samesite: Lax}
    - defaults: {to: Ingress/keycloak, host: example.org, sni: example.org}
    - requests:
        - {path: /realms/a, headers: {X-Forwarded-For: 203.0.113.9}, received: {headers: {X-Original-Forwarded-For: 203.0.113.9}}}
    - checked: {of: Ingress, verdict: works}

ChartKubernetesDashboard:
  <<: *chart
  steps:
    - ingresses:
        dashboard:
          host: abc.example.com
          tls: [{hosts: [abc.example.com], secretName: tls-passthrough-checks-certificate}]
          type: ImplementationSpecific
          paths: {/: "tls-backend:443"}
          annotations: {backend-protocol: HTTPS, ssl-passthrough: "true", ssl-redirect: "true"}
    - defaults: {to: Ingress/dashboard, host: example.org}
    - requests:
        - *passed
    - checked: {of: Ingress, verdict: works}

ChartLinkerdViz:
  <<: *chart
  objects:
    - {kind: Secret, metadata: {name: users}, stringData: {auth: "ann:{SHA}qUqP5cyxm6YcTAhz05Hph5gvu9M="}}
  steps:
    - ingresses:
        web:
          annotations:
            upstream-vhost: $service_name.$namespace.svc.cluster.local:8084
            configuration-snippet: |
              proxy_set_header Origin "";
              proxy_hide_header l5d-remote-ip;
            auth-type: basic
            auth-secret: users
            auth-realm: Authentication Required
    - defaults: {to: Ingress/web, host: example.org}
    - requests:
        - {status: 401}
        - headers: {Origin: "https://example.org", Authorization: Basic YW5uOnRlc3Q=}
          backend_sets: {l5d-remote-ip: 10.0.0.1}
          received: {host: "infra-backend-v1.gateway-conformance-infra.svc.cluster.local:8084", headers: {Origin: null}}
          response_headers: {l5d-remote-ip: null}
    - checked: {of: Ingress, verdict: works}

ChartLoki:
  <<: *chart
  objects:
    - {kind: Secret, metadata: {name: tenants}, stringData: {ann: "{SHA}qUqP5cyxm6YcTAhz05Hph5gvu9M="}}
  steps:
    - ingresses:
        gateway:
          annotations:
            auth-type: basic
            auth-secret: tenants
            auth-secret-type: auth-map
            configuration-snippet: proxy_set_header X-Scope-OrgID $remote_user;
    - defaults: {to: Ingress/gateway, host: example.org}
    - requests:
        - {headers: {X-Scope-OrgID: ann}, status: 401}
        - {headers: {X-Scope-OrgID: bob, Authorization: Basic YW5uOnRlc3Q=}, received: {headers: {X-Scope-OrgID: ann}}}
    - checked: {of: Ingress, verdict: works}

ChartLonghorn:
  <<: *chart
  objects:
    - {kind: Secret, metadata: {name: users}, stringData: {auth: "ann:{SHA}qUqP5cyxm6YcTAhz05Hph5gvu9M="}}
  steps:
    - ingresses:
        ui: {tls: true, annotations: {auth-type: basic, auth-secret: users, auth-realm: "Authentication Required ", ssl-redirect: "false", proxy-body-size: 10000m}}
    - defaults: {to: Ingress/ui, host: example.org}
    - requests:
        - {status: 401}
        - {headers: {Authorization: Basic YW5uOnRlc3Q=}, received: {headers: {Authorization: null}}}
    - checked: {of: Ingress, verdict: works}

ChartMatrixSynapse:
  <<: *chart
  steps:
    - ingresses:
        synapse:
          tls: true
          type: ImplementationSpecific
          paths: {"/_matrix/client/(r0|v3)/sync$": "infra-backend-v2:8080", /_matrix: "infra-backend-v1:8080"}
          annotations: {use-regex: "true", proxy-body-size: 10m, upstream-hash-by: $http_authorization}
    - defaults: {to: Ingress/synapse, host: example.org, sni: example.org}
    - requests:
        - {path: "/_matrix/client/v3/sync?timeout=0", backend: infra-backend-v2}
        - {path: "/_matrix/client/v3/rooms/%21a%3Aexample.org/state", backend: infra-backend-v1}
    - checked: {of: Ingress, verdict: works}

ChartMinio:
  <<: *chart
  steps:
    - ingresses:
        minio: {tls: true, annotations: {proxy-body-size: 5t, server-snippet: "client_max_body_size 5000m;"}}
    - defaults: {to: Ingress/minio, host: example.org, sni: example.org}
    - requests:
        - {method: PUT, path: /bucket/a//b%20c, body_bytes: 3000000, backend: infra-backend-v1}
    - checked: {of: Ingress, verdict: works}

ChartNextcloud:
  <<: *chart
  steps:
    - ingresses:
        nextcloud:
          tls: true
          annotations:
            proxy-body-size: 4G
            affinity: cookie
            enable-cors: "true"
            cors-allow-headers: X-Forwarded-For
            server-snippet: |
              server_tokens off;
              proxy_hide_header X-Powered-By;
              rewrite ^/.well-known/webfinger /index.php/.well-known/webfinger last;
              rewrite ^/.well-known/host-meta /public.php?service=host-meta last;
              location = /.well-known/caldav { return 301 $scheme://$host/remote.php/dav; }
              location = /robots.txt { allow all; log_not_found off; access_log off; }
              location ~ ^/(?:build|tests|config|data)/ { deny all; }
    - defaults: {to: Ingress/nextcloud, host: example.org, sni: example.org}
    - requests:
        - {path: "/.well-known/webfinger?a=b", received: {path: "/index.php/.well-known/webfinger?a=b"}}
        - {path: /.well-known/host-meta, received: {path: "/public.php?service=host-meta"}}
        - {path: /.well-known/caldav, status: 301, redirect: {host: example.org, path: /remote.php/dav}}
        - {path: /config/config.php, status: 403}
        - {method: PROPFIND, path: /remote.php/dav/files/ann, backend_sets: {X-Powered-By: PHP}, response_headers: {X-Powered-By: null}}
    - checked: {of: Ingress, verdict: works}

ChartOauth2Proxy:
  <<: *chart
  steps:
    - ingresses:
        proxy: {tls: true, paths: {/oauth2: "infra-backend-v3:8080"}}
        app:
          tls: true
          annotations:
            auth-url: https://$host/oauth2/auth
            auth-signin: https://$host/oauth2/start?rd=$escaped_request_uri
            configuration-snippet: |
              auth_request_set $email $upstream_http_x_auth_request_email;
              proxy_set_header X-Email $email;
    - defaults: {to: Ingress/app, host: example.org, sni: example.org}
    - requests:
        - {backend_sets: {X-Auth-Request-Email: ann@example.org}, backend: infra-backend-v1, received: {headers: {X-Email: ann@example.org}}}
        - {path: "/a?b=c", headers: {X-Echo-Status: "401"}, status: 302, redirect: {path: /oauth2/start, query: "rd=%2Fa%3Fb%3Dc"}}
        - {path: /a, headers: {X-Echo-Status: "403"}, status: 403, backend: infra-backend-v3, received: {path: /oauth2/auth, headers: {X-Auth-Request-Redirect: /a}}}
    - checked: {of: Ingress, verdict: works}

ChartPrometheus:
  <<: *chart
  steps:
    - ingresses:
        prometheus:
          type: ImplementationSpecific
          paths: {"/prometheus(/|$)(.*)": "infra-backend-v1:8080"}
          annotations:
            rewrite-target: /$2
            whitelist-source-range: 0.0.0.0/0
            configuration-snippet: rewrite ^(/prometheus)$ $1/ redirect;
    - defaults: {to: Ingress/prometheus, host: example.org}
    - requests:
        - {path: /prometheus, status: 302, redirect: {path: /prometheus/}}
        - {path: "/prometheus/api/v1/query?query=up", received: {path: "/api/v1/query?query=up"}}
    - checked: {of: Ingress, verdict: works}

ChartRancher:
  <<: *chart
  steps:
    - ingresses:
        rancher: {tls: true, annotations: {proxy-connect-timeout: "30", proxy-read-timeout: "1800", proxy-send-timeout: "1800"}}
    - defaults: {to: Ingress/rancher, host: example.org, sni: example.org}
    - requests:
        - {method: POST, path: /k8s/clusters/c/portforward, headers: {Connection: upgrade, Upgrade: SPDY/3.1}, backend: infra-backend-v1}
        - {path: /v3/connect, protocol: websocket}
    - checked: {of: Ingress, verdict: works}

ChartSonarQube:
  <<: *chart
  steps:
    - ingresses:
        sonarqube: {annotations: {proxy-body-size: 1k}}
    - defaults: {to: Ingress/sonarqube, host: example.org}
    - requests:
        - {method: POST, path: /api/ce/submit, body_bytes: 900, backend: infra-backend-v1}
        - {method: POST, path: /api/ce/submit, body_bytes: 2000, status: 413}
    - checked: {of: Ingress, verdict: works}

ChartVault:
  <<: *chart
  steps:
    - ingresses:
        vault: {tls: true, paths: {/: "tls-backend:443"}, annotations: {backend-protocol: HTTPS}}
    - defaults: {to: Ingress/vault, host: example.org, sni: example.org}
    - requests:
        - {method: LIST, path: /v1/secret/metadata/, backend: tls-backend, received: {tls: true}}
    - checked: {of: Ingress, verdict: works}

ChartVaultwarden:
  <<: *chart
  steps:
    - ingresses:
        vaultwarden:
          tls: true
          annotations:
            configuration-snippet: 'more_set_headers "Request-Id: $req_id"; more_set_headers "X-Frame-Options: SAMEORIGIN";'
            connection-proxy-header: keep-alive
            enable-cors: "true"
            force-ssl-redirect: "true"
            limit-connections: "25"
            limit-rps: "15"
            proxy-body-size: 1024m
            proxy-connect-timeout: "10"
    - defaults: {to: Ingress/vaultwarden, host: example.org, sni: example.org}
    - requests:
        - {path: /api/sync, response_headers: {X-Frame-Options: SAMEORIGIN}}
    - checked: {of: Ingress, verdict: differs}
