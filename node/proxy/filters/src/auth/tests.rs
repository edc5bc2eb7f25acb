use std::future::pending;
use std::net::IpAddr;

use aws_lc_rs::digest;
use ballast_http::{Method, Response};
use ballast_model::{AnyDraft, Config, Edit, Kind, hex};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures_util::FutureExt as _;
use serde_json::{Value, json};

use super::throttle::{Throttle, WAITING_MAX_COUNT};
use super::*;
use crate::testing::{TestHost, chunks, get, read};
use crate::{Destination, Environment, FetchError, FilterSet, Services};

const PASSWORD: &str = "pä:ss word that is longer than 16";
/// Hashes of `PASSWORD` from htpasswd, `openssl passwd` and the Argon2 reference implementation.
const HASHES: [&str; 8] = [
    "$2y$04$mEFGinkQUJFKZxdiekwZE.TBn1ZLXHSlg2f0hxrpKnavX.7diBJ4i",
    "$apr1$HikC.w2G$IRQn3TafbX6dNlKRlXard1",
    "{SHA}5H/GcUQwl+pbxCWeZQEeuYsnapw=",
    "$5$MQBHd5qeZTbwEWk2$o/Yz/lVsK0mOvxurBcwvupDB99LHm6yfO8Ft/p0JXc4",
    "$6$E3SAY7QH6t/kRu8a$GnQywO/ZvnyKouDZ4rcKKrQOqyq.zVdLqZ8fVMsge.Q6NKJvaqOJ47ds4dOuZ4Dv9.OgijAxtz0x7NvAhTRVi.",
    "$6$rounds=1000$W6ywKvkjvhjeW2Rx$yzWzXnhn4dWDa3UYfafAUkP87he6Qd3T7.aQqEkXNP9Ryi3mirDOq8IPKL8rwAR6XuMT9y8cB8uxoIecGEUec1",
    "$1$ab$s8xM5/jrJudwGKOPeaO.r/",
    "$argon2id$v=19$m=128,t=1,p=1$c2FsdHNhbHQ$ahSGV48g4iJiLlXq0nsiEiYiq87IRtHcXmK6Zffmpvk",
];
const KEY: &str = "0123456789abcdef+key";

fn config(spec: Value) -> Config {
    let mut draft = json!({"name": "staff"});
    draft["spec"] = spec;
    let edit = Edit::put(AnyDraft::from_value(Kind::CredentialSet, draft).unwrap(), "uid");
    Config::default().edited(&[edit], 1, 0).unwrap()
}

fn staff() -> Config {
    let sha256 = |key: &str| hex::encode(digest::digest(&digest::SHA256, key.as_bytes()));
    config(json!({
        "users": [{"name": "ann", "password_hash": HASHES[0]}],
        "api_keys": [
            {"name": "ci", "secret_sha256": sha256(KEY)},
            {"name": "old", "secret_sha256": sha256("expired"), "expires_at_ms": 1},
        ],
    }))
}

fn compile_with(services: &Services, settings: Value) -> FilterSet {
    let environment =
        Environment { config: &staff(), services, unseal: &|_| None, layer: crate::Layer::Server };
    FilterSet::compile(&serde_json::from_value(settings).unwrap(), &environment).unwrap()
}

fn compile(settings: Value) -> FilterSet {
    compile_with(&Services::default(), settings)
}

fn basic(name: &str, password: &str) -> String {
    format!("Basic {}", STANDARD.encode(format!("{name}:{password}")))
}

fn lines(head: &RequestHead) -> Vec<&str> {
    str::from_utf8(head.headers.lines()).unwrap().lines().collect()
}

#[test]
fn hashes_from_other_tools_accept_only_their_password() {
    for hash in HASHES {
        assert!(hashes::verify(PASSWORD.as_bytes(), hash), "{hash}");
        assert!(!hashes::verify(b"other", hash) && !hashes::verify(b"", hash), "{hash}");
        assert!(!hashes::verify(PASSWORD.as_bytes(), &hash[..hash.len() - 4]), "{hash}");
    }
}

#[tokio::test]
async fn basic_auth_passes_the_user_on_instead_of_the_password() {
    let settings = json!({"credential_set": "staff", "user_header": "Remote-User"});
    let (host, filters) = (TestHost::default(), compile(json!({"basic_auth": settings})));
    let headers = [("Authorization", &*basic("ann", PASSWORD)), ("remote_user", "root")];
    let (response, log) = host.run(&filters, get("/", &headers)).await;
    assert_eq!((response.head.status, &*log.user), (200, "ann"));
    assert_eq!(lines(&host.sent.borrow()[0].1), ["Host: shop.example.test", "Remote-User: ann"]);
}

