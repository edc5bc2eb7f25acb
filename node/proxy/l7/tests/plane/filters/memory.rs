//! How filters and virtual servers share the buffering memory of a worker.

use ballast_l7::HttpHandlers;
use ballast_model::{Draft, MemberSpec, PoolSpec, Protocol, VirtualServerSpec};
use ballast_telemetry::AccessLog;

use super::*;

const WORKER_BYTES: usize = 4 << 20;
const UPLOAD_BYTES: usize = 500_000;

/// The virtual server `site` with `filters`, and the address of a second one whose script reads request bodies.
async fn two_sites(origin: &Origin, filters: Value) -> (Site, std::net::SocketAddr) {
    let handlers = HttpHandlers::new(AccessLog::off()).with_buffering(WORKER_BYTES);
    let pool = PoolSpec { members: vec![MemberSpec::new(origin.address)], ..PoolSpec::default() };
    let (address, other) = (vacant(), vacant());
    let mut site = Site::with_handlers(
        address,
        VirtualServerSpec::new(Protocol::Http, address, "origin"),
        pool,
        handlers,
    );
    let source = "function on_request() request.buffer_body() end
        function on_request_body() respond(200, tostring(#request.body())) end";
    lua::put_script(&mut site, "read", source, json!({"limits": {"body_max_bytes": 1 << 20}}));
    site.server.http.filters = serde_json::from_value(filters).unwrap();
    site.publish();
    let mut uploads = VirtualServerSpec::new(Protocol::Http, other, "origin");
    uploads.http.filters = serde_json::from_value(json!({"lua": {"scripts": ["read"]}})).unwrap();
    site.edit(&[Edit::put(AnyDraft::VirtualServer(Draft::new("uploads", uploads)), "uploads")]);
    site.wait_applied().await;
    (site, other)
}

fn upload() -> String {
    request("POST", "/", &format!("Content-Length: {UPLOAD_BYTES}\r\n")) + &"x".repeat(UPLOAD_BYTES)
}

/// Several connections, so that both workers get some.
async fn assert_uploads_pass(address: std::net::SocketAddr) {
    for _ in 0..8 {
        assert_eq!(
            Io::connect(address).await.ask(&upload()).await.text(),
            UPLOAD_BYTES.to_string()
        );
    }
}

#[tokio::test]
async fn open_compressed_responses_leave_memory_for_required_work() {
    let (origin, mut requests) = manual_origin().await;
    let (site, other) = two_sites(&origin, json!({"compression": {}})).await;
    let (mut open, mut compressed_count) = (Vec::new(), 0);
    for _ in 0..60 {
        let mut client = site.connect().await;
        client.send(get("/watch", GZIP)).await;
        let mut member = soon(requests.recv()).await.unwrap();
        member.send("HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n\r\n").await;
        member.send(format!("1000\r\n{}\r\n", page(0x1000))).await;
        compressed_count += usize::from(client.head().await.unwrap().contains("gzip"));
        open.push((client, member));
    }
    assert!((1..60).contains(&compressed_count), "{compressed_count}");
    assert_uploads_pass(other).await;
}

#[tokio::test]
async fn one_virtual_server_cannot_take_all_memory_and_its_shortage_is_a_503() {
    let origin = Origin::echo().await;
    let (site, other) = two_sites(&origin, json!({"lua": {"scripts": ["read"]}})).await;
    let (whole, mut responses) = (upload(), tokio::task::JoinSet::new());
    for _ in 0..24 {
        let (mut client, unfinished) = (site.connect().await, whole[..whole.len() - 1].to_owned());
        responses.spawn(async move {
            drop(client.try_send(unfinished).await);
            client.message().await.map(|it| it.status())
        });
    }
    assert_eq!(soon(responses.join_next()).await.unwrap().unwrap(), Some(503));
    let status = site.counters.virtual_server("site-uid", "site").status();
    assert!(status.is_short_of_memory && status.buffered_bytes > 0);
    assert_uploads_pass(other).await;
}
