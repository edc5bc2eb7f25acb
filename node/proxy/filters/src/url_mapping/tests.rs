use serde_json::{Value, json};

use super::*;
use crate::testing::{TestHost, get};

/// A client of `https://shop.example.test` whose request goes to `member`, a host and a prefix, over plain HTTP.
struct Case {
    settings: Value,
    scheme: &'static str,
    public_prefix: &'static str,
    member: (&'static str, &'static str),
}

fn stripped() -> Case {
    Case {
        settings: json!({}),
        scheme: "https",
        public_prefix: "/app",
        member: ("shop.example.test", ""),
    }
}

fn internal(settings: Value) -> Case {
    Case { settings, member: ("app.internal", "/v2/x"), ..stripped() }
}

impl Case {
    /// The header as the member gets it, or as the client does. `None` if the request is rejected.
    async fn map(&self, name: &str, value: &str) -> Option<String> {
        let filter = UrlMappingFilter(serde_json::from_value(self.settings.clone()).unwrap());
        let host = TestHost::default();
        let mut cx = host.context(get("/", &[]));
        cx.client.scheme = self.scheme;
        cx.route.public_prefix = self.public_prefix.into();
        cx.route.member_prefix = self.member.1.into();
        let (mut request, mut state) = (get("/", &[(name, value)]), Vec::new());
        request.headers.set("Host", self.member.0);
        filter.request_head(&mut state, &cx, &mut request).await.ok()?;
        let mut response = ResponseHead { status: 302, headers: request.headers };
        filter.response_head(&mut state, &cx, &mut response).await.unwrap();
        response.headers.get_str(name).map(str::to_owned)
    }

    async fn check(&self, name: &str, rows: &[(&str, &str)]) {
        for (value, expected) in rows {
            let expected = if expected.is_empty() { value } else { expected };
            assert_eq!(self.map(name, value).await.as_deref(), Some(*expected), "{value}");
        }
    }
}

#[tokio::test]
async fn redirects_get_the_prefix_and_the_scheme_back() {
    let rows = [
        ("http://shop.example.test/dir/?a=//b#c", "https://shop.example.test/app/dir/?a=//b#c"),
        ("HTTP://Shop.example.test:80", "https://shop.example.test/app"),
        ("//shop.example.test/a", "https://shop.example.test/app/a"),
        ("/login", "/app/login"),
        ("login", ""),
        ("http://other.test/a", ""),
        ("http://shop.example.test.other.test/a", ""),
        ("http://shop.example.test@other.test/a", ""),
        ("http://shop.example.test:9000/a", ""),
        ("mailto:a@shop.example.test", ""),
    ];
    stripped().check("Location", &rows).await;
    stripped().check("Content-Location", &rows).await;
    let rows = [
        ("5; url=/a", "5; url=/app/a"),
        ("0;URL = 'http://shop.example.test/'", "0;URL = 'https://shop.example.test/app/'"),
        ("1, /a", "1, /app/a"),
        ("5", ""),
        ("5; url='", ""),
    ];
    stripped().check("Refresh", &rows).await;
}

#[tokio::test]
async fn a_rewritten_host_is_mapped_back() {
    let rows = [
        ("http://app.internal/v2/x/a", "https://shop.example.test/app/a"),
        ("http://app.internal/v2/xy", "https://shop.example.test/v2/xy"),
        ("/v2/x?a", "/app?a"),
    ];
    internal(json!({})).check("Location", &rows).await;
    let off = internal(json!({ "automatic": false }));
    off.check("Location", &rows.map(|(url, _)| (url, ""))).await;
}

#[tokio::test]
async fn a_redirect_to_https_is_not_undone() {
    let case = Case { scheme: "http", ..stripped() };
    case.check("Location", &[("https://shop.example.test/a", "https://shop.example.test/app/a")])
        .await;
}

#[tokio::test]
async fn a_path_never_becomes_a_host() {
    let case = Case { public_prefix: "", ..internal(json!({})) };
    let rows = [
        ("/v2/x//other.test", "https://shop.example.test//other.test"),
        ("/v2/x/\\other.test", "https://shop.example.test/\\other.test"),
    ];
    case.check("Location", &rows).await;
}

#[tokio::test]
async fn listed_urls_come_first_and_work_in_both_directions() {
    let case = internal(json!({ "urls": [
        { "member": "http://10.0.0.5:8080/", "public": "/files/" },
        { "member": "/sso", "public": "https://login.example.test" },
    ] }));
    let rows = [
        ("http://10.0.0.5:8080/a", "https://shop.example.test/files/a"),
        ("https://10.0.0.5:8080/a", ""),
        ("http://app.internal/sso?a", "https://login.example.test/?a"),
        ("http://other.test/sso", ""),
    ];
    case.check("Location", &rows).await;
    case.check("Destination", &[("https://shop.example.test/files/a", "http://10.0.0.5:8080/a")])
        .await;
}

#[tokio::test]
async fn webdav_urls_are_forwarded_and_stay_inside_the_prefix() {
    let case = internal(json!({}));
    let rows = [
        ("https://shop.example.test/app/a%20b//c", "http://app.internal/v2/x/a%20b//c"),
        ("/app/a", "/v2/x/a"),
        ("https://other.test/app/a", ""),
    ];
    case.check("Destination", &rows).await;
    for outside in ["/other", "/apple", "https://shop.example.test/app/../a", "/app/%2e%2E/a"] {
        assert_eq!(case.map("Destination", outside).await, None, "{outside}");
    }
    let rows = [
        (
            r#"</app/a> (</app/token> ["</app/b>)"]) <https://shop.example.test/app/c> (Not <DAV:no-lock>)"#,
            r#"</v2/x/a> (</app/token> ["</app/b>)"]) <http://app.internal/v2/x/c> (Not <DAV:no-lock>)"#,
        ),
        ("</app/a", ""),
    ];
    case.check("If", &rows).await;
}

#[tokio::test]
async fn cookies_get_the_public_path_and_domain() {
    let rows = [
        ("a=Path=/; Path=/; HttpOnly", "a=Path=/; Path=/app; HttpOnly"),
        ("a=1;path=/x/;Domain=shop.example.test", "a=1;path=/app/x/;Domain=shop.example.test"),
        ("__Host-a=1; Path=/; Secure", ""),
        ("a=1; Path", ""),
    ];
    stripped().check("Set-Cookie", &rows).await;
    let rows = [
        ("a=1; Domain=.App.internal; Path=/v2/x/y", "a=1; Path=/app/y"),
        ("a=1; Path=/v2", "a=1; Path=/app"),
        ("a=1; Path=/; Domain=example.test", ""),
    ];
    internal(json!({})).check("Set-Cookie", &rows).await;
    let listed = internal(json!({
        "cookie_paths": [{ "member": "/old", "public": "/" }],
        "cookie_domains": [{ "member": "corp.internal", "public": "example.test" }],
        "secure_cookies": true,
    }));
    let rows = [
        ("a=1; Path=/old; Domain=.corp.internal", "a=1; Path=/; Domain=example.test; Secure"),
        ("a=1; secure", ""),
    ];
    listed.check("Set-Cookie", &rows).await;
}
