//! Backends outside the cluster, the names of members, address pools, and what one namespace can do to another.

use ballast_kubernetes::{Kind, List, parse_range, unconfirmed};
use serde_json::{Value, json};

use crate::{World, balancer, column, ingress, ingress_rules, route, shop};

#[test]
fn an_external_name_never_leads_to_a_local_address_and_can_be_turned_off() {
    for (name, is_refused, members) in [
        (
            "api.example.com.",
            false,
            json!({"dns_members": [{"host": "api.example.com", "port": 80, "remote_only": true}]}),
        ),
        ("192.0.2.77", false, json!({"members": [{"address": "192.0.2.77", "port": 80}]})),
        ("127.0.0.1", false, Value::Null),
        ("169.254.169.254", false, Value::Null),
        ("api.example.com", true, Value::Null),
    ] {
        let mut world = World::new();
        world.settings.refuses_external_names = is_refused;
        world.put(
            Kind::Service,
            "a/web",
            json!({"spec": {"type": "ExternalName", "externalName": name}}),
        );
        world.put(Kind::Ingress, "a/shop", ingress(&[]));
        let pool = world.run().resources.remove(&(List::Pools, "k_a_web_service_80-http1".into()));
        let pool = pool.map(|mut it| {
            it.spec.as_object_mut().unwrap().remove("protocol");
            it.spec
        });
        assert_eq!(json!(pool), members, "{name}");
        assert_eq!(world.run().refused.is_empty(), !members.is_null(), "{name}");
    }
}

#[test]
fn members_have_the_names_of_their_pods_unless_ballast_has_them_without() {
    let mut world = World::new();
    world.put(Kind::Ingress, "a/shop", ingress(&[]));
    let pods = [
        ("web-0", json!({"ready": false, "terminating": true})),
        ("web-0", json!({})),
        ("web-1", json!({})),
        ("old", json!({})),
    ];
    let endpoints = pods.iter().zip(1..).map(|((name, conditions), at)| {
        json!({"addresses": [format!("10.0.0.{at}")], "targetRef": {"name": name}, "conditions": conditions})
    });
    let metadata = json!({"labels": {"kubernetes.io/service-name": "web"}});
    let slice = json!({"metadata": metadata, "ports": [{"port": 8080}], "endpoints": endpoints.collect::<Value>()});
    world.put(Kind::EndpointSlice, "a/web-1", slice);
    world.memory.unnamed_members.insert("10.0.0.4:8080".parse().unwrap());
    for _sync in 0..2 {
        let pool = world.spec(List::Pools, "k_a_web_service_80-http1");
        assert_eq!(column(&pool["members"], "name"), json!([null, "web-0", "web-1", null]));
        world.memory.commit(&world.run());
    }
}

#[test]
fn an_object_gets_an_address_only_from_the_pool_that_it_names() {
    let mut world = World::new();
    let internal = parse_range("10.0.0.1").unwrap();
    world.settings.addresses.extend(&internal);
    world.settings.address_pools.insert("internal".into(), internal.into_iter().collect());
    let mut put = |name: &str, key: &str, pool: &str| {
        let mut service = balancer(json!({}));
        service["metadata"]["annotations"][key] = pool.into();
        world.put(Kind::Service, &format!("a/{name}"), service);
        let output = world.run();
        world.memory.commit(&output);
        let address =
            output.addresses.iter().find(|it| it.0.name == name).map(|it| it.1[0].to_string());
        (address, output.events.iter().any(|it| it.id.name == name))
    };
    assert_eq!(put("typo", "ballast.lb/address-pool", "intern"), (None, true));
    assert_eq!(put("public", "other", ""), (Some("192.0.2.3".into()), false));
    assert_eq!(put("waiting", "other", ""), (None, true));
    assert_eq!(put("db", "metallb.io/address-pool", "internal"), (Some("10.0.0.1".into()), false));
    assert_eq!(
        put("public", "ballast.lb/address-pool", "internal"),
        (Some("192.0.2.3".into()), true)
    );
}

