//! The translation without an API server. `cargo xtask conformance` tests the routing with real traffic.

mod check;
mod ingresses;
mod mesh;
mod mistakes;

use ballast_kubernetes::{
    CONTROLLER, Cluster, Kind, List, Memory, Output, Settings, parse_range, translate,
};
use ballast_model::{AnyDraft, Edit, testing};
use serde_json::{Value, json};

struct World {
    cluster: Cluster,
    settings: Settings,
    memory: Memory,
}

impl World {
    /// A Gateway, an IngressClass and the Service `web`, with one address to spare.
    fn new() -> Self {
        let addresses = parse_range("192.0.2.1-192.0.2.3").unwrap();
        let settings = Settings {
            name: "k".into(),
            class: CONTROLLER.into(),
            addresses,
            ..Settings::default()
        };
        let mut world = Self { cluster: Cluster::default(), settings, memory: Memory::default() };
        world.put(Kind::GatewayClass, "/lb", json!({"spec": {"controllerName": CONTROLLER}}));
        world.put(Kind::IngressClass, "/lb", json!({"spec": {"controller": CONTROLLER}}));
        let listener = json!({"name": "http", "port": 80, "protocol": "HTTP"});
        world.put(
            Kind::Gateway,
            "a/edge",
            json!({"spec": {"gatewayClassName": "lb", "listeners": [listener]}}),
        );
        world.put(
            Kind::Service,
            "a/web",
            json!({"spec": {"ports": [{"port": 80, "protocol": "TCP"}]}}),
        );
        world
    }

    fn put(&mut self, kind: Kind, path: &str, mut object: Value) {
        let (namespace, name) = path.split_once('/').unwrap();
        (object["metadata"]["namespace"], object["metadata"]["name"]) =
            (namespace.into(), name.into());
        self.cluster.put(kind, object).unwrap();
    }

    /// Each pod is its node and its conditions.
    fn pods(&mut self, pods: &[(&str, &Value)]) {
        let endpoints = pods.iter().zip(1..).map(|(it, at)| json!({"addresses": [format!("10.0.0.{at}")], "nodeName": it.0, "conditions": it.1}));
        let metadata = json!({"labels": {"kubernetes.io/service-name": "web"}});
        self.put(Kind::EndpointSlice, "a/web-1", json!({"metadata": metadata, "ports": [{"port": 8080}], "endpoints": endpoints.collect::<Value>()}));
    }

    fn run_unchecked(&self) -> Output {
        translate(&self.cluster, &self.settings, &self.memory, "2026-01-01T00:00:00Z")
    }

    /// Also checks that Ballast accepts the result.
    fn run(&self) -> Output {
        let output = self.run_unchecked();
        let (mut declaration, mut edits) = (output.declaration(&self.settings, None), Vec::new());
        for pool in self.memory.mesh_services.values().flat_map(|it| &it.pools) {
            declaration["pools"].as_array_mut().unwrap().push(json!({"name": pool, "spec": {}}));
        }
        for kind in ballast_model::Kind::ALL.iter().copied() {
            for document in declaration[kind.field()].as_array().into_iter().flatten() {
                let (draft, mut errors) = (
                    AnyDraft::from_value(kind, document.clone()).unwrap(),
                    ballast_model::FieldErrors::default(),
                );
                draft.validate(&mut errors);
                assert!(errors.is_empty(), "{errors:?}");
                edits.push(Edit::put(draft, edits.len().to_string()));
            }
        }
        testing::config(edits);
        output
    }

    fn spec(&self, list: List, name: &str) -> Value {
        self.run().resources.remove(&(list, name.into())).expect(name).spec
    }
}

fn route(host: &str, mut rule: Value) -> Value {
    rule["backendRefs"] = json!([{"name": "web", "port": 80}]);
    json!({"spec": {"parentRefs": [{"name": "edge"}], "hostnames": [host], "rules": [rule]}})
}

fn balancer(mut spec: Value) -> Value {
    (spec["type"], spec["loadBalancerClass"]) = ("LoadBalancer".into(), CONTROLLER.into());
    spec["ports"] = json!([{"port": 80, "protocol": "TCP", "nodePort": 30080}]);
    json!({ "spec": spec })
}

