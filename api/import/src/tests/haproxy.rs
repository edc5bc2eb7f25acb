//! Behavior of the original that a conversion must keep, or report.

use serde_json::{Value, json};

use super::{convert, lines, resource};
use crate::policy::regex::is_match;
use crate::{Imported, Outcome, Product};

/// Imports a frontend whose `rules` start on line 6. They can end with further sections.
fn frontend(mode: &str, bind: &str, rules: &str) -> Imported {
    let text = format!(
        "defaults\nmode {mode}\nfrontend f\nbind :80 {bind}\ndefault_backend a\n{rules}\nbackend a\nserver s 192.0.2.1:80\n"
    );
    convert(Product::Haproxy, &text)
}

fn rules(imported: &Imported) -> &[Value] {
    resource(imported, "policies", "f")["spec"]["rules"].as_array().unwrap()
}

#[test]
fn an_acl_compares_each_value_of_a_header_or_raw_parameter() {
    for (acl, matching, other) in [
        ("hdr_reg(x) ^ba.*d$", "a, bad", "ba, d"),
        ("req.hdr(x),lower -m str bad", "a,\tBAD", "not bad"),
        ("hdr_ip(x) 10.0.0.0/8", "10.1.1.1, 192.0.2.1", "110.1.1.1"),
        ("hdr_val(content-length) gt 1290", "1300", "1290"),
        ("url_param(debug) 1", "a=1;debug=1", "nodebug=1"),
        ("url_param(q) -m sub %27", "q=a%27", "q=a&r=%27"),
    ] {
        let imported = frontend("http", "", &format!("http-request deny if {{ {acl} }}"));
        let when = rules(&imported).last().unwrap()["when"].as_object().unwrap();
        let regex = when.values().find_map(|it| it["regex"].as_str()).unwrap();
        assert!(is_match(regex, matching) && !is_match(regex, other), "{acl}: {regex}");
    }
}

#[test]
fn a_missing_header_is_not_an_empty_one() {
    let imported = frontend("http", "", "http-request deny if { hdr(x) -m len 0 }");
    assert_eq!(rules(&imported)[0]["when"]["all"][0], json!({ "header": { "name": "x" } }));
}

#[test]
fn headers_are_copied_by_last_value_and_replaced_in_place() {
    let imported = frontend(
        "http",
        "",
        "http-request set-header A %[hdr(b)]\nhttp-request replace-header Cookie ^(.*)a=1$ \\1a=2",
    );
    let rules = rules(&imported);
    let extract = rules[0]["variables"][0]["extract"].as_str().unwrap();
    assert_eq!(crate::policy::regex::capture(extract, 1, "p, q").unwrap(), "q");
    assert_eq!(rules.last().unwrap()["request_headers"]["replace"][0]["to"], "$1a=2");
}

#[test]
fn set_src_affects_only_later_rules_and_reads_its_own_header() {
    let text = "http-request deny unless { src 192.0.2.0/24 }\nhttp-request set-src hdr(cf-connecting-ip)\nhttp-request deny if { src 10.0.0.0/8 }";
    let imported = frontend("http", "", text);
    assert_eq!(rules(&imported)[0]["when"], json!({ "not": { "source": ["192.0.2.0/24"] } }));
    assert!(
        imported.yaml.contains("${header.cf-connecting-ip}")
            && !imported.yaml.contains("trusted_proxies")
    );
}

#[test]
fn connection_rules_test_the_sender_of_a_proxy_protocol_header() {
    let imported =
        frontend("tcp", "accept-proxy", "tcp-request connection reject unless { src 192.0.2.9 }");
    let spec = &resource(&imported, "virtual_servers", "f")["spec"];
    assert_eq!(spec["accept_proxy_protocol"], json!({ "trusted_sources": ["192.0.2.9/32"] }));
    assert!(spec["connection_rules"].is_null());
}

#[test]
fn restrictions_in_responses_and_behind_lost_routes_still_refuse() {
    let guarded = "use_backend b if { lua.x -m bool }\nbackend b\nserver s 192.0.2.1:80\n";
    for (mode, text) in [
        ("http", "http-response deny if { status 500 }".to_owned()),
        ("http", format!("{guarded}http-request deny unless {{ src 10.0.0.0/8 }}")),
        ("tcp", format!("{guarded}tcp-request content reject unless {{ src 10.0.0.0/8 }}")),
    ] {
        assert_eq!(lines(&frontend(mode, "", &text), Outcome::Denied), [6], "{text}");
    }
    let imported = frontend("tcp", "", "use_backend sink if { src 10.0.0.0/8 }\nbackend sink");
    let rules = &resource(&imported, "virtual_servers", "f")["spec"]["connection_rules"];
    assert_eq!(*rules, json!([{ "action": "deny", "sources": ["10.0.0.0/8"] }]));
}

