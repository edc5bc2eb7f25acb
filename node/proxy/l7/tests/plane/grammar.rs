//! What the grammar of HTTP allows is served, and reaches the other side in one form; what it does not is refused, and
//! the rule is named.

use ballast_model::AccessLogSettings;
use ballast_model::explain::ExplainRequest;
use ballast_telemetry::FailureReason;

use crate::access_log::Logged;
use crate::harness::*;
use crate::http2_client::{self, Client};
use crate::policy;

#[tokio::test]
async fn a_member_gets_one_form_of_what_clients_may_write_in_several() {
    let origin =
        Origin::answering(|request| ok(&format!("{}{}", request.head, request.text()))).await;
    let site = Site::start(&[origin.address]).await;
    let hello = "Transfer-Encoding: chunked\r\n\r\n5 ;a=b\r\nhello\r\n0\t; c\r\n\r\n";
    for (request, line, host, body) in [
        (
            "GET http://a.test:80/x HTTP/1.1\r\nHost: A.test\r\n\r\n",
            "GET /x HTTP/1.1",
            "A.test",
            "",
        ),
        (
            "GET http://a.test/ HTTP/1.1\r\nHost: a.test:80\r\n\r\n",
            "GET / HTTP/1.1",
            "a.test:80",
            "",
        ),
        ("GET / HTTP/1.2\r\nHost: a~b!c.test\r\n\r\n", "GET / HTTP/1.1", "a~b!c.test", ""),
        (&format!("POST / HTTP/1.1\r\nHost: a\r\n{hello}"), "POST / HTTP/1.1", "a", "hello"),
    ] {
        let seen = site.connect().await.ask(request).await.text();
        let (head, rest) = seen.split_once("\r\n\r\n").expect("a head");
        assert_eq!(head.lines().next(), Some(line), "{request}");
        let hosts = head.lines().filter(|line| line.to_lowercase().contains("host: "));
        let hosts: Vec<_> = hosts.filter_map(|line| line.split_once(": ")).collect();
        assert_eq!(hosts, [("Host", host), ("X-Forwarded-Host", host)], "{request}");
        assert_eq!(rest, body, "{request}");
    }
    assert_eq!(site.totals().failures_total(), 0);
}

#[tokio::test]
async fn a_client_gets_one_form_of_what_members_may_write_in_several() {
    const ANSWERS: [&str; 4] = [
        "HTTP/1.1 200\r\nContent-Length: 2\r\n\r\nok",
        "HTTP/1.2 200 \r\nContent-Length: 2\r\n\r\nok",
        "HTTP/1.0 200\r\n\r\nok",
        "HTTP/1.1 200\r\nTransfer-Encoding: chunked\r\n\r\n2 ;a=b\r\nok\r\n0\r\n\r\n",
    ];
    let origin = Origin::start(|number, mut io| async move {
        io.head().await;
        io.send(ANSWERS[number]).await;
    })
    .await;
    let site = Site::start(&[origin.address]).await;
    for answer in ANSWERS {
        let seen = site.connect().await.get("/").await;
        assert_eq!(seen.head.lines().next(), Some("HTTP/1.1 200 "), "{answer:?}");
        assert_eq!(seen.text(), "ok", "{answer:?}");
    }
}

/// What the access log has as `detail` of requests that were answered so.
async fn details(name: &str, origin: &Origin, requests: &[(&str, u16)]) -> Vec<String> {
    let logged = Logged::start(name, origin, AccessLogSettings::default()).await;
    for (request, status) in requests {
        assert_eq!(logged.site.connect().await.ask(request).await.status(), *status, "{request:?}");
        // One after the other: so are their records.
        logged.site.has_open(0).await;
    }
    logged.site.failures(requests.len() as u64).await;
    let lines = logged.end().await;
    let record = |line: &String| serde_json::from_str::<serde_json::Value>(line).unwrap();
    let mut records: Vec<_> = lines.iter().map(record).collect();
    records.sort_by_key(|record| record["host"].as_str().unwrap_or_default().to_owned());
    records.iter().map(|record| record["detail"].as_str().unwrap_or_default().to_owned()).collect()
}

#[tokio::test]
async fn the_log_names_the_rule_that_a_client_has_broken() {
    let origin = Origin::echo().await;
    let requests = [
        ("GET /\u{fc} HTTP/1.1\r\nHost: a\r\n\r\n", 400),
        ("POST / HTTP/1.1\r\nHost: b\r\nContent-Length: 1\r\nContent-Length: 1\r\n\r\nx", 400),
        ("POST / HTTP/1.1\r\nHost: c\r\nTransfer-Encoding: chunked\r\n\r\nx\r\n", 400),
        ("GET http://e/ HTTP/1.1\r\nHost: d\r\n\r\n", 400),
    ];
    let told = details("client-rules", &origin, &requests).await;
    let expected = [
        "request target contains non-ASCII bytes that are not percent-encoded",
        "multiple Content-Length headers",
        "chunk size is not a hexadecimal number",
        "host in the request target does not match the Host header",
    ];
    assert_eq!(told, expected);
}

