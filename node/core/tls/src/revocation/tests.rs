use rcgen::{
    CertificateParams, CertificateRevocationListParams, Issuer, KeyIdMethod, KeyPair,
    KeyUsagePurpose, SerialNumber, date_time_ymd,
};

use super::*;

const DAY_S: i64 = 86_400;

/// A list that is good in January 2030.
fn list() -> String {
    let mut authority = CertificateParams::default();
    authority.key_usages = vec![KeyUsagePurpose::CrlSign];
    let list = CertificateRevocationListParams {
        this_update: date_time_ymd(2030, 1, 1),
        next_update: date_time_ymd(2030, 1, 31),
        crl_number: SerialNumber::from(1),
        issuing_distribution_point: None,
        revoked_certs: Vec::new(),
        key_identifier_method: KeyIdMethod::Sha256,
    };
    list.signed_by(&Issuer::new(
        authority,
        KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(),
    ))
    .unwrap()
    .pem()
    .unwrap()
}

#[test]
fn the_end_of_a_list_is_told_before_and_after() {
    let list = list();
    let first_s = date_time_ymd(2030, 1, 1).unix_timestamp();
    let told = |day: i64| end(&list, first_s + day * DAY_S);
    assert_eq!(told(20), None);
    let end_of =
        |left_days: i64| Some(ListEnd { date: "2030-01-31".to_owned(), left_s: left_days * DAY_S });
    assert_eq!(told(25), end_of(5));
    assert_eq!(told(32), end_of(-2));
    assert_eq!(end("no list", first_s), None);
    let both = ListTimes { made_s: first_s, until_s: first_s + 30 * DAY_S };
    assert_eq!((times(&list), times("no list")), (Some(both), None));
}
