use ballast_model::{AnyDraft, Edit, Plan, Rejection, testing};
use serde_json::{Value, json};

use super::*;

fn put(kind: Kind, name: &str, spec: &Value) -> Edit {
    Edit::put(AnyDraft::from_value(kind, json!({ "name": name, "spec": spec })).unwrap(), name)
}

fn zone_with(mut spec: Value) -> Edit {
    (spec["addresses"], spec["name_servers"]) =
        (json!(["192.0.2.1"]), json!([{ "host": "ns.test" }]));
    put(Kind::DnsZone, "g", &spec)
}

/// Each record has a domain relative to the zone, a type and a value.
fn zone(records: &[&str]) -> Edit {
    let records = records.iter().map(|text| {
        let parts: Vec<_> = text.splitn(3, ' ').collect();
        json!({ "domain": format!("{}.g.test", parts[0]), "type": parts[1], "value": parts[2] })
    });
    zone_with(json!({ "domain": "g.test", "records": records.collect::<Value>() }))
}

fn name(name: &str, domain: &str, sites: &[&str]) -> Edit {
    let targets: Value = sites.iter().map(|site| json!({ "site": site, "pool": "p" })).collect();
    put(Kind::GlobalName, name, &json!({ "zone": "g", "domain": domain, "targets": targets }))
}

fn location(host: &str) -> Edit {
    put(Kind::GlobalSite, "fra", &json!({ "ca_fingerprints": ["ab".repeat(32)], "hosts": [host] }))
}

fn account(challenge: &str) -> Edit {
    let spec = json!({ "directory_url": "https://ca.test/dir", "challenge": challenge, "use_dns_zones": challenge == "dns-01" });
    put(Kind::AcmeAccount, "ca", &spec)
}

/// A virtual server with one rule, and a second that denies everyone else.
fn origin(port: u16, first: &Value) -> Edit {
    let spec = json!({
        "protocol": "http", "addresses": ["192.0.2.80"], "ports": [port], "pool": "p",
        "http": { "trusted_proxy_regions": ["cdn"] }, "connection_rules": [first, { "action": "deny" }],
    });
    put(Kind::VirtualServer, "origin", &spec)
}

/// The codes of the warnings about `edits`, or what refuses them.
fn outcome(earlier: &[Edit], edits: &[Edit]) -> String {
    let base = testing::config([
        put(Kind::Monitor, "m", &json!({ "type": "tcp" })),
        put(
            Kind::Pool,
            "p",
            &json!({ "members": [{ "address": "192.0.2.80", "port": 80 }], "monitors": ["m"] }),
        ),
        put(Kind::Region, "cdn", &json!({ "cidrs": ["203.0.113.0/24"] })),
        put(Kind::Region, "de", &json!({ "countries": ["DE"] })),
        put(Kind::GlobalSite, "cloud", &json!({})),
        location("192.0.2.1"),
        zone(&[]),
        name("www", "www.g.test", &["fra"]),
        account("dns-01"),
        put(
            Kind::Certificate,
            "c",
            &json!({ "acme": { "account": "ca", "names": ["www.g.test"] } }),
        ),
    ]);
    let before = base.edited(earlier, 2, 0).unwrap();
    let after = before.edited(edits, 3, 0).unwrap();
    match after.check_newer_rules(&before, edits) {
        Err(Rejection::Invalid { errors }) => errors[0].pointer.clone(),
        Err(rejection) => rejection.to_string(),
        Ok(()) => {
            let mut plan = Plan::default();
            plan.warn(all(&after, &|kind, name| {
                edits.iter().any(|it| it.kind == kind && it.name == name)
            }));
            plan.diagnostics.into_iter().map(|it| it.code).collect()
        }
    }
}

#[test]
fn only_dns_challenges_are_safe_with_a_third_party() {
    let shared = || name("www", "*.g.test", &["fra", "cloud"]);
    for (challenge, expected) in
        [("http-01", "challenge_unshared"), ("tls-alpn-01", "challenge_unshared"), ("dns-01", "")]
    {
        assert_eq!(outcome(&[account(challenge)], &[shared()]), expected);
        assert_eq!(outcome(&[account(challenge), shared()], &[zone(&[])]), "");
    }
}

