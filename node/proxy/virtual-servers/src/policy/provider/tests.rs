use super::*;

/// The public key of RFC 8037 §A.2.
const KEYS: &[u8] = br#"{"keys":[{"kty":"OKP","crv":"Ed25519","kid":"one",
    "x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}"#;

#[test]
fn keys_stay_where_only_their_address_changes() {
    let spec = |url: &str, issuer: &str| JwtProviderSpec {
        issuer: Some(issuer.to_owned()),
        ..JwtProviderSpec::by_url(url)
    };
    let slot = ProviderSlot::declared("login", "uid", 1, &spec("https://a.test/keys", "a"));
    assert!(slot.lacks_keys());
    slot.fetched(1, KEYS, 1).unwrap();
    assert!(!slot.lacks_keys() && slot.verifier().is_some());
    slot.set(2, &spec("https://b.test/keys", "a"));
    assert!(slot.verifier().is_some());
    assert_eq!((slot.document(), slot.facts().fetched_at_ms), (None, None), "none from there yet");
    slot.set(3, &spec("https://c.test/keys", "c"));
    assert!(slot.verifier().is_none() && slot.lacks_keys(), "another issuer's");
}
