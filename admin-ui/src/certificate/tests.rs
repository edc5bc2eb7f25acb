use ballast_model::pem::{self, Content};

use super::*;

/// Covers a host, its subdomains and an IP address. Valid from 2026 to 2126.
const PEM: &str = "\
-----BEGIN CERTIFICATE-----
MIIBtDCCAVmgAwIBAgIBBzAKBggqhkjOPQQDAjAuMRAwDgYDVQQKDAdFeGFtcGxl
MRowGAYDVQQDDBFFeGFtcGxlIEF1dGhvcml0eTAgFw0yNjEyMjEwMzA5MTlaGA8y
MTI2MTEyNzAzMDkxOVowGzEZMBcGA1UEAwwQc2hvcC5leGFtcGxlLmNvbTBZMBMG
ByqGSM49AgEGCCqGSM49AwEHA0IABG7UmHN6JCbcarMZvqe/TCGbv7IVrBgDyH07
huU4Rq3CdI5TiBx8rOsfMc11jIVwLzJT2MGLBjfzivJB0VOiWy2jeTB3MDUGA1Ud
EQQuMCyCEHNob3AuZXhhbXBsZS5jb22CEiouc2hvcC5leGFtcGxlLmNvbYcEwAAC
CjAdBgNVHQ4EFgQUP65DFVQkbl7fmnpALIc9BIYJ0bMwHwYDVR0jBBgwFoAU44xw
oWUbC1EyLznE2BBuUatoangwCgYIKoZIzj0EAwIDSQAwRgIhAMpnVOOSgbi6SnrW
ZcwvCZsWed/hRMPG5GFEiIEOGHHOAiEAwt0b1aOpTMGmUvNkqdlg4NwuCWVI8By2
HXZKvXhk6Os=
-----END CERTIFICATE-----
";

#[test]
fn names_issuer_and_validity_are_parsed() {
    let expected = CertificateInfo {
        names: ["shop.example.com", "*.shop.example.com", "192.0.2.10"].map(str::to_owned).into(),
        issuer: "Example Authority".to_owned(),
        not_before_ms: 1_797_822_559_000,
        not_after_ms: 4_951_422_559_000,
    };
    assert_eq!(read(PEM), Some(expected));
    assert_eq!(read("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"), None);
    assert_eq!(read(""), None);
}

#[test]
fn corrupt_certificates_do_not_panic() {
    let der = pem::read(PEM, Content::Certificate).unwrap().into_ders().remove(0);
    for i in 0..der.len() {
        let _whatever = facts(&der[..i]);
        for byte in [0, 0x7f, 0x80, 0x84, 0xff] {
            let mut damaged = der.clone();
            damaged[i] = byte;
            let _whatever = facts(&damaged);
            let _whatever = chain::completed(&der::encode("CERTIFICATE", &damaged), PEM);
        }
    }
}

#[test]
fn utc_time_and_generalized_time_are_parsed() {
    assert_eq!(at_ms(b"700101000000Z"), Some(0));
    assert_eq!(at_ms(b"19691231235959Z"), None);
    assert_eq!(at_ms(b"20240229120000Z"), Some(1_709_208_000_000));
    for wrong in [&b"20241301000000Z"[..], b"20240100000000Z", b"2024", b"aaaaaaaaaaaaa"] {
        assert_eq!(at_ms(wrong), None);
    }
}

