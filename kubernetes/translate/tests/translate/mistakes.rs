//! A mistake costs as little traffic as possible, and none of another team's.

use ballast_kubernetes::{Kind, List};
use serde_json::{Value, json};

use crate::{World, balancer, column, ingress, ingress_rules, route, shop};

#[test]
fn the_regex_limit_is_blamed_on_the_costliest_object_and_not_the_longest() {
    let mut world = World::new();
    for (name, pattern, count) in [("a/long", "/[a-z]+", 9), ("a/costly", "/[a-z]{1,255}", 1)] {
        let matches = vec![json!({"path": {"type": "RegularExpression", "value": pattern}}); count];
        world.put(Kind::HTTPRoute, name, route("shop.test", json!({ "matches": matches })));
    }
    let declaration = world.run().declaration(&world.settings, None);
    assert!(world.memory.rejections.add(&declaration, "/sites/0/spec/routes", "too large"));
    let refused =
        world.run().statuses.into_iter().filter(|it| it.status.to_string().contains("too large"));
    assert!(refused.map(|it| it.id.name).eq(["costly"]));
}

#[test]
fn only_the_namespace_that_owns_a_host_can_close_it() {
    for annotation in ["server-snippet", "auth-tls-secret"] {
        for (name, closes) in [("b/newer", false), ("a/with-annotation", true)] {
            let mut world = World::new();
            world.put(Kind::Ingress, "a/shop", ingress(&[]));
            world.put(Kind::Ingress, name, ingress(&[(annotation, "x")]));
            let status = &ingress_rules(&world)[0]["action"]["respond"]["status"];
            assert_eq!(status == 403, closes, "{name} {annotation}");
        }
    }
}

#[test]
fn harmless_annotations_leave_the_site_serving() {
    let cases: [&[_]; 5] = [
        &[("enable-cors", "true"), ("cors-allow-origin", "https://a.test/")],
        &[("enable-cors", "true"), ("cors-allow-origin", "$http_origin")],
        &[("affinity", "cookie"), ("session-cookie-max-age", "315360000")],
        &[("app-root", "x"), ("configuration-snippet", ""), ("auth-keepalive", "5")],
        &[("denylist-source-range", "10.0.0.0/8,")],
    ];
    for annotations in cases {
        let mut world = World::new();
        world.put(Kind::Ingress, "a/shop", ingress(annotations));
        assert!(
            ingress_rules(&world).as_array().unwrap().last().unwrap()["action"]["pool"].is_string(),
            "{annotations:?}"
        );
    }
}

#[test]
fn rate_limits_combine_and_a_misspelled_filter_fails_closed() {
    let (mut world, mut object) = (World::new(), ingress(&[("limit-rpm", "5")]));
    world.put(
        Kind::RouteFilter,
        "a/f",
        json!({"spec": {"rate_limits": [{"key": ["address"], "requests": 3, "interval_s": 60}]}}),
    );
    object["metadata"]["annotations"]["ballast.lb/route-filter"] = "f".into();
    world.put(Kind::Ingress, "a/shop", object.clone());
    let limits = column(&shop(&world)["protections"], "rate_limits");
    for (index, prefix) in ["a_shop_ingress_limit-rpm_", "a_shop_ingress_f_0_"].iter().enumerate() {
        assert!(limits[index][0]["zone"].as_str().unwrap().starts_with(prefix), "{limits}");
        assert_eq!(limits[index][0]["across_policies"], true);
    }
    object["metadata"]["annotations"]["ballast.lb/route-filters"] = "f".into();
    world.put(Kind::Ingress, "a/shop", object);
    assert_eq!(ingress_rules(&world)[0]["action"]["respond"]["status"], 403);
}

fn put_service(world: &mut World, name: &str, ports: &[u16], annotations: &Value) {
    let mut service = balancer(json!({}));
    service["metadata"]["annotations"] = annotations.clone();
    service["spec"]["ports"] =
        ports.iter().map(|it| json!({"port": it, "protocol": "TCP"})).collect();
    world.put(Kind::Service, name, service);
    world.memory.commit(&world.run());
}

