//! Rules that change requests and responses, or the virtual server's settings, over HTTP/1.1 and HTTP/2.

use ballast_model::explain::{ExplainReport, ExplainRequest};
use ballast_model::{AccessLogSettings, MemberSpec};
use ballast_telemetry::FailureReason;
use serde_json::json;

use crate::access_log::Logged;
use crate::harness::*;
use crate::http2_client::{self, Client};
use crate::policy::speaker::Speaker;
use crate::policy::{declare, site};

#[path = "rewriting/connection.rs"]
mod connection;
#[path = "rewriting/exceptions.rs"]
mod exceptions;
#[path = "rewriting/urls.rs"]
mod urls;

fn get(target: &str, fields: &str) -> String {
    format!("GET {target} HTTP/1.1\r\nHost: acme.example.com:8080\r\n{fields}\r\n")
}

/// The values of the lines called `name` in a head.
fn values<'a>(head: &'a str, name: &str) -> Vec<&'a str> {
    let lines = head.lines().filter_map(|line| line.split_once(": "));
    lines.filter(|(other, _)| other.eq_ignore_ascii_case(name)).map(|(_, value)| value).collect()
}

async fn explain(site: &Site, path: &str, headers: &[(&str, &str)]) -> ExplainReport {
    let mut request = ExplainRequest::new("site", "site", path);
    request.headers =
        headers.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
    site.explain(request).await.unwrap()
}

fn outcome(report: &ExplainReport) -> (Option<u16>, Option<&str>) {
    (report.status, report.reason.as_deref())
}

async fn attach(site: &mut Site, rules: &str) {
    declare(site, rules);
    site.server.policies = vec!["rules".to_owned()];
    site.apply().await;
}

#[tokio::test]
async fn templates_and_variables_carry_request_values() {
    let (site, _origins) = site(
        r#"[{"name": "tenant", "when": {"path": {"regex": "^/tiles/([0-9]+)"}}, "variables": [
                {"name": "tenant", "value": "${host}", "extract": "^([a-z]+)\\.example"},
                {"name": "block", "value": "$1", "divide_by": 8}]},
            {"name": "acme", "when": {"variable": {"name": "tenant", "equals": "acme"}},
             "request_headers": {"set": {"X-Key": "${var.tenant}/${var.block}", "X-Port": "${port}",
                "X-All": "${header.Host} ${cookie.sid} ${query.q}", "X-Absent": "${header.X-None}"}},
             "response_headers": {"set": {"X-Time": "${date}"}},
             "action": {"pool": "blue"}}]"#,
    )
    .await;
    for mut client in Speaker::each(&site).await {
        let response =
            client.ask(&get("/tiles/35?q=a%20b", "Cookie: sid=7\r\nX-Absent: forged\r\n")).await;
        let seen = response.text();
        assert!(seen.starts_with("blue "), "{seen}");
        assert_eq!(values(&seen, "x-key"), ["acme/4"]);
        assert_eq!(values(&seen, "x-port"), [site.address.port().to_string()]);
        assert_eq!(values(&seen, "x-all"), ["acme.example.com:8080 7 a b"]);
        assert!(values(&seen, "x-absent").is_empty(), "{seen}");
        let time = httpdate::parse_http_date(response.field("x-time").unwrap()).unwrap();
        assert!(time > std::time::UNIX_EPOCH);
        // Variables do not leak into the next request.
        assert!(client.ask(&get("/other", "")).await.text().starts_with("origin "));
    }
    let report = explain(&site, "/tiles/35", &[("Host", "acme.example.com")]).await;
    assert_eq!(report.pool.as_deref(), Some("blue"));
    assert_eq!(report.steps[0].does[1], "sets variable block to \"4\"");
}

