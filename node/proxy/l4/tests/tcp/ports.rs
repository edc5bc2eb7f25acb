//! Virtual servers with port ranges.

use ballast_model::PortRange;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::site::{Site, member, within};

/// Passive FTP and media servers send their clients a port number, so the virtual server must preserve the port.
#[tokio::test]
async fn port_range_forwards_to_the_same_port_on_the_member() {
    let mut site = Site::new();
    // The member's configured port is ignored in favor of the port that the client connected to.
    site.put_pool(|pool| pool.members = vec![member("127.0.56.1:9".parse().unwrap())]).await;
    let first = |port: u16| port.min(65_000);
    let listen = site
        .put_server(|spec| {
            let first = first(spec.ports[0]);
            spec.addresses = vec!["127.0.55.1".parse().unwrap()];
            spec.ports.clear();
            spec.port_ranges = vec![PortRange::new(first, first + 2).unwrap()];
            spec.translate_port = false;
        })
        .await;
    let first = first(listen.port());
    for port in [first, first + 2] {
        let listener = TcpListener::bind(("127.0.56.1", port)).await.unwrap();
        let mut client = TcpStream::connect(("127.0.55.1", port)).await.unwrap();
        let (mut server, _) = within(listener.accept()).await.unwrap();
        client.write_all(b"x").await.unwrap();
        let mut got = [0];
        within(server.read_exact(&mut got)).await.unwrap();
        assert_eq!(got, *b"x");
    }
}
