use std::sync::Arc;
use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DnType, IsCa, Issuer,
    KeyIdMethod, KeyPair, KeyUsagePurpose, RevokedCertParams, SerialNumber, date_time_ymd,
};
use rustls::crypto::CryptoProvider;
use rustls::{CertificateError, Error};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, CertificateRevocationListDer, ServerName, UnixTime};

use super::*;

type Der = CertificateDer<'static>;
type Crl = CertificateRevocationListDer<'static>;

const CA: IsCa = IsCa::Ca(BasicConstraints::Unconstrained);
/// In 2033, when the certificates in `tests/` are valid.
const NOW: UnixTime = UnixTime::since_unix_epoch(Duration::from_secs(2_000_000_000));
const UNKNOWN: Result<(), Error> = Err(Error::InvalidCertificate(CertificateError::UnknownIssuer));

fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::aws_lc_rs::default_provider())
}

fn params(subject: &str) -> CertificateParams {
    let mut params = CertificateParams::new(["peer.test".to_owned()]).unwrap();
    params.distinguished_name.push(DnType::CommonName, subject);
    params.serial_number = Some(SerialNumber::from(7));
    params
}

/// A self-signed certificate, and its key as an issuer.
fn self_signed(
    subject: &str,
    is_ca: IsCa,
    usages: &[KeyUsagePurpose],
) -> (Der, Issuer<'static, KeyPair>) {
    let (mut params, key) =
        (params(subject), KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap());
    (params.is_ca, params.key_usages) = (is_ca, usages.to_vec());
    (params.self_signed(&key).unwrap().into(), Issuer::new(params, key))
}

fn issue(params: &CertificateParams, issuer: &Issuer<'_, KeyPair>) -> Der {
    params
        .signed_by(&KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(), issuer)
        .unwrap()
        .into()
}

/// The verdicts on a chain when a server presents it, and when a client does.
fn verify(trusted: &[&Der], leaf: &Der, intermediates: &[Der]) -> [Result<(), Error>; 2] {
    let store = TrustStore::new(trusted.iter().copied().cloned().collect()).unwrap();
    let (name, now) = (ServerName::try_from("peer.test").unwrap(), NOW);
    let servers = store.clone().server_verifier(&provider());
    let clients = store.client_verifier(&provider(), &[], true).unwrap();
    [
        servers.verify_server_cert(leaf, intermediates, &name, &[], now).map(drop),
        clients.verify_client_cert(leaf, intermediates, now).map(drop),
    ]
}

#[test]
fn only_a_ca_can_issue_and_every_trusted_certificate_matches_itself() {
    use KeyUsagePurpose::{DigitalSignature, KeyCertSign};
    let (unrelated_ca, _) = self_signed("unrelated", CA, &[]);
    for (is_ca, usages, can_issue) in [
        (CA, &[][..], true),
        (CA, &[KeyCertSign], true),
        (CA, &[DigitalSignature], false),
        (IsCa::ExplicitNoCa, &[], false),
        (IsCa::ExplicitNoCa, &[KeyCertSign], false),
        (IsCa::NoCa, &[], false),
        (IsCa::NoCa, &[DigitalSignature], false),
        (IsCa::NoCa, &[KeyCertSign], true),
    ] {
        let case = format!("{is_ca:?} {usages:?}");
        let (trusted, issuer) = self_signed("device", is_ca, usages);
        let issued = issue(&params("someone else"), &issuer);
        let expected = if can_issue { [Ok(()), Ok(())] } else { [UNKNOWN, UNKNOWN] };
        for store in [&[&trusted][..], &[&unrelated_ca, &trusted]] {
            assert_eq!(verify(store, &trusted, &[]), [Ok(()), Ok(())], "{case}");
            assert_eq!(verify(store, &issued, &[]), expected, "{case}");
            let with_issuer = verify(store, &issued, std::slice::from_ref(&trusted));
            assert_eq!(with_issuer.map(|it| it.is_ok()), [can_issue; 2], "{case}");
        }
    }
}

#[test]
fn a_pinned_certificate_cannot_issue_through_an_intermediate_or_for_its_own_subject() {
    let (pinned, issuer) = self_signed("device", IsCa::ExplicitNoCa, &[]);
    let (mut middle, key) =
        (params("intermediate"), KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap());
    middle.is_ca = CA;
    let intermediate = middle.signed_by(&key, &issuer).unwrap().into();
    let leaf = issue(&params("someone else"), &Issuer::new(middle, key));
    assert_eq!(verify(&[&pinned], &leaf, &[intermediate]), [UNKNOWN, UNKNOWN]);
    assert_eq!(verify(&[&pinned], &issue(&params("device"), &issuer), &[]), [UNKNOWN, UNKNOWN]);
}

