//! Routes reach a mesh service only through a namespace that it lists, and fail closed otherwise.

use ballast_kubernetes::{Kind, List};
use serde_json::{Value, json};

use crate::{World, balancer, ingress, ingress_rules, route, shop};

/// Namespace `a` may use `shop` (HTTP) and `db` (TCP), but not `theirs` or `vm`.
fn world() -> World {
    let mut world = World::new();
    for (name, protocol, account) in [
        ("shop", "http", Some("a/web")),
        ("db", "tcp", Some("a/db")),
        ("theirs", "http", Some("ab/a")),
        ("vm", "http", None),
    ] {
        let kubernetes = account.map(|it| json!({"jwt_provider": "k", "service_accounts": [it]}));
        let spec = json!({
            "protocol": protocol, "pools": [name, format!("{name}-canary")],
            "allow": [{"from": ["ingress"]}], "kubernetes": kubernetes,
        });
        world.memory.mesh_services.insert(name.into(), serde_json::from_value(spec).unwrap());
    }
    world.pods(&[("n1", &json!({}))]);
    world
}

fn annotations(service: Option<&str>, pool: Option<&str>) -> Value {
    json!({"ballast.lb/mesh-service": service, "ballast.lb/mesh-pool": pool})
}

fn annotate(world: &mut World, path: &str, service: Option<&str>, pool: Option<&str>) {
    let metadata = json!({"annotations": annotations(service, pool)});
    let spec = json!({"ports": [{"port": 80, "protocol": "TCP"}]});
    world.put(Kind::Service, path, json!({"metadata": metadata, "spec": spec}));
}

/// The action of the Gateway's rule for the route `a/NAME`.
fn action(world: &World, name: &str) -> Value {
    let sites = world.run().resources.into_iter().filter(|it| it.0.0 == List::Sites);
    let mut routes = sites.flat_map(|it| it.1.spec["routes"].as_array().unwrap().clone());
    let is_own = |it: &Value| it["name"].as_str().unwrap().starts_with(&format!("a_{name}_"));
    routes.find(is_own).unwrap()["action"].take()
}

fn status(world: &World, name: &str) -> String {
    world.run().statuses.iter().find(|it| it.id.name == name).unwrap().status.to_string()
}

fn has_event(world: &World, text: &str) -> bool {
    world.run().events.iter().any(|it| it.message.contains(text))
}

#[test]
fn routes_and_ingresses_use_the_pool_of_the_mesh_service() {
    let mut world = world();
    // The nodes reach workloads directly.
    world.settings.uses_node_ports = true;
    annotate(&mut world, "a/web", Some("shop"), None);
    annotate(&mut world, "a/next", Some("shop"), Some("shop-canary"));
    world.put(Kind::GRPCRoute, "a/rpc", route("rpc.test", json!({})));
    world.put(Kind::Ingress, "a/old", ingress(&[]));
    let mut split = route("shop.test", json!({}));
    split["spec"]["rules"][0]["backendRefs"] =
        json!([{"name": "web", "port": 80, "weight": 9}, {"name": "next", "port": 80}]);
    world.put(Kind::HTTPRoute, "a/split", split);
    assert_eq!(action(&world, "rpc"), json!({"pool": "shop"}));
    assert_eq!(ingress_rules(&world)[0]["action"], json!({"pool": "shop"}));
    assert_eq!(
        action(&world, "split")["split"]["pools"],
        json!([{"pool": "shop", "percent": 90}, {"pool": "shop-canary", "percent": 10}])
    );
    let output = world.run();
    assert!(output.events.is_empty(), "{:?}", output.events);
    assert!(output.resources.keys().all(|it| it.0 != List::Pools));
}

#[test]
fn a_bad_reference_fails_only_its_own_route_and_never_uses_the_endpoints() {
    for (service, pool, reason) in [
        (Some("theirs"), None, "RefNotPermitted"),
        (Some("vm"), None, "RefNotPermitted"),
        (Some("missing"), None, "BackendNotFound"),
        (Some(""), None, "BackendNotFound"),
        (Some("shop"), Some("theirs"), "BackendNotFound"),
        (None, Some("shop"), "BackendNotFound"),
    ] {
        let mut world = world();
        annotate(&mut world, "a/web", service, pool);
        annotate(&mut world, "a/good", Some("shop"), None);
        let mut other = route("other.test", json!({}));
        other["spec"]["rules"][0]["backendRefs"][0]["name"] = "good".into();
        world.put(Kind::HTTPRoute, "a/other", other);
        world.put(Kind::HTTPRoute, "a/bad", route("shop.test", json!({})));
        world.put(Kind::Ingress, "a/old", ingress(&[]));
        assert_eq!(action(&world, "bad"), json!({"respond": {"status": 500}}));
        assert_eq!(ingress_rules(&world)[0]["action"], json!({"respond": {"status": 503}}));
        assert_eq!(action(&world, "other"), json!({"pool": "shop"}));
        assert!(status(&world, "bad").contains(reason), "{service:?} {pool:?}");
        assert!(world.run().events.iter().any(|it| it.id.name == "old" && it.reason == reason));
    }
}