#[test]
fn mistyped_records_get_a_warning() {
    let (missing, wildcard) = ("cname_target_missing", [name("apps", "*.apps.g.test", &["fra"])]);
    for (records, expected) in [
        (&["a cname wwww.g.test"][..], missing),
        (&["* cname wwww.g.test", "apps cname www.g.test"], missing),
        (&["a cname apps.g.test"], missing),
        (&["a cname b.g.test", "b cname c.g.test"], missing),
        (&["a cname www.g.test", "b cname x.y.apps.g.test", "c cname other.test"], ""),
        (&["a cname b.g.test", "b txt key", "c cname d.w.g.test", "*.w cname www.g.test"], ""),
        (
            &[
                "c cname d.g.test",
                "* cname www.g.test",
                "apps cname www.g.test",
                "www txt x",
                "k._domainkey txt x",
            ],
            "",
        ),
        (&["*.w cname www.g.test", "a.w txt x"], "wildcard_hidden"),
        (&["*.w cname www.g.test", "_dmarc.a.w txt x"], "wildcard_hidden"),
        (&["a cname _acme-challenge.g.test"], ""),
        (&["a caa 128 isue x"], "caa_tag_unknown"),
        (&["a caa 0 isue x"], "caa_tag_unknown"),
        (&["a caa 128 ISSUE x"], ""),
    ] {
        assert_eq!(outcome(&wildcard, &[zone(records)]), expected, "{records:?}");
    }
}

#[test]
fn the_target_of_a_cname_cannot_be_removed() {
    let delete = || Edit::delete(Kind::GlobalName, "www");
    for (record, domain) in [("a", "www.g.test"), ("*", "www.g.test"), ("a", "*.g.test")] {
        let earlier =
            [zone(&[&format!("{record} cname www.g.test")]), name("www", domain, &["fra"])];
        assert_eq!(outcome(&earlier, &[delete()]), "global name www is in use by DNS zone g");
        assert_eq!(outcome(&earlier, &[name("www", "web.g.test", &["fra"])]), "/spec/domain");
        assert_eq!(outcome(&earlier, &[delete(), zone(&[])]), "");
        assert_eq!(outcome(&earlier, &[delete(), name("new", "www.g.test", &["fra"])]), "");
    }
}

#[test]
fn a_zone_keeps_serving_the_challenges_of_its_certificates() {
    let (alias, unused) = (
        [zone(&["_acme-challenge.www cname other.test"])],
        [Edit::delete(Kind::GlobalName, "www")],
    );
    assert_eq!(outcome(&[], &alias), "/spec/records/0/domain");
    assert_eq!(outcome(&[account("http-01")], &alias), "");
    for (edit, expected) in [
        (zone_with(json!({ "domain": "h.test" })), "/spec/domain"),
        (zone_with(json!({ "domain": "g.test", "enabled": false })), "challenge_blocked"),
        (Edit::delete(Kind::DnsZone, "g"), "DNS zone g is in use by certificate c"),
    ] {
        assert_eq!(outcome(&unused, &[edit]), expected);
    }
}

#[test]
fn allow_lists_that_refuse_probes_or_the_ca_get_a_warning() {
    let [cdn, country] = ["cdn", "de"].map(|it| json!({ "action": "allow", "regions": [it] }));
    let nodes = json!({ "action": "allow", "sources": ["192.0.2.0/24"] });
    for (earlier, edit, expected) in [
        (zone(&[]), origin(80, &cdn), "probes_blocked"),
        (location("fra1.test"), origin(80, &cdn), "probes_blocked"),
        (origin(80, &nodes), location("198.51.100.1"), "probes_blocked"),
        (origin(80, &cdn), zone(&[]), ""),
        (zone(&[]), origin(80, &country), ""),
        (zone(&[]), origin(443, &cdn), ""),
        (account("http-01"), origin(80, &nodes), ""),
        (account("tls-alpn-01"), origin(443, &cdn), "challenge_blocked"),
    ] {
        let edits = [edit];
        assert_eq!(outcome(&[earlier], &edits), expected, "{edits:?}");
    }
}

#[test]
fn a_deny_list_behind_a_cdn_gets_a_warning() {
    for (action, expected) in [("deny", "rule_sees_proxy"), ("allow", "")] {
        assert_eq!(
            outcome(&[], &[origin(81, &json!({ "action": action, "regions": ["de"] }))]),
            expected
        );
    }
}

#[test]
fn source_limits_behind_a_cdn_get_a_warning_unless_it_is_exempt() {
    for (is_exempt, expected) in [(false, "rule_sees_proxy"), (true, "")] {
        let spec = json!({
            "protocol": "http", "addresses": ["192.0.2.80"], "ports": [81], "pool": "p",
            "http": { "trusted_proxy_regions": ["cdn"] }, "source_limits": { "connection_max_count": 10 },
            "connection_rules": [{ "action": "allow", "regions": ["cdn"], "skip_source_limits": is_exempt }],
        });
        assert_eq!(outcome(&[], &[put(Kind::VirtualServer, "origin", &spec)]), expected);
    }
}

#[test]
fn a_mistyped_listening_address_gets_a_warning() {
    let servers = json!([{ "host": "ns.g.test", "addresses": ["192.0.2.1", "192.0.2.21"] }]);
    for (address, expected) in
        [("192.0.2.31", "name_server_unserved"), ("192.0.2.21", ""), ("10.0.0.1", "")]
    {
        let spec = json!({ "domain": "g.test", "addresses": [address], "name_servers": servers });
        assert_eq!(outcome(&[], &[put(Kind::DnsZone, "g", &spec)]), expected);
    }
}
