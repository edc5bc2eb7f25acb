use serde_json::json;

use super::*;

/// The only server in a text.
fn one(text: &str, port: Option<u16>) -> Value {
    let pasted = Pasted::read(text, port);
    assert_eq!((pasted.count(), pasted.faults.len()), (1, 0), "{text:?}: {pasted:?}");
    pasted.members.into_iter().chain(pasted.dns_members).next().unwrap()
}

#[test]
fn unix_sockets_need_no_port() {
    let nginx = one("server unix:/run/puma.sock fail_timeout=0;", Some(80));
    assert_eq!(nginx, json!({ "path": "/run/puma.sock" }));
    let haproxy = one("server app unix@/run/app.sock weight 2", None);
    assert_eq!(haproxy, json!({ "name": "app", "path": "/run/app.sock", "weight": 2 }));
}

#[test]
fn common_server_formats_are_parsed() {
    let plain = json!({ "address": "10.0.0.1", "port": 8080 });
    for text in [
        "10.0.0.1:8080",
        "\u{feff}10.0.0.1:8080\r\n\r\n",
        " 10.0.0.1 \t 8080 ",
        "10.0.0.1,8080",
        "http://10.0.0.1:8080/health",
        "10.0.0.1:8080 # the old one",
        "server 10.0.0.1:8080 max_fails=3 fail_timeout=30s;",
    ] {
        assert_eq!(one(text, None), plain, "{text:?}");
    }
    assert_eq!(one("10.0.0.1", Some(8080)), plain);
    assert_eq!(one("[2001:db8::1]:80", None), json!({ "address": "2001:db8::1", "port": 80 }));
    assert_eq!(one("2001:db8::1", Some(80)), json!({ "address": "2001:db8::1", "port": 80 }));
    let named = json!({ "name": "web-1", "address": "10.0.0.1", "port": 80, "weight": 5 });
    for text in [
        "web-1 10.0.0.1 80 5",
        "\"web-1\",\"10.0.0.1\",\"80\",\"5\"",
        "  server web-1 10.0.0.1:80 check inter 2000 rise 2 weight 5",
        "server web-1 10.0.0.1:80 weight 5 check inter 2000",
    ] {
        assert_eq!(one(text, None), named, "{text:?}");
    }
}

#[test]
fn host_names_are_distinguished_from_member_names() {
    let host = json!({ "host": "app.example.com", "port": 80 });
    for text in ["app.example.com:80", "server web-1 app.example.com:80 check"] {
        assert_eq!(one(text, None), host, "{text:?}");
    }
    assert_eq!(one("app.example.com", Some(80)), host);
    assert_eq!(one("app", Some(80)), json!({ "host": "app", "port": 80 }));
    assert_eq!(one("app 81", None), json!({ "host": "app", "port": 81 }));
    let weighted = json!({ "host": "app", "port": 80, "weight": 0 });
    assert_eq!(one("server app weight=0;", Some(80)), weighted);
}

#[test]
fn connection_limit_and_disabled_state_are_imported() {
    let text = "server a 10.0.0.1:80 maxconn 100 disabled\nserver b 10.0.0.2:80 maxconn 0";
    let pasted = Pasted::read(text, None);
    let first = json!({
        "name": "a",
        "address": "10.0.0.1",
        "port": 80,
        "connection_limit": 100,
        "admin_state": "disabled",
    });
    assert_eq!(pasted.members, [first, json!({ "name": "b", "address": "10.0.0.2", "port": 80 })]);
}

#[test]
fn only_server_lines_of_a_configuration_are_parsed() {
    let text =
        "backend web\n  balance roundrobin\n  server a 10.0.0.1:80\n  server b 10.0.0.2:80\n";
    let pasted = Pasted::read(text, None);
    assert_eq!((pasted.members.len(), pasted.faults), (2, Vec::new()));
}

#[test]
fn invalid_lines_are_reported() {
    let text = "10.0.0.1\naddress,port,weight\n\n???\n10.0.0.2:80 backup\n10.0.0.3:99999";
    let pasted = Pasted::read(text, None);
    assert_eq!(pasted.count(), 0, "{pasted:?}");
    let faults = [
        (1, Fault::NoPort),
        (2, Fault::NoAddress),
        (4, Fault::NoAddress),
        (5, Fault::Backup),
        (6, Fault::BadPort),
    ];
    assert_eq!(pasted.faults, faults);
}