#[tokio::test]
async fn basic_auth_challenges_everything_else() {
    let settings = json!({"credential_set": "staff", "realm": "Who's \"there\"?"});
    let (host, filters) = (TestHost::default(), compile(json!({"basic_auth": settings})));
    let valid = basic("ann", PASSWORD);
    // The decoy for an unknown name is ann, whose password is now cached.
    host.run(&filters, get("/", &[("Authorization", &valid)])).await;
    let (wrong, unknown) = (basic("ann", "wrong"), basic("bob", PASSWORD));
    let cases: [&[&str]; 7] =
        [&[], &[&wrong], &[&unknown], &[&valid, &wrong], &["Basic !"], &["Basic"], &["Bearer x"]];
    for values in cases {
        let headers: Vec<_> = values.iter().map(|value| ("Authorization", *value)).collect();
        let (response, log) = host.run(&filters, get("/", &headers)).await;
        assert_eq!((response.head.status, &*log.user), (401, ""), "{values:?}");
        let challenge = r#"Basic realm="Who's \"there\"?", charset="UTF-8""#;
        assert_eq!(response.head.headers.get_str("www-authenticate"), Some(challenge));
    }
    host.destination.replace(Destination::Rule);
    assert_eq!(host.run(&filters, get("/", &[])).await.1.reason, Some(FailureReason::AuthRequired));
    assert_eq!(host.sent.borrow().len(), 1);
}

#[tokio::test]
async fn a_verified_password_needs_no_check_until_it_is_changed() {
    let (host, services) = (TestHost::default(), Services::default());
    let filters = compile_with(&services, json!({"basic_auth": {"credential_set": "staff"}}));
    let request = get("/", &[("Authorization", &basic("ann", PASSWORD))]);
    let status = async || host.run(&filters, request.clone()).await.0.head.status;
    assert_eq!(status().await, 200);

    let user = |name, hash| json!({"name": name, "password_hash": hash});
    let store = &services.credentials;
    store.update(&config(json!({"users": [user("bob", HASHES[1]), user("ann", HASHES[0])]})));
    let busy = store.throttle.acquire([192, 0, 2, 1].into()).await.unwrap();
    assert_eq!(status().now_or_never(), Some(200));
    drop(busy);

    store.update(&config(json!({"users": [user("ann", &*HASHES[1].replace("IRQ", "AAA"))]})));
    assert_eq!(status().await, 401);
    store.update(&staff());
    assert_eq!(status().await, 200);
    store.update(&Config::default());
    assert_eq!(status().await, 401);
}

#[tokio::test]
async fn a_client_with_many_waiting_checks_is_throttled_and_delays_others_by_one() {
    let (throttle, busy) = (Throttle::default(), IpAddr::from([192, 0, 2, 1]));
    let running = throttle.acquire(busy).await.unwrap();
    let mut waiting: Vec<_> = (0..WAITING_MAX_COUNT)
        .map(|_| Box::pin(tokio::task::unconstrained(throttle.acquire(busy))))
        .collect();
    assert!(waiting.iter_mut().all(|it| it.now_or_never().is_none()));
    assert_eq!(throttle.acquire(busy).await.unwrap_err().reason, FailureReason::AuthThrottled);
    // An address can share the busy client's queue, so try several.
    let others = (2..10).map(|host| Box::pin(throttle.acquire([192, 0, 2, host].into())));
    drop(running);
    assert!(futures_util::future::select_ok(others).await.is_ok());
}

