use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, IsCa, Issuer,
    KeyIdMethod, KeyPair, KeyUsagePurpose, SerialNumber, date_time_ymd,
};
use rustls::{AlertDescription, Error};
use rustls_pki_types::{ServerName, UnixTime};

use super::*;
use crate::TlsFault;

/// As `openssl req -x509` makes them: for a host, and an authority's.
fn self_signed(name: &str) -> rcgen::Certificate {
    params(name)
        .self_signed(&KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap())
        .unwrap()
}

fn params(name: &str) -> CertificateParams {
    let mut params = CertificateParams::new([name.to_owned()]).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.not_after = date_time_ymd(2100, 1, 1);
    params
}

fn provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}

fn trusted(pem: &str) -> Trusted {
    Trusted::load(Some(pem), &mut SystemRoots::default()).unwrap()
}

/// What becomes of a server with that certificate, asked for by that name in that year.
fn server(pem: &str, shown: &rcgen::Certificate, name: &str, year: u64) -> Result<(), TlsFault> {
    let verifier = trusted(pem).server_verifier(&provider());
    let name = ServerName::try_from(name.to_owned()).unwrap();
    let now = UnixTime::since_unix_epoch(Duration::from_secs((year - 1970) * 365 * 86_400));
    let verified = verifier.verify_server_cert(shown.der(), &[], &name, &[], now);
    let fault = |error| TlsFault::of(&std::io::Error::other(error)).unwrap();
    verified.map(|_| ()).map_err(fault)
}

#[test]
fn a_listed_certificate_is_trusted_for_its_name_and_time() {
    let own = self_signed("origin.internal");
    let other = self_signed("other.internal");
    let both = other.pem() + &own.pem();
    assert_eq!(server(&both, &own, "origin.internal", 2030), Ok(()));
    assert_eq!(server(&both, &own, "other.internal", 2030), Err(TlsFault::NameMismatch));
    assert_eq!(server(&both, &own, "origin.internal", 2150), Err(TlsFault::Expired));
    assert_eq!(server(&other.pem(), &own, "origin.internal", 2030), Err(TlsFault::UnknownCa));
}

#[test]
fn a_certificate_is_trusted_without_the_authority_that_issued_it() {
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let issuer = Issuer::new(params("ca"), key);
    let leaf = CertificateParams::new(["origin.internal".to_owned()]).unwrap();
    let leaf = leaf
        .signed_by(&KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(), &issuer)
        .unwrap();
    assert_eq!(server(&leaf.pem(), &leaf, "origin.internal", 2030), Ok(()));
}

#[test]
fn clients_are_known_by_their_own_certificate() {
    let (own, stranger) = (self_signed("client"), self_signed("client"));
    let verifier = trusted(&own.pem()).client_verifier(&provider(), &[], true).unwrap();
    let verified = |shown: &rcgen::Certificate| {
        verifier.verify_client_cert(shown.der(), &[], UnixTime::now()).map(|_| ())
    };
    assert_eq!(verified(&own), Ok(()));
    assert!(verified(&stranger).is_err());
}

/// Clients were told that their authority is unknown, and looked for the fault there.
#[test]
fn a_list_that_is_out_of_date_is_called_so() {
    let mut authority = params("ca");
    authority.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let pem = authority.self_signed(&key).unwrap().pem();
    let issuer = Issuer::new(authority, key);
    let list = CertificateRevocationListParams {
        this_update: date_time_ymd(2001, 1, 1),
        next_update: date_time_ymd(2002, 1, 1),
        crl_number: SerialNumber::from(1),
        issuing_distribution_point: None,
        revoked_certs: Vec::new(),
        key_identifier_method: KeyIdMethod::Sha256,
    };
    let list = list.signed_by(&issuer).unwrap();
    let client = CertificateParams::new(["client".to_owned()]).unwrap();
    let client = client
        .signed_by(&KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(), &issuer)
        .unwrap();
    let verifier = trusted(&pem).client_verifier(&provider(), &[list.der().clone()], true).unwrap();
    let refused = verifier.verify_client_cert(client.der(), &[], UnixTime::now());
    let refused = refused.unwrap_err();
    let told = crate::fault::describe_client(&std::io::Error::other(refused.clone()));
    assert!(told.contains("crl_pem"), "{told}");
    let Error::InvalidCertificate(refused) = refused else { panic!("{refused:?}") };
    assert_eq!(AlertDescription::from(refused), AlertDescription::CertificateUnknown);
}