#[tokio::test]
async fn request_header_replacement_keeps_the_order_of_the_rules() {
    let (site, _origins) = site(
        r#"[{"name": "a", "request_headers": {"set": {"X-A": "one", "X-Forwarded-Proto": "wss"}}},
            {"name": "b", "request_headers": {"remove": ["X-Gone"], "add": {"X-B": "last"}, "replace": [
                {"name": "X-A", "pattern": "^o(.*)", "to": "t$1-${method}"},
                {"name": "X-B", "pattern": "old", "to": "new"},
                {"name": "X-Forwarded-For", "pattern": "[0-9]+$", "to": "0"}]}}]"#,
    )
    .await;
    for mut client in Speaker::each(&site).await {
        let fields = "X-A: client\r\nX_A: alias\r\nX-B: an old one\r\nX-B: other\r\nX-Gone: 1\r\n";
        let seen = client.ask(&get("/", fields)).await.text();
        assert_eq!(values(&seen, "x-a"), ["tne-GET"]);
        assert_eq!(values(&seen, "x-b"), ["an new one", "other", "last"]);
        assert_eq!(values(&seen, "x-forwarded-proto"), ["wss"]);
        assert_eq!(values(&seen, "x-forwarded-for"), ["127.0.0.0"]);
        assert!(values(&seen, "x-gone").is_empty() && values(&seen, "x_a").is_empty(), "{seen}");
    }
}

#[tokio::test]
async fn response_edits_follow_the_status_of_every_kind_of_response() {
    let origin = Origin::answering(|request| {
        let status = &request.head["GET /".len()..][..3];
        format!(
            "HTTP/1.1 {status} X\r\nLink: <http://a/1>\r\nLink: </2>\r\nServer: x\r\n\
             Cache-Control: private\r\nContent-Length: 2\r\n\r\nok"
        )
    })
    .await;
    let mut site = Site::start(&[origin.address]).await;
    let root = site.local_path("www");
    std::fs::create_dir_all(format!("{root}/files")).unwrap();
    std::fs::write(format!("{root}/files/a.txt"), "text").unwrap();
    let rules = json!([
        {"name": "all", "response_headers": {"remove": ["Server"], "set": {"X-Always": "1"}, "expires_s": 60,
            "replace": [{"name": "Link", "pattern": "<http://([^>]*)>", "to": "<https://$1>"}]}},
        {"name": "errors", "response_headers": {"statuses": [401], "status_ranges": ["404-599"],
            "set": {"X-Error": "${path}"}}},
        {"name": "moved", "when": {"path": {"exact": "/moved"}},
            "action": {"redirect": {"status": 302, "path": {"set": "/"}}}},
        {"name": "fixed", "when": {"path": {"exact": "/fixed"}}, "action": {"respond": {"status": 401}}},
        {"name": "files", "when": {"path": {"prefix": "/files"}}, "filters": {"static_files": {"root": root}}}]);
    attach(&mut site, &rules.to_string()).await;
    for mut client in Speaker::each(&site).await {
        for (path, status) in [
            ("/200", 200),
            ("/403", 403),
            ("/500", 500),
            ("/moved", 302),
            ("/fixed", 401),
            ("/files/a.txt", 200),
            ("/files/none", 404),
        ] {
            let response = client.get(path).await;
            let head = &response.head;
            assert_eq!(
                (response.status(), response.field("x-always")),
                (status, Some("1")),
                "{head}"
            );
            let is_error = status == 401 || status >= 404;
            assert_eq!(response.field("x-error"), is_error.then_some(path), "{head}");
            assert_eq!(values(head, "cache-control") == ["max-age=60"], status < 400, "{head}");
            assert_eq!(response.field("expires").is_some(), status < 400, "{head}");
            assert_eq!((values(head, "date").len(), response.field("server")), (1, None), "{head}");
        }
        let response = client.get("/200").await;
        assert_eq!(values(&response.head, "link"), ["<https://a/1>", "</2>"]);
        assert_eq!(response.text(), "ok");
    }
    site.pool.members = vec![MemberSpec::new(vacant())];
    site.apply().await;
    let response = site.connect().await.get("/200").await;
    assert_eq!((response.status(), response.field("x-error")), (502, Some("/200")));
}