fn ingress(annotations: &[(&str, &str)]) -> Value {
    let annotations: Value = annotations
        .iter()
        .map(|(name, value)| (format!("nginx.ingress.kubernetes.io/{name}"), *value))
        .collect();
    let backend = json!({"service": {"name": "web", "port": {"number": 80}}});
    let rules = json!([{"host": "shop.test", "http": {"paths": [{"path": "/", "pathType": "Prefix", "backend": backend}]}}]);
    json!({"metadata": {"annotations": annotations}, "spec": {"ingressClassName": "lb", "rules": rules}})
}

fn column(list: &Value, field: &str) -> Value {
    list.as_array().unwrap().iter().map(|it| it[field].clone()).collect()
}

#[test]
fn terminating_pods_drain_and_serve_only_if_none_is_ready() {
    let mut world = World::new();
    world.put(Kind::HTTPRoute, "a/shop", route("shop.test", json!({})));
    let (ready, starting, ending) = (
        json!({}),
        json!({"ready": false}),
        json!({"ready": false, "serving": true, "terminating": true}),
    );
    for (other, weights) in [(&ready, json!([0, 1])), (&starting, json!([1]))] {
        world.pods(&[("n1", &ending), ("n1", other)]);
        assert_eq!(
            column(&world.spec(List::Pools, "k_a_web_service_80-http1")["members"], "weight"),
            weights
        );
    }
}

#[test]
fn the_local_traffic_policy_selects_nodes_with_pods_and_turns_snat_off() {
    let mut world = World::new();
    world.settings.uses_node_ports = true;
    for (at, ready) in [(1, "True"), (2, "True"), (3, "Unknown")] {
        let status = json!({"conditions": [{"type": "Ready", "status": ready}], "addresses": [{"type": "InternalIP", "address": format!("10.1.0.{at}")}]});
        world.put(Kind::Node, &format!("/n{at}"), json!({ "status": status }));
    }
    world.pods(&[("n2", &json!({})), ("n2", &json!({}))]);
    for (policy, weights, snat) in
        [("Cluster", json!([1, 1]), json!(["192.0.2.3"])), ("Local", json!([2]), json!(null))]
    {
        let mut service = balancer(
            json!({"externalTrafficPolicy": policy, "loadBalancerSourceRanges": ["10.9.9.9/8"]}),
        );
        service["metadata"]["annotations"]["ballast.lb/mode"] = "nat".into();
        world.put(Kind::Service, "a/web", service);
        assert_eq!(
            column(&world.spec(List::Pools, "k_a_web_service_80-tcp")["members"], "weight"),
            weights
        );
        assert_eq!(
            world.spec(List::VirtualServers, "k_a_web_service_80-tcp")["packets"]["source_addresses"],
            snat
        );
    }
}