#[test]
fn a_refused_protection_or_site_responds_with_500_and_spares_the_other_hosts() {
    for pointer in ["/protections/0/allow_sources", "/persistence_cookie"] {
        let (mut world, mut other) = (World::new(), ingress(&[]));
        other["spec"]["rules"][0]["host"] = "the-other.test".into();
        world.put(Kind::Ingress, "a/other", other);
        world.put(Kind::Ingress, "a/shop", ingress(&[("whitelist-source-range", "10.0.0.0/8")]));
        let declaration = world.run().declaration(&world.settings, None);
        assert!(world.memory.rejections.add(
            &declaration,
            &format!("/sites/0/spec{pointer}"),
            "is wrong"
        ));
        assert_eq!(column(&ingress_rules(&world), "action"), json!([{"respond": {"status": 500}}]));
        assert!(world.run().refused.iter().map(|it| &it.name).eq(["shop"]), "{pointer}");
    }
}

#[test]
fn a_snippet_cannot_name_files_or_upstreams_or_leave_its_location() {
    for snippet in [
        "root /etc;",
        "alias /etc/;",
        "include /etc/passwd;",
        "proxy_pass http://127.0.0.1:7443;",
        "location /a { proxy_pass http://backend0; }",
        "\"forward to\" 0;",
        "} location /a { return 200;",
        "add_header A \"b;",
        "access_by_lua_block { ngx.exit(403) }",
        "error_page 404 /a;",
        "auth_request_set $a $upstream_http_b;",
        &"set $a b;".repeat(3_000),
    ] {
        for annotation in ["configuration-snippet", "server-snippet"] {
            let mut world = World::new();
            world.put(Kind::Ingress, "a/shop", ingress(&[(annotation, snippet)]));
            let routes = ingress_rules(&world);
            assert_eq!(
                column(&routes, "action"),
                json!([{"respond": {"status": 403}}]),
                "{snippet:.40}"
            );
            assert_eq!(world.run().refused.len(), 1);
        }
    }
}

#[test]
fn every_route_of_a_snippet_that_forwards_is_protected() {
    let snippet = "if ($arg_a) { rewrite ^ /b break; } rewrite ^/old/(.*) /new/$1 last; add_header A $scheme;";
    let mut world = World::new();
    world.put(
        Kind::Ingress,
        "a/shop",
        ingress(&[("configuration-snippet", snippet), ("whitelist-source-range", "10.0.0.0/8")]),
    );
    let site = shop(&world);
    let forwarding =
        site["routes"].as_array().unwrap().iter().filter(|it| it["action"]["pool"].is_string());
    let names: Vec<_> = forwarding.map(|it| &it["name"]).collect();
    assert!(names.len() > 1, "{site}");
    assert_eq!(site["protections"][0]["routes"], json!(names));
}

#[test]
fn a_host_of_a_gateway_falls_back_to_the_routes_of_a_wildcard() {
    let mut world = World::new();
    world.put(Kind::HTTPRoute, "a/all", route("*.test", json!({})));
    world.put(
        Kind::HTTPRoute,
        "a/api",
        route("shop.test", json!({"matches": [{"path": {"type": "PathPrefix", "value": "/api"}}]})),
    );
    world.put(Kind::HTTPRoute, "a/whole", route("whole.test", json!({})));
    let names = |host| {
        column(&world.spec(List::Sites, &format!("k_a_edge_gateway_80-{host}"))["routes"], "name")
    };
    assert_eq!(names("shop.test"), json!(["a_api_httproute_0.0", "a_all_httproute_0.0"]));
    assert_eq!(names("whole.test"), json!(["a_whole_httproute_0.0"]));
}

#[test]
fn a_gateway_stops_claiming_to_be_programmed_while_ballast_cannot_be_reached() {
    let mut world = World::new();
    let status =
        world.run().statuses.into_iter().find(|it| it.id.kind == Kind::Gateway).unwrap().status;
    world.put(
        Kind::Gateway,
        "a/edge",
        json!({"spec": {"gatewayClassName": "lb"}, "status": status}),
    );
    world.put(
        Kind::Gateway,
        "a/theirs",
        json!({"spec": {"gatewayClassName": "other"}, "status": status}),
    );
    let [update] = &unconfirmed(&world.cluster, &world.settings, "down", "")[..] else {
        panic!("one update")
    };
    for conditions in [&update.status["conditions"], &update.status["listeners"][0]["conditions"]] {
        assert_eq!(column(conditions, "status"), json!(["True", "Unknown", "True"]));
    }
}