#[test]
fn related_files_are_joined_into_one_chain() {
    let block = |label: &str, body: &str| {
        format!("-----BEGIN {label}-----\n{body}\n-----END {label}-----\n")
    };
    let (leaf, authority) = (block("CERTIFICATE", "leaf"), block("CERTIFICATE", "authority"));
    let key = block("PRIVATE KEY", "key");
    let file = |name: &str, text: &str| (name.to_owned(), text.to_owned());
    let files = vec![
        file("ca_bundle.crt", &authority),
        file("certificate.crt", &leaf),
        file("fullchain.pem", &format!("{leaf}{authority}")),
        file("privkey.pem", &key),
    ];
    assert_eq!(joined("", files), format!("{leaf}{key}{authority}"));
    assert_eq!(joined("old", vec![file("all.pem", "as it is")]), "as it is");

    let both = format!("{leaf}{key}");
    assert_eq!(joined(&leaf, vec![file("privkey.pem", &key)]), both);
    assert_eq!(joined(&key, vec![file("cert.pem", &leaf)]), format!("{key}{leaf}"));
    assert_eq!(joined(&both, vec![file("new.pem", &authority)]), authority);
}

#[test]
fn der_files_are_converted_to_pem() {
    let der = pem::read(PEM, Content::Certificate).unwrap().into_ders().remove(0);
    assert_eq!(to_pem(&der).as_deref(), Some(PEM));
    let key = [0x30, 7, 2, 1, 0, 0x30, 0, 4, 0];
    let text = to_pem(&key).unwrap();
    assert_eq!(pem::read(&text, Content::PrivateKey).unwrap().into_ders(), [key]);
    for other in [PEM.as_bytes(), &der[..100], b"", b"0.0.0.0:80"] {
        assert_eq!(to_pem(other), None);
    }
}

#[test]
fn a_wildcard_covers_one_label() {
    let hosts = ["A.shop.test", "shop.test", "a.b.shop.test", "*.shop.test"].map(str::to_owned);
    assert_eq!(uncovered(&["*.shop.test".to_owned()], &hosts), ["shop.test", "a.b.shop.test"]);
    assert_eq!(uncovered(&hosts[..3], &hosts), ["*.shop.test"]);
}

#[test]
fn problems_and_early_expiry_rank_first() {
    use ballast_model::Diagnostic;
    use state::{DAY_MS, Validity};

    use crate::list::Cell;

    let ending = |day: u64| {
        let facts = CertificateInfo { not_after_ms: day * DAY_MS, ..CertificateInfo::default() };
        Validity { facts: Some(facts), is_acme: false, warning_days: 30 }
    };
    let awaited = Validity { is_acme: true, ..Validity::default() };
    let failed = Diagnostic {
        code: "certificate_not_obtained".to_owned(),
        ..Diagnostic::text_only("refused")
    };
    let cases: [(Validity, &[&Diagnostic], &str); 8] = [
        (ending(99), &[], "Expired"),
        (awaited.clone(), &[&failed], "Order failed"),
        (ending(105), &[], "Expiring soon"),
        (Validity { is_acme: true, ..ending(120) }, &[], "Renewal due"),
        (awaited, &[], "Ordering"),
        (ending(140), &[], "Valid"),
        (ending(500), &[], "Valid"),
        (ending(90_000), &[], "Valid"),
    ];
    let ranks = cases.map(|(validity, problems, expected)| {
        let Cell::State { rank, text, .. } = validity.state(problems, 100 * DAY_MS) else {
            panic!()
        };
        assert_eq!(text, expected);
        rank
    });
    assert!(ranks.is_sorted_by(|a, b| a < b), "{ranks:?}");
}

#[test]
fn upload_errors_name_their_subject_and_one_cause() {
    let block = |label: &str| format!("-----BEGIN {label}-----\nMAA=\n-----END {label}-----\n");
    for (text, expected) in [
        (PEM.to_owned(), "The private key is missing"),
        (format!("{PEM}{}", block("ENCRYPTED PRIVATE KEY")), "The private key is encrypted"),
        (block("PKCS7") + &block("PRIVATE KEY"), "openssl pkcs7 -print_certs"),
        (block("PRIVATE KEY") + &block("PKCS7"), "openssl pkcs7 -print_certs"),
        (block("PRIVATE KEY"), "The input contains no certificate"),
    ] {
        let fault = upload::fault(&text, true).unwrap();
        assert!(fault.contains(expected), "{fault}");
    }
    assert_eq!(upload::fault(PEM, false), None);
}