#[test]
fn an_address_survives_a_restart_and_cannot_be_taken_away() {
    let (mut world, mut holder) = (World::new(), balancer(json!({})));
    holder["status"] = json!({"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}});
    world.put(Kind::Service, "z/holder", holder);
    world.put(Kind::Service, "a/thief", balancer(json!({"loadBalancerIP": "192.0.2.1"})));
    world.put(Kind::Service, "a/late", balancer(json!({})));
    assert_eq!(
        world.spec(List::VirtualServers, "k_z_holder_service_80-tcp")["addresses"],
        json!(["192.0.2.1"])
    );
    assert!(
        world
            .run()
            .events
            .iter()
            .map(|it| it.reason)
            .eq(["AddressNotAssigned", "AddressNotUsable"])
    );
}

#[test]
fn a_written_status_is_not_written_again_and_keeps_other_controllers_entries() {
    let (mut world, mut shop) = (World::new(), route("shop.test", json!({})));
    let pending = |world: &World| world.run().statuses.into_iter().find(|it| it.id.name == "shop");
    shop["status"] = json!({"parents": [{"controllerName": "example.com/other"}]});
    world.put(Kind::HTTPRoute, "a/shop", shop.clone());
    shop["status"] = pending(&world).unwrap().status;
    assert_eq!(
        column(&shop["status"]["parents"], "controllerName"),
        json!(["example.com/other", CONTROLLER])
    );
    shop["status"]["parents"].as_array_mut().unwrap().reverse();
    world.put(Kind::HTTPRoute, "a/shop", shop);
    assert!(pending(&world).is_none());
}

#[test]
fn a_refused_rule_or_a_forbidden_extension_fails_only_its_own_requests() {
    let mut world = World::new();
    world.put(Kind::RouteFilter, "a/files", json!({"spec": {"static_files": {"root": "/"}}}));
    let filters = json!({"filters": [{"type": "ExtensionRef", "extensionRef": {"group": "ballast.lb", "kind": "RouteFilter", "name": "files"}}]});
    for (name, rule) in [("x", json!({})), ("y", json!({})), ("z", filters)] {
        world.put(Kind::HTTPRoute, &format!("a/{name}"), route(&format!("{name}.test"), rule));
    }
    let declaration = world.run().declaration(&world.settings, None);
    assert!(world.memory.rejections.add(&declaration, "/sites/0/spec/routes/0/action", "is wrong"));
    let failure = json!({"respond": {"status": 500}});
    let action = |host| {
        world.spec(List::Sites, &format!("k_{host}.test_a_edge_gateway_80"))["routes"][0]["action"]
            .take()
    };
    assert_eq!(
        ["x", "y", "z"].map(action),
        [failure.clone(), json!({"pool": "k_a_web_service_80-http1"}), failure]
    );
    let shared = &world.spec(List::Policies, "k_a_edge_gateway_80")["rules"];
    assert_eq!(shared[0]["request_headers"]["set"]["X-Real-IP"], "${client_address}");
}

#[test]
fn one_route_among_many_adds_one_site() {
    let mut world = World::new();
    (0..1_000).for_each(|at| {
        world.put(Kind::HTTPRoute, &format!("a/r{at}"), route(&format!("r{at}.test"), json!({})));
    });
    let before = world.run();
    world.put(Kind::HTTPRoute, &format!("a/{}", "long".repeat(60)), route("new.test", json!({})));
    let change = world.run().declaration(&world.settings, Some(&before));
    assert_eq!(List::FIELDS.map(|it| change[it].as_array().unwrap().len()), [0, 0, 0, 0, 0, 1, 0]);
}

#[test]
fn annotations_are_applied_or_reported_and_restrictions_fail_closed() {
    let supported = [
        ("proxy-body-size", "8m"),
        ("proxy-read-timeout", "3600"),
        ("proxy-send-timeout", "3600"),
        ("proxy-connect-timeout", "3600"),
        ("backend-protocol", "GRPCS"),
        ("load-balance", "ewma"),
        ("upstream-vhost", "a.internal:8080"),
        ("x-forwarded-prefix", "/a"),
        ("enable-cors", "true"),
        ("affinity", "cookie"),
        ("session-cookie-max-age", "172800"),
        ("limit-rps", "5"),
        ("limit-rpm", "100"),
        ("app-root", "/app"),
        ("rewrite-target", "/b"),
        ("denylist-source-range", "10.0.0.1, 2001:db8::1/32"),
    ];
    for (annotations, event_count, is_closed) in [
        (&supported[..], 0, false),
        (&[("permanent-redirect", "https://a.test:8443$request_uri")], 0, false),
        (&[("temporal-redirect", "https://a.test/b?c=d")], 0, false),
        (&[("proxy-buffer-size", "16k"), ("enable-modsecurity", "false")], 0, false),
        (&[("limit-connections", "5"), ("mirror-target", "https://a.test")], 2, false),
        (&[("configuration-snippet", "deny all;")], 0, true),
        (&[("configuration-snippet", "auth_request /check;")], 1, true),
        (&[("server-snippet", "location / { return 200; }")], 1, true),
        (
            &[
                ("auth-url", "http://web.a.svc.cluster.local/auth"),
                ("auth-signin", "https://$host/start?rd=$escaped_request_uri"),
            ],
            0,
            false,
        ),
        (
            &[("auth-url", "https://sso.test/auth"), ("auth-response-headers", "X-User, X-Email")],
            0,
            false,
        ),
        (&[("auth-url", "https://$host/oauth2/auth")], 1, true),
        (&[("auth-type", "basic"), ("auth-secret", "missing")], 1, true),
        (&[("enable-modsecurity", "true")], 1, true),
        (&[("whitelist-source-range", "10.0.0/8")], 1, true),
    ] {
        let mut world = World::new();
        world.put(Kind::Ingress, "a/shop", ingress(annotations));
        let actions = column(&ingress_rules(&world), "action");
        assert_eq!(
            (world.run().events.len(), actions == json!([{"respond": {"status": 403}}])),
            (event_count, is_closed),
            "{annotations:?}"
        );
    }
}

#[test]
fn a_service_keeps_its_address_until_it_gets_the_requested_one() {
    for (requested, expected) in
        [("192.0.2.9", "192.0.2.1"), ("typo", "192.0.2.1"), ("192.0.2.2", "192.0.2.2")]
    {
        let (mut world, mut service) =
            (World::new(), balancer(json!({"loadBalancerIP": requested})));
        service["status"] = json!({"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}});
        world.put(Kind::Service, "a/db", service);
        assert_eq!(
            world.spec(List::VirtualServers, "k_a_db_service_80-tcp")["addresses"],
            json!([expected])
        );
        assert_eq!(world.run().events.is_empty(), requested == expected);
    }
}

fn shop(world: &World) -> Value {
    world.spec(List::Sites, "k_shop.test_lb_ingressclass")
}

fn ingress_rules(world: &World) -> Value {
    shop(world)["routes"].take()
}

#[test]
fn a_restricted_path_with_an_unsupported_regex_fails_closed() {
    for (regex, closed) in
        [("/admin/(?!a|b).*", "/admin/"), ("/admins?(?!a)", "/admin"), ("/a(?!a)|/b", "")]
    {
        let (mut world, mut admin) = (
            World::new(),
            ingress(&[("use-regex", "true"), ("whitelist-source-range", "10.0.0.0/8")]),
        );
        admin["spec"]["rules"][0]["http"]["paths"][0]["path"] = regex.into();
        world.put(Kind::Ingress, "a/admin", admin);
        let rule = &ingress_rules(&world)[0];
        assert_eq!(rule["when"]["path"]["regex"], format!("(?i)^(?:{closed})"));
        assert_eq!(rule["action"]["respond"]["status"], 500);
    }
}

#[test]
fn a_canary_without_pods_gets_no_requests_and_a_solver_gets_all() {
    let (mut world, solver) = (World::new(), "cm-acme-http-solver-x");
    world.put(
        Kind::Service,
        &format!("a/{solver}"),
        json!({"spec": {"ports": [{"port": 80, "protocol": "TCP"}]}}),
    );
    world.put(Kind::Ingress, "a/main", ingress(&[]));
    for (name, text, annotations) in [
        ("a/canary", "/", &[("canary", "true"), ("canary-weight", "50")][..]),
        ("a/solver", "/.well-known/acme-challenge/t", &[("whitelist-source-range", "10.0.0.0/8")]),
    ] {
        let mut object = ingress(annotations);
        let path = &mut object["spec"]["rules"][0]["http"]["paths"][0];
        (path["path"], path["backend"]["service"]["name"]) = (text.into(), solver.into());
        world.put(Kind::Ingress, name, object);
    }
    let pools = [solver, "web"].map(|it| json!({"pool": format!("k_a_{it}_service_80-http1")}));
    assert_eq!(column(&ingress_rules(&world), "action"), json!(pools));
}

#[test]
fn an_ingress_that_leaves_the_class_loses_only_the_address_of_the_class() {
    let mut world = World::new();
    world.memory.commit(&world.run());
    for (name, ip) in [("a/left", "192.0.2.2"), ("a/behind-a-service", "192.0.2.3")] {
        let status = json!({"loadBalancer": {"ingress": [{"ip": ip}]}});
        world.put(
            Kind::Ingress,
            name,
            json!({"spec": {"ingressClassName": "nginx"}, "status": status}),
        );
    }
    let written: Vec<_> = world
        .run()
        .statuses
        .into_iter()
        .filter(|it| it.id.kind == Kind::Ingress)
        .map(|it| (it.id.name, it.status))
        .collect();
    assert_eq!(written, [("left".into(), json!({"loadBalancer": {"ingress": []}}))]);
}

#[test]
fn backend_annotations_become_pool_settings_and_verification_needs_its_ca() {
    let mut world = World::new();
    let mut annotations = vec![
        ("upstream-hash-by", "$http_x_user"),
        ("backend-protocol", "HTTPS"),
        ("proxy-ssl-name", "web.test"),
    ];
    world.put(Kind::Ingress, "a/shop", ingress(&annotations));
    let pool = world.spec(List::Pools, "k_a_web_service_80-for-shop");
    assert_eq!(pool["consistent_hash"]["key"], json!({"type": "header", "name": "x-user"}));
    assert_eq!(pool["tls"], json!({"verify": false, "server_name": "web.test"}));
    annotations.push(("proxy-ssl-verify", "on"));
    world.put(Kind::Ingress, "a/shop", ingress(&annotations));
    assert_eq!(ingress_rules(&world)[0]["action"]["respond"]["status"], 403);
}

#[test]
fn services_share_an_address_only_with_the_same_key_and_different_ports() {
    let mut world = World::new();
    for (name, key, protocol) in [
        ("a/1", "dns", "TCP"),
        ("a/2", "other", "UDP"),
        ("a/3", "dns", "UDP"),
        ("a/4", "dns", "UDP"),
    ] {
        let mut service = balancer(json!({}));
        service["metadata"]["annotations"]["metallb.io/allow-shared-ip"] = key.into();
        service["spec"]["ports"][0]["protocol"] = protocol.into();
        world.put(Kind::Service, name, service);
    }
    let assigned = world.run().addresses.into_iter().filter(|it| it.0.kind == Kind::Service);
    assert_eq!(
        assigned.map(|(id, all)| (id.name, json!(all))).collect::<Value>(),
        json!({"1": ["192.0.2.3"], "3": ["192.0.2.3"]})
    );
}

#[test]
fn a_service_that_becomes_dual_stack_keeps_its_address_and_gains_another() {
    let mut world = World::new();
    world.settings.addresses.extend(parse_range("2001:db8::1-2001:db8::3").unwrap());
    world.put(Kind::Service, "a/web", balancer(json!({"ipFamilies": ["IPv4"]})));
    world.memory.commit(&world.run());
    world.put(Kind::Service, "a/web", balancer(json!({"ipFamilies": ["IPv4", "IPv6"]})));
    assert_eq!(
        world.spec(List::VirtualServers, "k_a_web_service_80-tcp")["addresses"],
        json!(["192.0.2.3", "2001:db8::3"])
    );
}

#[test]
fn mistakes_in_the_annotations_of_a_class_change_nothing() {
    let mut world = World::new();
    let mut annotate = |settings: &str, addresses: &str| {
        let annotations =
            json!({"ballast.lb/settings": settings, "ballast.lb/addresses": addresses});
        world.put(
            Kind::IngressClass,
            "/lb",
            json!({"metadata": {"annotations": annotations}, "spec": {"controller": CONTROLLER}}),
        );
        world.memory.commit(&world.run());
        (world.spec(List::VirtualServers, "k_lb_ingressclass_http"), world.run().events.len())
    };
    let (good, event_count) = annotate(
        r#"{"http": {"trusted_proxies": ["10.0.0.0/8"], "hsts": {"max_age_s": 9}}}"#,
        "192.0.2.3",
    );
    let http = &good["http"];
    assert_eq!(
        (&http["trusted_proxies"], &http["hsts"], event_count),
        (&json!(["10.0.0.0/8"]), &Value::Null, 0)
    );
    for (settings, addresses) in [
        ("{", "192.0.2"),
        (r#"{"pool": "x"}"#, "192.0.2.9"),
        (r#"{"http": {"filters": {}}}"#, "192.0.2.1"),
    ] {
        assert_eq!(annotate(settings, addresses), (good.clone(), 2), "{settings}");
    }
}
