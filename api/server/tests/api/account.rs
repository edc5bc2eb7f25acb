//! Self-service account management: password, 2FA and sessions.

use axum::http::Method;
use ballast_api::credentials::totp;
use ballast_clock::now_ms;
use serde_json::{Value, json};

use super::harness::{As, Node, PASSWORD};

const SESSIONS: &str = "/api/v1/sessions";
const CURRENT: &str = "/api/v1/sessions/current";
const TOTP: &str = "/api/v1/account/totp";

pub(super) async fn sign_in(
    node: &Node,
    password: &str,
    code: Option<&str>,
) -> super::harness::Reply {
    let mut body = json!({ "username": "admin", "password": password });
    if let Some(code) = code {
        body["code"] = code.into();
    }
    node.post(&As::Nobody, SESSIONS, body).await
}

/// Decodes a Base32 secret, as an authenticator app does.
fn secret_of(text: &str) -> Vec<u8> {
    let value = |c: u8| if c.is_ascii_digit() { c - b'2' + 26 } else { c - b'A' };
    let bits: String = text.bytes().map(|c| format!("{:05b}", value(c))).collect();
    let bytes = bits.as_bytes().as_chunks::<8>().0.iter();
    bytes.map(|byte| u8::from_str_radix(std::str::from_utf8(byte).unwrap(), 2).unwrap()).collect()
}

/// Enables 2FA for `admin`. Returns the secret, the time step of the code that was used, and the recovery codes.
pub(super) async fn enrol(node: &Node, admin: &As) -> (Vec<u8>, u64, Vec<String>) {
    let offer = node.post(admin, TOTP, json!({ "password": PASSWORD })).await.expect(200).json();
    let secret = secret_of(offer["secret"].as_str().unwrap());
    let step = now_ms() / 1_000 / totp::STEP_S;
    let confirm = |code: &str| json!({ "enrolment": offer["enrolment"], "code": code });
    let path = format!("{TOTP}/confirm");
    node.post(admin, &path, confirm("x")).await.expect_problem(403, "code_invalid");
    let done = node.post(admin, &path, confirm(&totp::code_at(&secret, step))).await;
    let codes = done.expect(200).json()["recovery_codes"].clone();
    (secret, step, serde_json::from_value(codes).unwrap())
}

#[tokio::test]
async fn codes_are_single_use_and_the_secret_is_never_shown() {
    let node = Node::start().await;
    let admin = node.admin().await;
    node.post(&admin, TOTP, json!({ "password": "not that one" }))
        .await
        .expect_problem(403, "password_wrong");
    let (secret, step, recovery) = enrol(&node, &admin).await;
    sign_in(&node, PASSWORD, None).await.expect_problem(401, "code_required");
    sign_in(&node, "not that one", None).await.expect_problem(401, "credentials_invalid");
    let used = totp::code_at(&secret, step);
    sign_in(&node, PASSWORD, Some(&used)).await.expect_problem(401, "code_invalid");
    // The authenticator's clock may be ahead.
    let next = totp::code_at(&secret, step + 1);
    sign_in(&node, PASSWORD, Some(&next)).await.expect(201);
    sign_in(&node, PASSWORD, Some(&next)).await.expect_problem(401, "code_invalid");
    let typed = recovery[0].to_lowercase().replace('-', " ");
    sign_in(&node, PASSWORD, Some(&typed)).await.expect(201);
    let used = sign_in(&node, PASSWORD, Some(&recovery[0])).await;
    assert!(used.expect_problem(401, "code_invalid").to_string().contains("already used"));
    let shown = node.get(&admin, "/api/v1/users/admin").await.expect(200).json();
    let factor = shown["spec"]["second_factor"].as_object().unwrap();
    assert_eq!(factor.keys().collect::<Vec<_>>(), ["enrolled_at_ms"]);
    // Writing back the redacted resource changes nothing.
    node.put(&admin, "/api/v1/users/admin", shown).await.expect(200);
    sign_in(&node, PASSWORD, None).await.expect_problem(401, "code_required");
}

#[tokio::test]
async fn account_reports_its_permissions_and_2fa_status() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let spec = json!({ "role": "viewer", "password": PASSWORD, "scope": ["team=web"] });
    node.put(&admin, "/api/v1/users/ann", json!({ "spec": spec })).await.expect(201);
    let rules = json!({ "second_factor_role": "admin" });
    node.put(&admin, "/api/v1/account-rules", rules).await.expect(200);
    let of = async |who: &As| node.get(who, "/api/v1/account").await.expect(200).json();

    let ann = of(&node.sign_in("ann", PASSWORD).await).await;
    assert_eq!((&ann["role"], &ann["is_local"]), (&json!("viewer"), &json!(true)));
    assert_eq!(
        (&ann["scope"], &ann["second_factor_required"]),
        (&json!(["team=web"]), &json!(false))
    );
    // A user who must set up 2FA can do nothing else, so this endpoint must still report the requirement.
    let before = of(&admin).await;
    assert_eq!(before["second_factor_required"], true);
    assert_eq!(before.get("second_factor_since_ms"), None);
    enrol(&node, &admin).await;
    let after = of(&admin).await;
    assert!(after["second_factor_since_ms"].as_u64().unwrap() > 0);
    assert_eq!(after["recovery_code_count"], 10);
    let token = of(&node.token(&admin, "editor").await).await;
    assert_eq!((&token["user"], &token["is_local"]), (&json!("token/t-editor"), &json!(false)));
}

