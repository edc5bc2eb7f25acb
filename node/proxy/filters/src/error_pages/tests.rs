use ballast_telemetry::FailureReason;
use serde_json::{Value, json};

use super::file::FILE_REFRESH_MS;
use super::*;
use crate::testing::{TestHost, compile, get, read};
use crate::{FetchError, FilterSet, Services};

fn filters(pages: &Value) -> FilterSet {
    compile(json!({"error_pages": {"pages": pages}}), &Services::default())
}

fn failing(status: u16) -> TestHost {
    let host = TestHost::default();
    host.respond(
        move |_, _| async move { Err(FetchError { reason: FailureReason::Overload, status }) },
    );
    host
}

async fn page(host: &TestHost, set: &FilterSet) -> String {
    String::from_utf8(read(host.run(set, get("/", &[])).await.0.body).await.unwrap()).unwrap()
}

#[tokio::test]
async fn own_errors_get_the_page_of_their_status_or_the_default_page() {
    let set = filters(&json!([{"body": "other"}, {"statuses": [503], "body": "busy"}]));
    assert_eq!(page(&failing(503), &set).await, "busy");
    assert_eq!(page(&failing(504), &set).await, "other");
    let (response, log) = failing(503).run(&set, get("/", &[])).await;
    assert_eq!((response.head.status, log.reason), (503, Some(FailureReason::Overload)));
    let denied = TestHost::default();
    denied.destination.replace(Destination::Rejected(FailureReason::PolicyDenied));
    assert_eq!(page(&denied, &set).await, "other");
}

#[tokio::test]
async fn a_members_error_is_replaced_only_on_request_and_keeps_its_instructions() {
    let host = TestHost::default();
    host.respond(|_, _| async {
        let response = Response::new(401).with_body("member");
        let response =
            response.with_header("WWW-Authenticate", "Basic").with_header("Allow", "GET");
        Ok(response.with_header("Content-Encoding", "gzip").with_header("Retry-After", "5"))
    });
    assert_eq!(page(&host, &filters(&json!([{"body": "page"}]))).await, "member");
    let set = filters(&json!([{"body": "page", "content_type": "text/plain", "intercept": true}]));
    assert_eq!(page(&host, &set).await, "page");
    assert_eq!(
        host.run(&set, get("/", &[])).await.0.head.headers.lines(),
        b"WWW-Authenticate: Basic\r\nAllow: GET\r\nRetry-After: 5\r\nContent-Type: text/plain\r\n"
    );
}

#[tokio::test]
async fn a_rules_response_gets_the_page_only_if_it_has_no_body() {
    let set = filters(&json!([{"body": "page", "intercept": true}]));
    let host = TestHost::default();
    host.destination.replace(Destination::Rule);
    for (status, body, expected) in [(404, "", "page"), (404, "gone", "gone"), (200, "", "")] {
        host.respond(move |_, _| async move { Ok(Response::new(status).with_body(body)) });
        assert_eq!(page(&host, &set).await, expected);
    }
}

#[tokio::test]
async fn a_file_is_reread_after_a_second_and_must_be_in_an_allowed_directory() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("503.html");
    let settings = json!({"error_pages": {"pages": [{"file": path}]}});
    let directories = Arc::new(Directories::new([directory.path().to_owned()]));
    let set = compile(settings.clone(), &Services { directories, ..Services::default() });
    let host = failing(503);
    let advance = || host.now_ms.set(host.now_ms.get() + FILE_REFRESH_MS);
    assert!(host.run(&set, get("/", &[])).await.1.detail.ends_with("503.html does not exist"));

    std::fs::write(&path, "one").unwrap();
    advance();
    assert_eq!(page(&host, &set).await, "one");
    std::fs::write(&path, "two").unwrap();
    assert_eq!(page(&host, &set).await, "one");
    advance();
    assert_eq!(page(&host, &set).await, "two");

    let (response, log) = host.run(&compile(settings, &Services::default()), get("/", &[])).await;
    assert_eq!((response.head.status, response.body.length()), (503, Some(0)));
    assert!(log.detail.contains("allowed_directories"), "{}", log.detail);
}

#[tokio::test]
async fn the_host_chooses_the_file() {
    let directory = tempfile::tempdir().unwrap();
    for host in ["a.test", "other", "bare.test"] {
        std::fs::create_dir(directory.path().join(host)).unwrap();
    }
    for (path, content) in [("a.test/404", "a"), ("other/404", "other"), ("404", "parent")] {
        std::fs::write(directory.path().join(path), content).unwrap();
    }
    let directories = Arc::new(Directories::new([directory.path().to_owned()]));
    let services = Services { directories, ..Services::default() };
    for default_host in [None, Some("other")] {
        let page =
            json!({"file": directory.path().join("${host}/404"), "default_host": default_host});
        let set = compile(json!({"error_pages": {"pages": [page]}}), &services);
        let default = default_host.unwrap_or_default();
        for (host, expected) in [
            ("A.test:8080", "a"),
            ("b.test", default),
            ("..", default),
            ("bare.test", ""),
            ("a.test", "a"),
        ] {
            let request = RequestHead::new(ballast_http::Method::GET, host, "/");
            let body = failing(404).run(&set, request).await.0.body;
            assert_eq!(read(body).await.unwrap(), expected.as_bytes(), "{host}");
        }
    }
}
