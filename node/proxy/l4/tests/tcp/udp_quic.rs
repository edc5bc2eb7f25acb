//! Routing by QUIC connection ID.

use ballast_model::MemberSpec;

use crate::site::{Site, member};
use crate::udp::{ask, client, named, udp};

/// A datagram with a short header whose connection ID names this server.
fn packet(server_id: u8) -> String {
    format!("\x40\x12\0{}", char::from(server_id))
}

/// A NAT can give a migrating client the port that another client has just used.
#[tokio::test]
async fn a_reused_port_reaches_the_member_that_the_connection_id_names() {
    let mut site = Site::new();
    let (one, _one) = named("127.0.0.1:0", "one", 1).await;
    let (two, _two) = named("127.0.0.1:0", "two", 1).await;
    let with_id = |address, id| MemberSpec { quic_server_id: Some(id), ..member(address) };
    site.put_pool(|pool| pool.members = vec![with_id(one, 1), with_id(two, 2)]).await;
    let client = client(site.put_server(udp(|spec| spec.udp.quic_lb = true)).await).await;
    assert!(ask(&client, &packet(1)).await.starts_with("one "));
    let moved = ask(&client, &packet(2)).await;
    assert!(moved.starts_with("two "), "{moved}");
    // The response starts with the member's name and the session's port.
    let session = moved.strip_suffix(&packet(2)).unwrap();
    for same in [packet(2), packet(3), "x".to_owned()] {
        assert_eq!(ask(&client, &same).await, format!("{session}{same}"));
    }
    site.until_status(|status| status.requests_total == 1).await;
}
