use serde_json::json;

use super::*;

fn told(cell: &Cell) -> &str {
    match cell {
        Cell::State { text, .. } | Cell::Number(_, text) => text,
        other => panic!("{other:?}"),
    }
}

#[test]
fn users_who_must_set_up_2fa_sort_first() {
    let guard = |spec: Value| {
        SignInSecurity::of(&json!({ "name": "ann", "spec": spec }), Some(Role::Editor))
    };
    let factor = json!({ "enrolled_at_ms": 1 });
    assert_eq!(guard(json!({ "role": "viewer" })), SignInSecurity::Password);
    assert_eq!(
        guard(json!({ "role": "viewer", "second_factor_required": true })),
        SignInSecurity::Missing
    );
    assert_eq!(guard(json!({ "role": "admin" })), SignInSecurity::Missing);
    assert_eq!(guard(json!({ "role": "admin", "second_factor": factor })), SignInSecurity::Factor);
    assert_eq!(guard(json!({ "role": "admin", "disabled": true })), SignInSecurity::Disabled);
    assert!(SignInSecurity::Missing < SignInSecurity::Password);
}

#[test]
fn token_shows_its_expiry_and_last_use() {
    const DAY_MS: u64 = 24 * 60 * 60 * 1_000;
    let token = |expires_at_ms: Value| json!({ "spec": { "expires_at_ms": expires_at_ms } });
    assert_eq!(told(&expiration(&token(json!(5)), 5)), "Expired");
    assert!(told(&expiration(&token(json!(3 * DAY_MS)), 0)).starts_with("Expires in 3"));
    assert!(told(&expiration(&token(json!(90 * DAY_MS)), 0)).starts_with("Valid for 90"));
    assert_eq!(told(&expiration(&token(Value::Null), 0)), "Never expires");

    let used =
        |at_ms: u64, source: &str| json!({ "last_use": { "at_ms": at_ms, "source": source } });
    let nodes = json!([used(1_000, "192.0.2.1"), { "last_use": null }, used(3_000, "192.0.2.2")]);
    let token = json!({ "status": { "nodes": nodes } });
    assert!(told(&last_use(&token, 5_000)).ends_with("ago, from 192.0.2.2"));
    assert_eq!(told(&last_use(&json!({}), 5_000)), "Not used recently");
}
