use std::future::ready;

use ballast_http::{Method, Response};
use serde_json::{Value, json};

use super::*;
use crate::testing::{TestHost, compile, get};
use crate::{FilterSet, Services};

const ANN: (&str, &str) = ("Cookie", "session=ann");
const NAMED: (&str, &str) = ("Remote-User", "ann");

struct Site {
    host: TestHost,
    services: Services,
    filters: FilterSet,
}

impl Site {
    fn new(mut settings: Value) -> Self {
        (settings["pool"], settings["user_from"]) = (json!("sso"), json!("Remote-User"));
        settings["copy_headers"] = json!(["Remote-User", "Remote-Groups"]);
        let services = Services::default();
        let filters = compile(json!({"forward_auth": settings}), &services);
        let site = Self { host: TestHost::default(), services, filters };
        site.decides(200, vec![NAMED]);
        site
    }

    fn decides(&self, status: u16, headers: Vec<(&'static str, &'static str)>) {
        self.host.respond(move |pool, _| {
            let decision =
                headers.iter().fold(Response::new(status), |all, it| all.with_header(it.0, it.1));
            ready(Ok(if pool == "sso" { decision } else { Response::new(200) }))
        });
    }

    /// Whether the request reaches the service.
    async fn asks(&self, request: RequestHead) -> bool {
        self.host.sent.take();
        self.host.run(&self.filters, request).await;
        self.host.sent.borrow().iter().any(|(pool, _)| pool == "sso")
    }
}

#[tokio::test]
async fn a_decision_is_reused_with_its_identity_until_it_expires() {
    for (directive, lifetime_ms) in
        [("private", 30_000), ("max-age=99", 30_000), ("Max-Age=2", 2_000)]
    {
        let site = Site::new(json!({"cache": {}}));
        let groups = [("remote-groups", "a"), ("Remote-Groups", "b")];
        site.decides(200, [[NAMED, ("Cache-Control", directive)], groups].concat());
        assert!(
            site.asks(get("/", &[ANN, ("X-Request-Id", "1"), ("Via", "1.1 a"), ("CDN-Loop", "a")]))
                .await
        );
        site.decides(401, vec![]);
        site.host.now_ms.update(|now| now + lifetime_ms - 1);
        assert!(!site.asks(get("/", &[ANN, ("X-Request-Id", "2"), ("Remote-User", "root")])).await);
        let forwarded = site.host.sent.take().remove(0).1.headers;
        assert_eq!(forwarded.get_all("remote-user").collect::<Vec<_>>(), [b"ann"]);
        assert_eq!(forwarded.get_all("remote-groups").collect::<Vec<_>>(), [b"a", b"b"]);
        site.host.now_ms.update(|now| now + 1);
        assert_eq!(site.host.run(&site.filters, get("/", &[ANN])).await.0.head.status, 401);
        let DecisionCounters { hit, stored, not_stored } = &*site.services.auth_decisions;
        assert_eq!([hit, stored, not_stored].map(|it| it.load(Relaxed)), [1, 1, 1]);
    }
}

#[tokio::test]
async fn a_decision_does_not_serve_a_different_request() {
    for ignore_path in [false, true] {
        let settings =
            json!({"cache": {"ignore_path": ignore_path}, "headers": {"X-To": "${url}"}});
        let mut site = Site::new(settings.clone());
        let original = || get("/a", &[ANN]);
        assert!(site.asks(original()).await);
        assert_eq!(site.host.sent.borrow()[0].1.headers.get_str("x-forwarded-uri"), Some("/a"));
        let mut other_host = RequestHead::new(Method::GET, "other.example.test", "/a");
        other_host.headers.append(ANN.0, ANN.1);
        for request in [
            get("/a", &[]),
            get("/a", &[("Cookie", "session=bob")]),
            get("/a", &[ANN, ("X-Custom-Token", "bob")]),
            get("/a", &[ANN, ("X-Client-DN", "CN=bob")]),
            get("/a?token=bob", &[ANN]),
            RequestHead { method: Method::POST, ..original() },
            other_host,
        ] {
            assert!(site.asks(request.clone()).await, "{request:?}");
        }
        assert_eq!(site.asks(get("/b", &[ANN])).await, !ignore_path);
        assert!(!site.asks(original()).await);
        assert!(Site::new(settings).asks(original()).await);
        site.host.virtual_server = "other".into();
        assert!(site.asks(original()).await);
    }
}

#[tokio::test]
async fn only_plain_admissions_are_cached_and_only_on_request() {
    for (cache, status, header) in [
        (json!(null), 200, NAMED),
        (json!({}), 401, NAMED),
        (json!({}), 500, NAMED),
        (json!({}), 200, ("Set-Cookie", "session=new")),
        (json!({}), 200, ("Cache-Control", "max-age=9, No-Store")),
        (json!({}), 200, ("Cache-Control", "no-cache")),
        (json!({}), 200, ("Cache-Control", "max-age=soon")),
        // A public path must not open the others.
        (json!({"ignore_path": true}), 200, ("Remote-User", "")),
    ] {
        let site = Site::new(json!({"cache": cache}));
        site.decides(status, vec![header]);
        for _ in 0..2 {
            assert!(site.asks(get("/", &[ANN])).await, "{status} {header:?}");
        }
    }
}

#[tokio::test]
async fn allow_lists_and_rate_limits_apply_to_cached_decisions() {
    for (settings, statuses) in [
        (json!({"cache": {}, "allowed_users": ["bob"]}), [403, 403]),
        (json!({"cache": {}, "rate_limit": {"requests": 1}}), [200, 429]),
    ] {
        let site = Site::new(settings);
        for status in statuses {
            let (response, log) = site.host.run(&site.filters, get("/", &[ANN])).await;
            assert_eq!((response.head.status, &*log.user), (status, "ann"));
        }
    }
}

#[test]
fn the_oldest_decisions_are_evicted() {
    let cache = DecisionCache::new(ForwardAuthCache::default(), &Arc::default());
    let key = |number: usize| cache.key(&number.to_string(), &get("/", &[]));
    let mut identity = Headers::new();
    identity.append("Remote-Groups", [b'x'; 8_192]);
    let count = 2 * GENERATION_MAX_BYTES / 8_192;
    (0..=count).for_each(|it| cache.admit(key(it), 0, &Headers::new(), identity.clone()));
    assert_eq!([0, count].map(|it| cache.find(&key(it), 0).is_some()), [false, true]);
}