#[tokio::test]
async fn close_sends_nothing_and_ends_only_the_stream_in_http2() {
    let (site, origins) = site(
        r#"[{"name": "drop", "when": {"path": {"prefix": "/drop"}}, "action": "close",
             "filters": {"cors": {"allow_origins": ["*"]}}}]"#,
    )
    .await;
    let mut client = site.connect().await;
    let preflight = "Origin: https://a.test\r\nAccess-Control-Request-Method: GET\r\n";
    client.send(format!("OPTIONS /drop HTTP/1.1\r\nHost: a\r\n{preflight}\r\n")).await;
    assert_eq!(client.rest().await, b"");
    let mut client = Client::connect(&site).await;
    let error = client.ask(http2_client::get("/drop"), b"").await.expect_err("no response");
    assert!(error.is_reset(), "{error}");
    assert_eq!(origins[0].connections(), 0);
    assert_eq!(client.get("/").await.status, 200);
    site.failed(FailureReason::PolicyClosed, 2).await;
    let report = explain(&site, "/drop", &[]).await;
    assert_eq!((outcome(&report), report.pool.as_deref()), ((None, Some("policy_closed")), None));
}

#[tokio::test]
async fn without_a_default_pool_unhandled_requests_get_no_route() {
    let (mut site, _origins) =
        site(r#"[{"name": "b", "when": {"path": {"prefix": "/b"}}, "action": {"pool": "blue"}}]"#)
            .await;
    site.server.pool.clear();
    for (setting, status) in [(None, 404), (Some(503), 503)] {
        site.server.http.no_route_status = setting;
        site.apply().await;
        for mut client in Speaker::each(&site).await {
            let response = client.get("/a").await;
            assert!(
                response.status() == status && response.text().ends_with(": no_route\n"),
                "{response:?}"
            );
            assert!(client.get("/b").await.text().starts_with("blue "));
        }
        let report = explain(&site, "/a", &[]).await;
        assert_eq!(
            (outcome(&report), report.pool.as_deref()),
            ((Some(status), Some("no_route")), None)
        );
    }
    site.failed(FailureReason::NoRoute, 4).await;

    let root = site.local_path("www");
    std::fs::create_dir(&root).unwrap();
    std::fs::write(format!("{root}/a"), "text").unwrap();
    site.server.policies.clear();
    site.server.http.filters =
        serde_json::from_value(json!({"static_files": {"root": root}})).unwrap();
    site.apply().await;
    assert_eq!(site.connect().await.get("/a").await.text(), "text");
    assert_eq!(outcome(&explain(&site, "/a", &[]).await), (Some(200), None));
}

#[tokio::test]
async fn a_rule_raises_or_lowers_the_body_limit() {
    let (mut site, _origins) = site(
        r#"[{"name": "all", "response_headers": {"set": {"X-Always": "1"}}},
            {"name": "large", "when": {"path": {"prefix": "/large"}}, "body_max_bytes": 20},
            {"name": "small", "when": {"path": {"prefix": "/small"}}, "body_max_bytes": 2}]"#,
    )
    .await;
    site.server.http.body_max_bytes = Some(10);
    site.apply().await;
    for (path, limit) in [("/", 10), ("/large", 20), ("/small", 2)] {
        for (length, status) in [(limit, 200), (limit + 1, 413)] {
            let (start, body) =
                (format!("POST {path} HTTP/1.1\r\nHost: a\r\n"), "x".repeat(length));
            for mut client in Speaker::each(&site).await {
                let response =
                    client.ask(&format!("{start}Content-Length: {length}\r\n\r\n{body}")).await;
                assert_eq!(
                    (response.status(), response.field("x-always")),
                    (status, Some("1")),
                    "{path}"
                );
            }
            let chunked = format!(
                "{start}Transfer-Encoding: chunked\r\n\r\n{length:x}\r\n{body}\r\n0\r\n\r\n"
            );
            assert_eq!(site.connect().await.ask(&chunked).await.status(), status, "{path}");
            let report = explain(&site, path, &[("Content-Length", &length.to_string())]).await;
            assert_eq!(report.status.unwrap_or(200), status, "{path}");
        }
    }
    // The client is not asked for a body that would be rejected, and the unread body is never taken for a request.
    let mut client = site.connect().await;
    let waiting =
        "POST / HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 11\r\n\r\n";
    let response = client.ask(waiting).await;
    assert_eq!((response.status(), response.field("connection")), (413, Some("close")));
}

