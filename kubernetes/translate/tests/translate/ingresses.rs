//! Backends outside the cluster, the names of members, address pools, and what one namespace can do to another.

use ballast_kubernetes::{Kind, List, parse_range, unconfirmed};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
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
fn snippets_with_large_regular_expressions_close_only_their_own_paths() {
    let test = |size: usize, end: usize| {
        format!("if ($http_x ~ \"[a-z]{{1,{size}}}{end}\") {{ return 410; }}")
    };
    for (size, count, is_one_served) in [(20_000, 1, false), (900, 60, true)] {
        let mut world = World::new();
        world.put(Kind::Ingress, "a/shop", ingress(&[]));
        world.put(
            Kind::Service,
            "b/web",
            json!({"spec": {"ports": [{"port": 80, "protocol": "TCP"}]}}),
        );
        for number in 0..count {
            let mut object = ingress(&[("configuration-snippet", &test(size, number))]);
            object["spec"]["rules"][0]["http"]["paths"][0]["path"] = format!("/s{number}").into();
            world.put(Kind::Ingress, &format!("b/large{number}"), object);
        }
        // `run` checks that Ballast accepts the first result.
        let refused = world.run().refused;
        assert!(!refused.is_empty() && refused.iter().all(|it| it.namespace == "b"), "{refused:?}");
        assert_eq!(refused.len() < count, is_one_served);
        let routes = ingress_rules(&world);
        assert!(
            routes.as_array().unwrap().last().unwrap()["action"]["pool"].is_string(),
            "{routes}"
        );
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
        column(&world.spec(List::Sites, &format!("k_{host}_a_edge_gateway_80"))["routes"], "name")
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

/// Adds a newer Ingress for `shop.test` in the namespace `ab`.
fn with_guest(world: &mut World, mut guest: Value, paths: &[&str]) {
    let first = guest["spec"]["rules"][0]["http"]["paths"][0].take();
    let paths = paths.iter().map(|path| json!({"path": path, "pathType": "ImplementationSpecific", "backend": first["backend"]}));
    guest["spec"]["rules"][0]["http"]["paths"] = paths.collect();
    world.put(
        Kind::Service,
        "ab/web",
        json!({"spec": {"type": "ExternalName", "externalName": "192.0.2.77"}}),
    );
    world.put(Kind::Ingress, "ab/guest", guest);
}

fn events(world: &World, namespace: &str) -> String {
    let events = world
        .run()
        .events
        .into_iter()
        .filter(|it| it.id.kind == Kind::Ingress && it.id.namespace == namespace);
    events.map(|it| it.message + "\n").collect()
}

#[test]
fn another_namespace_cannot_turn_passthrough_off() {
    let mut world = World::new();
    world.put(Kind::Ingress, "a/shop", ingress(&[("ssl-passthrough", "true")]));
    with_guest(&mut world, ingress(&[("whitelist-source-range", "10.0.0.0/8")]), &["/b"]);
    let server = world.spec(List::VirtualServers, "k_lb_ingressclass_https");
    assert_eq!(server["tls_passthrough"]["routes"][0]["server_names"], json!(["shop.test"]));
    assert_eq!(events(&world, "a"), "");
    assert!(events(&world, "ab").contains("Ingress a/shop has ssl-passthrough"));
}

#[test]
fn the_tls_section_of_another_namespace_redirects_only_its_own_paths() {
    let (mut world, mut guest) = (World::new(), ingress(&[]));
    world.put(Kind::Ingress, "a/shop", ingress(&[]));
    guest["spec"]["tls"] = json!([{"hosts": ["shop.test"], "secretName": "tls"}]);
    with_guest(&mut world, guest, &["/b"]);
    let site = shop(&world);
    let routes = site["routes"].as_array().unwrap().iter();
    let redirecting: Vec<_> =
        routes.filter(|it| it["action"]["redirect"].is_object()).map(|it| &it["name"]).collect();
    assert_eq!(
        (&site["redirect_to_https"], json!(redirecting)),
        (&json!(false), json!(["ab_guest_ingress_0.0"]))
    );
    assert!(events(&world, "a").contains("not redirected to HTTPS"));
}

#[test]
fn an_unsupported_regex_on_the_host_of_another_namespace_closes_only_its_own_paths() {
    let mut world = World::new();
    world.put(Kind::Ingress, "a/shop", ingress(&[]));
    let guest = ingress(&[("use-regex", "true"), ("whitelist-source-range", "10.0.0.0/8")]);
    with_guest(&mut world, guest, &["/b/(?!x)", "/b", "/other"]);
    let routes = ingress_rules(&world);
    let results = routes
        .as_array()
        .unwrap()
        .iter()
        .map(|it| json!([it["when"]["path"]["regex"], it["action"]["respond"]["status"]]));
    assert_eq!(
        results.collect::<Value>(),
        json!([["(?i)^(?:/other)", null], ["(?i)^(?:/b)", 500], [null, null]])
    );
}

#[test]
fn settings_that_lock_some_clients_out_get_an_event() {
    let basic =
        [("auth-type", "basic"), ("auth-secret", "users"), ("auth-secret-type", "auth-map")];
    let any = ("satisfy", "any");
    for (more, expected) in [
        (
            &[][..],
            "users in Secret a/users cannot sign in, because their hash is not supported: bob;",
        ),
        (&[any, ("auth-url", "http://web.a.svc/")], "clients must pass both"),
        (
            &[any, ("configuration-snippet", "allow 10.0.0.0/8; deny all;")],
            "both the snippet's deny rules",
        ),
        (
            &[("whitelist-source-range", "10.0.0.0/8"), ("server-snippet", "deny all;")],
            "both the snippet's deny rules",
        ),
    ] {
        let mut world = World::new();
        let users = json!({"ann": STANDARD.encode("{SHA}qUqP5cyxm6YcTAhz05Hph5gvu9M="), "bob": STANDARD.encode("{PLAIN}pw")});
        world.put(Kind::Secret, "a/users", json!({ "data": users }));
        world.put(Kind::Ingress, "a/shop", ingress(&[&basic, more].concat()));
        assert!(events(&world, "a").contains(expected), "{}", events(&world, "a"));
    }
}

#[test]
fn only_access_controls_turn_passthrough_off() {
    let everyone = ("whitelist-source-range", "0.0.0.0/0");
    for (path, annotation, stays) in [
        ("/.well-known/acme-challenge/a", everyone, true),
        ("/a", ("limit-rps", "100"), true),
        ("/a", ("configuration-snippet", "add_header A b;"), true),
        ("/a", ("configuration-snippet", "deny all;"), false),
        ("/a", ("whitelist-source-range", "10.0.0.0/8"), false),
    ] {
        let (mut world, mut sibling) = (World::new(), ingress(&[annotation]));
        sibling["spec"]["rules"][0]["http"]["paths"][0]["path"] = path.into();
        world.put(Kind::Ingress, "a/shop", ingress(&[("ssl-passthrough", "true")]));
        world.put(Kind::Ingress, "a/sibling", sibling);
        assert_eq!(events(&world, "a").is_empty(), stays, "{annotation:?}");
    }
}

#[test]
fn another_namespace_cannot_use_up_the_protections_of_a_host() {
    let mut world = World::new();
    world.put(Kind::Ingress, "a/shop", ingress(&[("whitelist-source-range", "10.0.0.0/8")]));
    with_guest(&mut world, ingress(&[]), &["/b"]);
    for number in 1..200 {
        let mut guest = ingress(&[("limit-rps", &number.to_string())]);
        guest["spec"]["rules"][0]["http"]["paths"][0]["path"] = format!("/z{number}").into();
        world.put(Kind::Ingress, &format!("ab/z{number}"), guest);
    }
    assert!(
        events(&world, "a").is_empty()
            && events(&world, "ab").contains("different access controls")
    );
}

#[test]
fn a_tls_section_has_no_effect_on_a_host_that_only_another_namespace_serves() {
    let (mut world, mut guest) = (World::new(), ingress(&[]));
    world.put(Kind::Ingress, "a/shop", ingress(&[]));
    let pem =
        |kind| STANDARD.encode(format!("-----BEGIN {kind}-----\nMAMCAQE=\n-----END {kind}-----\n"));
    let data = json!({"tls.crt": pem("CERTIFICATE"), "tls.key": pem("PRIVATE KEY")});
    world.put(Kind::Secret, "ab/tls", json!({ "data": data }));
    guest["spec"]["rules"][0]["host"] = "other.test".into();
    guest["spec"]["tls"] = json!([{"hosts": ["shop.test", "other.test"], "secretName": "tls"}]);
    with_guest(&mut world, guest, &["/"]);
    let certificates = world.run().resources.into_iter().filter(|it| it.0.0 == List::Certificates);
    let text: String = certificates.map(|it| it.1.spec.to_string()).collect();
    assert!(text.contains("other.test") && !text.contains("shop.test"), "{text}");
}

#[test]
fn a_canary_weight_of_100_takes_all_requests_and_zero_lifts_the_body_limit() {
    let (mut world, mut canary) =
        (World::new(), ingress(&[("canary", "true"), ("canary-weight", "100")]));
    world.put(
        Kind::Service,
        "a/next",
        json!({"spec": {"type": "ExternalName", "externalName": "192.0.2.77"}}),
    );
    canary["spec"]["rules"][0]["http"]["paths"][0]["backend"]["service"]["name"] = "next".into();
    world.put(
        Kind::Ingress,
        "a/shop",
        ingress(&[("affinity", "cookie"), ("proxy-body-size", "0")]),
    );
    world.put(Kind::Ingress, "a/canary", canary);
    let route = &ingress_rules(&world)[0];
    assert!(route["action"]["pool"].as_str().unwrap().contains("_next_"), "{route}");
    assert!(route["body_max_bytes"].as_u64() > Some(1 << 40));
}

#[test]
fn a_prefix_comes_before_an_older_path_with_the_same_text_and_a_hidden_path_gets_an_event() {
    for (older, newer, first) in
        [("/a", "/a", "a_ze_ingress_0.0"), ("/a/", "/a", "a_shop_ingress_0.0")]
    {
        let (mut world, mut open, mut closed) =
            (World::new(), ingress(&[]), ingress(&[("limit-rps", "1")]));
        let path = &mut open["spec"]["rules"][0]["http"]["paths"][0];
        (path["path"], path["pathType"]) = (older.into(), "ImplementationSpecific".into());
        closed["spec"]["rules"][0]["http"]["paths"][0]["path"] = newer.into();
        world.put(Kind::Ingress, "a/shop", open);
        world.put(Kind::Ingress, "a/ze", closed);
        assert_eq!(ingress_rules(&world)[0]["name"], first);
        let winner = if older == newer { "a/ze" } else { "a/shop" };
        assert!(events(&world, "a").contains(&format!("Ingress {winner} serves shop.test/a")));
        // `/a` itself is for the path that names it.
        assert!(older == newer || ingress_rules(&world)[0]["when"]["path"]["regex"] == "^/a/");
    }
}

#[test]
fn an_ingress_without_paths_can_redirect_its_host() {
    for target in ["https://new.test", "https://new.test$request_uri"] {
        let (mut world, mut moved) = (World::new(), ingress(&[("permanent-redirect", target)]));
        moved["spec"]["rules"] = json!([{"host": "shop.test"}]);
        world.put(Kind::Ingress, "a/shop", moved);
        let routes = ingress_rules(&world).to_string();
        assert!(
            routes.contains("new.test") && routes.contains("301") && events(&world, "a").is_empty(),
            "{routes}"
        );
    }
}

#[test]
fn what_one_ingress_changes_for_another_gets_an_event() {
    for (annotation, host, expected) in [
        (("server-alias", "alias.test"), "alias.test", "server-alias does not apply to alias.test"),
        (("affinity", "cookie"), "shop.test", "the affinity of Ingress a/shop does not apply here"),
    ] {
        let (mut world, mut other) = (World::new(), ingress(&[]));
        let rule = &mut other["spec"]["rules"][0];
        (rule["host"], rule["http"]["paths"][0]["path"]) = (host.into(), "/b".into());
        world.put(Kind::Ingress, "a/shop", ingress(&[annotation]));
        world.put(Kind::Ingress, "a/z", other);
        assert!(events(&world, "a").contains(expected), "{}", events(&world, "a"));
    }
}

#[test]
fn another_namespace_neither_widens_the_paths_of_a_host_nor_gives_it_names() {
    let (mut world, mut exact) = (World::new(), ingress(&[]));
    exact["spec"]["rules"][0]["http"]["paths"][0]["pathType"] = "Exact".into();
    world.put(Kind::Ingress, "a/shop", exact);
    with_guest(
        &mut world,
        ingress(&[("rewrite-target", "/"), ("server-alias", "mirror.test")]),
        &["/b"],
    );
    let site = shop(&world);
    assert_eq!(
        (&site["routes"][0]["when"]["path"], &site["domains"]),
        (&json!({"exact": "/"}), &json!(["shop.test"]))
    );
}

#[test]
fn a_path_that_stays_in_the_old_class_gets_an_event() {
    for (path, is_reported) in [("/admin", true), ("/", false)] {
        let (mut world, mut old) = (World::new(), ingress(&[]));
        old["spec"]["ingressClassName"] = "nginx".into();
        old["spec"]["rules"][0]["http"]["paths"][0]["path"] = path.into();
        world.put(Kind::Ingress, "a/shop", ingress(&[]));
        world.put(Kind::Ingress, "a/old", old);
        assert_eq!(
            events(&world, "a").contains("Ingress a/old, which has another class"),
            is_reported
        );
    }
}

#[test]
fn auth_cache_key_caches_admissions_for_their_duration() {
    for (key, duration, ttl_s, has_event) in [
        ("$cookie_id", None, Some(300), false),
        ("$cookie_id", Some("200 10m, 202 1m 30s, 401 5s"), Some(90), false),
        ("$cookie_id", Some("1d12h"), Some(3_600), false),
        ("$cookie_id", Some("401 5m"), None, true),
        ("$cookie_id", Some("200 500ms"), None, true),
        ("", Some("200 5m"), None, false),
    ] {
        let mut annotations = vec![("auth-url", "http://web.a.svc/"), ("auth-cache-key", key)];
        annotations.extend(duration.map(|it| ("auth-cache-duration", it)));
        let mut world = World::new();
        world.put(Kind::Ingress, "a/shop", ingress(&annotations));
        let filter = &shop(&world)["protections"][0]["forward_auth"];
        assert!(filter.is_object(), "{}", shop(&world));
        assert_eq!(filter["cache"]["ttl_s"], json!(ttl_s), "{duration:?}");
        assert_eq!(events(&world, "a").contains("auth-cache"), has_event, "{duration:?}");
    }
}
