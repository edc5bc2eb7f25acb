use ballast_http::BodyEvent;
use serde_json::{Value, json};

use super::*;
use crate::compression::tests::{decode, encode, html, live_body, ready_data};
use crate::testing::{TestHost, chunks, compile, get, read};
use crate::{FilterSet, Services};

fn filters(replacements: &Value) -> FilterSet {
    compile(json!({"substitution": {"replacements": replacements}}), &Services::default())
}

async fn substitute(set: &FilterSet, body: Body) -> Body {
    let host = TestHost::default();
    let body = std::cell::RefCell::new(body);
    host.respond(move |_, _| std::future::ready(Ok(html(body.take()))));
    host.run(set, get("/", &[])).await.0.body
}

#[tokio::test]
async fn the_result_does_not_depend_on_chunk_boundaries() {
    let set = filters(&json!([
        {"find": "</head>", "replace": "<x></head>", "once": true, "ignore_case": true},
        {"find": "aab", "replace": "a"},
        {"find": "aa", "replace": "aab"},
        {"find": "gone"},
    ]));
    let (input, expected) =
        ("aaab aab</</HEAD></head> GONE gone. aa", "aabab a</<x></head></head> GONE . aab");
    for size in 1..=input.len() {
        let body = chunks(input.as_bytes().chunks(size));
        let output = read(substitute(&set, body).await).await.unwrap();
        assert_eq!(String::from_utf8(output).unwrap(), expected, "chunks of {size}");
    }
}

#[tokio::test]
async fn only_a_possible_start_of_a_match_is_held_back() {
    let (sender, body) = live_body();
    let mut body = substitute(&filters(&json!([{"find": "old", "replace": "new"}])), body).await;
    for (input, expected) in [("an old o", "an new "), ("l", ""), ("ive", "olive")] {
        sender.send(Ok(BodyEvent::Data(input.into()))).unwrap();
        assert_eq!(ready_data(&mut body), expected.as_bytes());
    }
}

#[tokio::test]
async fn a_large_expansion_comes_in_bounded_pieces() {
    let set = filters(&json!([{"find": "a", "replace": "b".repeat(16_000)}]));
    let mut body = substitute(&set, "a".repeat(500).into()).await;
    let mut total = 0;
    while let BodyEvent::Data(data) = body.next_event().await.unwrap() {
        assert!(data.len() <= 64 * 1024);
        total += data.len();
    }
    assert_eq!(total, 500 * 16_000);
}

#[tokio::test]
async fn a_compressed_response_is_changed_compressed_again_and_revalidated() {
    let settings = |replace: &str| {
        let replacements = json!([{"find": "old", "replace": replace}]);
        let settings = json!({"compression": {}, "substitution": {"replacements": replacements}});
        compile(settings, &Services::default())
    };
    let compressed = encode("gzip", b"the old text").await;
    let host = TestHost::default();
    host.respond(move |_, request| {
        assert_eq!(request.head.headers.get_str("accept-encoding"), Some("gzip"));
        let response = match request.head.headers.get_str("if-none-match") {
            Some("\"1\"") => Response::new(304),
            _ => html(compressed.clone()).with_header("Content-Encoding", "gzip"),
        };
        std::future::ready(Ok(response
            .with_header("ETag", "\"1\"")
            .with_header("Last-Modified", "x")))
    });
    let accept = ("Accept-Encoding", "br, gzip");
    let Response { head, body } = host.run(&settings("new"), get("/", &[accept])).await.0;
    assert_eq!(head.headers.get_str("content-encoding"), Some("br"));
    assert!(!head.headers.contains("last-modified"));
    assert_eq!(decode("br", &read(body).await.unwrap()), b"the new text");

    let tag = head.headers.get_str("etag").unwrap();
    let again = || get("/", &[accept, ("If-None-Match", tag)]);
    let confirmed = host.run(&settings("new"), again()).await.0.head;
    assert_eq!((confirmed.status, confirmed.headers.get_str("etag")), (304, Some(tag)));
    assert_eq!(host.run(&settings("newer"), again()).await.0.head.status, 200);
}

#[tokio::test]
async fn ranges_and_validators_of_the_original_are_withheld_only_for_listed_types() {
    let set = filters(&json!([{"find": "old", "replace": "new"}]));
    let host = TestHost::default();
    let sent = [("Range", "bytes=1-"), ("If-None-Match", "\"1\""), ("If-Modified-Since", "x")];
    host.respond(move |_, request| {
        let count = sent.iter().filter(|it| request.head.headers.contains(it.0)).count();
        std::future::ready(Ok(Response::new(200).with_body(count.to_string())))
    });
    for (target, accept, forwarded) in [
        ("/docs/", "text/html,*/*;q=0.8", "0"),
        ("/docs/a.HTML?v=1.2", "*/*", "0"),
        ("/film.mp4", "text/html,*/*;q=0.8", "3"),
        ("/films/7", "*/*", "3"),
    ] {
        let headers = [&sent[..], &[("Accept", accept)]].concat();
        let body = host.run(&set, get(target, &headers)).await.0.body;
        assert_eq!(read(body).await.unwrap(), forwarded.as_bytes(), "{target}");
    }
}

#[tokio::test]
async fn a_response_that_cannot_be_changed_is_logged() {
    let set = filters(&json!([{"find": "old", "replace": "new"}]));
    let host = TestHost::default();
    for (name, value) in [
        ("Content-Range", "bytes 0-2/9"),
        ("Cache-Control", "no-transform"),
        ("Content-Encoding", "compress"),
    ] {
        host.respond(move |_, _| async move { Ok(html("old").with_header(name, value)) });
        let (response, log) = host.run(&set, get("/", &[])).await;
        assert_eq!(read(response.body).await.unwrap(), b"old");
        assert!(log.detail.starts_with("substitution skipped"), "{name}");
    }
}

#[tokio::test]
async fn the_default_charset_is_added_to_text_that_has_none() {
    let set = compile(json!({"substitution": {"default_charset": "utf-8"}}), &Services::default());
    let host = TestHost::default();
    for (sent, expected) in [
        ("text/css", "text/css; charset=utf-8"),
        ("application/rss+xml;", "application/rss+xml; charset=utf-8"),
        ("text/html; Charset=GBK", "text/html; Charset=GBK"),
        ("image/png", "image/png"),
    ] {
        host.respond(move |_, _| async move {
            Ok(Response::new(200).with_header("Content-Type", sent).with_body("abc"))
        });
        let response = host.run(&set, get("/", &[])).await.0;
        assert_eq!(response.head.headers.get_str("content-type"), Some(expected));
        assert_eq!(response.body.length(), Some(3));
    }
}
