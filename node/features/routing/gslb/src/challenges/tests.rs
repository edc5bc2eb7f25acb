use ballast_model::Kind;
use serde_json::json;

use super::*;
use crate::testing::{patched, plain_config};

fn order(id: u64, kind: ChallengeType, name: &str) -> SharedOrder {
    let challenge = Challenge { name: name.to_owned(), key_authorization: format!("{id}.key") };
    SharedOrder { id, rank: id, kind, challenges: vec![challenge] }
}

#[test]
fn another_location_can_validate_only_shared_names() {
    use ChallengeType::{Dns01, Http01, TlsAlpn01};
    let config = patched(
        &plain_config(),
        Kind::AcmeAccount,
        "ca",
        &json!({ "directory_url": "https://ca.test/dir" }),
    );
    let config = patched(
        &config,
        Kind::Certificate,
        "c",
        &json!({ "acme": { "account": "ca", "names": ["anycast.test"] } }),
    );
    for (kind, name, is_served) in [
        (Http01, "www.g.test", true),
        (Http01, "anycast.test", true),
        (Http01, "private.test", false),
        (TlsAlpn01, "private.test", false),
        (Dns01, "g.test", true),
        (Dns01, "anycast.test", false),
    ] {
        let responses = Responses::new(&config, &[], &[order(1, kind, name)]);
        assert_eq!(responses.served[&1], is_served, "{name}");
        assert_eq!(responses.proxied.len(), usize::from(is_served && kind != Dns01), "{name}");
    }
}

#[test]
fn locations_agree_which_tls_proof_goes_first() {
    let [first, second] = [1, 2].map(|id| [order(id, ChallengeType::TlsAlpn01, "www.g.test")]);
    for (own, remote, proxied_count) in [(&first, &second, 0), (&second, &first, 1)] {
        let responses = Responses::new(&plain_config(), own, remote);
        assert_eq!(
            (responses.served, responses.proxied.len()),
            ([(1, true)].into(), proxied_count)
        );
    }
}

#[test]
fn malformed_and_excess_orders_are_dropped() {
    let mut orders = vec![order(1, ChallengeType::Http01, "www.g.test"); 100];
    orders[0].challenges[0].key_authorization = "a b".to_owned();
    limit(&mut orders);
    assert_eq!(orders.len(), ACME_ORDER_MAX_COUNT - 1);
}