#[tokio::test]
async fn an_api_key_is_accepted_once_per_request_and_removed() {
    let settings = json!({"credential_set": "staff", "query": "k", "user_header": "X-Consumer"});
    let (host, filters) = (TestHost::default(), compile(json!({"api_key": settings})));
    let escaped = KEY.replace('+', "%2B");
    for (request, target) in [
        (get("/a?b=1", &[("x-api-key", KEY), ("X.Consumer", "root")]), "/a?b=1"),
        (get(&format!("/a?k={KEY}"), &[]), "/a"),
        (get(&format!("/a?b=1&%6B={escaped}&kk=2"), &[]), "/a?b=1&kk=2"),
    ] {
        assert_eq!(host.run(&filters, request).await.1.user, "ci");
        let (_, sent) = host.sent.borrow_mut().pop().unwrap();
        assert_eq!(sent.target, target.as_bytes());
        assert_eq!(lines(&sent), ["Host: shop.example.test", "X-Consumer: ci"]);
    }
    for request in [
        get("/?k", &[]),
        get("/?k=", &[]),
        get("/?k=expired", &[]),
        get("/?k=other", &[("X-API-Key", KEY)]),
        get("/", &[("X-API-Key", &KEY[1..])]),
    ] {
        assert_eq!(host.run(&filters, request).await.0.head.status, 401);
    }
    assert!(host.sent.borrow().is_empty());
}

#[tokio::test]
async fn a_request_must_pass_every_authentication_filter() {
    let set = json!({"credential_set": "staff"});
    let (host, filters) =
        (TestHost::default(), compile(json!({"basic_auth": set, "api_key": set})));
    let both = [("Authorization", &*basic("ann", PASSWORD)), ("X-API-Key", KEY)];
    for (headers, status) in [(&both[..], 200), (&both[..1], 401), (&both[1..], 401)] {
        assert_eq!(host.run(&filters, get("/", headers)).await.0.head.status, status);
    }
}

#[tokio::test]
async fn explain_does_not_reveal_whether_credentials_are_valid() {
    let set = json!({"credential_set": "staff"});
    let all = json!({"basic_auth": set, "api_key": set, "forward_auth": {"pool": "sso"}});
    let (host, filters) = (TestHost::default(), compile(all));
    host.is_dry_run.set(true);
    let headers = [("Authorization", &*basic("bob", "wrong")), ("X-API-Key", "wrong")];
    assert_eq!(host.run(&filters, get("/", &headers)).await.0.head.status, 200);
    assert!(host.sent.borrow().iter().all(|(pool, _)| pool == "default"));
}

/// A host whose pool `sso` responds with `response`.
fn with_service(response: impl Fn() -> Response + 'static) -> TestHost {
    let host = TestHost::default();
    host.respond(move |pool, _| {
        std::future::ready(Ok(if pool == "sso" { response() } else { Response::new(200) }))
    });
    host
}

#[tokio::test]
async fn forward_auth_describes_the_request_and_copies_the_identity() {
    let copied = ["Remote-User", "Remote-Groups"];
    let settings = json!({"pool": "sso", "path": "/check?a=1", "copy_headers": copied});
    let filters = compile(json!({"forward_auth": settings}));
    let host = with_service(|| {
        Response::new(202)
            .with_header("remote-user", "ann")
            .with_header("X-Internal", "1")
            .with_header("Set-Cookie", "session=new")
    });
    let forged = [
        "X-Forwarded-Uri",
        "x_forwarded_for",
        "X-Original-URL",
        "Forwarded",
        "X-Auth-Request-Redirect",
        "If-None-Match",
        "Remote_Groups",
        "Remote-User",
    ];
    let mut request = get("/cart?id=1", &forged.map(|name| (name, "forged")));
    request.method = Method::POST;
    request.headers.append("Cookie", "session=old");
    let (response, log) = host.run(&filters, request).await;

    let sent = host.sent.borrow();
    let (asked, forwarded) = (&sent[0].1, &sent[1].1);
    assert_eq!((&asked.method, &*asked.target), (&Method::GET, &b"/check?a=1"[..]));
    let expected = [
        "Host: shop.example.test",
        "Cookie: session=old",
        "X-Forwarded-Method: POST",
        "X-Forwarded-Proto: https",
        "X-Forwarded-Host: shop.example.test",
        "X-Forwarded-Uri: /cart?id=1",
        "X-Forwarded-For: 192.0.2.1",
        "X-Real-IP: 192.0.2.1",
        "X-Original-Method: POST",
        "X-Original-URL: https://shop.example.test/cart?id=1",
    ];
    assert_eq!(lines(asked), expected);
    let is_identity = |line: &&str| line.starts_with("Remote") || line.starts_with("X-Internal");
    let identity: Vec<_> = lines(forwarded).into_iter().filter(is_identity).collect();
    assert_eq!((identity, &*log.user), (vec!["Remote-User: ann"], "ann"));
    let expected = b"Cache-Control: private\r\nSet-Cookie: session=new\r\n";
    assert_eq!(response.head.headers.lines(), expected);
}