#[test]
fn only_new_servers_are_added() {
    let mut spec = json!({ "members": [{ "name": "a", "address": "10.0.0.1", "port": 80 }] });
    let pasted = Pasted::read("10.0.0.1:80\n10.0.0.2:80\n10.0.0.2:80\napp.test:80", None);
    assert_eq!(pasted.add_to(&mut spec), 2);
    assert_eq!(spec["members"].as_array().unwrap().len(), 2);
    assert_eq!(spec["dns_members"], json!([{ "host": "app.test", "port": 80 }]));
    assert_eq!(pasted.add_to(&mut spec), 0);
}

#[test]
fn every_address_on_a_line_is_imported_or_reported() {
    for text in [
        "10.0.0.1:80,10.0.0.2:80",
        "10.0.0.1:80 10.0.0.2:80",
        "a.test, b.test",
        "a 10.0.0.1 80; b 10.0.0.2 80",
        "upstream web { server 10.0.0.1:80; server 10.0.0.2:80; }",
        "server a 10.0.0.1:80 source 10.0.0.9\n10.0.0.2:80",
    ] {
        let pasted = Pasted::read(text, Some(80));
        assert_eq!((pasted.count(), pasted.faults), (2, Vec::new()), "{text:?}");
    }
    assert_eq!(Pasted::read("a 10.0.0.1:80, b 10.0.0.2:80", None).members[1]["name"], "b");
    assert_eq!(Pasted::read("10.0.0.1:80 10.0.0.300:80", None).faults, [(1, Fault::NoAddress)]);
    let pasted =
        Pasted::read("bind 10.0.0.9:80\nserver a 10.0.0.1:80\n10.0.0.2:80 10.0.0.3:80", None);
    assert_eq!((pasted.count(), pasted.ignored), (3, vec![1]));
}

#[test]
fn https_and_ssl_ask_for_tls() {
    for (text, verify) in [
        ("https://10.0.0.1", Some(true)),
        ("server a 10.0.0.1:443 ssl verify none", Some(false)),
        ("server a 10.0.0.1:443 ssl\nserver b 10.0.0.2:443 ssl verify none", Some(true)),
        ("default-server ssl verify none\nserver a 10.0.0.1:443", Some(false)),
        ("server 10.0.0.1:443;\nproxy_pass https://web;", Some(true)),
        ("bind :443 ssl\nserver a 10.0.0.1:80 check-ssl redir https://a.test", None),
    ] {
        let pasted = Pasted::read(text, None);
        assert_eq!(
            (pasted.tls.map(|tls| tls.verify), pasted.faults),
            (verify, Vec::new()),
            "{text:?}"
        );
    }
    assert_eq!(Pasted::read("10.0.0.1:80\nhttps://10.0.0.2", None).faults, [(1, Fault::NoTls)]);
}

#[test]
fn full_width_text_and_directives_are_understood() {
    let plain = json!({ "address": "10.0.0.1", "port": 8080 });
    for text in [
        "10.0.0.1：8080",
        "１０。０．０．１：８０８０，",
        "proxy_pass http://10.0.0.1:8080;",
        "ProxyPass / http://10.0.0.1:8080/",
        "- 10.0.0.1:8080",
        "real_server 10.0.0.1 8080 {",
    ] {
        assert_eq!(one(text, None), plain, "{text}");
    }
    for text in ["10.0.0.1:80800", "10.0.0.1 80800", "http://app.test:80800/"] {
        assert_eq!(Pasted::read(text, Some(80)).faults, [(1, Fault::BadPort)], "{text}");
    }
}

#[test]
fn keepalived_and_ipvsadm_give_real_servers_with_their_weights() {
    let weighted = json!({ "address": "10.0.0.1", "port": 8080, "weight": 3 });
    for text in [
        "virtual_ipaddress {\n 10.0.0.100\n}\nvirtual_server 10.0.0.100 80 {\n real_server 10.0.0.1 8080 {\n  weight 3\n  TCP_CHECK { connect_ip 10.0.0.9 }\n }\n ! real_server 10.0.0.2 80\n}",
        "real_server 10.0.0.1 8080 { weight 3 }",
        "IP Virtual Server version 1.2.1 (size=4096)\n  -> RemoteAddress:Port Forward Weight ActiveConn InActConn\nTCP  10.0.0.100:80 rr\n  -> 10.0.0.1:8080 Route 3 0 7",
        "-A -t 10.0.0.100:80 -s rr\n-a -t 10.0.0.100:80 -r 10.0.0.1:8080 -g -w 3",
    ] {
        assert_eq!(one(text, None), weighted, "{text}");
    }
    assert_eq!(one("-> 10.0.0.1:80 Masq 0 0 0", None)["admin_state"], "disabled");
    assert_eq!(Pasted::read("\nsorry_server 10.0.0.1 80", None).faults, [(2, Fault::Backup)]);
}
