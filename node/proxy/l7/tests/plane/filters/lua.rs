//! Scripts in the request path.

use super::*;
use ballast_model::explain::ExplainRequest;
use ballast_telemetry::FailureReason;

use crate::policy::declare_pool;

/// Stores a script with the highest time limit, because tests are not optimized.
pub(super) fn put_script(site: &mut Site, name: &str, source: &str, mut spec: Value) {
    (spec["source"], spec["limits"]["time_max_us"]) = (source.into(), 10_000.into());
    put(site, Kind::Script, name, &spec);
}

async fn attach(site: &mut Site, scripts: &[&str]) {
    let filters = json!({"lua": {"scripts": scripts}, "cache": {}});
    site.server.http.filters = serde_json::from_value(filters).unwrap();
    site.apply().await;
}

pub(super) async fn named(name: &'static str) -> Origin {
    Origin::answering(move |_| response(200, "Cache-Control: max-age=60\r\n", name)).await
}

#[tokio::test]
async fn scripts_change_bodies_and_see_responses_in_reverse_order() {
    let origin = Origin::echo().await;
    let mut site = Site::start(&[origin.address]).await;
    let outer = "function on_request() request.buffer_body() request.set_path('/changed') end
        function on_request_body() if request.body() ~= '' then request.set_body(request.body() .. ' and more') end end
        function on_response() response.set_header('X-Seen', `{response.status()} {request.path()}`) response.buffer_body() end
        function on_response_body() response.set_body(response.body():upper()) end";
    put_script(&mut site, "outer", outer, json!({"limits": {"body_max_bytes": 1_000}}));
    let inner = "function on_request() if request.query('deny') then respond(403, 'no') end end";
    put_script(&mut site, "inner", inner, json!({}));
    attach(&mut site, &["outer", "inner"]).await;

    let mut client = site.connect().await;
    let chunked =
        request("POST", "/", "Transfer-Encoding: chunked\r\n") + "2\r\nab\r\n1\r\nc\r\n0\r\n\r\n";
    let echoed = client.ask(&chunked).await;
    assert_fields(&echoed, 200, &[("x-seen", Some("200 /changed"))]);
    let text = echoed.text();
    assert!(text.starts_with("POST /CHANGED ") && text.ends_with("ABC AND MORE"), "{text}");
    assert!(text.contains("CONTENT-LENGTH: 12") && text.contains("ENCODING: IDENTITY"), "{text}");

    let whole = client.ask(&get("/", "Range: bytes=0-1,2-9\r\n")).await.text();
    assert!(whole.starts_with("GET /CHANGED ") && !whole.contains("RANGE"), "{whole}");

    let denied = client.get("/?deny").await;
    assert_fields(&denied, 403, &[("x-seen", Some("403 /changed"))]);
    assert_eq!(denied.text(), "NO");
    site.failed(FailureReason::ScriptRejected, 1).await;

    let large = request("POST", "/", "Content-Length: 1001\r\n") + &"x".repeat(1_001);
    assert_eq!(client.ask(&large).await.status(), 413);
}

#[tokio::test]
async fn a_script_selects_the_pool_the_member_and_the_persistence_key() {
    let (a, b, blue) = (named("a").await, named("b").await, named("blue").await);
    let mut site = Site::start(&[a.address, b.address]).await;
    declare_pool(&mut site, "blue", &blue);
    let source = "function on_upstream()
        if request.header('Pool') then upstream.set_pool('blue') end
        if request.header('Member') then upstream.set_member(request.header('Member')) end
        if request.header('User') then upstream.persist(request.header('User')) end
    end";
    put_script(&mut site, "route", source, json!({"pools": ["blue"]}));
    attach(&mut site, &["route"]).await;

    let mut client = site.connect().await;
    assert_eq!(client.ask(&get("/", "Pool: 1\r\n")).await.text(), "blue");
    assert_ne!(client.get("/").await.text(), "blue", "the cache was bypassed");
    let (member, mut users) = (format!("Member: {}\r\n", b.address), Vec::new());
    for i in 0..4 {
        assert_eq!(client.ask(&get("/", &member)).await.text(), "b");
        users.push(client.ask(&get(&format!("/{i}"), "User: ann\r\n")).await.text());
    }
    assert!(users.iter().all(|member| *member == users[0]), "{users:?}");
    assert_eq!(client.ask(&get("/", "Member: 192.0.2.9:1\r\n")).await.status(), 200);

    let mut described = ExplainRequest::new("site", "site", "/");
    described.headers.insert("Member".to_owned(), b.address.to_string());
    assert_eq!(site.explain(described).await.unwrap().why, "selected by a script");
    let mut described = ExplainRequest::new("site", "site", "/other");
    described.headers.insert("User".to_owned(), "ann".to_owned());
    let why = site.explain(described).await.unwrap().why;
    assert_eq!(why, "selected by persistence on a script's key");
}

#[tokio::test]
async fn headers_that_a_script_sets_are_part_of_the_cache_key() {
    let origin = named("a").await;
    let mut site = Site::start(&[origin.address]).await;
    let source =
        "function on_request() request.set_header('X-User', request.header('X-Token')) end";
    put_script(&mut site, "user", source, json!({}));
    attach(&mut site, &["user"]).await;

    let mut client = site.connect().await;
    for (user, is_hit) in [("ann", false), ("bob", false), ("ann", true)] {
        let response = client.ask(&get("/me", &format!("X-Token: {user}\r\n"))).await;
        let status = response.field("cache-status").unwrap();
        assert_eq!(status.contains("hit"), is_hit, "{user}: {status}");
    }
}

