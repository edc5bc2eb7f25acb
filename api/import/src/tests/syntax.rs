//! Each language's quoting, variables, includes and errors.

use super::{convert, lines, resource, try_import};
use crate::{Outcome, Product};

#[test]
fn a_byte_order_mark_and_crlf_change_nothing() {
    for (product, text) in [
        (Product::Haproxy, include_str!("../../samples/haproxy/shop.cfg")),
        (Product::Nginx, include_str!("../../samples/nginx/nginx.conf")),
        (Product::Keepalived, include_str!("../../samples/keepalived/keepalived.conf")),
        (Product::Bigip, include_str!("../../samples/bigip/bigip.conf")),
    ] {
        let from_windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        assert_eq!(convert(product, &from_windows).yaml, convert(product, text).yaml);
    }
}

#[test]
fn haproxy_quotes_variables_and_conditional_blocks() {
    let text = r#"
defaults base
    mode http
    timeout server 7s
defaults
    timeout server 9s
listen web from base # 注释
    bind ":${PORT-8080}"
    http-request set-header X-A a\ b\#"$TIER"'$TIER'
.if streq("$TIER",gold)
    server gold 192.0.2.1:80
.else
    server other 192.0.2.2:80
.endif
"#;
    let imported = try_import(Product::Haproxy, &[("main", text), ("$TIER", "gold")]).unwrap();
    let server = &resource(&imported, "virtual_servers", "web")["spec"];
    assert_eq!(server["ports"][0], 8080);
    assert_eq!(server["http"]["response_timeout_ms"], 7_000);
    assert!(imported.yaml.contains("a b#gold$$TIER"), "{}", imported.yaml);
    assert!(imported.yaml.contains("192.0.2.1") && !imported.yaml.contains("192.0.2.2"));
}

#[test]
fn haproxy_keywords_of_old_versions_are_converted() {
    let text = "listen old 0.0.0.0:80\n mode http\n srvtimeout 5000\n reqadd X-A:\\ b\n \
        block if { path_beg /x }\n server a 192.0.2.1:80\n";
    let imported = convert(Product::Haproxy, text);
    assert_eq!(lines(&imported, Outcome::Converted), [1, 2, 3, 4, 5, 6]);
}

#[test]
fn nginx_includes_are_found_in_a_copy_and_keep_their_file_and_line() {
    let files = [
        ("copy/nginx.conf", "http { include /etc/nginx/conf.d/*.conf; }"),
        ("copy/conf.d/a.conf", "server {\n listen 81;\n bogus on;\n return 200 'a;\\'b}'; }"),
        ("copy/conf.d/b.conf", "server { listen ${PORT}; return 204; }"),
        ("copy/conf.d/c.off", "server { listen 83; return 204; }"),
        ("$PORT", "82"),
    ];
    let imported = try_import(Product::Nginx, &files).unwrap();
    let first = &imported.report.entries[0];
    assert_eq!((first.file.as_str(), first.line), ("copy/conf.d/a.conf", 3));
    let has = |text| imported.yaml.contains(text);
    assert!(has("[81]") && has("[82]") && !has("[83]") && has("a;'b}"), "{}", imported.yaml);
}

#[test]
fn a_missing_certificate_withholds_the_configuration() {
    let text = "listen a\n bind :443 ssl crt /etc/ssl/a.pem\n server a 192.0.2.1:80\n";
    let imported = convert(Product::Haproxy, text);
    assert_eq!(imported.report.missing_files, ["/etc/ssl/a.pem"]);
    assert!(imported.configuration.is_none() && imported.yaml.contains("!file"));
}

#[test]
fn keepalived_variables_and_host_conditions() {
    let text = "$VIP=192.0.2.10\nvrrp_instance web\n{ ! comment\n virtual_router_id 7\n \
        virtual_ipaddress {\n@lb1 ${VIP}/24\n@^lb1 192.0.2.99/24\n }\n}\n";
    let files = [("main", text), ("$KEEPALIVED_CONFIG_ID", "lb1")];
    let imported = try_import(Product::Keepalived, &files).unwrap();
    let group = resource(&imported, "traffic_groups", "web").to_string();
    assert!(group.contains("192.0.2.10") && !group.contains("192.0.2.99"), "{group}");
}

#[test]
fn tmsh_commands_mean_the_same_as_bigip_conf() {
    let stored = "ltm pool /Common/p { members { /Common/192.0.2.1:80 { address 192.0.2.1 } } }\n\
        ltm virtual /Common/v { destination /Common/192.0.2.9:443 ip-protocol tcp pool /Common/p }";
    let commands = "create ltm pool p members add { 192.0.2.1:http }\n\
        tmsh create /ltm virtual v destination 192.0.2.9:https ip-protocol tcp pool p";
    let [stored, commands] = [stored, commands].map(|text| convert(Product::Bigip, text));
    assert_eq!(resource(&stored, "virtual_servers", "v")["spec"]["ports"][0], 443);
    assert_eq!(stored.configuration, commands.configuration);
}

#[test]
fn a_syntax_error_is_reported_on_its_line() {
    for (product, text) in [
        (Product::Haproxy, "listen a\n bind \":80\n"),
        (Product::Nginx, "server { listen 80; return 204; }\n}\n"),
        (Product::Nginx, "\nserver { listen 80; return 204;\n"),
        (Product::Keepalived, "\nvrrp_instance a {\n virtual_router_id 1\n"),
        (Product::Bigip, "\nltm pool p {\n"),
    ] {
        assert_eq!(lines(&convert(product, text), Outcome::Invalid), [2], "{text}");
    }
}

#[test]
fn the_output_of_nginx_dash_capital_t_is_split_into_its_files() {
    let dump = "nginx: the configuration file /etc/nginx/nginx.conf syntax is ok\n\
        # configuration file /etc/nginx/nginx.conf:\nhttp { include /etc/nginx/conf.d/*.conf; }\n\n\
        # configuration file /etc/nginx/conf.d/a.conf:\nserver { listen 81;\n bogus on; return 204; }\n";
    let local = ("/etc/nginx/conf.d/b.conf", "server { listen 82; return 204; }");
    let imported = try_import(Product::Nginx, &[("dump", dump), local]).unwrap();
    let first = &imported.report.entries[0];
    assert_eq!((first.file.as_str(), first.line), ("/etc/nginx/conf.d/a.conf", 2));
    assert_eq!(imported.report.resource_counts["virtual_servers"], 1);
}
