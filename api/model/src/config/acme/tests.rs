use super::*;
use crate::config::AnyDraft;
use crate::config::rejection::Rejection;
use crate::spec::acme_account::{ChallengeType, DnsSettings};
use crate::spec::certificate::acme::AcmeSource;

fn account(challenge: ChallengeType) -> Edit {
    let dns = DnsSettings { hook: "cloudflare".to_owned(), propagation_s: 30 };
    let spec = AcmeAccountSpec {
        challenge,
        dns: (challenge == ChallengeType::Dns01).then_some(dns),
        ..AcmeAccountSpec::at("https://ca.test/directory")
    };
    Edit::put(AnyDraft::AcmeAccount(Draft::new("ca", spec)), "ca-uid")
}

fn certificate(name: &str) -> Edit {
    let spec = CertificateSpec::by_acme(AcmeSource::new("ca", [name]));
    Edit::put(AnyDraft::Certificate(Draft::new("shop", spec)), "shop-uid")
}

/// Returns the pointer of the first error, or an empty string if there is none.
fn fault(config: &Config, edits: &[Edit]) -> String {
    match config.edited(edits, 1, 0) {
        Ok(_) => String::new(),
        Err(Rejection::Invalid { errors }) => errors[0].pointer.clone(),
        Err(other) => panic!("{other:?}"),
    }
}

#[test]
fn names_must_suit_the_challenge_type_of_the_account() {
    use ChallengeType::{Dns01, Http01, TlsAlpn01};
    let empty = Config::default();
    for (challenge, name, expected) in [
        (Http01, "shop.test", ""),
        (Http01, "*.shop.test", "/spec/acme/names/0"),
        (TlsAlpn01, "*.shop.test", "/spec/acme/names/0"),
        (TlsAlpn01, "192.0.2.7", ""),
        (Dns01, "*.shop.test", ""),
        (Dns01, "192.0.2.7", "/spec/acme/names/0"),
    ] {
        let edits = [account(challenge), certificate(name)];
        assert_eq!(fault(&empty, &edits), expected, "{name} with {}", challenge.as_str());
    }
    let config = empty.edited(&[account(Dns01), certificate("*.shop.test")], 1, 0).unwrap();
    assert_eq!(fault(&config, &[account(Http01)]), "/spec/challenge");
}

#[test]
fn account_cannot_be_deleted_while_a_certificate_refers_to_it() {
    let edits = [account(ChallengeType::Http01), certificate("shop.test")];
    let config = Config::default().edited(&edits, 1, 0).unwrap();
    let refused = config.edited(&[Edit::delete(Kind::AcmeAccount, "ca")], 2, 0);
    assert!(matches!(refused, Err(Rejection::Referenced { .. })), "{refused:?}");
    assert_eq!(fault(&Config::default(), &[certificate("shop.test")]), "/spec/acme/account");
}
