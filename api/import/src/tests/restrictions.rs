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
