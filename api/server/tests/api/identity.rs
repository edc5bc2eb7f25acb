//! Single sign-on against a mock OIDC provider that signs its tokens, and against mock LDAP directories.

use std::sync::{Arc, Mutex};

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _};
use axum::http::Method;
use ballast_api::base::crypto::sha256_hex;
use ballast_api::base::node::{WebAnswer, WebRequest};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::harness::{As, Node, Reply};

const ISSUER: &str = "https://login.test/main";
const CURRENT: &str = "/api/v1/sessions/current";
/// The client ID and secret as Basic credentials (RFC 7617 §2).
const CLIENT: &str = "Basic YmFsbGFzdDpodXNo";

/// Installs a mock provider for this node. The returned value holds the claims of its next token.
fn provide(node: &Node) -> Arc<Mutex<Value>> {
    let key = Ed25519KeyPair::generate().unwrap();
    let claims = Arc::new(Mutex::new(Value::Null));
    let next = Arc::clone(&claims);
    let answer = move |request: &WebRequest| {
        let encoded = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
        let body = match request.url.strip_prefix(ISSUER).unwrap() {
            "/.well-known/openid-configuration" => json!({
                "issuer": ISSUER,
                "authorization_endpoint": format!("{ISSUER}/auth"),
                "token_endpoint": format!("{ISSUER}/token"),
                "jwks_uri": format!("{ISSUER}/keys"),
                "userinfo_endpoint": format!("{ISSUER}/userinfo"),
                "scopes_supported": ["openid", "groups"],
            }),
            "/userinfo" => return refusal(401, "invalid_token"),
            "/keys" => {
                let x = encoded(key.public_key().as_ref());
                json!({ "keys": [{ "kty": "OKP", "crv": "Ed25519", "x": x }] })
            }
            "/token" => {
                let form = request.form.as_deref().unwrap();
                assert!(form.contains("code_verifier="), "{form}");
                // Like Okta, it wants the client named exactly once.
                match (request.authorization.as_deref(), form.contains("client_id=ballast")) {
                    (Some(CLIENT), false) | (None, true) => {}
                    (Some(_), true) => return refusal(400, "invalid_request"),
                    _ => return refusal(401, "invalid_client"),
                }
                if !form.contains("code=abc&") {
                    return refusal(400, "invalid_grant");
                }
                let said = next.lock().unwrap().to_string();
                let header = encoded(br#"{"alg":"EdDSA"}"#);
                let signed = format!("{header}.{}", encoded(said.as_bytes()));
                let signature = key.sign(signed.as_bytes());
                let token = format!("{signed}.{}", encoded(signature.as_ref()));
                let has_userinfo = said.contains("upn");
                json!({ "id_token": token, "access_token": has_userinfo.then_some("opaque") })
            }
            other => panic!("{other} is not asked for"),
        };
        WebAnswer { status: 200, body: body.to_string().into() }
    };
    *node.view.web.lock().unwrap() = Some(Box::new(answer));
    claims
}

fn refusal(status: u16, error: &str) -> WebAnswer {
    WebAnswer { status, body: json!({ "error": error }).to_string().into() }
}

/// A sign-in that a browser has started.
struct PendingSignIn {
    state: String,
    nonce: String,
    cookie: String,
}

impl PendingSignIn {
    async fn new(node: &Node, query: &str) -> Self {
        let reply = node.get(&As::Nobody, &format!("/api/v1/sign-in/main{query}")).await;
        let location = reply.expect(303).header("location").to_owned();
        assert!(location.starts_with(&format!("{ISSUER}/auth?response_type=code&")), "{location}");
        let of = |name: &str| {
            let (_, rest) = location.split_once(&format!("&{name}=")).unwrap();
            rest.split('&').next().unwrap().to_owned()
        };
        let cookie = reply.header("set-cookie").split(';').next().unwrap().to_owned();
        Self { state: of("state"), nonce: of("nonce"), cookie }
    }

    /// Requests the callback URL, with an extra parameter that some providers add.
    async fn callback(&self, node: &Node) -> Reply {
        let path =
            format!("/api/v1/sign-in/main/callback?code=abc&state={}&session_state=x", self.state);
        node.send(
            &As::Nobody,
            Method::GET,
            &path,
            &[("cookie", self.cookie.as_str()), ("accept", "text/html,*/*")],
            None,
        )
        .await
    }

    /// Ann's claims.
    fn claims(&self) -> Value {
        json!({
            "iss": ISSUER, "aud": "ballast", "sub": "7", "nonce": self.nonce, "exp": 4_000_000_000_u64,
            "preferred_username": "ann", "realm_access": { "roles": ["other", "lb"] },
        })
    }
}

async fn node_with_provider() -> (Node, Arc<Mutex<Value>>) {
    let node = Node::start().await;
    let claims = provide(&node);
    let spec = json!({
        "oidc": {
            "issuer": ISSUER, "client_id": "ballast", "public_url": "https://lb.test:7443",
            "groups_claim": "realm_access.roles",
        },
        "secret": "hush",
        "group_roles": [{ "group": "lb", "role": "editor" }],
    });
    let admin = node.admin().await;
    let path = "/api/v1/identity-providers/main";
    let reply = node.put(&admin, path, json!({ "spec": spec })).await;
    assert!(!reply.expect(201).text.contains("secret"), "{}", reply.text);
    (node, claims)
}

#[tokio::test]
async fn oidc_flow_is_single_use_and_requires_a_matching_id_token() {
    let (node, claims) = node_with_provider().await;
    let begun = PendingSignIn::new(&node, "").await;
    *claims.lock().unwrap() = begun.claims();
    let reply = begun.callback(&node).await;
    assert_eq!(reply.expect(303).header("location"), "/");
    let ann = As::Bearer(reply.session());
    let session = node.get(&ann, CURRENT).await.json();
    assert_eq!((&session["user"], &session["role"]), (&json!("ann@main"), &json!("editor")));
    begun.callback(&node).await.expect(403);

    for (claim, value) in [
        ("nonce", json!("another")),
        ("aud", json!("another")),
        ("aud", json!(["ballast", "another"])),
        ("azp", json!("another")),
        ("iss", json!("https://login.test")),
        ("exp", json!(1)),
        ("realm_access", json!({ "roles": ["other"] })),
    ] {
        let begun = PendingSignIn::new(&node, "").await;
        let mut wrong = begun.claims();
        wrong[claim] = value;
        *claims.lock().unwrap() = wrong;
        let reply = begun.callback(&node).await;
        assert!(reply.expect(403).header("content-type").starts_with("text/html"), "{claim}");
        assert!(!reply.header("set-cookie").contains("session="), "{claim}");
    }
    let other = PendingSignIn { cookie: String::new(), ..PendingSignIn::new(&node, "").await };
    other.callback(&node).await.expect(403);
}

#[tokio::test]
async fn ticket_is_single_use_and_requires_the_verifier() {
    let (node, claims) = node_with_provider().await;
    let query = format!("?port=4711&challenge={}", sha256_hex(b"mine"));
    let begun = PendingSignIn::new(&node, &query).await;
    *claims.lock().unwrap() = begun.claims();
    let reply = begun.callback(&node).await;
    let location = reply.expect(303).header("location");
    let ticket = location.strip_prefix("http://127.0.0.1:4711/?ticket=").unwrap();
    let redeem = async |verifier: &str| {
        let body = json!({ "ticket": ticket, "verifier": verifier });
        node.post(&As::Nobody, "/api/v1/sessions/ticket", body).await
    };
    redeem("another's").await.expect_problem(401, "ticket_invalid");
    assert_eq!(redeem("mine").await.expect(201).json()["user"], "ann@main");
    redeem("mine").await.expect_problem(401, "ticket_invalid");
}

/// Signs in with the claims of Ann, changed by a merge patch.
async fn sign_in_with(node: &Node, claims: &Mutex<Value>, patch: Value) -> Reply {
    let begun = PendingSignIn::new(node, "").await;
    let mut said = begun.claims();
    ballast_api::configuration::resources::merge(&mut said, &patch);
    *claims.lock().unwrap() = said;
    begun.callback(node).await
}

async fn change_provider(node: &Node, admin: &As, spec: Value) -> Value {
    let (path, patch) = ("/api/v1/identity-providers/main", Some(json!({ "spec": spec })));
    node.send(admin, Method::PATCH, path, &[], patch).await.expect(200).json()
}

#[tokio::test]
async fn a_missing_groups_claim_is_named_and_userinfo_matters_only_for_groups() {
    let (node, claims) = node_with_provider().await;
    let reply = sign_in_with(&node, &claims, json!({ "realm_access": null })).await;
    let text = &reply.expect(403).text;
    assert!(
        text.contains("realm_access.roles is missing") && text.contains("preferred_username"),
        "{text}"
    );
    // AD FS: no preferred_username, and a userinfo endpoint that refuses the access token.
    let adfs = json!({ "preferred_username": null, "upn": "ann@corp.test" });
    sign_in_with(&node, &claims, adfs.clone()).await.expect(303);
    let reply = sign_in_with(&node, &claims, json!({ "upn": "ann", "realm_access": null })).await;
    assert!(reply.expect(403).text.contains("userinfo"), "{}", reply.text);
    let admin = node.admin().await;
    change_provider(&node, &admin, json!({ "oidc": { "username_claim": "upn" } })).await;
    let ann = As::Bearer(sign_in_with(&node, &claims, adfs).await.expect(303).session());
    assert_eq!(node.get(&ann, CURRENT).await.json()["user"], "ann@corp.test@main");
    // Google: the hosted domain stands for the group.
    let domain = json!([{ "group": "corp.test", "role": "viewer" }]);
    change_provider(
        &node,
        &admin,
        json!({ "oidc": { "groups_claim": "hd" }, "group_roles": domain }),
    )
    .await;
    sign_in_with(&node, &claims, json!({ "hd": "corp.test" })).await.expect(303);
    sign_in_with(&node, &claims, json!({ "hd": "other.test" })).await.expect(403);
    sign_in_with(&node, &claims, json!({})).await.expect(403);
}

#[tokio::test]
async fn provider_test_checks_client_credentials_and_lists_skipped_steps() {
    let (node, _) = node_with_provider().await;
    let admin = node.admin().await;
    let test =
        async || node.post(&admin, "/api/v1/identity-providers/main/test", json!({})).await.json();
    change_provider(&node, &admin, json!({ "oidc": { "groups_claim": "groups" } })).await;
    let report = test().await;
    let steps = report["steps"].as_array().unwrap().iter();
    let skipped: Vec<_> = steps.filter(|it| it["skipped"] == true).map(|it| &it["step"]).collect();
    assert_eq!(skipped, ["callback", "groups"]);
    assert!(
        report["ok"] == true && report.to_string().contains("offers the scope groups"),
        "{report}"
    );
    change_provider(&node, &admin, json!({ "secret": "wrong" })).await;
    assert_eq!(test().await["ok"], false);
}

#[tokio::test]
async fn weak_sign_in_settings_are_reported_by_the_write_and_the_status() {
    let node = Node::start().await;
    let admin = node.token(&node.admin().await, "admin").await;
    let oidc = |issuer: &str| json!({ "issuer": issuer, "client_id": "c", "public_url": "https://lb.test" });
    let ldap = json!({ "servers": ["ldaps://dc.test"], "user_base": "dc=test" });
    let providers = [
        json!({ "ldap": ldap, "group_roles": [{ "group": "ops", "role": "admin" }] }),
        json!({ "oidc": oidc("http://login.test"), "default_role": "editor" }),
        json!({ "oidc": oidc("https://accounts.google.com"), "default_role": "viewer" }),
    ];
    for (i, spec) in providers.into_iter().enumerate() {
        let path = format!("/api/v1/identity-providers/p{i}");
        let saved = node.put(&admin, &path, json!({ "spec": spec })).await.expect(201).json();
        assert_eq!(saved["warnings"].as_array().unwrap().len(), 1, "{saved}");
    }
    node.put(&admin, "/api/v1/account-rules", json!({ "second_factor_role": "editor" }))
        .await
        .expect(200);
    let status = node.get(&admin, "/api/v1/status").await.expect(200).json();
    let all = status["diagnostics"].as_array().unwrap().iter();
    let codes: Vec<_> = all
        .filter(|it| it["resource"]["kind"] == "identity-provider")
        .map(|it| &it["code"])
        .collect();
    let expected = [
        "ldap_groups_unanchored",
        "second_factor_not_enforced",
        "issuer_exposed",
        "second_factor_delegated",
        "sign_in_open_to_any_account",
    ];
    assert_eq!(codes, expected);
}

#[tokio::test]
async fn a_stored_secret_is_not_a_ticket() {
    let (node, _) = node_with_provider().await;
    let from = json!({ "name": "main", "revision": 1, "subject": "7", "role": "admin" });
    let ticket = json!({
        "ticket_id": "1", "challenge": sha256_hex(b"mine"), "expires_at_ms": u64::MAX,
        "vouched": { "user": "eve@main", "from": from, "lifetime_s": 300 },
    });
    let stored =
        serde_json::to_vec(&node.store.keys().seal(ticket.to_string().as_bytes())).unwrap();
    let body = json!({ "ticket": URL_SAFE_NO_PAD.encode(stored), "verifier": "mine" });
    node.post(&As::Nobody, "/api/v1/sessions/ticket", body)
        .await
        .expect_problem(401, "ticket_invalid");
}

/// Regression test: ending a session used to require changing the provider, which ended all users' sessions.
#[tokio::test]
async fn sso_user_sessions_can_be_ended_individually_or_all_at_once() {
    let (node, claims) = node_with_provider().await;
    let admin = node.admin().await;
    let sign_in = async || {
        let begun = PendingSignIn::new(&node, "").await;
        *claims.lock().unwrap() = begun.claims();
        As::Bearer(begun.callback(&node).await.expect(303).session())
    };
    let (one, two, three) = (sign_in().await, sign_in().await, sign_in().await);
    node.delete(&one, CURRENT).await.expect(204);
    node.get(&one, CURRENT).await.expect_problem(401, "unauthenticated");
    node.get(&two, CURRENT).await.expect(200);

    let end = |name: &str| format!("/api/v1/users/{name}/end-sessions");
    node.post(&admin, &end("bob@main"), Value::Null).await.expect(204);
    node.get(&two, CURRENT).await.expect(200);
    node.post(&admin, &end("ann@other"), Value::Null).await.expect_problem(404, "not_found");
    node.post(&admin, &end("Ann@main"), Value::Null).await.expect(204);
    for ended in [&two, &three] {
        node.get(ended, CURRENT).await.expect_problem(401, "unauthenticated");
    }
    node.get(&admin, CURRENT).await.expect(200);

    let (four, five) = (sign_in().await, sign_in().await);
    node.delete(&four, "/api/v1/account/sessions").await.expect(204);
    node.get(&five, CURRENT).await.expect_problem(401, "unauthenticated");
    node.get(&sign_in().await, CURRENT).await.expect(200);
}

/// Starts a directory that accepts any user with `password`, and returns its URL. With `None`, nothing listens there.
async fn directory(password: Option<&'static str>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("ldap://{}", listener.local_addr().unwrap());
    let Some(password) = password else { return url };
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut buffer = [0; 1024];
            while let Ok(length @ 1..) = stream.read(&mut buffer).await {
                let request = &buffer[..length];
                let ([_, 0x81, _, 2, 1, id, asked, ..] | [_, _, 2, 1, id, asked, ..]) = request
                else {
                    break;
                };
                // RFC 4511: 0x60 is a bind request and 0x63 is a search request.
                let (done, code) = match asked {
                    0x60 if request.ends_with(password.as_bytes()) => (0x61, 0),
                    0x60 => (0x61, 49),
                    0x63 => {
                        let entry = [0x30, 10, 2, 1, *id, 0x64, 5, 4, 1, b'x', 0x30, 0];
                        stream.write_all(&entry).await.unwrap();
                        (0x65, 0)
                    }
                    _ => break,
                };
                let answer = [0x30, 12, 2, 1, *id, done, 7, 10, 1, code, 4, 0, 4, 0];
                stream.write_all(&answer).await.unwrap();
            }
        }
    });
    url
}

