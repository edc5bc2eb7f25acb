use super::*;

fn faults(spec: &AcmeAccountSpec) -> Vec<String> {
    let mut errors = FieldErrors::default();
    spec.validate(&mut errors);
    errors.into_vec().into_iter().map(|it| format!("{} {}", it.pointer, it.code)).collect()
}

fn external(key_id: &str, hmac_key: Option<&str>) -> AcmeAccountSpec {
    let hmac_key = hmac_key.map(str::to_owned);
    AcmeAccountSpec {
        external_account: Some(ExternalAccount { key_id: key_id.to_owned(), hmac_key }),
        ..AcmeAccountSpec::at("https://ca.test/directory")
    }
}

#[test]
fn errors_point_to_their_fields() {
    let good = AcmeAccountSpec::at("https://ca.test:14000/dir");
    assert_eq!(faults(&good), [""; 0]);
    for url in
        ["http://ca.test/dir", "https://", "https://a b/dir", "https://u@ca.test/", "ca.test"]
    {
        assert_eq!(faults(&AcmeAccountSpec::at(url)), ["/directory_url invalid_url"], "{url}");
    }
    let dns = Some(DnsSettings { hook: "cloudflare".to_owned(), propagation_s: 30 });
    assert_eq!(faults(&AcmeAccountSpec { dns, ..good.clone() }), ["/dns not_allowed"]);
    let challenge = ChallengeType::Dns01;
    assert_eq!(faults(&AcmeAccountSpec { challenge, ..good.clone() }), ["/dns required"]);
    let mut mail = AcmeAccountSpec { contacts: vec!["mailto:ada@a.test".to_owned()], ..good };
    mail.tidy();
    assert_eq!((faults(&mail), &*mail.contacts[0]), (Vec::new(), "ada@a.test"));
    mail.contacts.push("Ada <ada@a.test>".to_owned());
    assert_eq!(faults(&mail), ["/contacts/1 invalid_address"]);
    assert_eq!(faults(&external("k", Some("a+b/"))), ["/external_account/hmac_key invalid_key"]);
    assert_eq!(faults(&external("k", Some("aGVsbG8="))), [""; 0]);
}

#[test]
fn secrets_are_kept_only_for_the_same_account_and_never_shown() {
    let sealed = Sealed { key_id: 1, nonce: String::new(), ciphertext: "c".to_owned() };
    let stored = AcmeAccountSpec { secrets_sealed: Some(sealed), ..external("k", None) };
    let declared = |mut spec: AcmeAccountSpec| {
        spec.inherit(&stored);
        (spec.secrets_sealed.is_some(), faults(&spec))
    };
    assert_eq!(declared(external("k", None)), (true, Vec::new()));
    let required = vec!["/external_account/hmac_key required".to_owned()];
    assert_eq!(declared(external("other", None)), (false, required.clone()));
    let elsewhere = "https://other.test/directory".to_owned();
    let moved = AcmeAccountSpec { directory_url: elsewhere, ..external("k", None) };
    assert_eq!(declared(moved), (false, required));
    let mut shown =
        AcmeAccountSpec { secrets_sealed: stored.secrets_sealed, ..external("k", Some("aGVsbG8")) };
    assert!(!format!("{shown:?}").contains("aGVsbG8"));
    shown.redact();
    assert!(shown == external("k", None), "{shown:?}");
}
