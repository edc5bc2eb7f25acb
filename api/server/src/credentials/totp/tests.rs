use super::*;

/// The last 6 digits of the 8-digit test vectors in RFC 6238, appendix B.
#[test]
fn codes_match_rfc_6238_test_vectors() {
    let secret = b"12345678901234567890";
    for (time_s, code) in [
        (59, "287082"),
        (1_111_111_109, "081804"),
        (1_111_111_111, "050471"),
        (1_234_567_890, "005924"),
        (2_000_000_000, "279037"),
        (20_000_000_000, "353130"),
    ] {
        assert_eq!(code_at(secret, time_s / STEP_S), code);
        for off_s in [0, STEP_S] {
            let is_known = |time_s: u64| matching_step(secret, code, time_s * 1_000);
            assert_eq!(is_known(time_s + off_s), Some(time_s / STEP_S));
            assert_eq!(is_known(time_s - off_s), Some(time_s / STEP_S));
        }
        assert_eq!(matching_step(secret, code, (time_s + 2 * STEP_S) * 1_000), None);
    }
    assert_eq!(matching_step(secret, "", 59_000), None);
}

/// RFC 4648 §10.
#[test]
fn base32_matches_rfc_4648_test_vectors() {
    for (bytes, text) in [
        ("", ""),
        ("f", "MY"),
        ("fo", "MZXQ"),
        ("foo", "MZXW6"),
        ("foob", "MZXW6YQ"),
        ("foobar", "MZXW6YTBOI"),
    ] {
        assert_eq!(base32(bytes.as_bytes()), text);
    }
    assert!(uri("a b", "ann", "MY").starts_with("otpauth://totp/Ballast%20a%20b:ann?secret=MY&"));
}
