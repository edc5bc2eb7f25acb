//! A restriction that cannot be converted denies its traffic.

use super::{convert, lines, resource};
use crate::{Outcome, Product};

#[test]
fn an_unconverted_restriction_denies_and_comes_first_in_the_report() {
    let haproxy = |rule| format!("listen a\n bind :80\n {rule}\n mode http\n server a 192.0.2.1");
    let nginx =
        |rule| format!("server {{\nlocation / {{\n{rule}\nproxy_pass http://192.0.2.1;}}}}");
    let irule = "ltm rule r {\nwhen HTTP_REQUEST {\nif { [whereis [IP::client_addr] isp] eq \"x\" } { reject }\n}\n}\n\
        ltm virtual v { destination 192.0.2.9:80 profiles { http { } } rules { r } }";
    for (product, text) in [
        (Product::Haproxy, haproxy("http-request deny if { lua.is_bad -m bool }")),
        (Product::Haproxy, haproxy("http-request deny unless { src -f /missing.lst }")),
        (Product::Nginx, nginx("access_by_lua_block { check() }")),
        (Product::Nginx, nginx("if ($unknown_module_variable) { return 403; }")),
        (Product::Nginx, nginx("include /etc/nginx/allowed-ips.conf;")),
        (Product::Bigip, irule.to_owned()),
    ] {
        let imported = convert(product, &text);
        let first = &imported.report.entries[0];
        assert_eq!((first.outcome, first.line), (Outcome::Denied, 3), "{text}");
        assert!(imported.yaml.contains("the restriction on line 3 "), "{}", imported.yaml);
    }
}

#[test]
fn a_route_with_an_unknown_condition_is_left_out_and_denies_nothing() {
    let text = "frontend a\n bind :80\n use_backend b if { lua.is_new -m bool }\n mode http\n default_backend c\n\
        backend b\n mode http\n server b 192.0.2.1:80\nbackend c\n mode http\n server c 192.0.2.2:80\n";
    let imported = convert(Product::Haproxy, text);
    assert!(lines(&imported, Outcome::Unconverted).contains(&3));
    assert_eq!(imported.report.summary.denied, 0);
    assert_eq!(resource(&imported, "virtual_servers", "a")["spec"]["pool"], "c");
}

#[test]
fn an_unconverted_connection_rule_denies_every_source() {
    let text = "listen a\n bind :25\n tcp-request connection reject if { lua.is_bad -m bool }\n server a 192.0.2.1\n";
    let imported = convert(Product::Haproxy, text);
    assert_eq!(lines(&imported, Outcome::Denied), [3]);
    let server = resource(&imported, "virtual_servers", "a").to_string();
    assert!(server.contains("\"deny\"") && !server.contains("\"allow\""), "{server}");
}

#[test]
fn a_restriction_also_sees_the_path_as_it_was_sent() {
    for (test, is_needed) in
        [("path_beg /a", false), ("path_end .php", true), ("path_sub //", true)]
    {
        let text = format!("listen a :80\n mode http\n http-request deny if {{ {test} }}");
        let yaml = convert(Product::Haproxy, &text).yaml;
        assert_eq!(yaml.contains("${url}"), is_needed, "{yaml}");
    }
}

#[test]
fn a_regex_location_matches_encoded_characters() {
    let yaml = convert(Product::Nginx, r#"server { location ~ "é|[<{]|\s" { deny all; } }"#).yaml;
    for encoding in ["%C3%A9", "%3C", "%7B", "%20"] {
        assert!(yaml.contains(encoding), "{yaml}");
    }
}

#[test]
fn only_a_redirect_to_a_login_page_is_a_restriction() {
    for (target, denied) in [("/login", 1), ("/authors", 0)] {
        let rule = format!("http-request redirect location {target} if {{ lua.is_new -m bool }}");
        let imported = convert(Product::Haproxy, &format!("listen a :80\n mode http\n {rule}"));
        assert_eq!(imported.report.summary.denied, denied, "{target}");
    }
}

#[test]
fn a_long_block_list_is_converted() {
    let bots: String = (0..700).map(|i| format!("~*bot{i}x 1;\n")).collect();
    let text =
        format!("map $http_user_agent $bad {{ {bots} }} server {{ if ($bad) {{ return 403; }} }}");
    let summary = convert(Product::Nginx, &text).report.summary;
    assert_eq!((summary.denied, summary.unconverted), (0, 0));
}

#[test]
fn an_address_in_a_header_is_compared_with_networks() {
    let networks = crate::networks::Networks::parse(["10.16.0.0/12", "192.0.2.7"]).unwrap();
    let is_in = |address: &str| crate::policy::Cond::address_in(&address.into(), &networks);
    for (address, expected) in
        [("10.31.0.1", true), ("10.32.0.1", false), ("192.0.2.7", true), ("192.0.2.70", false)]
    {
        assert_eq!(is_in(address), crate::policy::Cond::Const(expected), "{address}");
    }
}

#[test]
fn a_virtual_server_for_some_vlans_is_disabled() {
    let imported = convert(
        Product::Bigip,
        "ltm pool p { members { 192.0.2.1:80 { } } }
        ltm virtual v { destination 192.0.2.9:80 pool p vlans-enabled
        vlans { inside } }",
    );
    assert_eq!(lines(&imported, Outcome::Denied), [3]);
    assert_eq!(resource(&imported, "virtual_servers", "v")["spec"]["enabled"], false);
}