#[test]
fn a_pinned_certificate_expires() {
    let mut old = params("device");
    old.not_after = date_time_ymd(2001, 1, 1);
    let old = issue(&old, &self_signed("ca", CA, &[]).1);
    let expired = || Err(CertificateError::Expired.into());
    assert_eq!(verify(&[&old], &old, &[]), [expired(), expired()]);
}

/// Made with `openssl x509 -req -signkey`, which before OpenSSL 3.2 writes version 1.
const V1_ROOT: &str = include_str!("tests/v1-root.pem");
const V1_ROOT_LEAF: &str = include_str!("tests/v1-root-leaf.pem");

#[test]
fn a_version_1_root_is_a_ca() {
    let [root, leaf] =
        [V1_ROOT, V1_ROOT_LEAF].map(|pem| Der::from_pem_slice(pem.as_bytes()).unwrap());
    assert_eq!(x509_parser::parse_x509_certificate(&root).unwrap().1.version().0, 0);
    assert_eq!(verify(&[&root], &leaf, &[]), [Ok(()), Ok(())]);
}

fn crl(issuer: &Issuer<'_, KeyPair>, number: u64, serials: &[u64]) -> Crl {
    let revoked = serials.iter().map(|serial| RevokedCertParams {
        serial_number: SerialNumber::from(*serial),
        revocation_time: date_time_ymd(2001, 1, 1),
        reason_code: None,
        invalidity_date: None,
    });
    let crl = CertificateRevocationListParams {
        this_update: date_time_ymd(2001, 1, 1),
        next_update: date_time_ymd(2200, 1, 1),
        crl_number: SerialNumber::from(number),
        issuing_distribution_point: None,
        revoked_certs: revoked.collect(),
        key_identifier_method: KeyIdMethod::Sha256,
    };
    crl.signed_by(issuer).unwrap().der().clone()
}

fn intermediate(subject: &str, above: &Issuer<'_, KeyPair>) -> (Der, Issuer<'static, KeyPair>) {
    let (mut params, key) =
        (params(subject), KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap());
    params.is_ca = CA;
    (params.signed_by(&key, above).unwrap().into(), Issuer::new(params, key))
}

fn accepts(store: &TrustStore, crls: &[Crl], leaf: &Der, chain: &[Der]) -> bool {
    let verifier = store.clone().client_verifier(&provider(), crls, true).unwrap();
    verifier.verify_client_cert(leaf, chain, NOW).is_ok()
}

#[test]
fn the_newest_crl_of_a_ca_applies_in_any_order() {
    let (ca, issuer) = self_signed("ca", CA, &[]);
    let (store, client) = (TrustStore::new(vec![ca]).unwrap(), issue(&params("ann"), &issuer));
    let (old, new) = (crl(&issuer, 1, &[]), crl(&issuer, 2, &[7]));
    assert!(accepts(&store, std::slice::from_ref(&old), &client, &[]));
    assert!(!accepts(&store, &[old.clone(), new.clone()], &client, &[]));
    assert!(!accepts(&store, &[new, old], &client, &[]));
}

#[test]
fn a_revoked_ca_in_the_store_is_not_trusted_and_neither_are_those_below_it() {
    let (root, root_issuer) = self_signed("root", CA, &[]);
    let (upper, upper_issuer) = intermediate("upper", &root_issuer);
    let (lower, lower_issuer) = intermediate("lower", &upper_issuer);
    let chain = [lower.clone(), upper.clone()];
    let store = TrustStore::new(vec![lower, upper, root]).unwrap();
    let (clean, revoking) = ([crl(&root_issuer, 1, &[])], [crl(&root_issuer, 2, &[7])]);
    for issuer in [&upper_issuer, &lower_issuer] {
        let client = issue(&params("ann"), issuer);
        assert!(accepts(&store, &clean, &client, &[]));
        assert!(!accepts(&store, &revoking, &client, &[]));
        assert!(!accepts(&store, &revoking, &client, &chain));
    }
    let revoked = ["CN=lower", "CN=upper"].map(|it| CrlMismatch::Revoked(it.to_owned()));
    assert_eq!(store.crl_mismatches(&revoking), revoked);
}

#[test]
fn crls_that_do_not_fit_the_cas_are_reported() {
    let (ca, issuer) = self_signed("ca", CA, &[]);
    let store = TrustStore::new(vec![ca]).unwrap();
    let signed_by = |subject| [crl(&self_signed(subject, CA, &[]).1, 1, &[])];
    assert_eq!(store.crl_mismatches(&[crl(&issuer, 1, &[])]), []);
    assert_eq!(store.crl_mismatches(&signed_by("ca")), [CrlMismatch::WrongKey("CN=ca".into())]);
    assert_eq!(store.crl_mismatches(&signed_by("other")), [CrlMismatch::Missing("CN=ca".into())]);
}

