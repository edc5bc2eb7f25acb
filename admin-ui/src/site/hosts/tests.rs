use serde_json::json;

use super::*;

#[test]
fn domains_are_accepted_as_people_type_them() {
    let to_ascii = |name: &str| name.replace("bücher", "xn--bcher-kva");
    let typed = "Shop.test, https://www.shop.test:8443/cart shop.test.；*.Bücher.test /x";
    let domains = parse(typed, to_ascii);
    assert_eq!(domains, ["shop.test", "www.shop.test", "*.xn--bcher-kva.test", "/x"]);
    let valid: Vec<_> = domains.iter().map(|it| is_domain(it)).collect();
    assert_eq!(valid, [true, true, true, false]);
    assert!(!is_domain("a..test") && !is_domain("a.*.test") && !is_domain("*"));
}

#[test]
fn hosts_are_found_in_nested_conditions_but_not_in_negated_ones() {
    let when =
        json!({ "all": [{ "any": [{ "host": ["A.test"] }] }, { "not": { "host": ["b.test"] } }] });
    let policy = json!({ "name": "p", "spec": { "rules": [
        { "name": "route", "when": when, "action": { "pool": "a" } },
        { "name": "tag", "when": { "host": ["c.test"] } },
        { "name": "rest" },
    ] } });
    let hosts = Hosts::new(&[], &[policy], &[]);
    let found: Vec<_> = hosts.policies["p"].iter().map(|it| (&*it.host, it.is_final)).collect();
    assert_eq!(found, [("a.test", true), ("c.test", false)]);
}

#[test]
fn a_wildcard_matches_subdomains_only() {
    assert!(is_subdomain("*.a.test", "x.y.a.test") && is_subdomain("*.a.test", "*.y.a.test"));
    for host in ["a.test", "xa.test", "*.a.test"] {
        assert!(!is_subdomain("*.a.test", host), "{host}");
    }
}

#[test]
fn internationalized_names_are_shown_in_both_forms() {
    assert_eq!(shown("xn--bcher-kva.test"), "bücher.test (xn--bcher-kva.test)");
    assert_eq!(shown("*.xn--czru2d.xn--fiqs8s"), "*.商城.中国 (*.xn--czru2d.xn--fiqs8s)");
    for plain in ["shop.test", "xn--.test", "xn--99999999999999.test", "xn--a.test"] {
        assert_eq!(shown(plain), plain);
    }
}

#[test]
fn a_url_is_searched_by_its_host() {
    assert_eq!(searched("https://www.shop.test:8443/cart?id=1"), "www.shop.test");
    assert_eq!(searched("10.0.0.0/8"), "10.0.0.0/8");
}