#[tokio::test]
async fn a_waiting_request_keeps_its_revision_and_blocks_no_other() {
    let (origin, (service, mut calls)) = (named("a").await, manual_origin().await);
    let mut site = Site::start(&[origin.address]).await;
    declare_pool(&mut site, "service", &service);
    let source = "function on_request()
        if request.path() == '/fast' then respond(200, 'old') end
        local reply, why = fetch('service', '/', {timeout_ms = tonumber(request.query('ms'))})
        respond(200, `old {request.path()} {reply and reply.body or why}`)
    end";
    put_script(&mut site, "s", source, json!({"pools": ["service"]}));
    attach(&mut site, &["s"]).await;

    let report = site.explain(ExplainRequest::new("site", "site", "/slow")).await.unwrap();
    assert!(report.status.is_none() && report.filters[0].ends_with("is skipped"), "{report:?}");

    let mut waiting = site.connect().await;
    waiting.send(get("/slow?ms=30000", "")).await;
    let mut call = soon(calls.recv()).await.unwrap();
    for _ in 0..4 {
        assert_eq!(site.connect().await.get("/fast").await.text(), "old");
    }
    assert_eq!(site.connect().await.get("/late?ms=1").await.text(), "old /late response_timeout");
    put_script(
        &mut site,
        "s",
        "function on_request() respond(200, 'new') end",
        json!({"pools": ["service"]}),
    );
    site.apply().await;
    assert_eq!(site.connect().await.get("/fast").await.text(), "new");
    call.send(ok("reply")).await;
    assert_eq!(waiting.message().await.unwrap().text(), "old /slow reply");
}

#[tokio::test]
async fn a_runaway_script_in_a_rule_fails_only_its_own_requests() {
    let origin = named("a").await;
    let mut site = Site::start(&[origin.address]).await;
    let source = "function on_request()\n while true do end\nend";
    put_script(&mut site, "closed", source, json!({}));
    put_script(&mut site, "open", source, json!({"on_error": "fail_open"}));
    let rules =
        ["closed", "open"].map(|name| rule(name, json!({"filters": {"lua": {"scripts": [name]}}})));
    configure(&mut site, json!({}), &json!(rules)).await;

    let mut client = site.connect().await;
    for (path, status) in [("/closed", 500), ("/open", 200), ("/", 200)] {
        assert_eq!(client.get(path).await.status(), status, "{path}");
    }
    site.failed(FailureReason::ScriptFailed, 1).await;
    put_script(&mut site, "closed", "function on_request() respond(204) end", json!({}));
    site.apply().await;
    assert_eq!(site.connect().await.get("/closed").await.status(), 204);
}

#[tokio::test]
async fn a_script_reads_the_claims_that_a_rule_verified() {
    let origin = named("a").await;
    let mut site = Site::start(&[origin.address]).await;
    let secret = "0123456789abcdef0123456789abcdef";
    auth::put_provider(&mut site, secret);
    put_script(
        &mut site,
        "who",
        "function on_request() respond(200, client.claims().sub) end",
        json!({}),
    );
    let rules = json!([rule("api", json!({"require_jwt": {"provider": "app"}}))]);
    configure(&mut site, json!({"lua": {"scripts": ["who"]}}), &rules).await;
    let bearer = format!("Authorization: Bearer {}\r\n", auth::token(secret));
    assert_eq!(site.connect().await.ask(&get("/api", &bearer)).await.text(), "ann");
    assert_eq!(site.connect().await.get("/api").await.status(), 401);
}

#[tokio::test]
async fn validators_of_the_original_never_stand_for_a_changed_body() {
    const DATE: &str = "Tue, 01 Dec 2020 00:00:00 GMT";
    let origin = Origin::answering(|request| {
        let validators =
            format!("ETag: \"1\"\r\nLast-Modified: {DATE}\r\nCache-Control: max-age=600\r\n");
        match request.field("if-none-match").or(request.field("if-modified-since")) {
            Some(_) => format!("HTTP/1.1 304 -\r\n{validators}\r\n"),
            None => response(200, &validators, "page"),
        }
    })
    .await;
    let mut site = Site::start(&[origin.address]).await;
    let source = "function on_response() response.buffer_body() end
        function on_response_body() if request.query('change') then response.set_body(response.body() .. '!') end end";
    put_script(&mut site, "append", source, json!({}));
    for filters in [
        json!({"lua": {"scripts": ["append"]}}),
        json!({"lua": {"scripts": ["append"]}, "cache": {}}),
    ] {
        configure(&mut site, filters, &json!([])).await;
        let mut client = site.connect().await;
        for condition in ["If-None-Match: \"1\"\r\n", &format!("If-Modified-Since: {DATE}\r\n")] {
            let changed = client.ask(&get("/?change=1", condition)).await;
            assert_fields(&changed, 200, &[("etag", None), ("last-modified", None)]);
            assert_eq!(changed.text(), "page!");
            let unchanged =
                ask_for_head(&mut Speaker::Http1(site.connect().await), &get("/", condition)).await;
            assert_fields(&unchanged, 304, &[("etag", Some("\"1\"")), ("content-length", None)]);
        }
    }
}

#[tokio::test]
async fn a_response_from_inside_a_callback_stands() {
    let origin = Origin::echo().await;
    let mut site = Site::start(&[origin.address]).await;
    for call in ["string.gsub('a', 'a', deny)", "table.sort({1, 2}, deny)"] {
        let source = format!(
            "local function deny() respond(403, 'no') end function on_request() {call} end"
        );
        put_script(&mut site, "guard", &source, json!({"on_error": "fail_open"}));
        attach(&mut site, &["guard"]).await;
        assert_eq!(site.connect().await.get("/").await.status(), 403, "{call}");
    }
}
