use super::*;

#[test]
fn values_keep_their_types() {
    for wanted in
        [json!("admin"), json!(7), json!("7"), json!(true), json!("true"), json!(" a"), json!("")]
    {
        let claims = json!({ "role": { "contains": wanted } });
        assert_eq!(value(&rows(Some(&claims))), Some(claims));
    }
}

#[test]
fn incomplete_and_duplicate_rows_are_kept_as_a_string() {
    let row = |name: &str, value: &str| [name, "equals", value].map(str::to_owned);
    assert_eq!(value(&[row("", " ")]), None);
    for typed in [vec![row("role", "")], vec![row("", "a")], vec![row("a", "1"), row("a ", "2")]] {
        let stored = value(&typed).unwrap();
        assert!(stored.is_string());
        assert_eq!(rows(Some(&stored)), typed);
    }
}
