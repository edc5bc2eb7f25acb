use super::*;
use crate::testing::{config, patched, plain_config};

fn base() -> Config {
    let base = config(&Value::Null, [json!({ "regions": ["ten"] }), Value::Null, Value::Null]);
    let base = patched(&base, Kind::Monitor, "m", &json!({ "type": "tcp" }));
    let base =
        patched(&base, Kind::Region, "ten", &json!({ "cidrs": ["10.0.0.0/8", "12.0.0.0/8"] }));
    patched(
        &base,
        Kind::Pool,
        "p",
        &json!({ "monitors": ["m"], "members": [{ "address": "192.0.2.1", "port": 80 }] }),
    )
}

#[test]
fn digests_and_serials_follow_exactly_what_must_be_equal() {
    let (base, target) = (base(), |site| json!({ "site": site, "pool": "p" }));
    let own = Content::default().updated(&base);
    let first = json!({ "site": "a", "pool": "p", "regions": ["ten"] });
    let member = |address, state| json!({ "members": [{ "address": address, "port": 80, "admin_state": state }] });
    for (kind, name, fields, differs) in [
        (Kind::GlobalName, "www", json!({ "targets": [first, target("c"), target("b")] }), true),
        (
            Kind::DnsZone,
            "g",
            json!({ "records": [{ "domain": "g.test", "type": "txt", "value": "x" }] }),
            true,
        ),
        (Kind::GlobalSite, "a", json!({ "location": { "latitude": 1, "longitude": 2 } }), true),
        (Kind::Region, "ten", json!({ "countries": ["DE"] }), true),
        (Kind::Pool, "p", member("192.0.2.2", "enabled"), true),
        (Kind::Monitor, "m", json!({ "port": 81 }), true),
        (Kind::DnsZone, "g", json!({ "addresses": ["192.0.2.54"] }), false),
        (Kind::GlobalSite, "a", json!({ "drained": true }), false),
        (Kind::Region, "ten", json!({ "cidrs": ["12.0.0.0/8", "10.0.0.0/8"] }), false),
        (Kind::Pool, "p", member("192.0.2.1", "disabled"), false),
        (Kind::Pool, "unused", json!({}), false),
    ] {
        let theirs = own.updated(&patched(&base, kind, name, &fields));
        let found: BTreeSet<_> =
            differences(&own.digests, &theirs.digests).map(|it| it.0).collect();
        assert_eq!(
            found,
            differs.then(|| (kind, name.to_owned())).into_iter().collect(),
            "{fields}"
        );
        assert_eq!(own.serials != theirs.serials, differs, "{fields}");
    }
}

#[test]
fn digests_are_the_same_in_every_version() {
    assert_eq!(Content::default().updated(&base()).serials["g"], 791_654_479);
}

#[test]
fn only_a_difference_that_outlasts_a_rollout_is_overdue() {
    let own = Content::default().updated(&plain_config()).digests;
    let with = |name| {
        Content::default()
            .updated(&patched(&plain_config(), Kind::GlobalSite, name, &json!({})))
            .digests
    };
    let (mut comparison, start) = (Comparison::default(), Instant::now());
    for (at_s, theirs, expected) in [
        (0, vec![with("d")], Some(false)),
        (9, vec![Arc::clone(&own)], None),
        (12, vec![with("d")], Some(false)),
        (20, vec![], None),
        (22, vec![Arc::clone(&own), with("d")], Some(true)),
        (23, vec![with("e")], Some(false)),
    ] {
        let found = comparison.update(&own, &theirs, start + Duration::from_secs(at_s));
        let found: Vec<_> = found.iter().map(|it| (it.state, it.overdue)).collect();
        assert_eq!(
            found,
            expected.map(|it| (DifferenceState::MissingHere, it)).as_slice(),
            "{at_s}"
        );
    }
}

#[test]
fn query_strings_are_compared_but_stay_out_of_the_serial() {
    let sealed = json!({ "key_id": 1, "nonce": "", "ciphertext": "" });
    let region =
        json!({ "sources": [{ "url": "https://l.test/?(secret)" }], "secrets_sealed": sealed });
    let config = patched(&base(), Kind::Region, "ten", &region);
    let [own, same, other] = ["DE", "DE", "SG"].map(|country| {
        let urls = json!({ "https://l.test/?(secret)": format!("https://l.test/?{country}") });
        Content::default()
            .updated(&config)
            .with_queries(&config.regions, &move |_| Some(urls.to_string().into()))
    });
    assert_eq!(own.digests.total, same.digests.total);
    let found: BTreeSet<_> = differences(&own.digests, &other.digests).map(|it| it.0).collect();
    assert_eq!(found, BTreeSet::from([(Kind::Region, "ten".to_owned())]));
    assert_eq!(own.serials, other.serials);
}