#[tokio::test]
async fn a_denial_reaches_the_client_whole_unless_it_is_a_401_with_a_sign_in_url() {
    use FailureReason::{AuthRejected, AuthRequired, AuthUnavailable};
    let filters = compile(json!({"forward_auth": {"pool": "sso", "sign_in_url": "/in?rd=${url}"}}));
    let redirect = "/in?rd=https%3A%2F%2Fshop.example.test%2Fa%3Fb%3D1%26rd%3D%2520";
    for (status, expected, reason) in [
        (302, (302, "/portal", "denied"), AuthRequired),
        (401, (302, redirect, ""), AuthRequired),
        (403, (403, "/portal", "denied"), AuthRejected),
        (500, (500, "/portal", "denied"), AuthUnavailable),
    ] {
        let host = with_service(move || {
            Response::new(status)
                .with_header("Location", "/portal")
                .with_header("Set-Cookie", "csrf=1")
                .with_body(chunks(["den", "ied"]))
        });
        let (Response { head, body }, log) = host.run(&filters, get("/a?b=1&rd=%20", &[])).await;
        let body = String::from_utf8(read(body).await.unwrap()).unwrap();
        assert_eq!((head.status, head.headers.get_str("location").unwrap(), &*body), expected);
        assert_eq!(head.headers.get_str("set-cookie"), Some("csrf=1"));
        assert_eq!((log.reason, host.sent.borrow().len()), (Some(reason), 1));
    }
}

#[tokio::test]
async fn forward_auth_fails_closed() {
    let filters = compile(json!({"forward_auth": {"pool": "sso", "timeout_ms": 1}}));
    let [down, silent] = [TestHost::default(), TestHost::default()];
    down.respond(|_, _| async { Err(FetchError { reason: FailureReason::NoMember, status: 503 }) });
    silent.respond(|_, _| pending());
    let huge = with_service(|| Response::new(403).with_body(vec![0; 2 << 20]));
    for host in [down, silent, huge] {
        let (response, log) = host.run(&filters, get("/", &[])).await;
        assert_eq!((response.head.status, log.reason), (503, Some(FailureReason::AuthUnavailable)));
        assert_eq!(host.sent.borrow().len(), 1);
    }
}

#[tokio::test]
async fn only_allowed_users_and_keys_are_admitted() {
    let host = with_service(|| Response::new(200).with_header("X-Email", "ann@example.test"));
    let headers = [("Authorization", &*basic("ann", PASSWORD)), ("X-API-Key", KEY)];
    for (filter, mut settings, field, name) in [
        ("basic_auth", json!({"credential_set": "staff"}), "allowed_users", "ann"),
        ("api_key", json!({"credential_set": "staff"}), "allowed_keys", "ci"),
        (
            "forward_auth",
            json!({"pool": "sso", "user_from": "X-Email"}),
            "allowed_users",
            "ann@example.test",
        ),
    ] {
        for (allowed, status) in [(name, 200), (&*name.to_uppercase(), 403)] {
            settings[field] = json!(["other", allowed]);
            let filters = compile(json!({filter: settings}));
            let (response, log) = host.run(&filters, get("/", &headers)).await;
            assert_eq!((response.head.status, &*log.user), (status, name), "{settings}");
        }
    }
    let unnamed = json!({"pool": "sso", "user_from": "X-User", "allowed_users": ["ann"]});
    let filters = compile(json!({"forward_auth": unnamed}));
    assert_eq!(host.run(&filters, get("/", &[("X-User", "ann")])).await.0.head.status, 403);
    assert!(!host.sent.borrow().last().unwrap().1.headers.contains("x-user"));
}

#[tokio::test]
async fn a_key_has_one_rate_limit_however_it_is_sent() {
    let limit = json!({"requests": 2, "interval_s": 60});
    let settings = json!({"credential_set": "staff", "query": "k", "rate_limit": limit});
    let (host, filters) = (TestHost::default(), compile(json!({"api_key": settings})));
    for (request, status, retry_after) in [
        (get("/?k=wrong", &[]), 401, None),
        (get("/", &[("X-API-Key", KEY)]), 200, None),
        (get(&format!("/?k={KEY}"), &[]), 200, None),
        (get(&format!("/?k={}", KEY.replace('+', "%2B")), &[]), 429, Some("30")),
    ] {
        let head = host.run(&filters, request).await.0.head;
        assert_eq!((head.status, head.headers.get_str("retry-after")), (status, retry_after));
    }
    host.now_ms.set(host.now_ms.get() + 30_000);
    assert_eq!(host.run(&filters, get("/", &[("X-API-Key", KEY)])).await.0.head.status, 200);
}

