//! Behavior of the original that a conversion must keep, or report.

use serde_json::{Value, json};

use super::{convert, resource, try_import};
use crate::{Imported, Product};

const POOL: &str = "ltm pool web { members { 192.0.2.1:80 { } } }\n";

/// An HTTP virtual server `v` with these objects and properties.
fn server(objects: &str, properties: &str) -> Imported {
    let server = "ltm virtual v { destination 192.0.2.9:80 pool web profiles { http { } }";
    convert(Product::Bigip, &format!("{POOL}{objects}\n{server} {properties} }}"))
}

fn irule(code: &str) -> Imported {
    let group = "ltm data-group internal office { records { 10.0.0.0/8 { } } type ip }";
    server(&format!("{group}\nltm rule r {{\nwhen HTTP_REQUEST {{\n{code}\n}}\n}}"), "rules { r }")
}

fn spec<'a>(imported: &'a Imported, kind: &str, name: &str) -> &'a Value {
    &resource(imported, kind, name)["spec"]
}

fn rules(imported: &Imported) -> String {
    spec(imported, "policies", "v")["rules"].to_string()
}

#[test]
fn restrictions_that_are_not_converted_deny() {
    for imported in [
        irule("set bad 0\nregexp evil [HTTP::uri] bad\nif { $bad } { reject }"),
        irule("if { [HTTP::username] eq \"a\" } { return }\nHTTP::respond 401"),
        irule("if { [HTTP::path] eq \"/a\" } { HTTP::redirect /[b64encode a] }"),
        server("", "auth { ldap }"),
        server("security firewall global-rules { enforced-policy p }", ""),
        server("ltm profile client-ssl c { defaults-from parent }", "profiles add { c }"),
    ] {
        assert_eq!(imported.report.summary.denied, 1, "{}", imported.yaml);
        assert!(imported.yaml.contains("Access denied"), "{}", imported.yaml);
    }
}

