use super::*;

/// An entry as slapd sends it: message ID 2, a DN, and one attribute with two values.
fn entry_message() -> Vec<u8> {
    let values = [element(OCTETS, b"cn=a"), element(OCTETS, b"cn=b")].concat();
    let attribute = [element(OCTETS, b"memberOf;range=0-1"), element(SET, &values)].concat();
    let list = element(SEQUENCE, &element(SEQUENCE, &attribute));
    let entry = element(ENTRY, &[element(OCTETS, b"uid=ann"), list].concat());
    [integer(INTEGER, 2), entry].concat()
}

#[test]
fn requests_are_encoded_according_to_rfc_4511() {
    let bytes = message(1, &bind("cn=a", "pw"));
    assert_eq!(bytes, b"\x30\x12\x02\x01\x01\x60\x0d\x02\x01\x03\x04\x04cn=a\x80\x02pw");
    assert_eq!(message(200, &unbind()), b"\x30\x06\x02\x02\x00\xc8\x42\x00");
    let filter = Filter::parse("(member:1.2:=x)").unwrap();
    assert_eq!(encode_filter(&filter), b"\xa9\x10\x81\x031.2\x82\x06member\x83\x01x");
    let filter = Filter::parse("(cn=a*b)").unwrap();
    assert_eq!(encode_filter(&filter), b"\xa4\x0c\x04\x02cn\x30\x06\x80\x01a\x82\x01b");
    assert_eq!(element(OCTETS, &[0; 300])[..4], [4, 0x82, 1, 44]);
}

#[test]
fn responses_are_decoded_and_truncated_or_corrupt_ones_never_panic() {
    let whole = entry_message();
    let Some((2, Answer::Entry(entry))) = read(&whole) else { panic!("{whole:?}") };
    assert_eq!(entry.dn, "uid=ann");
    assert_eq!(entry.values("memberof").collect::<Vec<_>>(), ["cn=a", "cn=b"]);
    for length in 0..whole.len() {
        assert_eq!(read(&whole[..length]), None, "{length}");
    }
    for at in 0..whole.len() {
        for byte in 0..=u8::MAX {
            let mut changed = whole.clone();
            changed[at] = byte;
            let _any = read(&changed);
        }
    }
    let refused = [element(ENUMERATED, &[49]), element(OCTETS, b""), element(OCTETS, b"no\n")];
    let refused = [integer(INTEGER, 1), element(BIND_RESPONSE, &refused.concat())].concat();
    assert_eq!(read(&refused), Some((1, Answer::Done { code: 49, text: "no".to_owned() })));
}

#[test]
fn lengths_may_be_padded_as_by_active_directory_but_not_indefinite() {
    let padded = b"\x02\x01\x01\x61\x84\0\0\0\x07\x0a\x01\0\x04\0\x04\0";
    assert_eq!(read(padded), Some((1, Answer::Done { code: 0, text: String::new() })));
    assert_eq!(read(b"\x02\x01\x01\x61\x80\x0a\x01\0\x04\0\x04\0\0\0"), None);
    assert_eq!(read(b"\x02\x01\x01\x61\x88\xff\xff\xff\xff\xff\xff\xff\xff"), None);
}