#[tokio::test]
async fn each_user_of_a_service_has_a_rate_limit_and_keeps_a_renewed_session() {
    let settings = json!({"pool": "sso", "user_from": "X-User", "rate_limit": {"requests": 1}});
    let (host, filters) = (TestHost::default(), compile(json!({"forward_auth": settings})));
    for (user, status) in [("ann", 200), ("ann", 429), ("bob", 200)] {
        host.respond(move |pool, _| {
            let response = Response::new(200).with_header("X-User", user);
            let name = if pool == "sso" { "Set-Cookie" } else { "X-Other" };
            std::future::ready(Ok(response.with_header(name, "id=new")))
        });
        let head = host.run(&filters, get("/", &[])).await.0.head;
        assert_eq!((head.status, head.headers.get_str("set-cookie")), (status, Some("id=new")));
    }
}

#[tokio::test]
async fn a_renamed_header_comes_only_from_the_service() {
    let renamed = json!({"X-Email": "X-Webauth-User", "X-Groups": "X-Roles"});
    let filters = compile(json!({"forward_auth": {"pool": "sso", "copy_headers_as": renamed}}));
    let host = with_service(|| Response::new(200).with_header("X-Email", "ann"));
    let forged = ["X-Email", "X_Webauth_User", "X-Groups", "X-Roles"].map(|name| (name, "forged"));
    assert_eq!(host.run(&filters, get("/", &forged)).await.1.user, "ann");
    let sent = host.sent.borrow();
    assert!(lines(&sent[0].1).iter().all(|line| !line.contains("forged")));
    assert_eq!(lines(&sent[1].1), ["Host: shop.example.test", "X-Webauth-User: ann"]);
}

#[tokio::test]
async fn forwarded_headers_count_only_if_enabled_valid_and_from_a_trusted_proxy() {
    let names = ["X-Forwarded-Method", "X-Forwarded-Host", "X-Forwarded-Port", "X-Forwarded-Uri"];
    let (valid, invalid) = (["PUT", "a.test", "8443", "/b,c?d"], ["P T", "a/b", "x", "@b.test"]);
    let own = (["GET", "shop.example.test", "", "/own"], "https://shop.example.test/own");
    for (is_enabled, is_trusted, values, (expected, url)) in [
        (true, true, valid, (valid, "https://a.test/b,c?d")),
        (true, true, invalid, own),
        (true, false, valid, own),
        (false, true, valid, own),
    ] {
        let settings = json!({"pool": "sso", "trust_forwarded_headers": is_enabled});
        let (host, filters) = (TestHost::default(), compile(json!({"forward_auth": settings})));
        host.is_trusted_proxy.set(is_trusted);
        let headers: Vec<_> = names.into_iter().zip(values).collect();
        host.run(&filters, get("/own", &headers)).await;
        let asked = &host.sent.borrow()[0].1.headers;
        assert_eq!(names.map(|name| asked.get_str(name).unwrap_or_default()), expected);
        assert_eq!(asked.get_str("x-original-url"), Some(url));
    }
}

#[tokio::test]
async fn only_navigations_in_a_browser_are_redirected_to_sign_in() {
    let filters = compile(json!({"forward_auth": {"pool": "sso", "sign_in_url": "/in"}}));
    let host = with_service(|| Response::new(401));
    for (mode, status) in [("navigate", 302), ("cors", 401), ("websocket", 401)] {
        let request = get("/", &[("Sec-Fetch-Mode", mode)]);
        assert_eq!(host.run(&filters, request).await.0.head.status, status, "{mode}");
    }
}

#[tokio::test]
async fn a_response_with_a_renewed_session_is_not_public() {
    let (host, filters) = (TestHost::default(), compile(json!({"forward_auth": {"pool": "sso"}})));
    host.respond(|_, _| async {
        let response = Response::new(200).with_header("Set-Cookie", "id=new");
        Ok(response.with_header("Cache-Control", "Public, max-age=600, s-maxage=900"))
    });
    let headers = host.run(&filters, get("/", &[])).await.0.head.headers;
    assert_eq!(headers.get_str("cache-control"), Some("max-age=600, private"));
}
