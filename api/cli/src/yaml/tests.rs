use serde_json::{Value, json};

use super::write;
use crate::declaration::yaml_documents;
use crate::text::drives_terminal;

#[test]
fn output_round_trips_and_has_no_terminal_escapes() {
    let texts = [
        "",
        "no",
        "On",
        "y",
        "NULL",
        "~",
        "true",
        "1.20",
        "012",
        "22:22",
        "0x1f",
        "1e3",
        ".5",
        "-",
        "-a",
        "?",
        "a: b",
        "a #b",
        "#a",
        "*a",
        "&a",
        "!a",
        "%a",
        "@a",
        "`a`",
        "{a",
        "[a",
        "a\"b\\c",
        " a",
        "a ",
        "a\n",
        "a\nb",
        "a\nb\n",
        "a\nb\n\n",
        "\na\nb",
        " a\nb",
        "a\r\nb",
        "a\n\n  b\n# c\n--- d\n",
        "a\tb\nc",
        "\u{1b}[2J",
        "\u{202e}a\nb",
        "\u{feff}a",
        "Grüße 😀",
        "---",
        "...",
        "<<",
        "=",
        "/var/run",
        "10.0.0.1",
        "shop.example",
    ];
    let list: Vec<Value> = texts.iter().map(|text| json!(text)).collect();
    let keys: serde_json::Map<String, Value> =
        texts.iter().map(|text| ((*text).to_owned(), json!({ "in": [[text], {}, []] }))).collect();
    for value in [
        json!({ "list": list, "keys": keys }),
        json!([]),
        json!({}),
        json!([[1, -2.5], null, true]),
    ] {
        let text = write(&value);
        assert!(!text.chars().any(|c| c != '\n' && drives_terminal(c)), "{text}");
        assert_eq!(yaml_documents(&text).unwrap(), [value], "{text}");
    }
}

#[test]
fn pem_is_a_literal_block_and_plain_words_are_unquoted() {
    let value =
        json!({ "pem": "-----BEGIN\nMII=\n-----END\n", "protocol": "https", "version": "1.20" });
    let text = "pem: |\n  -----BEGIN\n  MII=\n  -----END\nprotocol: https\nversion: \"1.20\"\n";
    assert_eq!(write(&value), text);
}