/// Regression test: only the first directory's users could sign in, and retries during an outage counted as guesses.
#[tokio::test]
async fn every_directory_is_tried_and_only_checked_passwords_count_as_attempts() {
    let node = Node::start().await;
    let admin = node.admin().await;
    for (name, password) in [("a", Some("of a")), ("b", Some("of b")), ("c", None)] {
        let user_dn = format!("uid={{username}},ou={name}");
        let servers = [directory(password).await];
        let ldap = json!({ "servers": servers, "plain": true, "user_dn": user_dn });
        let spec = json!({ "ldap": ldap, "default_role": "viewer" });
        let path = format!("/api/v1/identity-providers/{name}");
        node.put(&admin, &path, json!({ "spec": spec })).await.expect(201);
    }
    let sign_in = async |username: &str, password: &str| {
        let body = json!({ "username": username, "password": password });
        node.post(&As::Nobody, "/api/v1/sessions", body).await
    };
    for _ in 0..8 {
        assert_eq!(sign_in("ann", "of b").await.expect(201).json()["user"], "ann@b");
        let reply = sign_in("ann@c", "of c").await;
        reply.expect_problem(503, "identity_provider_unavailable");
    }
    sign_in("ann@a", "of b").await.expect_problem(401, "credentials_invalid");
    let mut is_slowed_down = false;
    for _ in 0..8 {
        is_slowed_down |= sign_in("ann", "of nobody").await.status == 429;
    }
    assert!(is_slowed_down);
}

#[tokio::test]
async fn sso_sign_ins_and_denials_are_audited_and_a_provider_outage_returns_503() {
    let (node, claims) = node_with_provider().await;
    sign_in_with(&node, &claims, json!({})).await.expect(303);
    let dan = json!({ "preferred_username": "dan", "realm_access": { "roles": ["other"] } });
    sign_in_with(&node, &claims, dan).await.expect(403);
    let begun = PendingSignIn::new(&node, "").await;
    *node.view.web.lock().unwrap() = None;
    let reply = begun.callback(&node).await;
    assert!(!reply.expect(503).text.contains("nobody answers"), "{}", reply.text);

    let entries = super::history::trail(&node, &node.admin().await).await;
    let of = |actor: &str| entries.iter().find(|it| it["origin"]["actor"] == actor).unwrap();
    assert_eq!(of("ann@main")["action"], "sign_in");
    assert_eq!(of("dan@main")["refusal"]["code"], "no_access");
}
