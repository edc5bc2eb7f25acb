//! The reason of a member that is down, from real checks of a real server.

use ballast_model::HttpProbe;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::*;

#[tokio::test]
async fn the_reason_names_the_monitor_and_its_request() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let server = tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let _request = stream.read(&mut [0; 4_096]).await;
            let _sent =
                stream.write_all(b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n").await;
        }
    });
    let mut fixture = Fixture::new(1);
    let options = ProberOptions { seed: 1, in_flight_max_count: 1 };
    fixture.prober = Prober::start(options, Environment::default(), &Handle::current());
    let http = HttpProbe { path: "/health?token=hunter2".to_owned(), ..HttpProbe::default() };
    let (interval_ms, timeout_ms) = (60_000, 60_000);
    let monitor = MonitorSpec {
        http: Some(http),
        interval_ms,
        timeout_ms,
        ..MonitorSpec::new(MonitorKind::Http)
    };
    fixture.put_monitor("blog", |spec| *spec = monitor).await;
    let mut events = fixture.prober.events();
    let members = vec![MemberSpec::new(address)];
    let pool = PoolSpec { members, monitors: vec!["blog".to_owned()], ..PoolSpec::default() };
    fixture.edit(Edit::put(AnyDraft::Pool(Draft::new("web", pool)), "web")).await;

    let (_, health, reason) = next_health(&mut events).await;
    assert_eq!(health, Health::Down);
    assert!(
        reason.starts_with("monitor blog: GET /health returned 404, expected 200-399"),
        "{reason}"
    );
    let diagnostic = fixture.prober.statuses().remove(0).diagnostic.unwrap();
    assert_eq!((&*diagnostic.code, &diagnostic.message), ("http_status_unexpected", &reason));
    assert_eq!(diagnostic.parameters["monitor"], "blog");
    assert_eq!(diagnostic.parameters["request"], "GET /health");
    server.abort();
}
