use serde_json::json;

use super::*;

#[test]
fn each_field_that_differs_is_told_with_both_values() {
    let before = json!({"a": 1, "gone": true, "list": [1, 2], "same/~": {"x": 1}});
    let after = json!({"a": 2, "list": [1, 3, 4], "same/~": {"x": 2}});
    let found = diff(&before, &after);
    let shown: Vec<_> =
        found.iter().map(|d| format!("{} {:?} {:?}", d.pointer, d.before, d.after)).collect();
    assert_eq!(
        shown,
        [
            "/a Some(Number(1)) Some(Number(2))",
            "/gone Some(Bool(true)) None",
            "/list/1 Some(Number(2)) Some(Number(3))",
            "/list/2 None Some(Number(4))",
            "/same~1~0/x Some(Number(1)) Some(Number(2))",
        ]
    );
    assert!(diff(&before, &before).is_empty());
}

/// What is told of a change from one list to the other.
fn told(before: &Value, after: &Value) -> Vec<String> {
    let shown = |value: Option<Value>| value.map_or("-".to_owned(), |value| value.to_string());
    let found = diff(before, after).into_iter();
    found.map(|d| format!("{} {} {}", d.pointer, shown(d.before), shown(d.after))).collect()
}

#[test]
fn elements_that_have_a_name_are_compared_with_themselves() {
    let rule = |name: &str, n: u8| json!({"name": name, "n": n});
    let rules = json!([rule("a", 1), rule("b", 1), rule("c", 1)]);
    let with_new = json!([rule("new", 1), rule("a", 1), rule("b", 2), rule("c", 1)]);
    let new = r#"{"n":1,"name":"new"}"#;
    assert_eq!(told(&rules, &with_new), [format!("/0 - {new}"), "/2/n 1 2".to_owned()]);
    assert_eq!(told(&with_new, &rules), [format!("/0 {new} -"), "/1/n 2 1".to_owned()]);
    let moved = json!([rule("c", 1), rule("a", 2), rule("b", 1)]);
    assert_eq!(told(&rules, &moved), [r#" ["a","b","c"] ["c","a","b"]"#, "/1/n 1 2"]);
}

#[test]
fn members_are_compared_by_address_and_port() {
    let member =
        |port: u16, weight: u8| json!({"address": "10.0.0.1", "port": port, "weight": weight});
    let before = json!([member(1, 1), member(2, 1), member(3, 1)]);
    let after = json!([member(2, 1), member(3, 5)]);
    let gone = r#"/0 {"address":"10.0.0.1","port":1,"weight":1} -"#;
    assert_eq!(told(&before, &after), [gone, "/1/weight 1 5"]);
}

#[test]
fn reordering_is_one_difference_beside_what_comes_and_goes() {
    let members = |ports: &[u16]| {
        ports.iter().map(|port| json!({"address": "a", "port": port})).collect::<Value>()
    };
    assert_eq!(
        told(&members(&[1, 2, 3, 4, 5]), &members(&[1, 5, 4, 3, 6])),
        [
            r#" ["a:3","a:4","a:5"] ["a:5","a:4","a:3"]"#,
            r#"/1 {"address":"a","port":2} -"#,
            r#"/4 - {"address":"a","port":6}"#,
        ]
    );
    assert_eq!(told(&json!(["x", "y"]), &json!(["y", "x"])), [r#" ["x","y"] ["y","x"]"#]);
}

#[test]
fn a_change_says_in_which_elements_of_lists_it_is() {
    let pool = |name: &str, weight: u8| {
        json!({"members": [
            {"address": "10.0.0.1", "port": 1},
            {"address": "::1", "port": 2, "weight": weight},
            {"name": name, "address": "::1", "port": 3},
        ], "ports": [weight]})
    };
    let found = diff(&pool("one", 1), &pool("other", 5));
    let elements = |pointer: &str, has_after: bool| {
        let is_it = |it: &&FieldDiff| it.pointer == pointer && it.after.is_some() == has_after;
        found.iter().find(is_it).map(|it| it.elements.clone()).unwrap()
    };
    assert_eq!(elements("/members/1/weight", true), ["[::1]:2"]);
    assert_eq!(elements("/members/2", true), ["other"]);
    assert_eq!(elements("/members/2", false), ["one"]);
    assert!(elements("/ports/0", true).is_empty());
}

#[test]
fn long_lists_that_have_nothing_in_common_are_told_too() {
    let list = |from: usize| (from..from + 1_100).collect::<Vec<_>>();
    assert_eq!(told(&json!(list(0)), &json!(list(5_000))).len(), 1_100);
}

#[test]
fn a_script_is_compared_by_line() {
    let script = |source: &str| json!({"spec": {"source": source}});
    let fields = diff(&script("a\nb\nc\nd\ne"), &script("a\nB\nc\nx\nd\ne"));
    assert_eq!(fields[0].changed_lines(), Some([vec![(2, "b")], vec![(2, "B"), (4, "x")]]));
}
