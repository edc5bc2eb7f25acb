//! Requests that are refused before their body was read.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::body::Body;
use axum::http::{Method, Request, Version};
use bytes::Bytes;
use futures_util::stream;
use tower::ServiceExt as _;

use super::harness::Node;

/// A body of so many parts, which counts those that were read.
fn body(part_count: usize) -> (Body, Arc<AtomicUsize>) {
    let read = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&read);
    let parts = stream::unfold(0, move |i| {
        let part = (i < part_count).then(|| {
            counter.fetch_add(1, Ordering::Relaxed);
            (Ok::<_, Infallible>(Bytes::from_static(&[b' '; 16 * 1024])), i + 1)
        });
        std::future::ready(part)
    });
    (Body::from_stream(parts), read)
}

/// The answer's stream was reset while the body was under way, and curl 7.88 forgot the answer.
#[tokio::test]
async fn a_refusal_comes_after_the_whole_request() {
    let node = Node::start().await;
    let send = async |method: Method, path: &str, expects: bool, part_count: usize| {
        let (body, read) = body(part_count);
        let mut request = Request::builder().method(method).uri(path).version(Version::HTTP_11);
        if expects {
            request = request.header("expect", "100-continue");
        }
        let answer = node.router.clone().oneshot(request.body(body).unwrap()).await.unwrap();
        (answer.status().as_u16(), read.load(Ordering::Relaxed))
    };
    assert_eq!(send(Method::PUT, "/api/v1/pools/p", false, 9).await, (401, 9));
    assert_eq!(send(Method::PUT, "/api/v1/pools/p?x=1", false, 9).await, (401, 9));
    assert_eq!(send(Method::PUT, "/api/v1/nothing", false, 9).await, (404, 9));
    assert_eq!(send(Method::PUT, "/api/v1/status", false, 9).await, (405, 9));
    assert_eq!(send(Method::POST, "/api/v1/sessions", false, 9).await, (413, 9), "it is too large");
    // Who waits to be asked for the body is not asked.
    assert_eq!(send(Method::PUT, "/api/v1/pools/p", true, 9).await, (401, 0));
    let (status, read) = send(Method::PUT, "/api/v1/pools/p", false, usize::MAX).await;
    assert!(status == 401 && read < 10_000, "{status} after {read} parts of an endless body");
}
