use serde_json::json;

use super::*;

fn read(text: &str) -> Value {
    let mut documents = parse(text).unwrap();
    assert_eq!(documents.len(), 1, "{text}");
    documents.remove(0).value
}

fn refused(text: &str) -> String {
    parse(text).unwrap_err().to_string()
}

#[test]
fn strings_that_yaml_1_1_would_convert_stay_strings() {
    let text =
        "[no, on, Yes, 22:22, 1_000, 2024-01-01, 10.0.0.1, '1.20', \"012\", !!str 1.20, a b]";
    let texts = [
        "no",
        "on",
        "Yes",
        "22:22",
        "1_000",
        "2024-01-01",
        "10.0.0.1",
        "1.20",
        "012",
        "1.20",
        "a b",
    ];
    assert_eq!(read(text), json!(texts));
    let text = "[1, -1, +1, 0x1F, 0o17, 1.5, 1e3, true, False, ~, null, '']";
    assert_eq!(read(text), json!([1, -1, 1, 31, 15, 1.5, 1000.0, true, false, null, null, ""]));
}

#[test]
fn ambiguous_input_is_rejected_with_its_location() {
    assert!(refused("port: 012").starts_with("line 1 column 7: 012 has a leading zero"));
    assert!(
        refused("a: 1\nb: 2\na: 3")
            .contains("line 3 column 1: duplicate key \"a\"; first defined on line 1")
    );
    assert!(refused("n: .inf").contains("not a supported number"));
    assert!(refused("n: 99999999999999999999").contains("too large"));
    assert!(refused("n: !!binary aGk=").contains("!env"));
    assert!(refused("n: !secret a").contains("!secret"));
    assert!(refused("[a]: 1").contains("a key must be a string"));
    assert!(refused("a: [1").contains("line "));
    assert!(refused(&"[".repeat(200)).contains("line "));
}

#[test]
fn anchors_and_merges_work_and_cannot_exhaust_memory() {
    let text = "base: &base {weight: 1, port: 80}\nmembers:\n- {<<: *base, port: 81}\n- *base\n";
    let members = json!([{ "weight": 1, "port": 81 }, { "weight": 1, "port": 80 }]);
    assert_eq!(read(text)["members"], members);
    assert!(refused("a: &a [*a]").contains("line 1"));
    assert!(refused("a: {<<: 1}").contains("<< requires an object"));
    let mut laughs = "a0: &a0 [lol, lol, lol, lol, lol, lol, lol, lol, lol]\n".to_owned();
    for i in 1..30 {
        let last = format!("*a{}, ", i - 1).repeat(9);
        laughs += &format!("a{i}: &a{i} [{last}]\n");
    }
    assert!(refused(&laughs).contains("aliases expand to too much"));
}

#[test]
fn every_value_records_its_line() {
    let documents = parse("# first\na:\n  b:\n  - 1\n  - c: 2\n---\nd: 1.20\n").unwrap();
    let line = |document: usize, path: &[&str]| {
        documents[document].places.nearest(path.iter().copied()).line
    };
    assert_eq!([line(0, &["a"]), line(0, &["a", "b", "1", "c"]), line(1, &["d"])], [2, 5, 7]);
    let hint = documents[1].places.nearest(["d"].into_iter()).hint.clone();
    assert!(hint.unwrap().contains("\"1.20\""));
}
