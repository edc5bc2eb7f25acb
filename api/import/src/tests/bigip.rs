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
        sys file ssl-key /Common/a.crt {\ncache-path /config/filestore/files_d/k/:Common:a.crt_2_1\n}\n\
        ltm profile client-ssl c { cert /Common/a.crt key /Common/a.crt }\n\
        ltm virtual v { destination 192.0.2.9:443 profiles { c { } http { } } }";
    let stored = "ucs/var/tmp/filestore_temp/files_d/c/:Common:a.crt_1_1";
    let key = "ucs/var/tmp/filestore_temp/files_d/k/:Common:a.crt_2_1";
    let files = [("ucs/config/bigip.conf", text), (stored, "certificate"), (key, "key")];
    let imported = try_import(Product::Bigip, &files).unwrap();
    let expected = json!({ "chain_pem": "certificate", "private_key_pem": "key" });
    assert_eq!(*spec(&imported, "certificates", "a"), expected);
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

#[test]
fn rules_test_the_state_of_a_pool() {
    let fallback = "ltm profile http h { fallback-host https://status.example/ }";
    let failed = "ltm rule r {\nwhen LB_FAILED { HTTP::respond 503 content sorry }\n}";
    for imported in [
        irule("if { [active_members web] < 1 } { HTTP::respond 503 content sorry }"),
        irule("if { [active_members [LB::server pool]] == 0 } { HTTP::redirect /sorry }"),
        server(fallback, "profiles add { h }"),
        server(failed, "rules { r }"),
    ] {
        let rule = &spec(&imported, "policies", "v")["rules"][0];
        assert_eq!(rule["when"], json!({ "pool_down": { "pool": "web" } }), "{}", imported.yaml);
        assert_eq!(imported.report.summary.unconverted, 0, "{}", imported.yaml);
    }
}

#[test]
fn irules_keep_what_the_original_does() {
    for (code, expected) in [
        (r#"switch -regexp [HTTP::path] { "\\.bak$" { drop } }"#, r#""regex":"\\.bak$""#),
        (r#"set a /old; HTTP::path [string map [list $a /new] [HTTP::path]]"#, "/new"),
        ("HTTP::redirect [HTTP::uri]/", r#""set":"${path}/""#),
        ("HTTP::header replace X-User [X509::subject a]", r#""remove":["X-User"]"#),
        ("if { [HTTP::header Content-Length] > 99 } { drop }", "^0*(?:100|"),
        ("if { [string length [HTTP::path]] > 99 } { drop }", "^.{100}"),
        ("SSL::cert mode require", "Access denied"),
        (
            "HTTP::path [string tolower [HTTP::path]]\nif { [HTTP::path] eq \"/a\" } { drop }",
            "(?i)^/a$",
        ),
        (
            "HTTP::header replace A [whereis a]\nif { [HTTP::header A] ne \"US\" } { drop }",
            "Access denied",
        ),
        ("virtual other", "Access denied"),
    ] {
        let imported = irule(code);
        assert!(rules(&imported).contains(expected), "{}", imported.yaml);
    }
}

#[test]
fn further_restrictions_deny() {
    let library = "ltm rule lib {\nproc check {} { reject }\n}\nltm rule r {\nwhen HTTP_REQUEST { call lib::check }\n}";
    let counter = "ltm rule r {\nwhen CLIENT_ACCEPTED { set n 0 }\nwhen HTTP_REQUEST {\nif { $n } { drop }\nset n 1\n}\n}";
    for imported in [
        server(library, "rules { r }"),
        server(counter, "rules { r }"),
        server("security bot-defense profile bots { }", "profiles add { bots }"),
        server(
            "ltm profile client-ssl c { peer-cert-mode require ca-file a ocsp o }",
            "profiles add { c }",
        ),
    ] {
        assert_eq!(imported.report.summary.denied, 1, "{}", imported.yaml);
    }
}

#[test]
fn as3_has_defaults_of_its_own_and_no_setting_is_dropped_silently() {
    let members =
        json!([{ "servicePort": 80, "serverAddresses": ["192.0.2.1"], "priorityGroup": 5 }]);
    let application = json!({
        "a": { "class": "Service_Address", "virtualAddress": "192.0.2.9" },
        "p": { "class": "Pool", "members": members },
        "h": { "class": "HTTP_Profile", "hstsInsert": true, "whiteOutHeader": "X-A", "allowedResponseHeaders": ["B"] },
        "v": { "class": "Service_HTTP", "virtualAddresses": [{ "use": "a" }], "pool": "p", "profileHTTP": { "use": "h" } },
    });
    let imported = convert(
        Product::Bigip,
        &json!({ "t": { "class": "Tenant", "app": application } }).to_string(),
    );
    assert_eq!(spec(&imported, "pools", "p")["members"][0]["priority"], 5);
    for header in ["X-Forwarded-For", "X-A", "max-age=7862400"] {
        assert!(rules(&imported).contains(header), "{}", imported.yaml);
    }
    assert_eq!(imported.report.summary.unconverted, 1);
}

#[test]
fn a_shell_script_with_tmsh_commands_is_read() {
    let script = "set -e\necho start\n\
        tmsh -c \"create ltm pool p members add { 192.0.2.1:80 }; create ltm virtual v destination 192.0.2.9:80 pool p\"\n\
        tmsh mod ltm virtual all disabled\ntmsh publish ltm policy Drafts/a\n";
    let imported = convert(Product::Bigip, script);
    assert_eq!(imported.report.summary.invalid, 0);
    assert_eq!(spec(&imported, "virtual_servers", "v")["enabled"], false);
}

#[test]
fn an_archive_is_read_without_backups_and_built_in_files() {
    let names = ["bigip.conf", "bigip.conf.bak", "bigip_base.conf", "profile_base.conf"];
    let paths = names.map(|it| format!("config/{it}"));
    let main = Product::Bigip.main_files(paths.iter().map(|it| (it.as_str(), "#TMSH-VERSION: 15")));
    assert_eq!(main, ["config/bigip.conf", "config/bigip_base.conf"]);
}

#[test]
fn an_irule_turns_off_tls_to_the_members() {
    let rule = "ltm rule r {\nwhen HTTP_REQUEST { if { [HTTP::path] eq \"/a\" } { SSL::disable serverside } }\n}";
    let imported = server(rule, "rules { r } profiles add { serverssl }");
    assert!(rules(&imported).contains(r#""pool":"web-2""#), "{}", imported.yaml);
    let has_tls = ["web", "web-2"].map(|it| spec(&imported, "pools", it)["tls"].is_object());
    assert_eq!(has_tls, [true, false]);
}

#[test]
fn a_service_on_all_addresses_is_not_a_router() {
    let text = r#"{"class": "ADC", "t": {"class": "Tenant", "a": {"class": "Application",
        "v": {"class": "Service_HTTP", "virtualAddresses": ["0.0.0.0"], "virtualPort": 8080, "pool": "p", "snat": "auto"},
        "p": {"class": "Pool", "members": [{"servicePort": 80, "serverAddresses": ["192.0.2.1"]}]}}}}"#;
    let yaml = convert(Product::Bigip, text).yaml;
    assert!(yaml.contains("addresses: [0.0.0.0]") && !yaml.contains("traffic_groups"), "{yaml}");
}