#[tokio::test]
async fn user_can_disable_2fa_with_a_recovery_code() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let (_, _, recovery) = enrol(&node, &admin).await;
    let disable = json!({ "password": PASSWORD, "code": recovery[3] });
    node.post(&admin, &format!("{TOTP}/disable"), disable).await.expect(204);
    sign_in(&node, PASSWORD, None).await.expect(201);
    let stored = node.snapshot();
    assert_eq!(stored.state.config.users.get("admin").unwrap().spec.second_factor, None);
}

#[tokio::test]
async fn user_who_must_set_up_2fa_can_do_nothing_else() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let path = "/api/v1/users/admin";
    let require = Some(json!({ "spec": { "second_factor_required": true } }));
    node.send(&admin, Method::PATCH, path, &[], require).await.expect(200);
    node.get(&admin, "/api/v1/pools").await.expect_problem(403, "second_factor_required");
    node.get(&admin, CURRENT).await.expect(200);
    enrol(&node, &admin).await;
    node.get(&admin, "/api/v1/pools").await.expect(200);
    let reset = Some(json!({ "spec": { "second_factor": { "enrolled_at_ms": 0 } } }));
    node.send(&admin, Method::PATCH, path, &[], reset).await.expect(200);
    node.get(&admin, "/api/v1/pools").await.expect_problem(403, "second_factor_required");
}

#[tokio::test]
async fn second_factor_can_be_required_for_a_role_and_higher_roles() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let user = |role: &str| json!({ "spec": { "role": role, "password": PASSWORD } });
    node.put(&admin, "/api/v1/users/ann", user("viewer")).await.expect(201);
    node.put(&admin, "/api/v1/users/eve", user("editor")).await.expect(201);
    let token = node.token(&admin, "admin").await;
    let rules = json!({ "second_factor_role": "editor" });
    node.put(&admin, "/api/v1/account-rules", rules.clone()).await.expect(200);
    let (ann, eve) = (node.sign_in("ann", PASSWORD).await, node.sign_in("eve", PASSWORD).await);
    for who in [&ann, &token] {
        node.get(who, "/api/v1/pools").await.expect(200);
        assert_eq!(node.get(who, "/api/v1/account-rules").await.json(), rules);
    }
    for who in [&admin, &eve] {
        node.get(who, "/api/v1/pools").await.expect_problem(403, "second_factor_required");
    }
}

#[tokio::test]
async fn a_new_password_needs_the_old_one_and_ends_all_other_sessions() {
    let node = Node::start().await;
    let admin = node.admin().await;
    // Scoped users can still manage their own account.
    let spec = json!({ "role": "viewer", "password": PASSWORD, "scope": ["team=web"] });
    node.put(&admin, "/api/v1/users/ann", json!({ "spec": spec })).await.expect(201);
    let (one, other) = (node.sign_in("ann", PASSWORD).await, node.sign_in("ann", PASSWORD).await);
    let change = async |old: &str, new: &str| {
        let body = json!({ "old_password": old, "new_password": new });
        node.put(&one, "/api/v1/account/password", body).await
    };
    change("not that one", "a new one, longer").await.expect_problem(403, "password_wrong");
    for weak in ["short", "Password123!", "1234567890"] {
        let refused = change(PASSWORD, weak).await.expect_problem(422, "invalid");
        assert_eq!(refused["errors"][0]["pointer"], "/new_password");
    }
    let changed = change(PASSWORD, "a new one, longer").await;
    let session = As::Bearer(changed.expect(200).session());
    node.get(&session, CURRENT).await.expect(200);
    for ended in [&one, &other] {
        node.get(ended, CURRENT).await.expect_problem(401, "unauthenticated");
    }
    let stored = node.snapshot();
    assert!(!stored.state.config.users.get("ann").unwrap().spec.scope.is_unlimited());
    node.delete(&session, "/api/v1/account/sessions").await.expect(204);
    node.get(&session, CURRENT).await.expect_problem(401, "unauthenticated");
    let again = node.sign_in("ann", "a new one, longer").await;
    let end = "/api/v1/users/ann/end-sessions";
    node.post(&admin, end, Value::Null).await.expect(204);
    node.get(&again, CURRENT).await.expect_problem(401, "unauthenticated");
}

#[tokio::test]
async fn a_limited_token_can_tighten_the_2fa_requirement_but_not_weaken_it() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let unlimited = node.token(&admin, "admin").await;
    let spec = json!({ "role": "admin", "expires_at_ms": now_ms() + 3_600_000 });
    let made = node.post(&admin, "/api/v1/tokens", json!({ "name": "ci", "spec": spec })).await;
    let limited = As::Bearer(made.expect(201).json()["secret"].as_str().unwrap().to_owned());
    let require = async |who: &As, role: Option<&str>| {
        node.put(who, "/api/v1/account-rules", json!({ "second_factor_role": role })).await
    };
    for role in ["admin", "editor", "editor"] {
        require(&limited, Some(role)).await.expect(200);
    }
    for role in [Some("admin"), None] {
        require(&limited, role).await.expect_problem(422, "invalid");
    }
    require(&unlimited, None).await.expect(200);
}