#[test]
fn requests_that_haproxy_answers_do_not_reach_members() {
    for (text, expected) in [
        ("stats uri /stats", "status: 404"),
        ("monitor-uri /up", "no-cache"),
        ("redirect location /login?to=%[path,url_enc]", "to=${var.sent_path}"),
        ("http-request return lf-string %[src]", "status: 503"),
        ("reqideny ^TRACE", "(?i)^TRACE$"),
    ] {
        let imported = frontend("http", "", text);
        assert!(imported.yaml.contains(expected), "{}", imported.yaml);
    }
}

#[test]
fn a_rewrite_that_would_corrupt_the_query_is_reported() {
    let imported = frontend("http", "", "http-request set-query %[query,regsub(token=[^&]*,)]");
    assert_eq!(lines(&imported, Outcome::Unconverted), [6]);
    let imported = frontend("http", "", "redirect prefix / append-slash");
    assert_eq!(rules(&imported).last().unwrap()["action"]["redirect"]["path"]["set"], "${path}/");
}

#[test]
fn a_server_is_never_judged_by_the_check_port_of_another() {
    let pool = |first, second| {
        let text = format!(
            "backend b\ntimeout connect 1min\nserver x 192.0.2.1:1 check port {first}\nserver y 192.0.2.1:2 check port {second}"
        );
        convert(Product::Haproxy, &text)
    };
    let imported = pool(8, 9);
    assert_eq!(resource(&imported, "pools", "b")["spec"]["members"][1]["monitors"], json!(["b-2"]));
    assert_eq!(["b", "b-2"].map(|it| &resource(&imported, "monitors", it)["spec"]["port"]), [8, 9]);
    assert_eq!(pool(8, 8).report.resource_counts["monitors"], 1);
    assert_eq!(resource(&pool(8, 8), "pools", "b")["spec"]["connect_timeout_ms"], 60_000);
}

#[test]
fn a_certificate_store_gives_the_files() {
    let imported = frontend(
        "http",
        "ssl crt @web/site",
        "crt-store web\ncrt-base /tls\nkey-base /keys\nload crt a.crt key a.key alias site",
    );
    assert!(imported.yaml.contains("/tls/a.crt") && imported.yaml.contains("/keys/a.key"));
}

#[test]
fn rejecting_a_server_name_leaves_the_other_names_open() {
    let imported = frontend(
        "tcp",
        "",
        "tcp-request content reject if { req.ssl_sni b.test } !{ src 10.0.0.1 }",
    );
    let spec = &resource(&imported, "virtual_servers", "f")["spec"];
    assert_eq!(
        spec["tls_passthrough"]["routes"],
        json!([{ "server_names": ["b.test"], "pool": "refused" }])
    );
    assert!(spec["connection_rules"].is_null() && lines(&imported, Outcome::Denied) == [6]);
}

#[test]
fn a_check_keeps_its_meaning_and_hides_its_password() {
    let monitor = |rules| {
        let imported =
            convert(Product::Haproxy, &format!("backend b\n{rules}\nserver x 192.0.2.1:1 check"));
        resource(&imported, "monitors", "b")["spec"].clone()
    };
    assert_eq!(
        monitor("option httpchk\nhttp-check expect string up")["http"]["expect_status"],
        json!(["200-599"])
    );
    let redis = monitor(
        "option tcp-check\ntcp-check send AUTH\\ s3cret\\r\\n\ntcp-check expect string +OK",
    );
    assert_eq!(
        [&redis["password"], &redis["tcp"]["steps"][0]["send"]],
        ["s3cret", "AUTH ${password}\r\n"]
    );
}

#[test]
fn rules_test_the_state_of_a_backend() {
    let down = json!({ "pool_down": { "pool": "a" } });
    let more = "backend b\nserver s 192.0.2.2:80\nserver t 192.0.2.3:80\nserver u 192.0.2.4:80";
    let few = json!({ "pool_down": { "pool": "b", "min_members": 2 } });
    for (rule, expected) in [
        ("use_backend b if { nbsrv(a) eq 0 }", down.clone()),
        ("use_backend b if !{ srv_is_up(a/s) }", down.clone()),
        ("use_backend b if { nbsrv(b) ge 2 }", json!({ "not": few })),
        ("http-request deny if { nbsrv(b) lt 2 }", few.clone()),
        ("errorloc 503 https://status.example/", down.clone()),
        (
            "monitor-uri /up\nmonitor fail if { nbsrv(a) lt 1 }",
            json!({ "all": [{ "path": { "exact": "/up" } }, down] }),
        ),
    ] {
        let imported = frontend("http", "", &format!("{rule}\n{more}"));
        assert_eq!(rules(&imported)[0]["when"], expected, "{}", imported.yaml);
        assert_eq!(imported.report.summary.unconverted, 0, "{rule}");
    }
    let tcp = frontend("tcp", "", "tcp-request connection reject if { nbsrv(a) lt 1 }");
    assert_eq!((lines(&tcp, Outcome::Unconverted), tcp.report.summary.denied), (vec![6], 0));
}

