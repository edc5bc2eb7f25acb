use serde_json::{Value, json};

use super::*;
use crate::config::AnyDraft;
use crate::config::edits::Edit;
use crate::config::rejection::Rejection;
use crate::testing;

fn put(kind: Kind, name: &str, spec: &Value) -> Edit {
    let mut draft = AnyDraft::from_value(kind, json!({ "name": name, "spec": spec })).unwrap();
    draft.tidy();
    Edit::put(draft, format!("uid-{name}"))
}

fn zone(name: &str, domain: &str) -> Edit {
    let servers = json!([{ "host": "ns.other.test" }]);
    put(
        Kind::DnsZone,
        name,
        &json!({ "domain": domain, "addresses": ["192.0.2.53"], "name_servers": servers }),
    )
}

fn global_name(name: &str, domain: &str, method: &str) -> Edit {
    let targets = json!([{ "site": "cloud", "pool": "p" }]);
    put(
        Kind::GlobalName,
        name,
        &json!({ "zone": "z", "domain": domain, "method": method, "targets": targets }),
    )
}

fn group(name: &str, address: &str, bgp: &Value) -> Edit {
    put(Kind::TrafficGroup, name, &json!({ "addresses": [{ "address": address }], "bgp": bgp }))
}

#[test]
fn mistakes_are_refused_at_the_field_that_has_them() {
    let config = testing::config([
        put(Kind::Pool, "p", &json!({ "members": [] })),
        put(Kind::GlobalSite, "cloud", &json!({})),
        zone("z", "G.test."),
        global_name("www", "WWW.g.test.", "failover"),
        group("one", "192.0.2.1", &json!({})),
        group(
            "two",
            "192.0.2.2",
            &json!({ "communities": ["no-export", "65000:1", "4200000000:1:2"] }),
        ),
    ]);
    let server = json!({ "protocol": "udp", "addresses": ["0.0.0.0"], "ports": [53], "pool": "p" });
    for (edit, expected) in [
        (zone("below", "x.g.test"), "/spec/domain"),
        (zone("z", "h.test"), "/spec/domain"),
        (zone("idn", "bücher.test"), "/spec/domain"),
        (zone("glue", "other.test"), "/spec/name_servers/0/addresses"),
        (global_name("twice", "www.g.test", "failover"), "/spec/domain"),
        (global_name("outside", "wwwg.test", "failover"), "/spec/domain"),
        (global_name("near", "near.g.test", "distance"), "/spec/targets/0/site"),
        (put(Kind::VirtualServer, "dns", &server), "/spec/ports"),
        (group("three", "192.0.2.3", &Value::Null), "/spec/virtual_router_id"),
        (
            group("three", "192.0.2.3", &json!({ "communities": ["65536:1"] })),
            "/spec/bgp/communities/0",
        ),
        (
            put(Kind::GlobalSite, "s", &json!({ "ca_fingerprints": ["ab".repeat(32)] })),
            "/spec/hosts",
        ),
        (put(Kind::Region, "r", &json!({ "countries": ["de", "UK"] })), "/spec/countries/1"),
        (
            put(Kind::BgpPeer, "r", &json!({ "address": "fe80::1", "asn": 1, "local_asn": 1 })),
            "/spec/address",
        ),
    ] {
        let edits = [edit];
        let Err(Rejection::Invalid { errors }) = config.edited(&edits, 2, 2) else {
            panic!("accepted: {edits:?}")
        };
        assert_eq!(
            errors.iter().map(|it| it.pointer.as_str()).collect::<Vec<_>>(),
            [expected],
            "{edits:?}"
        );
    }
}

#[test]
fn records_that_dns_cannot_serve_are_refused() {
    let with = |records: &[(&str, &str, &str)]| {
        let records =
            records.iter().map(|it| json!({ "domain": it.0, "type": it.1, "value": it.2 }));
        let spec = json!({
            "domain": "g.test", "addresses": ["192.0.2.53"], "records": records.collect::<Value>(),
            "name_servers": [{ "host": "ns.g.test", "addresses": ["192.0.2.53"] }],
        });
        put(Kind::DnsZone, "z", &spec)
    };
    let config = testing::config([
        put(Kind::Pool, "p", &json!({ "members": [] })),
        put(Kind::GlobalSite, "cloud", &json!({})),
        with(&[("Docs.g.test.", "CNAME", "Other.test."), ("www.g.test", "caa", "0 issue \";\"")]),
        global_name("www", "www.g.test", "failover"),
    ]);
    let text = ("a.g.test", "txt", "text");
    for (edit, expected) in [
        (with(&[("@", "txt", "text")]), "/0/domain"),
        (with(&[("a.*.g.test", "txt", "text")]), "/0/domain"),
        (with(&[("a.g.test", "txt", "\"text\"")]), "/0/value"),
        (with(&[text, text]), "/1/value"),
        (with(&[("g.test", "caa", "issue ca.test")]), "/0/value"),
        (with(&[("g.test", "caa", "0 issue \"ca.test")]), "/0/value"),
        (with(&[("g.test", "cname", "other.test")]), "/0/domain"),
        (with(&[("ns.g.test", "cname", "other.test")]), "/0/domain"),
        (with(&[("www.g.test", "cname", "other.test")]), "/0/domain"),
        (with(&[text, ("a.g.test", "cname", "other.test")]), "/1/domain"),
        (with(&[("a.g.test", "cname", "a.g.test")]), "/0/value"),
        (with(&[("a.g.test", "cname", "www")]), "/0/value"),
        (with(&[("a.g.test", "cname", "192.0.2.1")]), "/0/value"),
        (global_name("docs", "docs.g.test", "failover"), "/spec/domain"),
    ] {
        let edits = [edit];
        let Err(Rejection::Invalid { errors }) = config.edited(&edits, 2, 2) else {
            panic!("accepted: {edits:?}")
        };
        assert!(errors.len() == 1 && errors[0].pointer.ends_with(expected), "{errors:?}");
    }
}

#[test]
fn too_many_global_names_are_refused_before_they_are_compared() {
    let config = testing::config([
        put(Kind::Pool, "p", &json!({ "members": [] })),
        put(Kind::GlobalSite, "cloud", &json!({})),
        zone("z", "g.test"),
    ]);
    // They all have the same domain, which a comparison would report.
    let name = |number| global_name(&format!("n{number}"), "www.g.test", "failover");
    let edits: Vec<_> = (0..=GLOBAL_NAME_MAX_COUNT).map(name).collect();
    let refused = config.edited(&edits, 2, 2).unwrap_err().in_full();
    assert!(
        refused.contains(&GLOBAL_NAME_MAX_COUNT.to_string()) && !refused.contains("conflicts"),
        "{refused}"
    );
}
