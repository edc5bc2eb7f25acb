use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use super::*;

/// A server that gives one connection that answer; its address, and what it was sent first.
async fn server(answer: &'static str) -> (String, JoinHandle<Vec<u8>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let asked = tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut request = vec![0; 4096];
        let length = stream.read(&mut request).await.unwrap();
        let _gone = stream.write_all(answer.as_bytes()).await;
        request.truncate(length);
        request
    });
    (address, asked)
}

async fn fetch(answer: &'static str, max_bytes: usize) -> Result<Bytes, String> {
    let (address, _) = server(answer).await;
    let client = HttpClient::new(&format!("http://{address}/a?b"), None).unwrap();
    let request = client.request(Method::GET, "");
    client.fetch(request, max_bytes).await.map_err(|error| error.to_string())
}

#[tokio::test]
async fn an_answer_is_taken_whole_or_not_at_all() {
    let whole = "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nkeys";
    assert_eq!(fetch(whole, 4).await.unwrap(), "keys");
    assert_eq!(fetch(whole, 3).await.unwrap_err(), "the response is larger than 3 bytes");
    let half = "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nkeys";
    assert_eq!(fetch(half, 99).await.unwrap_err(), "the response is truncated");
    let elsewhere = "HTTP/1.1 302 Found\r\nLocation: http://a.test/\r\nContent-Length: 0\r\n\r\n";
    assert_eq!(
        fetch(elsewhere, 99).await.unwrap_err(),
        "the response has status 302, expected 200"
    );
}

#[tokio::test]
async fn a_delivery_succeeds_by_its_status_alone() {
    for (answer, is_taken) in [
        ("HTTP/1.1 202 Accepted\r\nContent-Length: 9\r\n\r\ntoo long", true),
        ("HTTP/1.1 429 Busy\r\nContent-Length: 0\r\n\r\n", false),
    ] {
        let (address, asked) = server(answer).await;
        let client = HttpClient::new(&format!("http://{address}"), None).unwrap();
        let taken = client.deliver(client.request(Method::POST, "spans"), 4).await;
        assert_eq!(taken.is_ok(), is_taken, "{taken:?}");
        let asked = String::from_utf8(asked.await.unwrap()).unwrap();
        assert!(asked.starts_with("POST / HTTP/1.1\r\n"), "{asked}");
        assert!(asked.contains(&format!("host: {address}\r\n")), "{asked}");
    }
}

#[tokio::test]
async fn a_url_with_https_is_never_asked_in_plain_text() {
    let ca_pem = rcgen::generate_simple_self_signed(["ca.test".to_owned()]).unwrap().cert.pem();
    let (address, asked) = server("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n").await;
    let client = HttpClient::new(&format!("https://{address}/"), Some(&ca_pem)).unwrap();
    let answer = client.fetch(client.request(Method::GET, ""), 9).await;
    assert!(matches!(answer, Err(HttpError::Tls(_))), "{answer:?}");
    let hello = asked.await.unwrap();
    assert_eq!(hello[0], 0x16, "a handshake (RFC 8446 §5.1)");
}

/// Fetches `url` with this `outbound.proxy`, and `variable` as the value of `ALL_PROXY`.
async fn fetch_through(setting: &str, variable: &str, url: &str) -> Result<Bytes, String> {
    let config = OutboundConfig { proxy: setting.parse().unwrap(), no_proxy: Vec::new() };
    let rules = ProxyRules::new(&config, |name| (name == "ALL_PROXY").then(|| variable.to_owned()));
    let ca_pem = rcgen::generate_simple_self_signed(["ca.test".to_owned()]).unwrap().cert.pem();
    let mut client = HttpClient::new(url, Some(&ca_pem)).unwrap();
    client.proxy = rules.proxy_for(&url.parse().unwrap());
    client.fetch(client.request(Method::GET, ""), 99).await.map_err(|error| error.to_string())
}

const OK: &str = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";
const LOGIN: &str = "HTTP/1.1 407 Login\r\nContent-Length: 0\r\n\r\n";

#[tokio::test]
async fn a_configured_proxy_gets_its_credentials_and_is_never_bypassed() {
    let (origin, direct) = server(OK).await;
    for (scheme, answer, line) in [
        ("http", OK, format!("GET http://{origin}/a?b HTTP/1.1")),
        ("http", LOGIN, format!("GET http://{origin}/a?b HTTP/1.1")),
        ("https", LOGIN, format!("CONNECT {origin} HTTP/1.1")),
    ] {
        let (proxy, asked) = server(answer).await;
        let (setting, url) =
            (format!("http://me:s3%40cret@{proxy}"), format!("{scheme}://{origin}/a?b"));
        match fetch_through(&setting, "", &url).await {
            Ok(body) => assert_eq!((answer, &body[..]), (OK, &b"ok"[..])),
            Err(error) => {
                assert!(
                    answer == LOGIN && error.starts_with(&format!("proxy {proxy}: ")),
                    "{error}"
                );
                assert!(error.contains("407") && !error.contains("s3"), "{error}");
            }
        }
        let asked = String::from_utf8(asked.await.unwrap()).unwrap();
        assert!(asked.starts_with(&line), "{asked}");
        assert!(asked.contains("proxy-authorization: Basic bWU6czNAY3JldA==\r\n"), "{asked}");
    }
    assert!(!direct.is_finished());
}

#[tokio::test]
async fn a_proxy_from_the_environment_that_fails_is_bypassed() {
    for answer in [LOGIN, "HTTP/1.1 503 No route\r\nContent-Length: 0\r\n\r\n", ""] {
        let ((proxy, _), (origin, direct)) = (server(answer).await, server(OK).await);
        let variable = format!("http://me:secret@{proxy}");
        assert_eq!(
            fetch_through("auto", &variable, &format!("http://{origin}/")).await.unwrap(),
            "ok"
        );
        let asked = String::from_utf8(direct.await.unwrap()).unwrap();
        assert!(asked.starts_with("GET / ") && !asked.contains("authorization"), "{asked}");
    }
    let ((proxy, _), (origin, direct)) = (server(LOGIN).await, server(OK).await);
    let error = fetch_through("auto", &proxy, &format!("https://{origin}/")).await.unwrap_err();
    assert!(error.contains("407") && error.contains("without the proxy: TLS error"), "{error}");
    assert_eq!(direct.await.unwrap()[0], 0x16, "a TLS handshake");
}

#[test]
fn a_url_that_cannot_be_asked_is_refused() {
    for url in ["", "keys", "/keys", "ftp://a.test/keys", "http:///keys"] {
        assert!(matches!(HttpClient::new(url, None), Err(HttpError::Url)), "{url:?}");
    }
}

#[test]
fn a_logged_url_has_no_query_or_password() {
    let url = "https://user:secret@[2001:db8::1]:4318/v1/traces?key=secret";
    assert_eq!(without_secrets(url), "https://[2001:db8::1]:4318/v1/traces");
}