#[tokio::test]
async fn log_status_and_explanation_name_the_rule_that_a_member_has_broken() {
    const TWICE: &str = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n\r\n\
        2\r\nok\r\n0\r\n\r\n";
    let origin = Origin::answering(|_| TWICE.into()).await;
    let rule = "Transfer-Encoding lists chunked more than once";
    let request = ("GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n", 502);
    assert_eq!(details("member-rules", &origin, &[request]).await, [rule]);
    let mut site = Site::start(&[origin.address]).await;
    assert_eq!(site.connect().await.get("/").await.status(), 502);
    site.failed(FailureReason::UpstreamProtocol, 1).await;
    let told = site.explain(ExplainRequest::new("site", "site", "/")).await.unwrap();
    let last_error = told.members[0].last_error.as_ref().expect("it has failed");
    assert!(last_error.text.ends_with(rule) && told.why.ends_with(rule), "{told:?}");

    site.pool.accept_repeated_length = true;
    site.apply().await;
    let seen = site.connect().await.get("/").await;
    assert_eq!((seen.status(), seen.text().as_str()), (200, "ok"));
    assert_eq!(seen.head.matches("hunked").count(), 1, "{}", seen.head);
}

#[tokio::test]
async fn lengths_that_differ_are_refused_whatever_may_be_said_twice() {
    const ANSWERS: [(&str, u16); 5] = [
        ("Content-Length: 2\r\nContent-Length: 2", 200),
        ("Content-Length: 2, 2", 200),
        ("Content-Length: 2\r\nContent-Length: 3", 502),
        ("Content-Length: 2\r\nTransfer-Encoding: chunked", 502),
        ("Transfer-Encoding: gzip, chunked, chunked", 502),
    ];
    let origin = Origin::start(|number, mut io| async move {
        io.head().await;
        io.send(format!("HTTP/1.1 200 OK\r\nConnection: close\r\n{}\r\n\r\nok", ANSWERS[number].0))
            .await;
    })
    .await;
    let site =
        Site::start_with(&[origin.address], |_, pool| pool.accept_repeated_length = true).await;
    for (fields, status) in ANSWERS {
        assert_eq!(site.connect().await.get("/").await.status(), status, "{fields:?}");
    }
}

#[tokio::test]
async fn a_target_that_should_have_come_escaped_is_escaped_where_that_is_wanted() {
    let rules =
        r#"[{"name": "r", "when": {"path": {"exact": "/%C3%BC"}}, "action": {"pool": "blue"}}]"#;
    let (mut site, _origins) = policy::site(rules).await;
    let target = "/\u{fc}?q=\u{fc}";
    let request = "POST /\u{fc}?q=\u{fc} HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n\u{fc}";
    let described = || ExplainRequest::new("site", "a", target);
    assert_eq!(site.connect().await.ask(request).await.status(), 400);
    let told = site.explain(described()).await.unwrap();
    assert_eq!((told.status, told.reason.as_deref()), (Some(400), Some("bad_request")));

    site.server.http.escape_non_ascii = true;
    site.apply().await;
    let mut client = site.connect().await;
    for _ in 0..2 {
        let seen = client.ask(request).await.text();
        assert!(seen.starts_with("blue POST /%C3%BC?q=%C3%BC HTTP/1.1\r\n"), "{seen}");
        assert!(seen.ends_with('\u{fc}'), "{seen}");
    }
    let mut client = Client::connect(&site).await;
    let seen = client.ask(http2_client::get(target), b"").await.unwrap();
    assert!(String::from_utf8(seen.body).unwrap().starts_with("blue GET /%C3%BC?q=%C3%BC "));
    assert_eq!(site.explain(described()).await.unwrap().pool.as_deref(), Some("blue"));
    assert_eq!(site.connect().await.get("/\u{fc}#").await.status(), 400);
}

#[tokio::test]
async fn what_no_rule_looks_at_is_no_reason_to_refuse() {
    let rules = r#"[{"name": "r", "response_headers": {"set": {"X-Frame-Options": "DENY"}}}]"#;
    let (mut site, _origins) = policy::site(rules).await;
    let paths = ["/@scope%2fpkg", "/a\\b", "/a/../b", "/%u002F"];
    for path in paths {
        let seen = site.connect().await.get(path).await;
        assert!(seen.text().starts_with(&format!("origin GET {path} ")), "{}", seen.text());
        let told = site.explain(ExplainRequest::new("site", "a", path)).await.unwrap();
        assert_eq!(told.reason, None, "{path}");
    }
    policy::declare(
        &mut site,
        r#"[{"name": "r", "when": {"path": {"prefix": "/x"}}, "deny_regions": ["here"]}]"#,
    );
    site.wait_applied().await;
    for path in paths {
        assert_eq!(site.connect().await.get(path).await.status(), 400, "{path}");
    }
}