#[test]
fn an_auth_url_cannot_call_the_mesh_service_of_another_namespace() {
    for (namespace, service, is_allowed) in [("a", "shop", true), ("ab", "theirs", false)] {
        let mut world = world();
        annotate(&mut world, &format!("{namespace}/auth"), Some(service), None);
        let url = format!("http://auth.{namespace}.svc/admin");
        world.put(Kind::Ingress, "a/old", ingress(&[("auth-url", &url)]));
        let rules = ingress_rules(&world);
        assert_eq!(rules[0]["action"]["respond"]["status"] != 403, is_allowed, "{rules}");
        let site = shop(&world).to_string();
        assert_eq!(site.contains(&format!(r#""pool":"{service}""#)), is_allowed, "{site}");
    }
}

#[test]
fn layer_4_reaches_only_a_single_tcp_service_and_not_with_passthrough() {
    for (kind, service, count, refusal) in [
        (Kind::TCPRoute, "db", 1, None),
        (Kind::TCPRoute, "shop", 1, Some("needs an HTTPRoute")),
        (Kind::TCPRoute, "db", 2, Some("only backend")),
        (Kind::TLSRoute, "db", 1, Some("TLS passthrough")),
    ] {
        let mut world = world();
        let listener = match kind {
            Kind::TCPRoute => json!({"name": "l4", "port": 99, "protocol": "TCP"}),
            _ => {
                json!({"name": "l4", "port": 99, "protocol": "TLS", "tls": {"mode": "Passthrough"}})
            }
        };
        let gateway = json!({"spec": {"gatewayClassName": "lb", "listeners": [listener]}});
        world.put(Kind::Gateway, "a/edge", gateway);
        annotate(&mut world, "a/web", Some(service), None);
        let rule = json!({"backendRefs": vec![json!({"name": "web", "port": 80}); count]});
        let spec = json!({"parentRefs": [{"name": "edge"}], "rules": [rule]});
        world.put(kind, "a/stream", json!({ "spec": spec }));
        let key = (List::VirtualServers, "k_a_edge_gateway_99-tcp".into());
        let pool = world.run().resources.remove(&key).map(|it| it.spec["pool"].clone());
        assert_eq!(pool, refusal.is_none().then(|| json!("db")), "{refusal:?}");
        assert!(refusal.is_none_or(|it| status(&world, "stream").contains(it)), "{refusal:?}");
    }
}

#[test]
fn a_load_balancer_service_needs_mode_proxy_without_the_proxy_protocol() {
    for (annotation, value, is_served) in
        [("mode", "proxy", true), ("mode", "nat", false), ("proxy-protocol", "v2", false)]
    {
        let (mut world, mut service) = (world(), balancer(json!({})));
        service["metadata"]["annotations"] = annotations(Some("db"), None);
        service["metadata"]["annotations"][format!("ballast.lb/{annotation}")] = value.into();
        world.put(Kind::Service, "a/web", service);
        let key = (List::VirtualServers, "k_a_web_service_80-tcp".into());
        let pool = world.run().resources.remove(&key).map(|it| it.spec["pool"].clone());
        assert_eq!(pool, is_served.then(|| json!("db")), "{value}");
        assert_eq!(has_event(&world, "mesh service db"), !is_served, "{value}");
    }
}

#[test]
fn settings_that_cannot_work_get_an_event() {
    let mut world = world();
    annotate(&mut world, "a/web", Some("shop"), None);
    world.put(Kind::Ingress, "a/old", ingress(&[("load-balance", "ewma")]));
    world.memory.mesh_services.get_mut("shop").unwrap().allow.clear();
    assert!(has_event(&world, "sets algorithm") && has_event(&world, "allow rule for ingress"));
    world.put(Kind::Ingress, "a/old", ingress(&[("backend-protocol", "HTTPS")]));
    assert!(has_event(&world, "does not support backend TLS"));
    assert_eq!(ingress_rules(&world)[0]["action"]["respond"]["status"], 503);
}