#[test]
fn revocation_overrides_a_pin() {
    let (ca, issuer) = self_signed("ca", CA, &[]);
    let client = issue(&params("device"), &issuer);
    let crls = [crl(&issuer, 1, &[7])];
    let store = TrustStore::new(vec![ca, client.clone()]).unwrap();
    let verifier = store.client_verifier(&provider(), &crls, true).unwrap();
    let verified = verifier.verify_client_cert(&client, &[], NOW);
    assert_eq!(verified.map(drop), Err(CertificateError::Revoked.into()));
}

#[test]
fn a_fingerprint_names_an_issuer_only_if_that_is_a_ca() {
    for (is_ca, is_accepted) in [(CA, true), (IsCa::ExplicitNoCa, false), (IsCa::NoCa, false)] {
        let (root, issuer) = self_signed("root", is_ca, &[]);
        let pin = fingerprint(&root);
        let verifier =
            server_verifier(&provider(), move |chain| chain.verify_issuer_fingerprint(&pin));
        let (leaf, name) = (issue(&params("node"), &issuer), "any.test".try_into().unwrap());
        let verified = verifier.verify_server_cert(&leaf, &[root], &name, &[], NOW);
        assert_eq!(verified.is_ok(), is_accepted);
    }
}

/// A version 1 certificate with serial number 7, valid from 2001 until the start of `until_year` (two digits).
fn version_1(ca: &Der, issuer: &Issuer<'_, KeyPair>, until_year: u8) -> Der {
    use rcgen::{PublicKeyData, SigningKey};
    let element = |tag: u8, parts: &[&[u8]]| {
        let content = parts.concat();
        let length = match content.len() {
            short @ 0..0x80 => vec![short as u8],
            medium @ 0x80..0x100 => vec![0x81, medium as u8],
            long => vec![0x82, (long >> 8) as u8, long as u8],
        };
        [&[tag][..], &length, &content].concat()
    };
    let ecdsa_with_sha256 = b"\x30\x0a\x06\x08\x2a\x86\x48\xce\x3d\x04\x03\x02";
    let (_, ca) = x509_parser::parse_x509_certificate(ca).unwrap();
    let time = |year: u8| element(0x17, &[format!("{year:02}0101000000Z").as_bytes()]);
    let subject = b"\x30\x0e\x31\x0c\x30\x0a\x06\x03\x55\x04\x03\x0c\x03ann";
    let content = element(
        0x30,
        &[
            b"\x02\x01\x07",
            ecdsa_with_sha256,
            ca.subject().as_raw(),
            &element(0x30, &[&time(1), &time(until_year)]),
            subject,
            &KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
                .unwrap()
                .subject_public_key_info(),
        ],
    );
    let signature = element(0x03, &[&[0], &issuer.key().sign(&content).unwrap()]);
    element(0x30, &[&content, ecdsa_with_sha256, &signature]).into()
}

#[test]
fn a_version_1_client_needs_a_trusted_issuer_and_is_checked_for_expiry_and_revocation() {
    let (ca, issuer) = self_signed("ca", CA, &[]);
    let store = TrustStore::new(vec![ca.clone()]).unwrap();
    let client = version_1(&ca, &issuer, 49);
    assert!(accepts(&store, &[], &client, &[]));
    assert!(accepts(&store, &[crl(&issuer, 1, &[8])], &client, &[]));
    assert!(!accepts(&store, &[crl(&issuer, 1, &[7])], &client, &[]), "revoked");
    assert!(!accepts(&store, &[], &version_1(&ca, &issuer, 30), &[]), "expired");

    let (namesake, namesake_issuer) = self_signed("ca", CA, &[]);
    let forged = version_1(&namesake, &namesake_issuer, 49);
    assert!(!accepts(&store, &[], &forged, &[namesake]));
    assert!(!accepts(&store, &[crl(&namesake_issuer, 1, &[])], &client, &[]), "foreign CRL");

    let (pinned, pinned_issuer) = self_signed("device", IsCa::ExplicitNoCa, &[]);
    let store = TrustStore::new(vec![pinned.clone(), client.clone()]).unwrap();
    assert!(!accepts(&store, &[], &version_1(&pinned, &pinned_issuer, 49), &[]), "not a CA");
    assert!(accepts(&store, &[], &client, &[]), "pinned");
    assert!(!accepts(&store, &[crl(&issuer, 1, &[7])], &client, &[]), "pinned but revoked");
}

#[test]
fn a_chain_verifier_checks_the_issuer_but_not_the_name() {
    let (ca, issuer) = self_signed("ca", CA, &[]);
    let verifier = TrustStore::new(vec![ca]).unwrap().chain_verifier(&provider());
    let name = ServerName::try_from("other.test").unwrap();
    let verify = |leaf: Der| verifier.verify_server_cert(&leaf, &[], &name, &[], NOW).map(drop);
    assert_eq!(verify(issue(&params("app"), &issuer)), Ok(()));
    assert_eq!(verify(issue(&params("app"), &self_signed("other", CA, &[]).1)), UNKNOWN);
}
