//! Unusual requests that RFC 9110 and RFC 9112 allow, and invalid ones that a setting accepts.

use ballast_model::explain::ExplainRequest;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

use crate::harness::*;
use crate::http2_client::Client;

const TOKEN: &str = "[!#$%&'*+.^_`|~0-9A-Za-z-]";
const PCHAR: &str = "([A-Za-z0-9._~!$&'()*+,;=:@-]|%[0-9A-Fa-f]{2})";
const OWS: &str = "[ \t]{0,2}";

fn text(pattern: &str) -> impl Strategy<Value = String> + use<> {
    proptest::string::string_regex(pattern).unwrap()
}

/// A request line and `Host`, and the start of the request line that the member gets.
fn request_start() -> impl Strategy<Value = (String, String)> {
    let method = text(&format!("GET|POST|PUT|PROPFIND|x{TOKEN}{{0,8}}"));
    let name = r"[A-Za-z0-9_~!$&'()*+=-]{1,8}(\.[a-z0-9]{1,3}){0,2}\.?";
    let host =
        text(&format!(r"({name}|192\.0\.2\.1|\[2001:db8::[0-9a-f]{{1,4}}\])(:[0-9]{{0,4}})?"));
    let path = text(&format!("(/{PCHAR}{{0,6}}){{0,3}}"));
    let query = text(&format!(r"(\?({PCHAR}|[/?]){{0,8}})?"));
    let scheme = text("([hH][tT][tT][pP][sS]?://)?");
    let rest = (
        text("(\r\n){0,2}"),
        text("[1-9]"),
        text(&format!("[hH][oO][sS][tT]:{OWS}")),
        any::<bool>(),
    );
    (method, scheme, host, path, query, rest).prop_map(
        |(method, scheme, host, path, query, rest)| {
            let (empty_lines, minor, host_name, omits_host) = rest;
            let origin_form = format!("{}{query}", if path.is_empty() { "/" } else { &path });
            let (target, host) = match scheme.is_empty() {
                true => (origin_form.clone(), if omits_host { "" } else { &host }),
                false => (format!("{scheme}{host}{path}{query}"), &*host),
            };
            let start =
                format!("{empty_lines}{method} {target} HTTP/1.{minor}\r\n{host_name}{host}\r\n");
            (start, format!("{method} {origin_form} HTTP/1.1\r\n"))
        },
    )
}