#[test]
fn restrictions_are_converted() {
    let methods =
        "ltm profile http h { enforcement { known-methods { GET POST } unknown-method reject } }";
    let cache = "ltm profile web-acceleration w { cache-uri-exclude { /a } }";
    for (imported, expected) in [
        (server(methods, "profiles add { h }"), r#"{"not":{"method":["GET","POST"]}}"#),
        (server(cache, "profiles add { w }"), r#"{"disable":["cache"]}"#),
        (irule("if { [whereis a] } { CACHE::disable }"), r#"{"disable":["cache"]}"#),
        (irule("if { [class match [HTTP::header X] equals office] } { drop }"), r"^10\\."),
        (irule("switch [HTTP::path] /a { } default { drop }"), r#"{"not":{"path""#),
        (irule("# if { 1 } {\nforeach h {A B} { HTTP::header remove $h }"), r#"["A","B"]"#),
    ] {
        assert!(rules(&imported).contains(expected), "{}", imported.yaml);
    }
}

#[test]
fn a_disabled_event_skips_later_irules() {
    let first =
        "ltm rule a { when HTTP_REQUEST { if { [HTTP::path] eq \"/a\" } { event disable } } }";
    let imported =
        server(&format!("{first}\nltm rule b {{ when HTTP_REQUEST {{ drop }} }}"), "rules { a b }");
    assert!(rules(&imported).contains(r#"{"not":{"path":{"exact":"/a"}}}"#), "{}", imported.yaml);
}

#[test]
fn rewrites_keep_the_path_and_the_query_apart() {
    let imported = irule(
        "if { [HTTP::uri] eq \"/u\" } { HTTP::uri /v }\nif { [HTTP::path] eq \"/w\" } { HTTP::uri /pre[HTTP::uri] }",
    );
    let rules = rules(&imported);
    assert!(rules.contains("/pre${path}") && !rules.contains("variables"), "{}", imported.yaml);
}

#[test]
fn branches_that_exclude_each_other_need_no_negation() {
    for body in ["HTTP::redirect /new", "pool web; return", "HTTP::uri /new"] {
        let arms = (0..60).map(|it| format!("/p{it} {{ {body} }}\n")).collect::<Vec<_>>().concat();
        let imported = irule(&format!("switch [HTTP::path] {{ {arms} }}"));
        assert!(!rules(&imported).contains("\"not\""), "{}", imported.yaml);
        assert_eq!(imported.report.summary.unconverted, 0);
    }
}

#[test]
fn virtual_servers_that_share_an_address_keep_their_refusals() {
    let text = "ltm virtual a { destination 192.0.2.9:0 pool web source 10.0.0.0/8 }\n\
        ltm virtual b { destination 192.0.2.9:22 reject }\n\
        ltm virtual c { destination 192.0.2.9:25 source 10.0.0.0/8 reject }\n\
        ltm virtual d { destination 192.0.2.9:25 pool web }";
    let imported = convert(Product::Bigip, &format!("{POOL}{text}"));
    let any_port = spec(&imported, "virtual_servers", "a");
    assert_eq!(any_port["port_ranges"], json!(["1-21", "23-24", "26-65535"]));
    assert_eq!(any_port["packets"]["allow_regions"], json!(["a-allowed"]));
    let rules = &spec(&imported, "virtual_servers", "d")["connection_rules"];
    assert_eq!(*rules, json!([{ "sources": ["10.0.0.0/8"], "action": "deny" }]));
}

#[test]
fn what_is_turned_off_stays_off() {
    for imported in
        [server("ltm virtual-address 192.0.2.9 { enabled no }", ""), server("", "vlans-enabled")]
    {
        assert_eq!(spec(&imported, "virtual_servers", "v")["enabled"], false);
    }
}

#[test]
fn monitors_accept_what_big_ip_accepts() {
    let monitor = |kind: &str, lines: &str| {
        let text = format!(
            "ltm monitor {kind} m {{ {lines} }}\nltm pool p {{ monitor m members {{ 192.0.2.1:80 }} }}"
        );
        spec(&convert(Product::Bigip, &text), "monitors", "m").clone()
    };
    assert_eq!(monitor("http", "recv OK")["tcp"]["steps"][0]["expect_regex"], "(?is)OK");
    assert_eq!(monitor("http", "recv \"200 OK\"")["http"]["expect_status"], json!(["200"]));
    assert_eq!(
        monitor("http", "recv error reverse enabled")["http"],
        json!({ "expect_status": ["200-599"] })
    );
    assert_eq!(monitor("radius", "")["type"], "udp");
}

#[test]
fn tmsh_commands_change_earlier_objects() {
    let text = "cd /A\ncreate ltm pool p members add { 192.0.2.1:80 }\n\
        modify ltm pool p members modify { 192.0.2.1:80 { state user-down } }\n\
        cd /B\ncreate ltm pool p members add { 192.0.2.2:80 }\ndelete ltm pool p";
    let imported = convert(Product::Bigip, text);
    let member = json!({ "address": "192.0.2.1", "port": 80, "admin_state": "forced_offline" });
    assert_eq!(spec(&imported, "pools", "p")["members"], json!([member]));
    assert!(!imported.yaml.contains("192.0.2.2"));
}

#[test]
fn separate_imports_have_separate_traffic_groups() {
    let numbers = ["192.0.2.8", "192.0.2.9"].map(|address| {
        let text = format!("{POOL}ltm virtual v {{ destination {address}:80 pool web }}");
        let name = format!("traffic-group-1-{address}");
        spec(&convert(Product::Bigip, &text), "traffic_groups", &name)["virtual_router_id"].clone()
    });
    assert_ne!(numbers[0], numbers[1]);
}

#[test]
fn only_security_objects_in_use_affect_traffic() {
    let objects = "asm predefined-policy /Common/a { }\nltm default-node-monitor { rule none }\nsecurity firewall policy /Common/p { }";
    assert_eq!(server(objects, "").report.summary.unconverted, 0);
    assert_eq!(server(objects, "fw-enforced-policy p").report.summary.unconverted, 1);
}

#[test]
fn certificates_are_found_in_the_filestore() {
    let text = "sys file ssl-cert /Common/a.crt {\ncache-path /config/filestore/files_d/c/:Common:a.crt_1_1\n}\n\
        ltm profile client-ssl c { cert /Common/a.crt key /Common/a.crt }\n\
        ltm virtual v { destination 192.0.2.9:443 profiles { c { } http { } } }";
    let stored = "ucs/var/tmp/filestore_temp/files_d/c/:Common:a.crt_1_1";
    let imported =
        try_import(Product::Bigip, &[("ucs/config/bigip.conf", text), (stored, "")]).unwrap();
    assert!(imported.report.missing_files.is_empty(), "{}", imported.yaml);
}

#[test]
fn common_idioms_for_responses_are_converted() {
    let code = "if { ![HTTP::header exists A] } { HTTP::header insert A b }\n\
        if { [HTTP::is_redirect] } { HTTP::header replace Location [string map {http: https:} [HTTP::header Location]] }\n\
        foreach c [HTTP::cookie names] { HTTP::cookie secure $c enable }";
    let session = "ltm rule s { when HTTP_REQUEST { persist uie [HTTP::cookie ID] } }";
    let imported = server(
        &format!("ltm rule r {{ when HTTP_RESPONSE {{ {code} }} }}\n{session}"),
        "rules { r s }",
    );
    assert_eq!(imported.report.summary.unconverted, 0, "{:#?}", imported.report.entries);
    assert_eq!(spec(&imported, "virtual_servers", "v")["persistence"]["name"], "ID");
    assert!(["https:", "$1; Secure", r#""A":"b""#].iter().all(|it| rules(&imported).contains(it)));
}