#[tokio::test]
async fn a_rule_turns_the_access_log_on_or_off() {
    let origin = Origin::echo().await;
    let rules = r#"[{"name": "off", "when": {"path": {"exact": "/off"}}, "access_log": false},
        {"name": "on", "when": {"path": {"exact": "/on"}}, "access_log": true}]"#;
    let default = AccessLogSettings::default;
    for (settings, expected) in [
        (default(), &["/other ", "/on rules/on"][..]),
        (AccessLogSettings { enabled: false, ..default() }, &["/on rules/on"]),
        (AccessLogSettings { failures_only: true, ..default() }, &["/on rules/on"]),
    ] {
        let mut logged = Logged::start("by-rule", &origin, settings).await;
        attach(&mut logged.site, rules).await;
        let mut client = logged.site.connect().await;
        for path in ["/off", "/other", "/on"] {
            client.get(path).await;
        }
        logged.site.served(3).await;
        drop(client);
        let summary = |line: &String| {
            let record: serde_json::Value = serde_json::from_str(line).unwrap();
            ["uri", "rule"].map(|name| record[name].as_str().unwrap_or_default()).join(" ")
        };
        assert_eq!(logged.end().await.iter().map(summary).collect::<Vec<_>>(), expected);
    }
}

#[tokio::test]
async fn keep_alive_is_set_by_the_virtual_server_or_a_rule() {
    let (mut site, _origins) = site(
        r#"[{"name": "on", "when": {"path": {"prefix": "/on"}}, "keep_alive": true},
            {"name": "off", "when": {"path": {"prefix": "/off"}}, "keep_alive": false},
            {"name": "fixed", "when": {"query": {"name": "fixed"}}, "action": {"respond": {"status": 200}}}]"#,
    )
    .await;
    for (setting, kept, closed) in [(true, "/", "/off"), (false, "/on", "/")] {
        site.server.http.keep_alive = setting;
        site.apply().await;
        for query in ["", "?fixed=1"] {
            let mut client = site.connect().await;
            assert_eq!(client.get(&format!("{kept}{query}")).await.field("connection"), None);
            assert_eq!(
                client.get(&format!("{closed}{query}")).await.field("connection"),
                Some("close")
            );
            assert_eq!(client.rest().await, b"");
        }
        let mut client = Client::connect(&site).await;
        for _ in 0..2 {
            assert_eq!(client.get(closed).await.status, 200);
        }
    }
}

#[tokio::test]
async fn a_rate_limit_zone_is_shared_and_has_its_own_status() {
    let limit = json!([{"key": [{"variable": "user"}], "requests": 2, "interval_s": 3600, "zone": "z", "status": 503}]);
    let rules = json!([
        {"name": "user", "variables": [{"name": "user", "value": "${query.u}"}]},
        {"name": "a", "when": {"path": {"exact": "/a"}}, "rate_limits": limit},
        {"name": "b", "when": {"path": {"exact": "/b"}}, "rate_limits": limit}]);
    let (site, _origins) = site(&rules.to_string()).await;
    let mut client = site.connect().await;
    for (target, status) in [("/a?u=1", 200), ("/b?u=1", 200), ("/a?u=1", 503), ("/a?u=2", 200)] {
        assert_eq!(client.get(target).await.status(), status, "{target}");
    }
    assert_eq!(values(&client.get("/b?u=1").await.head, "retry-after").len(), 1);
    assert_eq!(outcome(&explain(&site, "/b?u=1", &[]).await), (Some(503), Some("rate_limited")));
}

#[tokio::test]
async fn conditions_count_headers_and_match_the_whole_uri() {
    let (site, _origins) = site(
        r#"[{"name": "two", "when": {"header": {"name": "X-A", "count": 2}}, "action": {"pool": "blue"}},
            {"name": "uri", "when": {"uri": {"regex": "^/a\\?b=1"}}, "action": {"pool": "blue"}}]"#,
    )
    .await;
    for mut client in Speaker::each(&site).await {
        for (target, fields, pool) in [
            ("/", "X-A: 1\r\nX-A: 2\r\n", "blue "),
            ("/", "X-A: 1\r\n", "origin "),
            ("/a?b=1", "", "blue "),
            ("/a?b=2", "", "origin "),
        ] {
            assert!(
                client.ask(&get(target, fields)).await.text().starts_with(pool),
                "{target} {fields}"
            );
        }
    }
}