/// The framing header, the end of the head and the encoded body, and the content.
fn body() -> impl Strategy<Value = (String, String)> {
    let exact = (text("0{0,16}"), text("[ -~]{0,20}")).prop_map(|(zeros, content)| {
        (format!("content-LENGTH:{zeros}{}\t\r\n\r\n{content}", content.len()), content)
    });
    let value = format!(r#"({TOKEN}{{1,4}}|"([ !#-Z]|\\[ -~]){{0,4}}")"#);
    let extensions = format!("({OWS};{OWS}{TOKEN}{{1,4}}({OWS}={OWS}{value})?){{0,2}}");
    let chunk = (text("0{0,40}"), text(&extensions), text("[ -~\r\n]{1,20}"));
    let end =
        text(&format!("0{{1,40}}{extensions}\r\n(T-{TOKEN}{{1,4}}:[ -~]{{0,6}}\r\n){{0,2}}\r\n"));
    let chunked =
        (text("[cC]hunke[dD]"), vec(chunk, 0..4), end).prop_map(|(coding, chunks, end)| {
            let (mut encoded, mut content) =
                (format!("Transfer-Encoding: {coding}\r\n\r\n"), String::new());
            for (zeros, extensions, data) in chunks {
                encoded += &format!("{zeros}{:X}{extensions}\r\n{data}\r\n", data.len());
                content += &data;
            }
            (encoded + &end, content)
        });
    prop_oneof![Just(("\r\n".to_owned(), String::new())), exact, chunked]
}

#[tokio::test]
async fn requests_generated_from_the_grammar_are_served() {
    let origin = Origin::echo().await;
    let site = Site::start(&[origin.address]).await;
    let fields = text(&format!(
        "(Z{TOKEN}{{0,8}}:{OWS}([!-~é]([ \t!-~é]{{0,12}}[!-~é])?)?{OWS}\r\n){{0,4}}"
    ));
    let connection = text(&format!("(Connection:({OWS}(keep-alive|x-hop)?{OWS},){{0,3}}\r\n)?"));
    let (requests, mut runner) =
        ((request_start(), fields, connection, body()), TestRunner::default());
    let mut client = site.connect().await;
    for _ in 0..500 {
        let ((start, line), fields, connection, (body, content)) =
            requests.new_tree(&mut runner).unwrap().current();
        let request = format!("{start}{fields}{connection}{body}");
        let seen = client.ask(&request).await.text();
        let (head, rest) = seen.split_at(seen.find("\r\n\r\n").map_or(0, |at| at + 4));
        assert!(head.starts_with(&line) && head.contains(&fields), "{request:?} became {seen:?}");
        assert_eq!(rest, content, "{request:?}");
    }
}

#[tokio::test]
async fn an_empty_host_an_empty_path_and_leading_zeros_are_served() {
    let origin = Origin::echo().await;
    let site = Site::start(&[origin.address]).await;
    let mut client = site.connect().await;
    let seen = client.ask("GET / HTTP/1.1\r\nHost: \r\n\r\n").await.text();
    assert!(seen.contains(&format!("\r\nHost: {}\r\n", site.address)), "{seen}");
    assert_eq!(seen.matches("Host:").count(), 1, "{seen}");
    let seen = client.ask("GET http://a.test?q=1 HTTP/1.1\r\nHost: a.test\r\n\r\n").await.text();
    assert!(seen.starts_with("GET /?q=1 HTTP/1.1\r\n"), "{seen}");
    let chunked = |digits: usize| {
        format!(
            "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n{:0digits$}\r\nabc\r\n0\r\n\r\n",
            3
        )
    };
    for digits in [16, 255] {
        assert!(client.ask(&chunked(digits)).await.text().ends_with("\r\n\r\nabc"));
    }
    assert_eq!(client.ask(&chunked(256)).await.status(), 400);

    let request = http::Request::builder().uri("/").header("host", "").body(()).unwrap();
    let answer = Client::connect(&site).await.ask(request, b"").await;
    assert_eq!(answer.unwrap().status, 400, "HTTP/2 requires a host");
}

#[tokio::test]
async fn headers_with_invalid_names_are_dropped_if_that_is_enabled() {
    let origin = Origin::echo().await;
    let mut site = Site::start(&[origin.address]).await;
    let request = |field: &str| {
        format!("POST http://a?é HTTP/1.1\r\n{field}\r\nHost: a\r\nContent-Length: 6\r\n\r\nb[]: c")
    };
    site.server.http.escape_non_ascii = true;
    site.apply().await;
    assert_eq!(site.connect().await.ask(&request("a[0]: 1")).await.status(), 400);

    site.server.http.drop_invalid_headers = true;
    site.apply().await;
    let mut client = site.connect().await;
    client.send([request("a[0]: 1"), request("a/b: 1\r\né: 2")].concat()).await;
    for _ in 0..2 {
        let seen = client.message().await.unwrap().text();
        assert!(
            seen.starts_with("POST /?%C3%A9 HTTP/1.1\r\nHost: a\r\n") && seen.ends_with("b[]: c"),
            "{seen}"
        );
    }
    for field in [
        "Content-Length : 1",
        "a[\t: 1",
        "a[\x0b: 1",
        "a[]",
        ": 1",
        "a[]: 1\r\n folded: 2",
        "a[]: 1\rb: 2",
    ] {
        assert_eq!(site.connect().await.ask(&request(field)).await.status(), 400, "{field:?}");
    }
    let mut described = ExplainRequest::new("site", "a", "/");
    described.headers.insert("a[0]".to_owned(), "1".to_owned());
    assert_eq!(site.explain(described).await.unwrap().status, None);
}

#[tokio::test]
async fn numbers_may_have_any_count_of_leading_zeros() {
    let origin = Origin::echo().await;
    let (site, zeros) = (Site::start(&[origin.address]).await, "0".repeat(40));
    let request =
        format!("POST / HTTP/1.1\r\nHost: a:{zeros}80\r\nContent-Length: {zeros}4\r\n\r\nbody");
    let echoed = site.connect().await.ask(&request).await;
    assert!(echoed.status() == 200 && echoed.text().ends_with("body"), "{}", echoed.text());
}
