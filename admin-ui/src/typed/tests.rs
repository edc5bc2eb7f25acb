use serde_json::json;

use super::{Entry, InputFormat};

const WHOLE: InputFormat = InputFormat::Number { is_whole: true };

#[test]
fn unparsable_input_is_kept_as_a_string() {
    assert_eq!(WHOLE.read(" 80 "), Some(json!(80)));
    assert_eq!(WHOLE.read("80a"), Some(json!("80a")));
    assert_eq!(WHOLE.read("1.5"), Some(json!("1.5")));
    assert_eq!(InputFormat::Number { is_whole: false }.read("1.5"), Some(json!(1.5)));
    assert_eq!(InputFormat::Json.read("{\"a\": 1"), Some(json!("{\"a\": 1")));
    assert_eq!(InputFormat::Pairs.read("team"), Some(json!("team")));
    assert_eq!(InputFormat::Text.read(" \n"), None);
    assert_eq!(InputFormat::Text.read(" a "), Some(json!(" a ")));
    assert_eq!(InputFormat::Word.read(" a "), Some(json!("a")));
}

#[test]
fn lists_accept_common_separators() {
    let ports = InputFormat::Lines(Entry::Number);
    assert_eq!(ports.read("80, 443\n8080 x"), Some(json!([80, 443, 8080, "x"])));
    let texts = InputFormat::Lines(Entry::Text);
    assert_eq!(texts.read("a b, c\r\n\r\n d "), Some(json!(["a b, c", "d"])));
    assert_eq!(
        InputFormat::Pairs.read("team = shop\n\ntier=a=b"),
        Some(json!({ "team": "shop", "tier": "a=b" }))
    );
}

#[test]
fn values_round_trip_through_text() {
    let cases = [
        (WHOLE, json!(-5)),
        (InputFormat::Lines(Entry::Address), json!(["192.0.2.1", "::1"])),
        (InputFormat::Lines(Entry::Number), json!([80, 443])),
        (InputFormat::Pairs, json!({ "team": "shop" })),
        (InputFormat::Json, json!({ "keys": [1, null] })),
        (InputFormat::Text, json!("two\nlines")),
    ];
    for (manner, value) in cases {
        let written = manner.write(Some(&value));
        assert_eq!(manner.read(&written), Some(value), "{written}");
    }
}

#[test]
fn pasted_values_are_read_as_their_field_expects() {
    let forms = crate::forms::tests::forms();
    let read = |owner: &str, name: &str, typed: &str| {
        let field = forms.fields(owner).iter().find(|field| field.name == name).unwrap();
        InputFormat::of_field(&forms, field).unwrap().read(typed).unwrap()
    };
    assert_eq!(read("HttpProbe", "path", "/health "), json!("/health"));
    assert_eq!(read("HttpProbe", "expect_body", "ok "), json!("ok "));
    assert_eq!(read("FieldMatch", "prefix", "Bearer "), json!("Bearer "));
    assert_eq!(read("UserSpec", "password", " a b "), json!(" a b "));
    assert_eq!(read("RequireJwt", "scopes", "read write, x"), json!(["read", "write", "x"]));
    assert_eq!(read("JwtProviderSpec", "audiences", "My API"), json!(["My API"]));
    assert_eq!(
        read("AcmeSource", "names", "a.example, *.b.example c.example"),
        json!(["a.example", "*.b.example", "c.example"])
    );
    assert_eq!(
        read("HeaderEdits", "set", "Cache-Control: max-age=60\nLink = https://a.example"),
        json!({ "Cache-Control": "max-age=60", "Link": "https://a.example" })
    );
}

#[test]
fn an_address_may_have_a_prefix_length() {
    assert_eq!(super::split_prefix(" 2001:db8::1/64 "), Some(("2001:db8::1", 64)));
    assert_eq!(InputFormat::Prefixed.read("10.77.0.80/24"), Some(json!("10.77.0.80")));
    assert_eq!(InputFormat::Prefixed.read("10.77.0.80/x"), Some(json!("10.77.0.80/x")));
}

#[test]
fn a_repeated_name_is_not_dropped() {
    for (manner, typed) in
        [(InputFormat::Headers, "A: 1\nA: 2"), (InputFormat::Pairs, "a = 1\n a=2")]
    {
        assert_eq!(manner.read(typed), Some(json!(typed)));
    }
}

#[test]
fn control_characters_are_shown_and_kept() {
    let (stored, shown) = (json!("PING\r\n\t\0\\n 值"), r"PING\r\n\t\x00\\n 值");
    assert_eq!(InputFormat::Escaped.write(Some(&stored)), shown);
    assert_eq!(InputFormat::Escaped.read(shown), Some(stored));
    for literal in [r"a\", r"\d", r"\x", r"\xff", r"\x1值", r"\值"] {
        assert_eq!(InputFormat::Escaped.read(literal), Some(json!(literal)));
    }
}

#[test]
fn a_regular_expression_has_escapes_only_if_it_contains_a_line_break() {
    let forms = crate::forms::tests::forms();
    let manner = |name: &str, value: &str| {
        let field = forms.fields("UdpProbe").iter().find(|it| it.name == name).unwrap();
        InputFormat::Text.with_escapes(field, "/spec/udp", Some(&json!(value)))
    };
    assert_eq!(manner("send", "PING"), InputFormat::Escaped);
    assert_eq!(manner("expect", r"^\x00"), InputFormat::Text);
    assert_eq!(manner("expect", "OK\n"), InputFormat::Escaped);
}