#[test]
fn an_allow_rule_for_users_keeps_its_other_conditions() {
    let users = "userlist u\nuser ann insecure-password a groups dev\nuser bob insecure-password b groups ops";
    let allow = "http-request allow if { src 10.0.0.0/8 } { http_auth_group(u) ops }\n\
        http-request allow if { src 10.0.0.0/8 } METH_GET { http_auth_group(u) dev }";
    let imported = frontend("http", "", &format!("{allow}\nhttp-request deny\n{users}"));
    let rules = rules(&imported);
    let allowed: Vec<_> =
        rules.iter().map(|it| &it["filters"]["basic_auth"]["allowed_users"]).collect();
    assert_eq!(allowed[..2], [&json!(["ann", "bob"]), &json!(["bob"])], "{}", imported.yaml);
    assert_eq!(rules.last().unwrap()["action"]["respond"]["status"], 403);
}

#[test]
fn rules_keep_what_the_original_does() {
    for (rule, expected) in [
        ("http-request deny unless { path_beg /public }", "sent_path"),
        (
            "http-request del-header Cookie unless LOCALHOST\nhttp-request deny unless { cook(a) -m found }",
            "*a=(",
        ),
        ("http-request deny unless { req.fhdr(a) -m bool }", "0*[1-9]"),
        (
            "http-request set-var(txn.a) str(x)\nhttp-request set-var(txn.a,ifnotset) str(y)\nhttp-request deny if { var(txn.a) -m str x }",
            r#""status":403"#,
        ),
        (
            "http-request set-header Host b.example\nhttp-request redirect scheme https",
            r#""host":"b.example""#,
        ),
        ("http-request replace-path ^/v1(.*) \\1", "^/v1[^/]"),
        ("http-request set-path %[path,lower]\nhttp-request deny if { path /a }", "Access denied"),
        (
            "stick-table type ip size 9 store http_req_rate(9s)\nhttp-request track-sc0 src\nuse_backend b if { sc_http_req_rate(0) gt 5 }\nbackend b",
            r#""requests":5"#,
        ),
        (r"rspirep ^(Set-Cookie:.*) \1;\ Secure", r#""to":"$1; Secure""#),
        (r"reqrep ^([^\ ]*\ /)app/(.*) \1\2", "/app/"),
        ("http-response add-header A b unless { res.hdr(a) -m found }", r#""set":{"A":"b"}"#),
        ("http-request del-header Upgrade", "websocket"),
        ("http-request auth realm r", r#"Basic realm=\"r\""#),
        ("http-request redirect location /login?next=%[capture.req.uri]", "next=${path}?${query}"),
        ("redirect prefix / set-cookie SEEN=1", r#""Location":"${path}?${query}""#),
        ("http-request set-path /index.php?a=1", r#""query":{"set":"a=1"}"#),
        ("http-request return hdr Set-Cookie a=1 hdr Set-Cookie b=2", r#"{"Set-Cookie":"b=2"}"#),
        (
            "use_backend b if { lua.is_bad -m bool }\nbackend b\nhttp-request return status 403",
            r#""status":403"#,
        ),
    ] {
        let imported = frontend("http", "", rule);
        assert!(json!(rules(&imported)).to_string().contains(expected), "{}", imported.yaml);
    }
}

#[test]
fn http_restrictions_behind_a_tcp_frontend_are_not_lost() {
    let switched = frontend("tcp", "", "tcp-request content switch-mode http\nhttp-request deny");
    assert_eq!(rules(&switched)[0]["action"]["respond"]["status"], 403);
    let route = "use_backend b if { req.ssl_sni b.example }\nbackend b\nmode http\nhttp-request deny\nserver s 192.0.2.2:80";
    assert_eq!(lines(&frontend("tcp", "", route), Outcome::Denied), [9]);
}

#[test]
fn a_key_that_all_clients_share_keeps_one_member_active() {
    for lines in ["stick on dst", "stick on int(1)"] {
        let text = format!(
            "listen a :3306\n stick-table type ip size 1\n {lines}\n server a 192.0.2.1:1\n server b 192.0.2.2:1"
        );
        let imported = convert(Product::Haproxy, &text);
        let pool = &resource(&imported, "pools", "a")["spec"];
        assert_eq!(
            [
                &pool["members"][0]["priority"],
                &pool["members"][1]["priority"],
                &pool["priority_min_members"]
            ],
            [101, 100, 1]
        );
        assert_eq!(
            (
                &pool["failback"],
                &resource(&imported, "virtual_servers", "a")["spec"]["persistence"]
            ),
            (&json!(false), &json!(null))
        );
    }
}

#[test]
fn pools_that_share_a_table_are_in_one_persistence_group() {
    let text = "listen a :1\n stick-table type ip size 9\n stick on src\n server a 192.0.2.1:1\n\
        listen b :2\n stick on src table a\n server tls 192.0.2.1:2";
    let imported = convert(Product::Haproxy, text);
    assert_eq!(lines(&imported, Outcome::Unconverted), [0; 0]);
    let group = |pool| &resource(&imported, "pools", pool)["spec"]["persistence_table"]["group"];
    assert!(group("a").is_string() && group("a") == group("b"), "{} {}", group("a"), group("b"));
    assert_eq!(resource(&imported, "pools", "b")["spec"]["members"][0]["name"], "a");
}

#[test]
fn balance_first_fills_servers_in_the_order_of_their_ids() {
    let text = "listen a :1\n balance first\n server x 192.0.2.1:1 id 3\n server y 192.0.2.2:1 id 1\n server z 192.0.2.3:1";
    let imported = convert(Product::Haproxy, text);
    let pool = &resource(&imported, "pools", "a")["spec"];
    assert_eq!(
        (&pool["algorithm"], [0, 1, 2].map(|it| &pool["members"][it]["name"])),
        (&json!("first"), [&json!("y"), &json!("z"), &json!("x")])
    );
}

#[test]
fn a_check_of_another_address_is_not_converted() {
    let text = "listen a :1\n server x 192.0.2.1:1 check addr 192.0.2.1\n server y 192.0.2.2:1 check addr 192.0.2.9\n \
        server z 192.0.2.3:1 track x";
    assert_eq!(lines(&convert(Product::Haproxy, text), Outcome::Unconverted), [3, 4]);
}

#[test]
fn each_server_keeps_its_own_check_or_the_one_that_it_tracks() {
    let imported = convert(Product::Haproxy, include_str!("../../samples/haproxy/database.cfg"));
    let pool = &resource(&imported, "pools", "replicas")["spec"];
    let check = |names: &Value| {
        let spec = &resource(&imported, "monitors", names[0].as_str().unwrap())["spec"];
        (spec["port"].clone(), spec["http"]["path"].clone())
    };
    assert_eq!(
        (check(&pool["monitors"]), &pool["members"][0]["monitors"]),
        ((json!(8008), json!("/one")), &Value::Null)
    );
    assert_eq!(check(&pool["members"][1]["monitors"]), (json!(8008), json!("/two")));
    assert_eq!(check(&pool["members"][2]["monitors"]), (json!(9200), Value::Null));
}

#[test]
fn hdr_cnt_counts_values_and_fhdr_cnt_lines() {
    let yaml = |fetch| {
        convert(
            Product::Haproxy,
            &format!("listen a :80\n mode http\n http-request deny if {{ {fetch}(x) eq 2 }}"),
        )
        .yaml
    };
    assert!(yaml("req.fhdr_cnt").contains("count: 2"));
    let by_values = yaml("hdr_cnt");
    let pattern = by_values.split('\'').nth(1).unwrap();
    for (value, expected) in [
        ("a,b", true),
        ("a, b", true),
        (r#""a,b",c"#, true),
        ("a", false),
        (r#""a,b""#, false),
        ("a,b,c", false),
    ] {
        assert_eq!(is_match(pattern, value), expected, "{value}");
    }
}

#[test]
fn one_active_member_follows_redispatch_and_non_stick() {
    let pool = |option: &str, parameter: &str| {
        let text = format!(
            "listen a :1\n stick-table type ip size 1\n stick on dst\n {option}\n server a 192.0.2.1:1\n server b 192.0.2.2:1 backup {parameter}"
        );
        let spec = resource(&convert(Product::Haproxy, &text), "pools", "a")["spec"].clone();
        (spec["failback"] != false, spec["outlier_ejection"].is_object())
    };
    assert_eq!(
        [pool("", ""), pool("option redispatch", ""), pool("", "non-stick")],
        [(false, false), (false, true), (true, false)]
    );
}
