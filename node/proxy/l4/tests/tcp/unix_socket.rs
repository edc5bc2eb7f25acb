//! Members on Unix sockets.

use ballast_model::status::Health;
use ballast_model::{AnyDraft, Config, Edit, Kind, MemberSpec};
use ballast_workers::unix_socket::report_unusable;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UnixListener};

use crate::site::{Site, within};

#[tokio::test]
async fn data_and_half_close_pass_in_both_directions() {
    let mut site = Site::new();
    let path = site.socket_path();
    let listener = UnixListener::bind(&path).unwrap();
    site.put_pool(|pool| pool.members = vec![MemberSpec::unix(&path)]).await;
    let mut client = TcpStream::connect(site.put_server(|_| {}).await).await.unwrap();
    // Enough to be spliced.
    let sent: Vec<u8> = (0..4_000_000_u32).map(|i| (i % 251) as u8).collect();
    let member = async {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut received = Vec::new();
        stream.read_to_end(&mut received).await.unwrap();
        stream.write_all(&received).await.unwrap();
    };
    let mut echoed = Vec::new();
    let exchange = async {
        client.write_all(&sent).await.unwrap();
        client.shutdown().await.unwrap();
        client.read_to_end(&mut echoed).await.unwrap();
    };
    within(async { tokio::join!(member, exchange) }).await;
    assert!(echoed == sent);
    assert_eq!(site.member_status(0).address, format!("unix:{path}"));
}

#[tokio::test]
async fn the_status_shows_missing_and_forbidden_sockets_without_a_monitor() {
    let mut site = Site::new();
    let elsewhere = tempfile::tempdir().unwrap();
    let forbidden = elsewhere.path().join("other.sock").display().to_string();
    let _listener = UnixListener::bind(&forbidden).unwrap();
    let members = vec![MemberSpec::unix(&site.socket_path()), MemberSpec::unix(&forbidden)];
    site.put_pool(|pool| pool.members = members).await;
    let mut statuses = [site.member_status(0), site.member_status(1)];
    report_unusable(&site.plane().pools().borrow(), &mut statuses);
    let found = statuses.map(|status| (status.health, status.diagnostic.unwrap().code));
    let down = |code: &str| (Health::Down, code.to_owned());
    assert_eq!(found, [down("socket_missing"), down("socket_not_allowed")]);

    // The reset may arrive before `connect` returns.
    let _client = TcpStream::connect(site.put_server(|_| {}).await).await;
    site.until_member(1, |it| {
        it.last_error.as_ref().is_some_and(|it| it.text.contains("not allowed"))
    })
    .await;
}

#[test]
fn udp_and_kernel_modes_reject_unix_sockets() {
    let put = |kind, spec: Value| {
        Edit::put(AnyDraft::from_value(kind, json!({ "name": "a", "spec": spec })).unwrap(), "uid")
    };
    let pool = |members: Value| put(Kind::Pool, json!({ "members": members }));
    let unix = || pool(json!([{ "path": "/run/app/app.sock" }]));
    for (protocol, mode) in [("udp", "proxy"), ("tcp", "nat")] {
        let spec = json!({ "protocol": protocol, "mode": mode, "addresses": ["192.0.2.1"], "ports": [53], "pool": "a" });
        let server = || put(Kind::VirtualServer, spec.clone());
        let with_server = Config::default().edited(&[pool(json!([])), server()], 1, 0).unwrap();
        let with_pool = Config::default().edited(&[unix()], 1, 0).unwrap();
        for result in [with_server.edited(&[unix()], 2, 0), with_pool.edited(&[server()], 2, 0)] {
            let error = format!("{:?}", result.unwrap_err());
            assert!(error.contains("Unix sockets"), "{error}");
        }
    }
}