#[test]
fn a_port_on_a_shared_address_stays_with_its_first_user() {
    let (mut world, key) = (World::new(), json!({"ballast.lb/allow-shared-ip": "k"}));
    world.put(
        Kind::IngressClass,
        "/lb",
        json!({"metadata": {"annotations": key}, "spec": {"controller": world.settings.class}}),
    );
    put_service(&mut world, "a/1", &[22], &key);
    put_service(&mut world, "a/2", &[25], &key);
    put_service(&mut world, "a/1", &[22, 25, 80], &key);
    let shared = world.memory.servers.iter().filter(|it| it.1["addresses"] == json!(["192.0.2.2"]));
    assert!(shared.map(|it| it.0).eq([
        "k_a_1_service_22-tcp",
        "k_a_2_service_25-tcp",
        "k_lb_ingressclass_http"
    ]));
    assert_eq!(world.run().events.len(), 2);
}

#[test]
fn an_impossible_mode_leaves_the_service_serving() {
    let mut world = World::new();
    for (mode, proxy_protocol, expected) in
        [("nat", None, Some("nat")), ("dr", None, Some("nat")), ("nat", Some("v2"), None)]
    {
        put_service(
            &mut world,
            "a/web",
            &[80],
            &json!({"ballast.lb/mode": mode, "ballast.lb/proxy-protocol": proxy_protocol}),
        );
        assert_eq!(
            world.spec(List::VirtualServers, "k_a_web_service_80-tcp")["mode"].as_str(),
            expected
        );
    }
}

#[test]
fn a_restricted_route_with_an_unsupported_regex_fails_closed() {
    let mut world = World::new();
    world.put(
        Kind::RouteFilter,
        "a/auth",
        json!({"spec": {"basic_auth": {"credential_set": "staff"}}}),
    );
    let filter = json!({"type": "ExtensionRef", "extensionRef": {"group": "ballast.lb", "kind": "RouteFilter", "name": "auth"}});
    let path = json!({"type": "RegularExpression", "value": "/admin/(?!health).*"});
    world.put(
        Kind::HTTPRoute,
        "a/admin",
        route("shop.test", json!({"matches": [{"path": path}], "filters": [filter]})),
    );
    for _attempt in 0..2 {
        let sent = world.run_unchecked().declaration(&world.settings, None);
        assert!(world.memory.rejections.add(&sent, "/sites/0/spec/routes/0/when", "no lookaround"));
    }
    let output = world.run();
    let rule = &output.declaration(&world.settings, None)["sites"][0]["spec"]["routes"][0];
    assert_eq!(rule["when"]["path"]["regex"], "(?i)^/admin/");
    assert_eq!(rule["action"]["respond"]["status"], 500);
    assert!(
        output
            .events
            .iter()
            .any(|it| it.id.name == "admin" && it.message.contains("RouteFilter auth"))
    );
}

#[test]
fn mistakes_in_a_live_service_leave_it_and_its_neighbor_serving() {
    let service = |protocol: &str, key: &str, version: &str| {
        let mut service = balancer(json!({}));
        service["metadata"]["annotations"] =
            json!({"ballast.lb/allow-shared-ip": key, "ballast.lb/proxy-protocol": version});
        service["spec"]["ports"][0]["protocol"] = protocol.into();
        service
    };
    let mut world = World::new();
    world.put(Kind::Service, "a/1", service("TCP", "dns", "v2"));
    world.put(Kind::Service, "a/2", service("UDP", "dns", "v2"));
    let before = world.run();
    world.memory.commit(&before);
    world.put(Kind::Service, "a/1", service("TCP", "other", "true"));
    let after = world.run();
    assert!(after.resources == before.resources);
    assert!(after.events.iter().any(|it| it.message.contains("must be v1 or v2")));
}

#[test]
fn a_reserved_port_or_a_taken_address_is_refused_by_name() {
    let (mut world, mut git) = (World::new(), balancer(json!({})));
    world.settings.reserved_ports = vec![22];
    git["spec"]["ports"][0]["port"] = 22.into();
    world.put(Kind::Service, "a/git", git);
    world.put(Kind::Service, "a/later", balancer(json!({"loadBalancerIP": "192.0.2.3"})));
    world.put(Kind::Service, "a/latest", balancer(json!({"loadBalancerIP": "192.0.2.3"})));
    world.settings.addresses.push([192, 0, 2, 9].into());
    let output = world.run();
    assert!(!output.resources.values().any(|it| it.spec["ports"][0] == 22));
    for text in ["port 22 is reserved", "192.0.2.3 is in use by Service a/later"] {
        assert!(output.events.iter().any(|it| it.message.contains(text)), "{text}");
    }
}
