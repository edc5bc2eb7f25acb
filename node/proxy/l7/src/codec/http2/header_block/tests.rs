use super::*;
use crate::codec::huffman::tests::encode;

/// A literal field; `kind` says whether tables keep it (RFC 7541 §6.2).
fn literal(kind: u8, name: &[u8], value: &[u8]) -> Vec<u8> {
    let mut output = vec![kind];
    for text in [name, value] {
        output.push(text.len() as u8);
        output.extend(text);
    }
    output
}

const KEPT: u8 = 0x40;
const PASSING: u8 = 0;

fn is_refused(table: &mut FieldTable, block: &[u8], section: Section) -> bool {
    let findings = check(table, block, section).unwrap();
    findings.repaired.is_some()
}

/// Whether a block is refused as that of a request. What goes on is nothing that a table can't hold.
fn is_malformed(block: &[u8]) -> bool {
    let findings = check(&mut FieldTable::default(), block, Section::Request).unwrap();
    let Some(repaired) = findings.repaired else { return false };
    let repaired = repaired.strip_suffix(&REFUSED_FIELD).expect("a field that is refused");
    assert!(!is_refused(&mut FieldTable::default(), repaired, Section::Request), "{repaired:?}");
    true
}

#[test]
fn texts_that_no_message_may_have_are_found() {
    let cases: [(&[u8], &[u8], bool); 22] = [
        (b"x-a", b"b", false),
        (b"x-a", b"", false),
        (b"x-a", "tab\t, \u{fc}".as_bytes(), false),
        (b"x-a", b"\xfc", false),
        (b"X-a", b"b", true),
        (b"x a", b"b", true),
        (b"x:a", b"b", true),
        (b"x\"a", b"b", true),
        (b"x\xfc", b"b", true),
        (b"", b"b", true),
        (b"x-a", b"\x01", true),
        (b"x-a", b"b\n", true),
        (b"x-a", b"\0", true),
        (b"x-a", b"b\x7f", true),
        (b":method", b"G T", true),
        (b":method", b"", true),
        (b":path", b"/a?b", false),
        (b":path", b"/a#b", true),
        (b":path", b"/\xfc", true),
        (b":authority", b"\xff", true),
        (b":unknown", b"b", true),
        (b":", b"b", true),
    ];
    for (name, value, expected) in cases {
        for kind in [KEPT, PASSING, 0x10] {
            let block = literal(kind, name, value);
            assert_eq!(is_malformed(&block), expected, "{} {value:?}", name.escape_ascii());
            // The same in Huffman's code.
            let (name, value) = (encode(name), encode(value));
            let mut coded = literal(kind, &name, &value);
            coded[1] |= 0x80;
            coded[2 + name.len()] |= 0x80;
            assert_eq!(is_malformed(&coded), expected, "{block:?} in code");
        }
    }
}

#[test]
fn pseudo_fields_stand_where_they_belong() {
    // `:method: GET`, `:status: 200` and `:path` with another value, from the table that everybody knows.
    let [method, status, path] = [&[0x82][..], &[0x88], &[0x04, 2, b'/', b'a']];
    for (block, allowed) in
        [(method, Section::Request), (status, Section::Response), (path, Section::Request)]
    {
        for section in [Section::Request, Section::Response, Section::Trailers] {
            let refused = is_refused(&mut FieldTable::default(), block, section);
            assert_eq!(refused, section != allowed, "{block:x?} in {section:?}");
        }
    }
}

#[test]
fn a_malformed_field_is_refused_by_reference_too() {
    let mut table = FieldTable::default();
    assert!(!is_refused(&mut table, &literal(KEPT, b"x-good", b"a"), Section::Request));
    assert!(is_refused(&mut table, &literal(KEPT, b"x-bad", b"\x01"), Section::Request));
    assert!(is_refused(&mut table, &[0xbe], Section::Request), "the newest");
    assert!(!is_refused(&mut table, &[0xbf], Section::Request), "the one before");
    // The name alone is good, with another value.
    assert!(!is_refused(&mut table, &[0x7e, 1, b'b'], Section::Request));
    assert!(!is_refused(&mut table, &[0xbe], Section::Request));
    assert_eq!(check(&mut table, &[0xc1], Section::Request).err(), Some(Undecodable));
}

#[test]
fn an_informational_response_is_told_from_a_final_one() {
    let mut table = FieldTable::default();
    for (block, expected) in [
        (literal(KEPT, b":status", b"103"), true),
        (vec![0xbe], true),
        (vec![0x48, 0x82, 0x08, 0x19], true),
        (vec![0x88], false),
        (literal(PASSING, b":status", b"201"), false),
    ] {
        let findings = check(&mut table, &block, Section::Response).unwrap();
        assert_eq!(findings.is_informational, expected, "{block:x?}");
        assert!(findings.repaired.is_none(), "{block:x?}");
    }
}

#[test]
fn what_is_no_block_is_an_error() {
    for block in [
        &[0x80][..],
        &[0x40],
        &[0x40, 5, b'a'],
        &[0x40, 1, b'a'],
        &[0xff, 0xff, 0xff, 0xff, 0xff, 0xff],
        &[0xbe],
        &[0x40, 0x81, 0x00, 0],
    ] {
        let checked = check(&mut FieldTable::default(), block, Section::Request);
        assert_eq!(checked.err(), Some(Undecodable), "{block:x?}");
    }
}

/// Three bytes stood for thousands each time: the table has a harmless name in its place already.
#[test]
fn a_name_that_was_replaced_is_not_written_out_again() {
    let mut table = FieldTable::default();
    let long = [&[KEPT, 0x7f, 0xa1, 0x1e][..], &[b'A'; 4_000], &[0]].concat();
    assert!(is_refused(&mut table, &long, Section::Request));
    let referring = [0x0f, 0x2f, 0].repeat(1_000);
    let repaired = check(&mut table, &referring, Section::Request).unwrap().repaired.unwrap();
    assert_eq!(repaired, [&referring[..], &REFUSED_FIELD].concat());
    // A value that can't go on is replaced there, too.
    let bad_value = [0x0f, 0x2f, 1, 1];
    let repaired = check(&mut table, &bad_value, Section::Request).unwrap().repaired.unwrap();
    assert_eq!(repaired, [&[0x0f, 0x2f, 0x81, 0x07][..], &REFUSED_FIELD].concat());
}
